"""The scheduler of `run`, compared with a model that keeps one list of all jobs."""

from random import Random

import pytest

from client import TimestampType, TopicPartition
from client.consumer.acknowledgements import Ownership, Ticket, TrackedRecord
from client.consumer.run.options import WorkerOptions
from client.consumer.run.outcomes import Failure
from client.consumer.run.record_scheduler import RecordScheduler
from client.consumer.run.scheduler import RECORD_OVERHEAD_BYTES, AfterFailure
from client.consumer.run.status import RunTotals

PARTITIONS = [TopicPartition("orders", number) for number in range(3)]


def record(offset, key=None, partition=0, value=b""):
    made = TrackedRecord("orders", partition, offset, 0, TimestampType.CREATE_TIME, key, value, (), 0)
    made._ticket = Ticket(offset, Ownership())
    return made


def scheduler_with(concurrency=2, order="key", retries=2, letters_max=None, **more):
    options = WorkerOptions(backoff_max_ms=250, **more)
    return RecordScheduler(
        options, RunTotals(), order=order, concurrency=concurrency, retries=retries, letters_max=letters_max
    )


@pytest.mark.parametrize("order", ["key", "partition", "none"])
@pytest.mark.parametrize("seed", range(8))
def test_the_next_to_run_is_the_oldest_record_of_a_partition_that_no_other_blocks(seed, order):
    rng = Random(seed)
    scheduler, now_ms = scheduler_with(concurrency := rng.choice((1, 3, 50)), order), 0
    pending, running, delayed = [], {}, set()
    lane_of = {"key": lambda each: each.key, "partition": lambda each: each.partition, "none": lambda _: None}[order]

    def may_run(index, candidate):
        is_first = lane_of(candidate) is None or lane_of(candidate) not in map(lane_of, pending[:index])
        return is_first and candidate not in running and candidate not in delayed and len(running) < concurrency

    for offset in range(400):
        step = rng.choices(("add", "start", "finish", "fail", "wait", "revoke"), (6, 8, 4, 3, 1, 0.5))[0]
        if step == "add":
            pending.append(record(offset, rng.choice((None, b"", b"a", b"b", b"c")), rng.randrange(3)))
            scheduler.add(pending[-1:], (), 0)
        elif step == "start":
            job = scheduler.start_next()
            runnable = [each for at, each in enumerate(pending) if may_run(at, each)]
            assert (job and job.item) == next((each for each in runnable if not job or each[:2] == job.partition), None)
            if job:
                running[job.item] = job
        elif step == "wait":
            scheduler.on_time(now_ms := now_ms + 250)
            delayed.clear()
        elif step == "revoke":
            scheduler.revoke([partition := rng.choice(PARTITIONS)])
            pending = [each for each in pending if each[:2] != partition or each in running]
        elif running:
            job = running.pop(rng.choice(list(running)))
            outcome = (
                scheduler.on_failed(job, Failure.UNEXPLAINED, "", now_ms, rng.random()) if step == "fail" else None
            )
            if outcome is AfterFailure.RETRY:
                delayed.add(job.item)
                continue
            if outcome is not AfterFailure.DROP:
                scheduler.finish(job, is_done=True)
            pending.remove(job.item)
        assert scheduler.size_bytes == sum(RECORD_OVERHEAD_BYTES + len(each.key or b"") for each in pending)
    scheduler.stop()
    for job in running.values():
        scheduler.finish(job, is_done=True)
    assert (scheduler.size_bytes, scheduler._lanes, scheduler.start_next()) == (0, {}, None)


def test_partitions_take_turns_and_one_that_was_idle_gets_no_more_than_its_turn():
    def next_partitions(count):
        return [scheduler.start_next().item.partition for _ in range(count)]

    scheduler = scheduler_with(concurrency=100)
    for partition in (0, 1):
        scheduler.add([record(offset, partition=partition) for offset in range(20)], (), 0)
    assert next_partitions(10) == [0, 1] * 5
    scheduler.add([record(offset, partition=2) for offset in range(20)], (), 0)
    assert next_partitions(9) == [0, 1, 2] * 3


def test_the_backoff_doubles_up_to_its_limit_until_the_retries_are_used():
    scheduler, now_ms = scheduler_with(retries=3), 0
    scheduler.add([record(0)], (), 0)
    for delay_ms in (100, 200, 250):
        assert scheduler.on_failed(scheduler.start_next(), Failure.UNEXPLAINED, "", now_ms, 0.5) is AfterFailure.RETRY
        assert scheduler.next_due_ms == now_ms + delay_ms
        scheduler.on_time(now_ms + delay_ms - 1)
        assert scheduler.start_next() is None
        scheduler.on_time(now_ms := now_ms + delay_ms)
    assert scheduler.on_failed(scheduler.start_next(), Failure.UNEXPLAINED, "", now_ms, 0.5) is AfterFailure.GIVE_UP


@pytest.mark.parametrize("is_running", [False, True])
def test_a_held_record_gets_its_last_attempt_without_a_backoff_after_a_success(is_running):
    scheduler = scheduler_with(order="none", retries=0, letters_max=1)
    scheduler.add([record(0), record(1)], (), 0)
    dead, held = scheduler.start_next(), scheduler.start_next()
    assert scheduler.on_failed(dead, Failure.UNEXPLAINED, "", 0, 0.5) is AfterFailure.GIVE_UP
    scheduler.finish(dead, is_done=True)
    assert scheduler.on_failed(held, Failure.UNEXPLAINED, "", 0, 0.5) is AfterFailure.HOLD
    scheduler.on_time(now_ms := 100 if is_running else 0)
    assert scheduler.start_next() is (held if is_running else None)
    scheduler.add([record(2)], (), now_ms)
    scheduler.on_succeeded(scheduler.start_next())
    scheduler.on_time(now_ms)
    if is_running:
        assert scheduler.on_failed(held, Failure.UNEXPLAINED, "", now_ms, 0.5) is not AfterFailure.GIVE_UP
        scheduler.on_time(now_ms)
    assert scheduler.start_next() is held
    assert scheduler.on_failed(held, Failure.UNEXPLAINED, "", now_ms, 0.5) is AfterFailure.GIVE_UP


@pytest.mark.parametrize("retries", [0, 5])
def test_a_failed_record_of_a_revoked_partition_is_left_to_its_next_owner(retries):
    scheduler = scheduler_with(retries=retries)
    scheduler.add([record(0)], (), 0)
    job = scheduler.start_next()
    scheduler.revoke(PARTITIONS)
    assert scheduler.on_failed(job, Failure.UNEXPLAINED, "", 0, 0.5) is AfterFailure.DROP


def test_a_partition_with_its_share_of_the_buffer_leaves_room_for_the_others():
    scheduler = scheduler_with(buffer_bytes=30_000)
    scheduler.partition_count = 3
    scheduler.add([record(0, value=bytes(10_000))], (), 0)
    assert list(map(scheduler.has_room, PARTITIONS)) == [False, True, True]
    scheduler.add([record(0, partition=1, value=bytes(20_000))], (), 0)
    assert not any(map(scheduler.has_room, PARTITIONS))
    assert not scheduler.has_new_room
    scheduler.finish(scheduler.start_next(), is_done=True)
    assert scheduler.has_new_room
    assert list(map(scheduler.has_room, PARTITIONS)) == [True, False, True]
