"""The jobs of a share group, for a worker."""

from contextlib import suppress
from functools import partial
from typing import Final

from client.consumer.run.handlers import Steps, span_of
from client.consumer.run.jobs import Job
from client.consumer.run.options import ConcurrentOptions
from client.consumer.run.outcomes import Failure, failure_of
from client.consumer.run.source import LAST_COMMIT_MS, READ_MS
from client.consumer.run.status import Standing, Standings
from client.consumer.run.worker import source_of_handler
from client.errors import closed_error
from client.network.outage import GRACE_MS
from client.share.queue_scheduler import QueueJob, QueueScheduler
from client.share.reader import ShareReader
from client.share.record import for_handler
from cluster.errors import KafkaError
from cluster.ids import TopicIdPartition, TopicPartition

_COORDINATOR_ADVICE: Final = "run `blumfeld cluster status`, and look for the share coordinator"


class QueueSource:
    """A `Source`."""

    def __init__(self, reader: ShareReader, options: ConcurrentOptions) -> None:
        if reader.is_closed:
            raise closed_error("share consumer")
        reader.cluster.check_loop()
        reader.check_subscribed()
        self._reader, self._fetch_loop, self._clock = reader, reader.fetch_loop, reader.cluster.clock
        self.scheduler = QueueScheduler(options, reader.status.totals, reader.fetch_loop, reader.group_id)
        span = span_of(reader.config, reader.group_id, takes_batches=False)
        self.steps = Steps(partial(for_handler, reader.decoder.for_run()), span)
        self.handler_wait_ms, self.stall_ms = reader.config.max_poll_interval_ms * 9 // 10, options.stall_ms
        self._next_renewal_ms = 0
        #: When a check of health has first seen each assigned partition.
        self._assigned_ms: dict[TopicIdPartition, int] = {}

    def wakeup(self) -> None:
        self._reader.notify()

    async def open(self) -> None:
        self._reader.has_running_handlers = lambda: bool(self.scheduler.running) and source_of_handler.get() is not self
        self._fetch_loop.give_back_waiting()

    async def close(self) -> None:
        self._reader.has_running_handlers, self._fetch_loop.retrying_count = None, 0
        self._fetch_loop.give_back_waiting()
        if not self._reader.is_closed:
            # Failed acknowledgements are logged where they fail.
            with suppress(KafkaError):
                await self._reader.commit(LAST_COMMIT_MS)

    async def read(self) -> None:
        reader, scheduler = self._reader, self.scheduler
        await reader.cluster.background.let_run()
        reader.raise_error()
        self._keep_failing_jobs()
        if reader.is_stopped or scheduler.is_stopped or (self._fetch_loop.buffer and scheduler.has_free_slot):
            return
        self._fetch_loop.retrying_count = len(scheduler.failing)
        self._fetch_loop.want(reader.config.max_poll_records if scheduler.wants_records else 0)
        await reader.wait(reader.cluster.deadline(min(READ_MS, reader.config.max_poll_interval_ms // 4 + 1)))

    def _keep_failing_jobs(self) -> None:
        """max.poll.interval.ms limits one attempt, and not the retries of a job."""
        if (now_ms := self._clock.now_ms()) >= self._next_renewal_ms:
            self._next_renewal_ms = now_ms + self._reader.config.max_poll_interval_ms // 4
            for job in self.scheduler.failing:
                assert isinstance(job, QueueJob)
                job.held.keep(now_ms)

    async def give_up(self, job: Job, error: Exception) -> str:
        is_bad = failure_of(error, job.records) is Failure.BAD_RECORD
        (job.item.reject if is_bad else job.item.release)(error)
        if is_bad or self._fetch_loop.delivery_count_limit:
            self._reader.status.totals.dead_records += 1
            return "is given up"
        return "is given up if that was its last attempt"

    # Health.

    def standings(self) -> Standings:
        reader, scheduler, loop, now_ms = self._reader, self.scheduler, self._fetch_loop, self._clock.now_ms()
        standings: dict[TopicPartition | None, Standing] = {}
        self._assigned_ms = {key: self._assigned_ms.get(key, now_ms) for key in loop.fetched_ms}
        for job in sorted(scheduler.running | scheduler.failing, key=lambda each: -each.number):
            standings[TopicPartition(*job.partition)] = Standing(job.item.offset, is_waiting=True)
        # Without a recent response, nobody knows whether jobs are waiting.
        recent_ms = now_ms - 2 * reader.config.fetch_max_wait_ms - GRACE_MS
        # A busy worker does not ask, and one old response says nothing about the whole of `stall_ms`.
        valid_ms = now_ms - self.stall_ms
        for key, at_ms in loop.fetched_ms.items():
            if (partition := reader.partition_of(key)) is None:
                continue
            at_ms = self._assigned_ms[key] if at_ms is None else at_ms
            held = loop.held_back.get(key) if scheduler.wants_records or at_ms > valid_ms else None
            is_unknown = (scheduler.wants_records and at_ms < recent_ms) or loop.failed_ms.get(key, valid_ms) > valid_ms
            if held is not None and held.offset < 0:
                # Without the share coordinator, no job is finished, even if the handlers return.
                standings[partition] = Standing(None, is_waiting=True)
            else:
                standing = Standing(None, is_unknown) if held is None else Standing(held.offset, is_waiting=True)
                standings.setdefault(partition, standing)
        standings[None] = self._standing_of_worker(now_ms)
        return standings

    def _standing_of_worker(self, now_ms: int) -> Standing:
        """Failed jobs are released, so a worker whose attempts all fail has no oldest job that stays the same."""
        if self._reader.lacks_partitions or self._reader.group_trouble() is not None:
            return Standing(None, is_waiting=True)
        if (failed := self.scheduler.failed_attempts) is None:
            return Standing(None, is_waiting=False)
        # Another member may have finished the jobs that do not return.
        return Standing(failed.first_ms, is_waiting=bool(self.scheduler.running) or now_ms - failed.last_ms < GRACE_MS)

    def known_cause(self, partition: TopicPartition | None) -> KafkaError | str | None:
        reader, loop = self._reader, self._fetch_loop
        if partition is None:
            reason, advice = "the group has not assigned all partitions", _COORDINATOR_ADVICE
            if not reader.lacks_partitions and (failed := self.scheduler.failed_attempts) is not None:
                reason = f"no job succeeds, and the last has failed with {failed.last_cause}"
                advice = self.scheduler.failure_advice
            return reader.group_trouble() or f"{reason} -> {advice}"
        held = next((each for key, each in loop.held_back.items() if reader.partition_of(key) == partition), None)
        if self.scheduler.oldest_started(partition) is not None and (held is None or held.offset >= 0):
            return None
        return reader.group_trouble() or loop.fetch_error or (None if held is None else held.reason)
