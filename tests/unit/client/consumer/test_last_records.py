"""What is committed when work is cut short, and which warning the program gets."""

import asyncio
import pickle
import signal
import sys
from contextlib import nullcontext, suppress
from functools import partial

import pytest

from client import Consumer, RebalanceListener
from cluster.config.values import ConfigError
from tests.unit.client.consumer.rig import A, B, committed, fill, run, settings

LEFT_OUT, INCLUDED, GOES_ON = "are not committed", "are committed, although", "call rewind() before the next poll"
HELD_BACK = "commits stop before"


@pytest.fixture(autouse=True)
def _restored_handler():
    former = signal.getsignal(signal.SIGUSR1)
    yield
    signal.signal(signal.SIGUSR1, former)


async def read(consumer):
    assert [record.offset for record in await consumer.poll(10_000)] == [0, 1, 2]


async def fail(consumer):
    await read(consumer)
    raise LookupError


async def exit_normally(consumer):
    await read(consumer)
    sys.exit(0)


async def exit_before_the_loop(consumer):
    assert await consumer.poll(10_000)
    sys.exit(0)


async def exit_with_an_error(consumer):
    await read(consumer)
    sys.exit(1)


async def exit_in_a_handler(consumer):
    try:
        await fail(consumer)
    except LookupError:
        sys.exit(0)


async def exit_with_a_signal_handler(handler, consumer):
    signal.signal(signal.SIGUSR1, handler)
    await read(consumer)
    signal.raise_signal(signal.SIGUSR1)


def shut_down(_number, _frame):
    sys.exit(0)


def shut_down_without_arguments(number, frame):
    signal.signal(number, signal.SIG_IGN)
    del number, frame
    sys.exit(0)


def shut_down_without_frame(_number, frame):
    frame = None
    sys.exit(frame)


class Service:
    def __call__(self, *arguments):
        del arguments
        sys.exit(0)


async def commit_and_exit(consumer):
    await read(consumer)
    await consumer.commit()
    sys.exit(0)


async def read_in_a_task(consumer):
    await asyncio.create_task(read(consumer))


async def fail_in_a_task(consumer):
    await asyncio.gather(fail(consumer), return_exceptions=True)


async def poll_after_a_failed_task(consumer):
    await fail_in_a_task(consumer)
    assert await consumer.poll() == []


async def commit_after_a_failed_task(consumer):
    await fail_in_a_task(consumer)
    await consumer.commit()


async def commit_all_after_a_failed_task(consumer):
    await fail_in_a_task(consumer)
    await consumer.commit(consumer.consumed())


async def rewind_after_a_failed_task(consumer):
    await fail_in_a_task(consumer)
    consumer.rewind()
    await read(consumer)


async def start_slow_task(consumer):
    async def work():
        await asyncio.wait_for(consumer.poll(10_000), 20)
        has_records.set()
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()

    has_records = asyncio.Event()
    task = asyncio.create_task(work())
    await has_records.wait()
    return task


async def cancel_a_task(consumer):
    (task := await start_slow_task(consumer)).cancel()
    await task


async def overtake_and_cancel_a_task(consumer):
    task = await start_slow_task(consumer)
    await consumer.poll()
    task.cancel()
    await task


async def overtake_a_task_and_commit(consumer):
    await start_slow_task(consumer)
    await consumer.poll()
    await consumer.commit()


async def overtake_a_task_and_commit_all(consumer):
    await start_slow_task(consumer)
    await consumer.poll()
    await consumer.commit(consumer.consumed())


async def get_records_from_a_task(consumer):
    async def take():
        return await consumer.poll(10_000)

    await asyncio.create_task(take())


async def commit_a_part_and_fail(consumer):
    await read(consumer)
    await consumer.commit({A: 2})
    raise LookupError


@pytest.mark.parametrize("has_block", [False, True])
@pytest.mark.parametrize(
    ("program", "offset", "warnings"),
    [
        (read, 3, []),
        (fail, 0, [LEFT_OUT]),
        (exit_normally, 3, [INCLUDED]),
        (exit_before_the_loop, 0, [LEFT_OUT]),
        (exit_with_an_error, 0, [LEFT_OUT]),
        (exit_in_a_handler, 0, [LEFT_OUT]),
        (partial(exit_with_a_signal_handler, shut_down), 0, [LEFT_OUT]),
        (partial(exit_with_a_signal_handler, lambda *_: sys.exit()), 0, [LEFT_OUT]),
        (partial(exit_with_a_signal_handler, shut_down_without_arguments), 0, [LEFT_OUT]),
        (partial(exit_with_a_signal_handler, partial(shut_down_without_arguments)), 0, [LEFT_OUT]),
        (partial(exit_with_a_signal_handler, shut_down_without_frame), 0, [LEFT_OUT]),
        (partial(exit_with_a_signal_handler, Service()), 0, [LEFT_OUT]),
        (commit_and_exit, 3, []),
        (read_in_a_task, 3, []),
        (fail_in_a_task, 0, [LEFT_OUT]),
        (poll_after_a_failed_task, 3, [GOES_ON]),
        (commit_after_a_failed_task, 0, ["commit() leaves out", LEFT_OUT]),
        (commit_all_after_a_failed_task, 3, [GOES_ON]),
        (rewind_after_a_failed_task, 3, []),
        (start_slow_task, 0, [LEFT_OUT]),
        (cancel_a_task, 0, [LEFT_OUT]),
        (overtake_and_cancel_a_task, 0, [HELD_BACK]),
        (overtake_a_task_and_commit, 0, []),
        (overtake_a_task_and_commit_all, 3, ["another task may still be processing"]),
        (get_records_from_a_task, 3, [INCLUDED]),
        (commit_a_part_and_fail, 2, [LEFT_OUT]),
    ],
)
def test_a_program_commits_and_is_warned_as_the_manual_says(caplog, program, offset, warnings, has_block):
    if has_block and program is exit_normally:
        offset, warnings = 0, [LEFT_OUT]

    async def scenario(fake):
        consumer = Consumer(settings(fake))
        consumer.assign([A])
        with suppress(LookupError, SystemExit):
            async with consumer if has_block else nullcontext():
                try:
                    await program(consumer)
                finally:
                    if not has_block:
                        await consumer.close()
        assert committed(fake) == offset

    run(scenario)
    lines = [each.message for each in caplog.records if each.name == "blumfeld.client"]
    assert all(part in line for part, line in zip(warnings, lines, strict=True))


def test_an_exit_between_the_partitions_of_getmany_commits_none_of_them():
    async def scenario(fake):
        consumer = Consumer(settings(fake))
        consumer.assign([A, B])
        while None in map(consumer.high_watermark, (A, B)):  # noqa: ASYNC110
            await asyncio.sleep(0.001)
        with suppress(SystemExit):
            try:
                assert len(list((await consumer.getmany())[A])) == 3
                sys.exit(0)
            finally:
                await consumer.close()
        assert fake.groups.groups["billing"].committed[B][0] == 0

    run(scenario)


def test_the_list_of_a_poll_is_pickled_as_a_plain_list():
    async def scenario(fake):
        async with Consumer(settings(fake)) as consumer:
            consumer.assign([A])
            copy = pickle.loads(pickle.dumps(records := await consumer.poll(10_000)))
            assert (type(copy), copy) == (list, records)

    run(scenario)


def test_a_worker_that_has_ended_after_stop_is_committed_during_an_exception():
    async def scenario(fake):
        consumer = Consumer(settings(fake))
        consumer.assign([A])
        await read_in_a_task(consumer)
        try:
            raise LookupError
        except LookupError:
            consumer.stop()
            await consumer.close()
        assert committed(fake) == 3

    run(scenario)


def test_only_marked_records_are_committed_and_the_others_can_be_read_again():
    async def scenario(fake):
        async with Consumer(settings(fake, enable_auto_offset_store=False, auto_commit_interval_ms=0)) as consumer:
            consumer.assign([A])
            records = await consumer.poll(10_000)
            await consumer.commit()
            assert committed(fake) is None
            consumer.store_offsets(records[0])
            await consumer.commit()
            assert committed(fake) == 1
            consumer.rewind()
            assert await consumer.poll(10_000) == records[1:]
            await consumer.poll()
            consumer.store_offsets({A: 2})
        assert committed(fake) == 2

    run(scenario)


@pytest.mark.parametrize(("change", "offset"), [("commit", 2), ("seek", None), ("assign", None)])
def test_a_mark_ends_with_a_named_commit_a_seek_back_and_its_assignment(change, offset):
    async def scenario(fake):
        async with Consumer(settings(fake, enable_auto_offset_store=False)) as consumer:
            consumer.assign([A])
            consumer.store_offsets(record := await anext(consumer))
            if change == "commit":
                await consumer.commit({A: 2})
            elif change == "seek":
                consumer.seek(A, 0)
            else:
                consumer.assign([B])
                consumer.store_offsets(record)
                consumer.assign([A])
        assert committed(fake) == offset

    run(scenario)


def test_a_late_mark_of_a_deleted_topic_skips_no_unread_record_of_the_new_topic():
    async def scenario(fake):
        async with Consumer(settings(fake, enable_auto_offset_store=False)) as consumer:
            consumer.assign([A])
            *_, last = await consumer.poll(10_000)
            fill(fake.add_topic("orders").logs[0], "new")
            assert [record.value for record in await consumer.poll(60_000)] == [b"new"]
            consumer.store_offsets(last)
        assert committed(fake) is None

    run(scenario)


def test_a_late_mark_of_a_deleted_topic_commits_no_unmarked_record_of_the_new_topic():
    async def scenario(fake):
        async with Consumer(settings(fake, enable_auto_offset_store=False)) as consumer:
            consumer.assign([A])
            *_, last = await consumer.poll(10_000)
            fill(log := fake.add_topic("orders").logs[0], "first")
            assert [record.value for record in await consumer.poll(60_000)] == [b"first"]
            consumer.store_offsets(last)
            fill(log, "second")
            assert [record.value for record in await consumer.poll(60_000)] == [b"second"]
        assert committed(fake) is None

    run(scenario)


def test_a_mark_that_would_have_no_effect_is_refused():
    config = {"bootstrap.servers": "127.0.0.1:1", "group.id": "billing"}
    with pytest.raises(ConfigError, match=r"enable\.auto\.offset\.store=false"):
        Consumer(config).store_offsets({A: 1})
    with pytest.raises(TypeError, match="a record, or a dict"):
        Consumer(config, enable_auto_offset_store=False).store_offsets(1)


def test_a_signal_ends_all_waiting_tasks():
    async def scenario(fake):
        async def wait(iterates):
            return [each async for each in consumer] if iterates else await consumer.poll(60_000)

        async with Consumer(settings(fake, auto_offset_reset="latest")) as consumer:
            consumer.assign([A])
            consumer.stop_on(signal.SIGTERM, signal.SIGUSR1)
            waiting = asyncio.gather(*(wait(number % 2) for number in range(50)))
            await consumer.position(A)
            signal.raise_signal(signal.SIGUSR1)
            assert await waiting == [[]] * 50
            assert consumer.is_stopped

    former = signal.getsignal(signal.SIGTERM)
    run(scenario)
    assert signal.getsignal(signal.SIGTERM) == former


@pytest.mark.parametrize("rewinds", [False, True])
def test_a_mark_does_not_cover_the_records_that_replace_truncated_ones(rewinds):
    async def scenario(fake):
        async with Consumer(settings(fake, enable_auto_offset_store=False)) as consumer:
            consumer.assign([A])
            await read(consumer)
            consumer.store_offsets({A: 3})
            log = fake.topics["orders"].logs[0]
            del log.batches[2:]
            log.end, log.leader_epoch, log.diverged = 2, 1, {0: 2}
            fill(log, "new", "newer")
            records = await consumer.poll(10_000)
            if rewinds:
                consumer.rewind()
                assert await consumer.poll(10_000) == records
        assert committed(fake) == 2

    run(scenario)


@pytest.mark.parametrize("rebalances", [False, True])
def test_the_marks_of_a_listener_are_committed_before_its_partitions_are_revoked(rebalances):
    async def scenario(fake):
        class Listener(RebalanceListener):
            def on_partitions_revoked(self, partitions):
                while collected:
                    consumer.store_offsets(collected.pop(0))

        async with Consumer(settings(fake, enable_auto_offset_store=False)) as consumer:
            consumer.subscribe("orders", Listener())
            collected = [await anext(consumer) for _ in range(6)]
            if rebalances:
                fake.add_topic("other")
                consumer.subscribe("other", Listener())
                while collected:
                    await consumer.poll(10)
        assert committed(fake) == 3

    run(scenario)


@pytest.mark.parametrize(("stores", "offset"), [("the records", 3), ("consumed()", 0)])
@pytest.mark.parametrize("end", ["block", "close", "unsubscribe"])
def test_the_offsets_that_a_listener_stores_after_an_exception_are_committed(end, stores, offset):
    async def scenario(fake):
        class Listener(RebalanceListener):
            def on_partitions_revoked(self, partitions):
                for record in collected:
                    consumer.store_offsets(record if stores == "the records" else consumer.consumed())

        consumer, collected = Consumer(settings(fake, enable_auto_offset_store=False)), []
        consumer.subscribe("orders", Listener())
        with suppress(LookupError):
            async with consumer if end == "block" else nullcontext():
                try:
                    while A not in [each[:2] for each in collected]:
                        collected += await consumer.poll(10_000)
                    raise LookupError
                finally:
                    if end != "block":
                        await getattr(consumer, end)()
        await consumer.close()
        assert committed(fake) == offset

    run(scenario)


def test_a_commit_that_stops_before_an_earlier_interrupted_task_warns(caplog):
    async def step(consumer):
        await anext(consumer)
        raise LookupError

    async def scenario(fake):
        async with Consumer(settings(fake, max_poll_interval_ms=10**8)) as consumer:
            consumer.assign([A])
            await anext(consumer)
            with suppress(LookupError):
                await asyncio.create_task(step(consumer))
            await anext(consumer)
        assert committed(fake) == 1
        assert HELD_BACK in caplog.text

    run(scenario)
