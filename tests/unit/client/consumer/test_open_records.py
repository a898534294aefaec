"""What a loop with explicit acknowledgement learns about its open records."""

import asyncio

import pytest

from client import Consumer, RebalanceListener
from tests.unit.client.consumer.rig import A, B, committed, explicit, run, settings, take
from tests.unit.client.consumer.run import rig
from tests.unit.client.consumer.run.rig import until


def test_a_record_is_revoked_with_its_partition_also_after_a_seek_back():
    async def scenario(fake):
        async with explicit(fake, A) as consumer:
            (first,) = await take(consumer, 1)
            consumer.seek(A, 0)
            (again,) = await take(consumer, 1)
            consumer.assign([A, B])
            assert (first.is_revoked, again.is_revoked) == (False, False)
            consumer.assign([]), consumer.assign([A])
            (new,) = await take(consumer, 1)
            assert (first.is_revoked, again.is_revoked, new.is_revoked) == (True, True, False)
        assert new.is_revoked

    run(scenario)


@pytest.mark.parametrize("is_subscribed", [False, True])
@pytest.mark.parametrize("commits", [False, True])
def test_close_names_a_record_that_is_left_open(caplog, is_subscribed, commits):
    async def scenario(fake):
        async with explicit(fake, enable_auto_commit=commits) as consumer:
            consumer.subscribe("orders") if is_subscribed else consumer.assign([A, B])
            for record in await take(consumer, 6):
                if record[:3] != (*A, 1):
                    record.accept()

    run(scenario)
    (line,) = caplog.messages
    assert "offset 1 of orders/0 is not acknowledged" in line


def test_close_does_not_warn_of_records_that_the_listener_acknowledges(caplog):
    class Listener(RebalanceListener):
        def on_partitions_revoked(self, _partitions):
            for record in records:
                record.accept()

    async def scenario(fake):
        async with explicit(fake) as consumer:
            consumer.subscribe("orders", Listener())
            records.extend(await take(consumer, 6))

    records = []
    run(scenario)
    assert not caplog.messages


@pytest.mark.long
def test_a_record_that_stops_commits_is_trouble_until_it_is_acknowledged(caplog):
    async def scenario(fake):
        given = settings(fake, max_poll_interval_ms=300, acknowledgement_mode="explicit")
        async with Consumer(given) as consumer:
            consumer.assign([A])
            first, forgotten, last = await take(consumer, 3)
            first.accept(), last.accept()
            while not caplog.messages:
                await consumer.poll(50)
            assert "offset 1 of orders/0 is not acknowledged, so commits have stopped" in caplog.text
            health = consumer.health()
            assert "offset 1" in str(health.trouble)
            assert (health.partitions[A].lag, health.partitions[A].oldest_open_offset) == (2, 1)
            assert health.partitions[A].oldest_open_age_ms >= 300
            forgotten.accept()
            assert (consumer.trouble, consumer.health().partitions[A].lag) == (None, 0)

    run(scenario)


def test_the_age_of_an_open_record_is_not_zero_long_after_the_last_poll():
    async def scenario(fake):
        async with rig.new_consumer(fake, acknowledgement_mode="explicit", **rig.QUIET) as consumer:
            consumer.assign([A])
            records, ages_ms = await take(consumer, 3), []
            for _ in range(2):
                ages_ms.append(consumer.health().partitions[A].oldest_open_age_ms)
                await asyncio.sleep(10)
            for record in records:
                record.accept()
        assert ages_ms == [0, None]

    rig.run(scenario)


@pytest.mark.long
def test_iteration_commits_while_all_partitions_are_paused():
    async def scenario(fake):
        async with explicit(fake, A, auto_commit_interval_ms=50) as consumer:
            records = await take(consumer, 3)
            consumer.pause(A)
            waiting = asyncio.create_task(anext(consumer, None))
            await asyncio.sleep(0.2)
            for record in records:
                record.accept()
            await until(lambda: committed(fake) == 3)
            consumer.stop()
            await waiting

    run(scenario)
