"""`run_batches`: its sizes and times, and its scheduler under generated failures. test_outcomes.py has the rest."""

import asyncio
from collections import defaultdict
from random import Random

import pytest

from client import BadRecord, ConfigError, ConsumerRecord, TimestampType, TopicPartition
from client.consumer.acknowledgements import Acknowledgements
from client.consumer.run.batch_scheduler import BatchScheduler
from client.consumer.run.batches import lane_of
from client.consumer.run.options import BatchOptions
from client.consumer.run.outcomes import Failure
from client.consumer.run.scheduler import AfterFailure
from client.consumer.run.status import RunTotals
from tests.unit.client.consumer.rig import A, B, committed
from tests.unit.client.consumer.run.rig import add, new_consumer, run, until

PARTITIONS = [TopicPartition("orders", number) for number in range(3)]


def test_a_batch_starts_when_it_is_full_or_its_first_record_has_waited():
    async def scenario(fake):
        async def handle(records):
            batches.append((len(records), round(loop.time() - began_s)))
            with pytest.raises(ConfigError):
                records[0].accept()
            records.clear()

        add(fake, [None] * 19)
        batches, loop = [], asyncio.get_running_loop()
        began_s = loop.time()
        async with new_consumer(fake, max_poll_records=1) as consumer:
            consumer.assign([A, B])
            task = asyncio.create_task(consumer.run_batches(handle, max_records=10, max_wait_ms=3000))
            await asyncio.sleep(2)
            add(fake, [None])
            await asyncio.sleep(2)
            add(fake, [None])
            await asyncio.sleep(1)
            consumer.stop()
            await task
        assert (batches, committed(fake)) == ([(10, 0), (10, 0), (6, 3)], 23)

    run(scenario)


def test_a_failing_batch_is_halved_until_its_bad_record_is_alone():
    async def scenario(fake):
        async def handle(records):
            calls.append((records[0].offset, len(records)))
            if any(record.offset == 5 for record in records):
                raise BadRecord

        add(fake, [b"k"] * 5)
        calls, dead = [], fake.add_topic("dead").logs[0]
        async with new_consumer(fake) as consumer:
            consumer.assign([A])
            task = asyncio.create_task(consumer.run_batches(handle, dead_letter_topic="dead"))
            await until(lambda: consumer.health().handled_records == 7)
            consumer.stop()
            await task
        assert calls == [(0, 8), (0, 4), (4, 4), (4, 2), (4, 1), (5, 1), (6, 2)]
        assert (len(dead.records()), committed(fake)) == (1, 8)

    run(scenario)


def test_the_window_limits_how_far_batches_get_past_a_failing_record():
    async def scenario(fake):
        async def handle(records):
            if records[0].offset == 0:
                raise LookupError

        add(fake, [None] * 100)
        async with new_consumer(fake, max_poll_records=1, acknowledgement_window_records=20) as consumer:
            consumer.assign([A])
            task = asyncio.create_task(consumer.run_batches(handle, order="none", retries=100))
            await asyncio.sleep(2)
            assert consumer.health().handled_records in range(19, 25)
            consumer.stop()
            await task
        assert committed(fake) == 0

    run(scenario)


class Model:
    """Knows only which records are unfinished, in the order of their polls."""

    def __init__(self, rng, order):
        self.rng, self.order, self.now_ms, self.job = rng, order, 0, None
        sizes = {"max_records": rng.choice((1, 4, 30)), "max_wait_ms": rng.choice((0, 300))}
        self.batching = BatchOptions(order=order, retries=1, backoff_max_ms=250, **sizes)
        self.totals, self.retried = RunTotals(), set()
        self.scheduler = BatchScheduler(self.batching, self.totals, letters_max=2, window_records=10_000)
        self.tickets = Acknowledgements(10_000, None, None, None)
        self.pending, self.ends = [], defaultdict(int)

    def add(self):
        rng, records = self.rng, []
        for partition in rng.sample(PARTITIONS, rng.randint(1, 2)):
            self.tickets.room(partition, self.ends[partition])
            for _ in range(rng.randint(1, 8)):
                offset, key = self.ends[partition] + rng.randrange(2), rng.choice((None, b"a", b"b", b"c"))
                records.append(ConsumerRecord(*partition, offset, 0, TimestampType.CREATE_TIME, key, b"", (), 0))
                self.ends[partition] = offset + 1
        unwanted = [record for record in records if rng.random() < 0.1]
        self.pending += [record for record in records if record not in unwanted]
        self.scheduler.add(self.tickets.track_firsts(records), unwanted, self.now_ms)

    def start(self):
        if (job := self.scheduler.start_next()) is not None:
            assert self.job is None
            assert 1 <= len(job.records) <= self.batching.max_records
            self.job, rest = job, self.pending.copy()
            for record in job.records:
                if (lane := lane_of(record, self.order)) is not None:
                    assert record == next(each for each in rest if lane_of(each, self.order) == lane)
                rest.remove(record)

    def succeed(self):
        if self.job is not None:
            self.scheduler.on_succeeded(self.job)
            self.end(is_done=True)

    def fail(self):
        if self.job is not None:
            failure = self.rng.choices(list(Failure), (1, 1, 6))[0]
            outcome = self.scheduler.on_failed(self.job, failure, "", self.now_ms, 0.5)
            if is_done := outcome is AfterFailure.GIVE_UP:
                assert (len(self.job.records), failure is Failure.OUTAGE) == (1, False)
                self.scheduler.finish(self.job, is_done=True)
            elif outcome is not AfterFailure.DROP:
                self.retried.update(record[:3] for record in self.job.records if record in self.pending)
            assert self.totals.retried_records == len(self.retried)
            self.end(is_done=is_done)

    def end(self, *, is_done):
        self.pending = [each for each in self.pending if not (is_done and each in self.job.records)]
        self.job = None

    def wait(self):
        if (due_ms := self.scheduler.next_due_ms) is not None:
            self.now_ms = max(self.now_ms, due_ms)
            self.scheduler.on_time(self.now_ms)

    def revoke(self):
        self.scheduler.revoke([partition := self.rng.choice(PARTITIONS)])
        self.tickets.forget_partitions([partition])
        self.pending = [each for each in self.pending if each[:2] != partition]

    def check_commits(self):
        for partition in PARTITIONS:
            oldest = next((each.offset for each in self.pending if each[:2] == partition), None)
            assert self.tickets.peek_oldest_before(partition, 10**9) == oldest


@pytest.mark.parametrize("order", ["key", "partition", "none"])
@pytest.mark.parametrize("seed", range(16))
def test_batches_keep_the_order_commit_exactly_what_is_finished_and_leave_nothing_behind(seed, order):
    model = Model(rng := Random(seed), order)
    steps = model.add, model.start, model.succeed, model.fail, model.wait, model.revoke
    for _ in range(500):
        rng.choices(steps, (1, 10, rng.choice((1, 5)), 8, 2, 0.2))[0]()
        model.check_commits()
    for _ in range(2 * len(model.pending) + 2):
        model.succeed(), model.wait(), model.start()
    scheduler = model.scheduler
    model.check_commits()
    assert (model.pending, scheduler.size_bytes, scheduler.failing, scheduler._parked) == ([], 0, {}, {})
