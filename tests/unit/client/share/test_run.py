"""`ShareConsumer.run`, and the outcomes of a `with job:` block."""

import asyncio
from collections import Counter
from contextlib import asynccontextmanager, suppress
from itertools import count
from random import Random

import pytest

from client import BadRecord, RetryLater
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.share_fetch import AcknowledgeType
from tests.unit.client.share.rig import Queue, in_virtual_time

JOBS = [b"%d" % number for number in range(30)]


async def loop_over(consumer, handle):
    async for job in consumer:
        with suppress(Exception), job:
            await handle(job)


async def run_with_block(consumer, handle):
    async def in_block(job):
        with job:
            await handle(job)

    await consumer.run(in_block)


async def run_with_caught_block(consumer, handle):
    async def in_block(job):
        with suppress(Exception), job:
            await handle(job)

    await consumer.run(in_block)


async def run(consumer, handle, **options):
    await consumer.run(handle, **options)


@asynccontextmanager
async def working(queue, handle, program=run, settings=(), **options):
    async with queue.worker(**dict(settings)) as consumer:
        task = asyncio.create_task(program(consumer, handle, **options))
        yield consumer
        consumer.stop()
        await task


@pytest.mark.parametrize("program", [run, run_with_block, run_with_caught_block, loop_over])
@in_virtual_time
async def test_a_bad_job_is_rejected_at_once_and_another_failure_uses_up_the_attempts(program):
    async def handle(job):
        calls[job.value] += 1
        if error := {b"3": BadRecord, b"7": KeyError}.get(job.value):
            raise error

    queue, calls = Queue(JOBS), Counter()
    async with working(queue, handle, program):
        await asyncio.sleep(5)
    assert (calls, queue.given_up(), queue.held()) == (Counter(JOBS + [b"7"] * 4), [2], [0])


@pytest.mark.parametrize("undoes", [True, False])
@pytest.mark.parametrize("program", [run, run_with_block, run_with_caught_block, loop_over])
@in_virtual_time
async def test_an_outage_uses_up_no_attempt_and_its_locks_are_renewed_beyond_the_poll_interval(program, undoes):
    async def handle(job):
        deliveries.add(job.delivery_count)
        if is_down:
            raise RetryLater
        done.append(job.value)

    queue, done, deliveries, is_down = Queue(JOBS[:12], undoes=undoes), [], set(), True
    async with working(queue, handle, program, {"max_poll_interval_ms": 15_000}) as consumer:
        await asyncio.sleep(42)
        renewals = [each for each in queue.brokers[0].requests if getattr(each, "is_renew_ack", False)]
        assert len(renewals) == 4
        (renewal,) = renewals[-1].topics[0].partitions[0].acknowledgement_batches
        assert (renewal.first_offset, renewal.last_offset, *renewal.acknowledge_types) == (0, 11, AcknowledgeType.RENEW)
        assert (consumer.trouble is None) == (program is loop_over)
        is_down = False
        await asyncio.sleep(13)
        assert (sorted(done, key=int), deliveries, consumer.trouble) == (JOBS[:12], {1}, None)


@pytest.mark.parametrize("program", [run, loop_over])
@in_virtual_time
async def test_a_worker_whose_dependency_is_down_takes_few_jobs_and_gives_them_back_at_its_end(program):
    async def fail(_job):
        raise RetryLater

    queue = Queue([b""] * 300)
    async with working(queue, fail, program):
        await asyncio.sleep(10)
        assert 10 < queue.held()[0] < 30
    async with queue.worker() as consumer:
        assert (await anext(consumer)).delivery_count == 1


@pytest.mark.parametrize("attempt_s", [0, 0.2, 2])
@in_virtual_time
async def test_an_unexplained_outage_gives_up_only_ten_jobs(attempt_s):
    async def handle(job):
        await asyncio.sleep(attempt_s)
        if is_down:
            raise OSError

    queue, is_down = Queue(JOBS), True
    async with working(queue, handle) as consumer:
        await asyncio.sleep(40)
        trouble = str(consumer.trouble)
        assert (queue.given_up(), "raise BadRecord" in trouble, trouble.count("REQUEST_TIMED_OUT")) == ([10], True, 1)
        is_down = False
        await asyncio.sleep(15)
        health = consumer.health()
        assert (health.handled_records, health.dead_records, health.trouble) == (20, 10, None)


class Database:
    """While it is down, a call fails only at its timeout."""

    def __init__(self, seed):
        self.rng, self.is_down, self.stored_count = Random(seed), True, 0

    async def store(self, _job):
        if self.is_down:
            await asyncio.sleep(self.rng.uniform(1, 3))
            raise TimeoutError
        self.stored_count += 1


@pytest.mark.parametrize("seed", range(12))
@in_virtual_time
async def test_the_attempts_that_fail_after_an_outage_has_ended_give_up_no_job(seed):
    rng = (database := Database(seed)).rng
    partitions, limit = rng.choice((1, 3)), rng.choice((2, 3, 5))
    queue = Queue(*[JOBS * 2] * partitions, delivery_count_limit=limit)
    async with working(queue, database.store, concurrency=rng.choice((20, 100))) as consumer:
        await asyncio.sleep(rng.uniform(2, 30))
        database.is_down = False
        await asyncio.sleep(20)
        assert consumer.health().dead_records == sum(queue.given_up()) <= 10
        assert (database.stored_count + sum(queue.given_up()), consumer.trouble) == (60 * partitions, None)


@pytest.mark.parametrize("seed", range(3))
@in_virtual_time
async def test_a_worker_that_starts_just_before_an_outage_ends_gives_up_no_job_of_its_predecessor(seed):
    queue, database = Queue(JOBS * 2), Database(seed)
    async with working(queue, database.store):
        await asyncio.sleep(30)
    async with working(queue, database.store):
        await asyncio.sleep(0.5)
        database.is_down = False
        queue.brokers[0].values += JOBS
        await asyncio.sleep(20)
    assert (queue.given_up(), database.stored_count) == ([10], 80)


@in_virtual_time
async def test_one_success_during_a_long_outage_costs_only_ten_more_jobs():
    async def handle(job):
        if job.value != b"cached":
            await database.store(job)

    queue, database = Queue(JOBS * 2), Database(0)
    async with working(queue, handle):
        await asyncio.sleep(40)
        queue.brokers[0].values.append(b"cached")
        await asyncio.sleep(30)
        assert queue.given_up() == [20]


@pytest.mark.parametrize("seed", range(3))
@in_virtual_time
async def test_the_jobs_that_are_running_when_an_outage_begins_count_although_later_ones_have_overtaken_them(seed):
    async def handle(_job):
        await asyncio.sleep(rng.random())
        if consumer.health().handled_records >= 20:
            raise OSError

    queue, rng = Queue(JOBS * 3), Random(seed)
    async with working(queue, handle) as consumer:
        await asyncio.sleep(30)
        assert queue.given_up() == [10]


@in_virtual_time
async def test_a_success_that_is_in_flight_when_an_outage_begins_exempts_no_job_from_the_limit():
    async def handle(job):
        await asyncio.sleep(0.01 if job.offset else 0.5)
        if job.offset:
            raise OSError

    queue = Queue(JOBS * 10)
    async with working(queue, handle, concurrency=50):
        await asyncio.sleep(30)
        assert 10 <= sum(queue.given_up()) <= 20


@in_virtual_time
async def test_good_jobs_do_not_fall_behind_in_a_steady_flow_of_mostly_bad_ones():
    async def handle(job):
        if job.offset % 15:
            await asyncio.sleep(0.5)
            raise LookupError
        delays_s.append(asyncio.get_running_loop().time() - float(job.value))

    queue, delays_s = Queue([]), []
    async with working(queue, handle, concurrency=8):
        for _ in range(150):
            queue.brokers[0].values.append(b"%f" % asyncio.get_running_loop().time())
            await asyncio.sleep(0.5)
    assert (len(delays_s), max(delays_s) < 2) == (10, True)


@in_virtual_time
async def test_a_slow_bad_job_is_given_up_although_outages_end_during_all_its_attempts():
    async def handle(job):
        if job.offset == 0:
            deliveries.append(job.delivery_count)
            await asyncio.sleep(3)
            raise KeyError
        await asyncio.sleep(0.05)
        if next(calls) % 20:
            raise RetryLater

    queue, calls, deliveries = Queue(JOBS * 20), count(), []
    async with working(queue, handle, concurrency=2, backoff_max_ms=100):
        await asyncio.sleep(60)
        assert (deliveries, queue.given_up()) == ([1, 2, 3, 4, 5, 5], [1])


@pytest.mark.parametrize("good_s", [0, 0.05])
@in_virtual_time
async def test_the_bad_jobs_of_a_backlog_are_all_given_up_and_delay_no_other(good_s):
    async def handle(job):
        if job.offset % 5 == 0:
            raise LookupError
        await asyncio.sleep(good_s)

    queue = Queue([b""] * 200)
    async with working(queue, handle) as consumer:
        await asyncio.sleep(2)
        assert (consumer.health().handled_records, queue.given_up(), queue.held()) == (160, [40], [0])


@in_virtual_time
async def test_a_busy_worker_runs_its_concurrency_and_leaves_the_other_jobs_to_other_workers():
    async def handle(job):
        started.append(job.value)
        await asyncio.sleep(10)

    queue, started = Queue(JOBS), []
    async with working(queue, handle, concurrency=5) as consumer:
        await asyncio.sleep(2)
        assert (len(started), queue.held()) == (5, [5])
        with pytest.raises(RuntimeError, match="during run"):
            await consumer.poll()
    assert (len(started), queue.brokers[0].window.start_offset) == (5, 5)


@in_virtual_time
async def test_closing_waits_for_the_running_handlers():
    queue = Queue(JOBS)
    async with working(queue, lambda _job: asyncio.sleep(3), concurrency=2) as consumer:
        await asyncio.sleep(1)
        await consumer.close()
    assert (queue.brokers[0].window.start_offset, consumer.health().is_live) == (2, False)


@in_virtual_time
async def test_a_job_that_cannot_be_decoded_is_rejected_without_a_call():
    async def handle(job):
        values.append(job.value)

    queue, values = Queue([b"1", b"two", b"3"]), []
    async with working(queue, handle, settings={"value_deserializer": int}):
        await asyncio.sleep(1)
    assert (values, queue.given_up()) == ([1, 3], [1])


@in_virtual_time
async def test_an_idle_queue_is_healthy_and_one_whose_broker_is_silent_is_not():
    queue = Queue([], [])
    async with working(queue, lambda _job: asyncio.sleep(0)) as consumer:
        await asyncio.sleep(40)
        assert consumer.trouble is None
        queue.brokers[1].delay_s = 50
        await asyncio.sleep(40)
        assert consumer.trouble.subject == "jobs/1"


@in_virtual_time
async def test_a_worker_that_is_busy_with_one_partition_reports_another_whose_broker_is_down():
    async def refuse(_request):
        raise KafkaError(ErrorCode.NETWORK_EXCEPTION)

    queue = Queue(JOBS * 2, [])
    async with working(queue, lambda _job: asyncio.sleep(1.7), concurrency=1) as consumer:
        await asyncio.sleep(1)
        queue.brokers[1].serve = refuse
        await asyncio.sleep(40)
        assert consumer.trouble.subject == "jobs/1"
        del queue.brokers[1].serve
        await asyncio.sleep(10)
        assert consumer.trouble is None


@in_virtual_time
async def test_failed_attempts_are_no_trouble_beside_successes_or_if_their_jobs_do_not_return():
    async def handle(job):
        await asyncio.sleep(0.1)
        if job.offset % 2:
            raise KeyError

    async with working(Queue(JOBS * 20, retry_delay_ms=500), handle, concurrency=1) as consumer:
        for _ in range(120):
            await asyncio.sleep(1)
            assert consumer.trouble is None


@in_virtual_time
async def test_one_failed_fetch_is_no_trouble_for_a_worker_that_is_too_busy_to_ask_again():
    async def refuse_once(_request):
        del queue.brokers[1].serve
        raise KafkaError(ErrorCode.NETWORK_EXCEPTION)

    queue = Queue([b"quick"] * 127 + [b"slow"] * 128, [], undoes=False)
    queue.brokers[1].serve = refuse_once
    settings = {"retry_backoff_ms": 1000}
    async with working(
        queue, lambda job: asyncio.sleep(job.value == b"slow"), run, settings, concurrency=1
    ) as consumer:
        for _ in range(100):
            await asyncio.sleep(1)
            assert consumer.trouble is None


@in_virtual_time
async def test_an_idle_worker_is_healthy_during_its_first_long_fetch():
    async with working(Queue([]), lambda _job: asyncio.sleep(0), settings={"fetch_max_wait_ms": 40_000}) as consumer:
        await asyncio.sleep(35)
        assert consumer.trouble is None


@pytest.mark.parametrize(("is_kafka", "stuck_ms"), [(False, 0), (True, None)])
@in_virtual_time
async def test_whether_jobs_are_held_back_is_unknown_if_the_broker_does_not_tell(is_kafka, stuck_ms):
    async with working(Queue([], undoes=not is_kafka), lambda _job: asyncio.sleep(0)) as consumer:
        await asyncio.sleep(5)
        assert [each.stuck_ms for each in consumer.health().partitions.values()] == [stuck_ms]
