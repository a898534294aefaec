"""A replay replaces a newer value in a compacted topic only if the user chooses that."""

import asyncio

import pytest

from cli.failures import CommandFailed
from cli.records import run_replay
from client.consumer.consumer import Consumer
from cluster.errors import ErrorCode, KafkaError
from cluster.records.record import NewRecord, build_batch
from tests.unit.tools.console.scanning import fake_session
from tests.unit.tools.replay.shop import Shop
from tools.replay.replay import Choice


def run(scenario):
    async def main():
        async with fake_session() as (fake, session):
            shop = Shop(fake, session, ["billing"])
            shop.topic.configs["cleanup.policy"] = "compact"
            await scenario(fake, shop)

    asyncio.run(main())


def write(log, key, value, timestamp=1, headers=()):
    log.append(build_batch([NewRecord(key, value, timestamp, headers)]))


def give_up(shop, key, value, offset):
    named = {"topic": "orders", "partition": 0, "offset": offset, "consumer.group": "billing"}
    write(shop.letters, key, value, 2, [(f"__dlq.errors.{name}", str(it).encode()) for name, it in named.items()])


def table(shop):
    return {each.key: each.value for each in shop.records()}


@pytest.mark.parametrize("newer", [b"new", None])
@pytest.mark.parametrize("answer", ["send", "skip"])
def test_a_dead_letter_whose_key_has_a_newer_value_waits_for_a_choice(capsys, newer, answer):
    async def scenario(fake, shop):
        for offset, key in enumerate((b"a", b"b")):
            write(shop.orders, key, b"old")
            give_up(shop, key, b"old", offset)
        write(shop.orders, b"a", newer)
        for _ in range(2):
            with pytest.raises(CommandFailed, match="1 record cannot be sent"):
                await shop.replay()
        assert [each.key for each in shop.records()] == [b"a", b"b", b"a", b"b"]
        await shop.replay(superseded=answer)
        await shop.replay()
        assert table(shop)[b"a"] == (b"old" if answer == "send" else newer)

    run(scenario)
    errors = capsys.readouterr().err
    assert "--superseded send" in errors
    assert "did not finish" not in errors


def test_a_record_is_not_skipped_for_a_newer_value_that_nobody_has_seen(monkeypatch):
    beginning_offsets = Consumer.beginning_offsets

    async def deny_orders(consumer, partitions):
        if partitions[0].topic == "orders":
            raise KafkaError(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
        return await beginning_offsets(consumer, partitions)

    async def scenario(fake, shop):
        write(shop.orders, b"a", b"old")
        give_up(shop, b"a", b"old", 0)
        with monkeypatch.context() as patch:
            patch.setattr(Consumer, "beginning_offsets", deny_orders)
            with pytest.raises(CommandFailed, match="1 record cannot be sent"):
                await shop.replay(superseded="skip")
        await shop.replay()
        assert len(shop.records()) == 2

    run(scenario)


def test_a_run_that_sends_nothing_does_not_count_as_killed(capsys):
    async def scenario(fake, shop):
        write(shop.orders, b"a", b"old")
        write(shop.orders, b"a", b"new")
        give_up(shop, b"a", b"old", 0)
        for _ in range(2):
            with pytest.raises(CommandFailed, match="1 record cannot be sent"):
                await shop.replay()

    run(scenario)
    assert "did not finish" not in capsys.readouterr().err


def test_a_copy_keeps_a_newer_value_but_follows_its_own_earlier_copies():
    async def scenario(fake, shop):
        async def copy():
            await run_replay.replay(shop.session.registry, Choice(topic="source", to="orders"), None, sends=True)

        source = fake.add_topic("source").logs[0]
        write(source, b"a", b"first", 10)
        await copy()
        write(source, b"a", b"second", 20)
        await copy()
        assert table(shop) == {b"a": b"second"}
        write(shop.orders, b"b", b"newer", 40)
        write(source, b"b", b"older", 30)
        with pytest.raises(CommandFailed, match="1 record cannot be sent"):
            await copy()
        assert table(shop)[b"b"] == b"newer"

    run(scenario)
