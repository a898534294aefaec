"""`Consumer.run` on asyncio. tests/sim/applications/runners.py combines its failures."""

import asyncio
import random
import signal
from contextlib import suppress

import pytest

from client import ConfigError, DeserializationError, ErrorCode, KafkaError, RebalanceListener
from cluster.records.batch import unpack_header
from cluster.records.compression import CompressionType
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages import produce
from cluster.wire.messages.groups import HEARTBEAT, LEAVE_GROUP
from tests.known_faults import KNOWN_FAULT, known_fault
from tests.unit.client.consumer.rig import A, B, committed
from tests.unit.client.consumer.run.rig import QUIET, add, block_loop, new_consumer, run, until
from tools.replay.dead_letters import dead_letter_of


def assigned(fake, *partitions, **more):
    consumer = new_consumer(fake, **more)
    consumer.assign(partitions or [A])
    return consumer


async def ignore(_record):
    pass


def test_a_slow_key_delays_no_other_key_and_stops_the_commit(caplog):
    async def scenario(fake):
        async def handle(record):
            if record.offset == 1:
                await release.wait()
            handled.append(record.offset)

        add(fake, [b"%d" % number for number in range(20)])
        handled, release = [], asyncio.Event()
        async with assigned(fake, acknowledgement_window_records=10) as consumer:
            task = asyncio.create_task(consumer.run(handle, concurrency=2))
            await until(lambda: len(handled) == 9)
            await consumer.commit()
            assert (handled, committed(fake)) == ([0, *range(3, 11)], 1)
            release.set()
            await until(lambda: len(handled) == 23)
            consumer.stop()
            await task
            assert committed(fake) == 23

    run(scenario)
    assert not caplog.messages


def test_a_record_that_keeps_failing_ends_the_run_and_is_the_first_of_the_next():
    async def scenario(fake):
        async def handle(record):
            attempts.append(record.offset)
            if record.offset == 1 and len(attempts) <= 4:
                raise LookupError("no such customer")
            if record.offset == 2:
                consumer.stop()

        attempts = []
        async with assigned(fake) as consumer:
            with pytest.raises(LookupError) as raised:
                await consumer.run(handle, retries=2, backoff_ms=1)
            assert "orders/0 at offset 1 after 3 attempts" in raised.value.__notes__[0]
            assert (attempts, committed(fake)) == ([0, 1, 1, 1], 1)
            assert "no such customer" in str(consumer.trouble)
            await consumer.run(handle)
            assert (attempts[4:], committed(fake), consumer.trouble.message) == ([1, 2], 3, "run() has ended")

    run(scenario)


def test_dead_letters_have_the_bytes_of_their_records_and_the_headers_that_replay_reads():
    async def scenario(fake):
        async def handle(record):
            if record.value == 7:
                raise ValueError("unlucky")
            consumer.stop()

        fake.add_topic("dead")
        own = (("trace", b"1"),)
        fake.topics["orders"].logs[0].append(build_batch([NewRecord(b"k", b"7", 1, own), NewRecord(b"k", b"8", 1)]))
        async with assigned(fake, value_deserializer=int, key_deserializer=list) as consumer:
            await consumer.run(handle, retries=0, dead_letter_topic="dead")
        assert committed(fake) == 5
        async with assigned(fake, ("dead", 0)) as reader:
            records = [await anext(reader) for _ in range(4)]
        letters = list(map(dead_letter_of, records))
        assert [(each.key, each.value) for each in records] == [(b"k", each) for each in (b"a", b"b", b"c", b"7")]
        assert [(each.origin, each.offset, each.share_group) for each in letters] == [(A, at, None) for at in range(4)]
        assert letters[0].error.startswith("DeserializationError")
        assert (letters[3].error, letters[3].own_headers(records[3])) == ("ValueError: unlucky", own)

    run(scenario)


def test_a_record_whose_dead_letter_is_refused_is_not_committed():
    async def scenario(fake):
        fake.add_topic("dead")
        add(fake, [b"k"])
        async with assigned(fake) as consumer:

            async def handle(record):
                if record.offset == 3:
                    refuse_next_write(fake, "dead")
                    raise ValueError

            with pytest.raises(ValueError, match=r"dead letter could not be written.*TOPIC_AUTHORIZATION_FAILED"):
                await consumer.run(handle, retries=0, dead_letter_topic="dead")
        assert committed(fake) == 3

    run(scenario)


def refuse_next_write(fake, topic):
    refusal = produce.PartitionProduceResponse(index=0, error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    result = produce.TopicProduceResponse(
        name=topic, topic_id=fake.topics[topic].topic_id, partition_responses=[refusal]
    )
    fake.script(produce.PRODUCE, lambda *_: produce.ProduceResponse(responses=[result]))


def test_without_a_dead_letter_topic_an_invalid_record_ends_the_run():
    async def scenario(fake):
        async with assigned(fake, value_deserializer=int) as consumer:
            with pytest.raises(DeserializationError) as raised:
                await consumer.run(ignore, retries=0)
            assert (raised.value.record.value, committed(fake)) == (b"a", 0)
            assert "skip" not in str(raised.value)

    run(scenario)


def test_a_returning_partition_waits_for_the_earlier_handler_of_a_key_and_queues_nothing_twice():
    async def scenario(fake):
        async def handle(record):
            started.append(record)
            if len(started) == 1:
                await release.wait()

        started, release = [], asyncio.Event()
        async with assigned(fake) as consumer:
            task = asyncio.create_task(consumer.run(handle))
            await until(lambda: started)
            for _ in range(3):
                consumer.assign([]), consumer.assign([A])
                await until(lambda: consumer.lag(A) == 0)
            assert [each.is_revoked for each in started] == [True]
            release.set()
            await until(lambda: len(started) == 4)
            consumer.stop()
            await task
        assert ([each.offset for each in started], committed(fake)) == ([0, 0, 1, 2], 3)

    run(scenario)


@pytest.mark.parametrize("end", ["stop", "cancel", "close"])
def test_the_end_drops_queued_records_and_waits_for_the_running_handler(end):
    async def scenario(fake):
        async def handle(record):
            started.append(record.offset)
            await asyncio.sleep(0.03)

        started = []
        async with assigned(fake) as consumer:
            task = asyncio.create_task(consumer.run(handle))
            await until(lambda: started)
            await consumer.close() if end == "close" else {"stop": consumer.stop, "cancel": task.cancel}[end]()
            await asyncio.wait([task])
            assert task.cancelled() if end == "cancel" else task.result() is None
            assert (started, committed(fake)) == ([0], 1)

    run(scenario)


def test_a_handler_that_never_ends_is_reported_while_the_member_stays_in_its_group(caplog):
    async def scenario(fake):
        async def handle(record):
            try:
                await asyncio.Event().wait()
            except asyncio.CancelledError:
                cancelled.append(record.offset)

        cancelled = []
        async with new_consumer(fake, max_poll_interval_ms=400, acknowledgement_wait_ms=10) as consumer:
            consumer.subscribe("orders")
            task = asyncio.create_task(consumer.run(handle, concurrency=1, stall_ms=500))
            await until(lambda: "the handler is still running for orders/0 at offset 0" in caplog.text)
            assert "at offset 0" in str(consumer.trouble)
            assert (consumer.health().membership, consumer.assignment) == ("stable", {A, B})
            consumer.stop()
            await task
        assert (cancelled, committed(fake)) == ([0], 0)
        assert "run() is ending while the handler is still running" in caplog.text

    run(scenario)


def test_a_record_that_is_retried_for_stall_ms_is_trouble():
    async def scenario(fake):
        async def handle(_record):
            raise ConnectionError

        async with assigned(fake, **QUIET) as consumer:
            task = asyncio.create_task(consumer.run(handle, stall_ms=500, retries=10**9, backoff_ms=10_000))
            await until(lambda: consumer.trouble)
            assert "has failed for orders/0 at offset 0: ConnectionError" in str(consumer.trouble)
            consumer.stop()
            await task

    run(scenario)


def test_handlers_that_never_wait_leave_time_for_heartbeats():
    async def scenario(fake):
        async def handle(_record):
            block_loop(0.01)
            heartbeats.append(len(fake.requests_of(HEARTBEAT)))
            if len(heartbeats) == 80:
                consumer.stop()

        heartbeats = []
        add(fake, [None] * 100)
        async with new_consumer(fake, session_timeout_ms=10_000) as consumer:
            consumer.subscribe("orders")
            await consumer.run(handle)
        assert len(set(heartbeats[10:])) > 2

    run(scenario)


def test_reading_pauses_at_the_limit_of_bytes_but_not_for_other_partitions():
    async def scenario(fake):
        async def handle(record):
            if record.partition == 0:
                await release.wait()
            handled.append(record)

        for partition in (0, 1):
            add(fake, [b"k"] * 30, bytes(10_000), partition)
        handled, release = [], asyncio.Event()
        async with assigned(fake, A, B, max_poll_records=1) as consumer:
            task = asyncio.create_task(consumer.run(handle, order="partition", buffer_bytes=100_000))
            await until(lambda: len(handled) == 33)
            assert await consumer.position(A) == 3 + 5
            release.set()
            await until(lambda: len(handled) == 66)
            consumer.stop()
            await task

    run(scenario)


@pytest.mark.parametrize(
    ("given", "arguments", "error", "text"),
    [
        ({"acknowledgement_mode": "implicit"}, {}, ConfigError, "acknowledgement.mode=implicit: remove"),
        ({"enable_auto_commit": False}, {}, ConfigError, "enable.auto.commit=false"),
        ({"enable_auto_offset_store": False}, {}, ConfigError, "enable.auto.offset.store=false"),
        ({"group_id": ""}, {}, ConfigError, "needs group.id"),
        ({}, {"concurrency": 0}, ValueError, "concurrency must be from 1"),
        ({}, {"retries": None}, TypeError, "retries must be an int"),
        ({}, {"dead_letters_in_a_row": 0}, ValueError, "dead_letters_in_a_row must be from 1"),
        ({}, {"health_listener": 8080}, TypeError, "health_listener must be host:port"),
        ({}, {"health_listener": "localhost"}, ValueError, "health_listener must be host:port"),
        ({}, {"order": "keys"}, ValueError, "order must be"),
        ({}, {"backoff_ms": 60_000}, ValueError, "raise backoff_max_ms"),
        ({}, {"dead_letter_topic": "orders"}, ValueError, "which this consumer reads"),
        ({}, {"handler": lambda: None}, TypeError, "must take one argument"),
        ({}, {"handler": lambda _: None, "dead_letter_topic": "dead"}, TypeError, "async def"),
    ],
)
def test_a_contradiction_is_an_error_and_commits_no_record(given, arguments, error, text):
    async def scenario(fake):
        fake.add_topic("dead")
        async with new_consumer(fake, **given) as consumer:
            consumer.assign([A])
            with pytest.raises(error, match=text):
                await consumer.run(**{"handler": ignore} | arguments)
        assert not committed(fake)
        assert not fake.topics["dead"].logs[0].records()

    run(scenario)


def test_a_missing_dead_letter_topic_is_an_error_before_the_first_record(monkeypatch):
    async def scenario(fake):
        async with assigned(fake, allow_auto_create_topics=False) as consumer:
            with pytest.raises(KafkaError, match="dead: the dead-letter topic cannot be used"):
                await consumer.run(ignore, dead_letter_topic="dead")
        assert not committed(fake)

    monkeypatch.setattr("client.consumer.run.dead_letters._CHECK_MS", 100)
    run(scenario)


def test_run_cannot_be_mixed_with_other_readers():
    async def scenario(fake):
        async with new_consumer(fake) as consumer:
            with pytest.raises(ValueError, match="subscribe or assign"):
                await consumer.run(ignore)
            consumer.assign([A])
            task = asyncio.create_task(consumer.run(ignore))
            await asyncio.sleep(0)
            for call in (consumer.poll(), anext(consumer), consumer.run(ignore)):
                with pytest.raises(RuntimeError, match=r"run\(\)"):
                    await call
            assert consumer.trouble is None
            consumer.stop()
            await task
        async with assigned(fake) as consumer:
            await consumer.poll()
            with pytest.raises(ConfigError, match="cannot follow a poll"):
                await consumer.run(ignore)

    run(scenario)


def test_a_start_that_was_found_before_the_run_is_committed_before_the_first_record():
    async def scenario(fake):
        async def handle(_record):
            seen.append(committed(fake))
            consumer.stop()

        seen = []
        async with new_consumer(fake, auto_offset_reset="latest") as consumer:
            consumer.assign([A])
            await consumer.position(A)
            add(fake, [b"k"])
            await consumer.run(handle)
        assert seen == [3]

    run(scenario)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
@pytest.mark.parametrize("has_handler", [False, True])
def test_a_signal_stops_the_run_unless_the_program_handles_it(monkeypatch, number, has_handler):
    # A signal stops a run only once in a process.
    monkeypatch.setattr("client.signals._received", set())

    async def scenario(fake):
        async def handle(record):
            if record.offset == 0:
                signal.raise_signal(number)
            elif record.offset == 2:
                consumer.stop()

        own, before = [], signal.getsignal(number)
        if has_handler:
            signal.signal(number, lambda *_: own.append(number))
        try:
            async with assigned(fake) as consumer:
                await consumer.run(handle)
            assert has_handler or signal.getsignal(number) == before
        finally:
            signal.signal(number, before)
        assert (committed(fake), own) == ((3, [number]) if has_handler else (1, []))

    run(scenario)


def test_a_shutdown_that_cancels_every_task_makes_no_dead_letter():
    async def scenario(fake):
        async def handle(_record):
            handlers.append(asyncio.current_task())
            await asyncio.Event().wait()

        fake.add_topic("dead")
        handlers = []
        async with assigned(fake) as consumer:
            task = asyncio.create_task(consumer.run(handle, retries=0, dead_letter_topic="dead"))
            await until(lambda: handlers)
            for each in (*handlers, task):
                each.cancel()
            await asyncio.wait([task])
            assert (committed(fake), consumer.trouble.message) == (0, "run() has ended")
        assert not fake.topics["dead"].logs[0].batches

    run(scenario)


def test_a_handler_that_closes_the_consumer_commits_the_earlier_records():
    async def scenario(fake):
        async def handle(record):
            if record.offset == 2:
                await consumer.close()

        async with assigned(fake, acknowledgement_wait_ms=20) as consumer:
            await consumer.run(handle)
        assert committed(fake) == 2

    run(scenario)


@pytest.mark.parametrize(("has_failed", "text"), [(True, "no such customer"), (False, "the consumer is closed")])
def test_a_closed_consumer_is_not_healthy(has_failed, text):
    async def scenario(fake):
        async def handle(_record):
            if has_failed:
                raise LookupError("no such customer")
            consumer.stop()

        with suppress(LookupError):
            async with assigned(fake) as consumer:
                await consumer.run(handle, retries=0)
        assert text in str(consumer.trouble)

    run(scenario)


@pytest.mark.parametrize("cause", ["never started", "listener"])
def test_a_consumer_that_nothing_polls_is_not_healthy(cause):
    class Hanging(RebalanceListener):
        async def on_partitions_assigned(self, _partitions):
            await release.wait()

    release = asyncio.Event()

    async def scenario(fake):
        async with new_consumer(fake, max_poll_interval_ms=100) as consumer:
            consumer.subscribe("orders", Hanging())
            task = asyncio.create_task(consumer.poll(10_000) if cause == "listener" else release.wait())
            try:
                await asyncio.wait_for(until(lambda: "max.poll.interval.ms" in str(consumer.trouble)), 5)
            finally:
                release.set()
                consumer.stop()
                await task

    run(scenario)


@pytest.mark.parametrize("end", ["cancelled", "stopped", "refused"])
def test_a_run_that_has_ended_is_trouble_at_once_until_the_program_reads_again(end):
    async def scenario(fake):
        async with assigned(fake, acknowledgement_mode="explicit") as consumer:
            task = asyncio.create_task(consumer.run(ignore, concurrency=int(end != "refused")))
            await until(lambda: task.done() or consumer.health().handled_records == 3)
            task.cancel() if end == "cancelled" else consumer.stop()
            await asyncio.gather(task, return_exceptions=True)
            assert ("concurrency must be" if end == "refused" else "run() has ended") in str(consumer.trouble)
            await consumer.poll()
            assert consumer.trouble is None

    run(scenario)


def test_a_waiting_poll_and_a_consumer_with_nothing_to_read_are_healthy():
    async def scenario(fake):
        async with new_consumer(fake, max_poll_interval_ms=100) as consumer:
            await asyncio.sleep(0.11)
            assert consumer.trouble is None
            consumer.assign([A])
            assert consumer.trouble is None
            consumer.pause(A)
            task = asyncio.create_task(consumer.poll(5000))
            await asyncio.sleep(0.2)
            assert consumer.trouble is None
            consumer.stop()
            await task

    run(scenario)


@pytest.mark.long
@pytest.mark.parametrize("end", ["stop", "rebalance", "close", "unsubscribe"])
@pytest.mark.parametrize(
    ("given", "is_finished"),
    [({}, True), ({"max_poll_interval_ms": 19_000}, False), ({"acknowledgement_wait_ms": 5000}, False)],
)
def test_partitions_are_given_up_after_a_slow_handler_within_the_poll_interval(end, given, is_finished):
    async def scenario(fake):
        class Listener(RebalanceListener):
            def on_partitions_revoked(self, _partitions):
                events.append("revoked")

        async def handle(record):
            if record[:3] == (*A, 0) and not events:
                events.append("started")
                await asyncio.sleep(20)
                events.append("finished")

        events = []
        fake.add_topic("other")
        async with new_consumer(fake, **QUIET, **given) as consumer:
            consumer.subscribe("orders", Listener())
            task = asyncio.create_task(consumer.run(handle))
            await until(lambda: events)
            if end == "rebalance":
                consumer.subscribe("other", Listener())
                await until(lambda: "revoked" in events)
            elif end != "stop":
                await getattr(consumer, end)()
            consumer.stop()
            await task
        assert events[:2] == ["started", "finished" if is_finished else "revoked"]
        assert committed(fake) == is_finished

    run(scenario)


@pytest.mark.parametrize("runs_again", [False, True])
@pytest.mark.parametrize("end", ["failure", "cancellation"])
def test_a_run_that_has_ended_leaves_its_group_and_the_next_joins_again(caplog, end, runs_again):
    async def scenario(fake):
        async def handle(record):
            if record[:3] == (*A, 1):
                if end == "cancellation":
                    task.cancel()
                raise LookupError

        async def finish(record):
            if record[:3] == (*A, 2):
                consumer.stop()

        async with new_consumer(fake, **QUIET) as consumer:
            consumer.subscribe("orders")
            await asyncio.gather(task := asyncio.create_task(consumer.run(handle)), return_exceptions=True)
            await asyncio.sleep(4)
            assert len(fake.requests_of(LEAVE_GROUP)) == 1
            assert "run() has" in str(consumer.trouble)
            caplog.clear()
            if runs_again:
                await consumer.run(finish)
        assert (committed(fake), caplog.messages) == (3 if runs_again else 1, [])

    run(scenario)


def test_a_run_that_is_restarted_at_once_keeps_its_partitions():
    async def scenario(fake):
        async def fail(_record):
            raise LookupError

        async with new_consumer(fake, **QUIET) as consumer:
            consumer.subscribe("orders")
            with pytest.raises(LookupError):
                await consumer.run(fail, retries=0)
            asyncio.get_running_loop().call_later(10, consumer.stop)
            await consumer.run(ignore)
            assert (fake.requests_of(LEAVE_GROUP), committed(fake)) == ([], 3)

    run(scenario)


def test_handlers_start_beside_a_task_with_slow_steps():
    async def scenario(fake):
        async def handle(record):
            if record.offset == 2:
                consumer.stop()

        async with assigned(fake) as consumer:
            task = asyncio.create_task(consumer.run(handle))
            while not task.done():
                block_loop(0.15)
                await asyncio.sleep(0)
        assert committed(fake) == 3

    run(scenario)


@pytest.mark.parametrize(
    ("block_bytes", "value_bytes", "codec"),
    [
        (10, 3_000_000, CompressionType.GZIP),
        (100_000, 3_000_000, CompressionType.ZSTD),
        (50_000, 100_000, CompressionType.NONE),
    ],
    ids=["gzip", "only zstd", "fits without zstd"],
)
def test_the_dead_letter_of_a_large_compressed_record_is_compressed_again(block_bytes, value_bytes, codec):
    async def scenario(fake):
        async def handle(record):
            if record.offset == 3:
                raise LookupError
            if record.offset == 4:
                consumer.stop()

        value = random.Random(0).randbytes(block_bytes) * (value_bytes // block_bytes)
        fake.topics["orders"].logs[0].append(build_batch([NewRecord(b"k", value, 1)], compression=codec))
        add(fake, [b"k"])
        dead = fake.add_topic("dead").logs[0]
        async with assigned(fake) as consumer:
            await consumer.run(handle, retries=0, dead_letter_topic="dead")
        (request,) = fake.requests_of(produce.PRODUCE)
        batch = request.topic_data[0].partition_data[0].records
        assert len(batch) < 2**20
        assert unpack_header(batch, 0).compression == codec
        assert (dead.records(), committed(fake)) == ([(b"k", value)], 5)

    run(scenario)


@known_fault
def test_close_keeps_its_timeout_while_a_listener_hangs():
    class Hanging(RebalanceListener):
        async def on_partitions_assigned(self, _partitions):
            entered.set()
            await release.wait()

    entered, release, closed_in_time = asyncio.Event(), asyncio.Event(), []

    async def scenario(fake):
        consumer = new_consumer(fake)
        consumer.subscribe("orders", Hanging())
        polling = asyncio.create_task(consumer.poll(10_000))
        await entered.wait()
        closing = asyncio.create_task(consumer.close(timeout_ms=10))
        await asyncio.wait([closing], timeout=1)
        closed_in_time.append(closing.done())
        release.set()
        await asyncio.gather(polling, closing, return_exceptions=True)

    run(scenario)
    assert closed_in_time == [True], KNOWN_FAULT
