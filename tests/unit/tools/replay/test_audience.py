"""A replayed record reaches the groups in which it has failed once, and other groups only if the user says so."""

import asyncio
import random
from collections import Counter
from contextlib import asynccontextmanager

import pytest

from cli.failures import CommandFailed
from client.admin.admin import Admin
from cluster.errors import ErrorCode, KafkaError
from tests.unit.tools.console.scanning import fake_session
from tests.unit.tools.replay.shop import Shop
from tools.replay.audience import Audience, Readership


@asynccontextmanager
async def shop(*groups):
    async with fake_session() as (fake, session):
        yield Shop(fake, session, groups)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(4))
def test_each_group_handles_each_record_once_however_often_and_wherever_it_fails(seed):
    async def main():
        rng, groups, values = random.Random(seed), ("billing", "totals", "m" * 300), []
        async with shop(*groups) as it:
            for _ in range(4):
                values += [b"%d" % (len(values) + number) for number in range(5)]
                it.order(*values[-5:])
                it.work(lambda group, value: rng.random() < 0.5)
                await it.replay(audience=Audience.FAILED_GROUP, group=rng.choice((None, *groups[:2])))
            await it.replay(audience=Audience.FAILED_GROUP)
            it.work()
            assert it.handled == {group: Counter(values) for group in groups}

    asyncio.run(main())


def test_only_a_topic_with_other_groups_needs_a_choice():
    async def main():
        async with shop("billing") as it:
            it.order(b"1")
            it.work(lambda *_: True)
            await it.replay()
            assert it.records()[1].headers[0] == ("__replay.group", b"billing")
        async with shop("billing", "totals") as it:
            it.order(b"1")
            it.work(lambda group, _: group == "billing")
            with pytest.raises(CommandFailed, match="failed in billing would also reach totals") as refusal:
                await it.replay()
            assert (refusal.value.exit_code, len(it.records())) == (2, 1)
            await it.replay(audience=Audience.ALL_GROUPS)
            it.work()
            assert it.handled == {"billing": {b"1": 1}, "totals": {b"1": 2}}
            # Nothing waits, so there is nothing to ask.
            await it.replay()

    asyncio.run(main())


def test_a_record_that_failed_in_two_groups_is_sent_once_for_all_groups():
    async def main():
        async with shop("billing", "totals") as it:
            it.order(b"1", b"2")
            it.work(lambda *_: True)
            # As after the topic was created again.
            it.give_up(b"3", (), **{"partition": 0, "offset": 0, "consumer.group": "mail"})
            for _ in range(2):
                await it.replay(audience=Audience.ALL_GROUPS)
            it.work()
            assert it.handled == {group: {b"1": 1, b"2": 1, b"3": 1} for group in ("billing", "totals")}

    asyncio.run(main())


def test_a_dead_letter_without_a_group_is_sent_only_for_all_groups_and_that_of_a_connector_names_its_group():
    async def main():
        async with shop("connect-files", "totals") as it:
            it.give_up(b"1", (), "__streams.errors.")
            it.give_up(b"2", (), "__connect.errors.", **{"connector.name": "files"})
            with pytest.raises(CommandFailed, match="1 record cannot be sent"):
                await it.replay(audience=Audience.FAILED_GROUP)
            await it.replay(audience=Audience.ALL_GROUPS)
            it.work()
            assert it.handled == {"connect-files": {b"1": 1, b"2": 1}, "totals": {b"1": 1}}

    asyncio.run(main())


def test_groups_that_cannot_be_listed_need_a_choice(monkeypatch):
    async def offline(*_):
        raise KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE)

    async def main():
        async with shop("billing") as it:
            it.order(b"1")
            it.work(lambda *_: True)
            monkeypatch.setattr(Admin, "list_groups", offline)
            with pytest.raises(CommandFailed, match="it is unknown which groups read orders"):
                await it.replay()

    asyncio.run(main())


@pytest.mark.parametrize(
    ("route", "arguments"),
    [
        ("replay/send", {"ends": {"0": 1}}),
        ("replay/send-one", {"partition": 0, "offset": 0}),
        ("record/resend", {"partition": 0, "offset": 0, "to": "orders"}),
    ],
)
def test_the_console_names_the_other_groups_and_sends_only_after_a_choice(route, arguments):
    async def main():
        async with shop("billing", "totals") as it:
            it.order(b"1")
            it.work(lambda group, _: group == "billing")
            assert "totals" in (await it.post("replay/preview"))["question"]
            assert "totals" in (await it.post(route, **arguments))["question"]
            assert len(it.records()) == 1
            await it.post(route, **arguments, audience="failed-group")
            it.work()
            assert it.handled == {"billing": {b"1": 1}, "totals": {b"1": 1}}

    asyncio.run(main())


def test_a_renamed_group_is_pointed_out():
    readership = Readership(failed={"orders": {"billing"}}, readers={"orders": frozenset({"billing-2"})})
    assert readership.describe_others().endswith("would also reach billing-2; billing may no longer read orders")


def test_a_copy_that_replaces_its_original_in_a_compacted_topic_is_for_every_group():
    """A group that is new or behind would otherwise get neither of them."""

    async def main():
        for others in (), ("totals",):
            async with shop("billing", *others) as it:
                it.topic.configs["cleanup.policy"] = "compact,delete"
                it.order(b"1")
                it.work(lambda group, _: group == "billing")
                if others:
                    with pytest.raises(CommandFailed, match="orders is compacted"):
                        await it.replay()
                    with pytest.raises(CommandFailed, match="1 record cannot be sent"):
                        await it.replay(audience=Audience.FAILED_GROUP)
                await it.replay(audience=Audience.ALL_GROUPS if others else None)
                assert [each.headers for each in it.records()] == [(), ()]

    asyncio.run(main())
