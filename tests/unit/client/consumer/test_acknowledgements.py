"""With acknowledgement.mode=explicit, a commit never passes a record that was returned and not acknowledged."""

import asyncio
import itertools
import pickle
from contextlib import suppress

import pytest

from client import Consumer, ConsumerRecord, DeserializationError, RebalanceListener
from client.consumer.acknowledgements import Acknowledgements
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.offsets import OFFSET_COMMIT
from tests.unit.client.consumer.rig import NEVER_MS, A, B, committed, explicit, fill, run, settings, take


@pytest.mark.parametrize("order", list(itertools.permutations(range(3))))
def test_a_commit_stops_at_the_first_unacknowledged_record(order):
    async def scenario(fake):
        async with explicit(fake, A) as consumer:
            records = await consumer.poll(10_000)
            assert committed(fake) == 0
            for count, offset in enumerate(order, 1):
                async with records[offset]:
                    pass
                await consumer.commit()
                assert committed(fake) == consumer.consumed()[A].offset == min(order[count:], default=3)

    run(scenario)


def test_a_failed_block_acknowledges_nothing_and_is_not_waited_for():
    async def scenario(fake):
        with suppress(LookupError):
            async with explicit(fake, A, wait_ms=NEVER_MS) as consumer:
                for record in await consumer.poll(10_000):
                    with record:
                        if record.offset == 1:
                            raise LookupError
        assert committed(fake) == 1

    run(scenario)


def test_offsets_without_records_block_nothing():
    async def scenario(fake):
        (log := fake.topics["orders"].logs[0]).end = 10
        fill(log, "after the gap")
        async with explicit(fake, A) as consumer:
            *first, last = await take(consumer, 4)
            for record in first:
                record.accept()
            assert consumer.consumed()[A].offset == 10
            last.accept()
        assert committed(fake) == 11

    run(scenario)


@pytest.mark.parametrize("change", ["seek", "seek_to_beginning", "rewind", "revocation", "recreation"])
def test_a_late_acknowledgement_does_not_count_for_a_record_that_is_read_again(change):
    async def scenario(fake):
        async with explicit(fake, A) as consumer:
            old = await take(consumer, 3)
            if change == "revocation":
                consumer.assign([B]), consumer.assign([A])
            elif change == "recreation":
                fill(fake.add_topic("orders").logs[0], "x", "y", "z")
            else:
                getattr(consumer, change)(*[A, 0] if change == "seek" else [])
            new = await take(consumer, 3)
            for record in (*old, new[0]):
                record.accept()
        assert committed(fake) == 1

    run(scenario)


def test_a_partition_that_returns_has_no_open_records_of_its_earlier_assignment():
    async def scenario(fake):
        async with explicit(fake, A) as consumer, Consumer(settings(fake)) as other:
            await anext(consumer)
            consumer.assign([])
            await other.commit({A: 2})
            consumer.assign([A])
            (await anext(consumer)).accept()
        assert committed(fake) == 3

    run(scenario)


def test_a_seek_keeps_earlier_records_open_but_not_those_that_were_never_returned():
    async def scenario(fake):
        async with explicit(fake, A) as consumer:
            first = await anext(consumer)
            consumer.pause(A)
            consumer.seek(A, 3)
            assert consumer.consumed()[A].offset == 0
            first.accept()
        assert committed(fake) == 3

    run(scenario)


@pytest.mark.parametrize("back", ["seek", "seek_to_beginning", "rewind"])
@pytest.mark.parametrize("read_again", [0, 1])
def test_a_seek_back_and_forward_keeps_the_records_open_that_were_not_returned_again(back, read_again, caplog):
    async def scenario(fake):
        async with explicit(fake, A) as consumer:
            old = await take(consumer, 3)
            getattr(consumer, back)(*[A, 0] if back == "seek" else [])
            for record in await take(consumer, read_again):
                record.accept()
            consumer.seek(A, 3)
            assert consumer.consumed()[A].offset == read_again
            if read_again or back != "seek_to_beginning":
                assert f"commits of orders/0 stop at offset {read_again}" in caplog.text
            fill(fake.topics["orders"].logs[0], "next")
            for record in (await anext(consumer), *old[:2]):
                record.accept()
            assert consumer.consumed()[A].offset == 2
            consumer.rewind()
            for record in await take(consumer, 2):
                record.accept()
        assert committed(fake) == 4

    run(scenario)


@pytest.mark.parametrize(("policy", "offset"), [("earliest", 3), ("latest", 0)])
def test_a_reset_after_a_rewind_passes_open_records_only_if_the_log_has_lost_them(policy, offset):
    async def scenario(fake):
        async with explicit(fake, A, reset=policy) as consumer:
            consumer.seek(A, 0)
            await take(consumer, 3)
            fake.topics["orders"].logs[0].start = 3
            consumer.rewind()
            while await consumer.position(A) != 3:
                await consumer.poll(1)
        assert committed(fake) == offset

    run(scenario)


def test_repeated_seeks_back_do_not_collect_a_window_each():
    acknowledgements, rooms = Acknowledgements(10, *[lambda *_: None] * 3), []
    for position in (400, 300, 200, 100):
        rooms.append(acknowledgements.room(A, position))
        acknowledgements.track(
            [
                ConsumerRecord(*A, position + each, *[None] * (len(ConsumerRecord._fields) - 3))
                for each in range(rooms[-1])
            ]
        )
    assert rooms == [10, 10, 1, 1]


@pytest.mark.parametrize("mode", ["explicit", "implicit"])
def test_consumed_offsets_after_a_seek_are_not_committed_to_a_recreated_topic(mode):
    async def scenario(fake):
        async with Consumer(settings(fake, enable_auto_commit=False), acknowledgement_mode=mode) as consumer:
            consumer.assign([A])
            await anext(consumer)
            consumer.seek(A, 0)
            offsets = consumer.consumed()
            assert consumer.group_metadata.topic_ids[A] == fake.topics["orders"].topic_id
            fake.add_topic("orders")
            await consumer.commit(offsets)
        assert committed(fake) is None

    run(scenario)


def test_a_full_window_pauses_only_its_partition_until_a_thread_acknowledges_the_oldest_record(caplog):
    async def scenario(fake):
        async with explicit(fake, A, acknowledgement_window_records=2, fetch_max_bytes=1) as consumer:
            oldest, second = await take(consumer, 2)
            second.accept()
            while "orders/0 is paused until its record at offset 0 is acknowledged" not in caplog.text:
                assert await consumer.poll(1) == []
            consumer.assign([A, B])
            for _ in range(3):
                with await anext(consumer) as record:
                    assert record[:2] == B
            consumer.assign([A])
            waiting = asyncio.ensure_future(anext(consumer))
            await asyncio.to_thread(oldest.accept)
            assert (await waiting)[:3] == (*A, 2)

    run(scenario)


@pytest.mark.parametrize("end", ["close", "revocation"])
@pytest.mark.parametrize(("wait_ms", "offset"), [(NEVER_MS, 1), (1, 0)])
def test_the_end_of_an_assignment_waits_a_bounded_time_for_records_in_flight(end, wait_ms, offset):
    async def scenario(fake):
        class Listener(RebalanceListener):
            def on_partitions_revoked(self, partitions):
                revoked.append(committed(fake))

        fake.add_topic("other")
        fill(fake.add_topic("orders").logs[0], "only")
        revoked = []
        async with explicit(fake, wait_ms=wait_ms) as consumer:
            consumer.subscribe("orders", Listener())
            record = await anext(consumer)
            if offset:
                asyncio.get_running_loop().call_later(0.03, record.accept)
            if end == "revocation":
                consumer.subscribe("other", Listener())
                while not revoked:
                    await consumer.poll(1)
                record.accept()
        assert revoked[0] == committed(fake) == offset

    run(scenario)


def test_what_a_listener_acknowledges_is_committed():
    async def scenario(fake):
        class Listener(RebalanceListener):
            def on_partitions_revoked(self, partitions):
                for record in collected:
                    record.accept()

        async with explicit(fake) as consumer:
            consumer.subscribe("orders", Listener())
            collected = await take(consumer, 6)
        assert committed(fake) == 3

    run(scenario)


@pytest.mark.parametrize(
    "mode", [{"acknowledgement_mode": "explicit", "acknowledgement_wait_ms": 0}, {"enable_auto_offset_store": False}]
)
@pytest.mark.parametrize("is_out_of_range", [False, True])
def test_a_start_at_the_end_is_committed_once_before_the_first_record_is_returned(mode, is_out_of_range):
    async def scenario(fake):
        async with Consumer(
            settings(fake, auto_offset_reset="latest", auto_commit_interval_ms=NEVER_MS), **mode
        ) as consumer:
            if is_out_of_range:
                await consumer.commit({A: 50})
            consumer.assign([A])
            while await consumer.position(A) != 3:  # noqa: ASYNC110
                await asyncio.sleep(0.001)
            fill(fake.topics["orders"].logs[0], "first")
            assert (await anext(consumer)).value == b"first"
            assert committed(fake) == 3
            count = len(fake.requests_of(OFFSET_COMMIT))
        assert committed(fake) == 3
        # A program that commits only in transactions must not have its offsets overwritten.
        assert "acknowledgement_mode" in mode or len(fake.requests_of(OFFSET_COMMIT)) == count

    run(scenario)


def test_no_record_is_returned_until_a_refused_start_is_committed(monkeypatch):
    async def scenario(fake):
        async def commit(*arguments, **keywords):
            if refusals:
                raise refusals.pop()
            await real(*arguments, **keywords)

        async with explicit(fake, A, auto_commit_interval_ms=NEVER_MS) as consumer:
            real, refusals = consumer._commits.coordinator.commit, [KafkaError(ErrorCode.REBALANCE_IN_PROGRESS)] * 3
            monkeypatch.setattr(consumer._commits.coordinator, "commit", commit)
            await anext(consumer)
            assert committed(fake) == 0

    run(scenario)


def test_deserialized_and_skipped_records_are_acknowledged():
    def decode(data):
        return {b"a": 1, b"c": 3}[data]

    async def scenario(fake):
        async with explicit(fake, A, value_deserializer=decode) as consumer:
            (await anext(consumer)).accept()
            with pytest.raises(DeserializationError) as raised:
                await anext(consumer)
            consumer.skip(raised.value.record)
            (await anext(consumer))._replace(key=None).accept()
        assert committed(fake) == 3

    run(scenario)


def test_calls_that_would_bypass_the_acknowledgements_are_refused():
    async def scenario(fake):
        async with explicit(fake, A) as consumer:
            record = await anext(consumer)
            with pytest.raises(ValueError, match="offset 0 of orders/0, which is not acknowledged"):
                await consumer.commit({A: 1})
            with pytest.raises(ConfigError, match=r"call record\.accept"):
                consumer.store_offsets(record)
            copy = pickle.loads(pickle.dumps(record))
            assert (type(copy), copy) == (ConsumerRecord, record)
            for call in (copy.accept, copy.__enter__):
                with pytest.raises(ConfigError, match=r"set acknowledgement\.mode=explicit"):
                    call()
        assert committed(fake) == 0
        with pytest.raises(ConfigError, match=r"needs group\.id"):
            Consumer(bootstrap_servers=fake.bootstrap_servers, acknowledgement_mode="explicit")

    run(scenario)


def test_a_loop_may_be_left_early():
    async def scenario(fake):
        async with explicit(fake, A, max_poll_records=1) as consumer:
            async for _ in consumer:
                break
            assert type(await consumer.poll(10_000)) is list

    run(scenario)


def test_explicit_offsets_pass_no_unacknowledged_record_while_a_position_is_looked_up():
    async def scenario(fake):
        async with explicit(fake, A) as consumer:
            await take(consumer, 1)
            consumer.seek_to_end()
            with pytest.raises(ValueError, match="not acknowledged"):
                await consumer.commit({A: 3})
        assert committed(fake) == 0

    run(scenario)
