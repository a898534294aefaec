"""The jobs of a share group, for a worker."""

import asyncio
from contextlib import suppress
from functools import partial
from typing import Any, Final

from client.consumer.run.handlers import Steps, span_of
from client.consumer.run.jobs import Job
from client.consumer.run.options import ConcurrentOptions
from client.consumer.run.outcomes import Failure, failure_of
from client.consumer.run.status import Standing, Standings
from client.consumer.run.worker import source_of_handler
from client.errors import closed_error, timed_out
from client.network.outage import GRACE_MS
from client.share.queue_scheduler import QueueJob, QueueScheduler
from client.share.reader import ShareReader
from client.share.record import for_handler
from cluster.errors import KafkaError
from cluster.ids import TopicPartition

_READ_MS: Final = 1000
#: The longest wait for the acknowledgements at the end of `run`. The consumer's `close` sends the rest.
_LAST_COMMIT_MS: Final = 5000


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

    @property
    def is_stopped(self) -> bool:
        return self._reader.is_stopped

    @property
    def has_left(self) -> bool:
        return self._reader.has_left

    @property
    def closing_task(self) -> "asyncio.Task[Any] | None":
        return self._reader.closing_task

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
                await self._reader.commit(_LAST_COMMIT_MS)

    async def read(self) -> None:
        reader, scheduler = self._reader, self.scheduler
        await reader.cluster.background.let_run()
        reader.raise_error()
        self._keep_failing_jobs()
        if reader.is_stopped or scheduler.is_stopped or (self._fetch_loop.buffer and scheduler.has_free_slot):
            return
        self._fetch_loop.retrying_count = len(scheduler.failing)
        self._fetch_loop.want(reader.config.max_poll_records if scheduler.wants_records else 0)
        await reader.wait(reader.cluster.deadline(min(_READ_MS, reader.config.max_poll_interval_ms // 4 + 1)))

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
        if is_bad or self._fetch_loop.buffer.at_risk_count:
            self._reader.status.totals.dead_records += 1
            return "is given up"
        return "is given up if that was its last attempt"

    def standings(self) -> Standings:
        reader, scheduler, fetched_ms = self._reader, self.scheduler, self._fetch_loop.fetched_ms
        standings: dict[TopicPartition | None, Standing] = {}
        # A share group gives each member at least one partition.
        standings[None] = Standing(None, is_waiting=not fetched_ms or reader.group_trouble() is not None)
        # Without a recent response, nobody knows whether jobs are waiting. A busy worker does not ask.
        recent_ms = self._clock.now_ms() - 2 * reader.config.fetch_max_wait_ms - GRACE_MS
        for key, at_ms in fetched_ms.items():
            is_silent = scheduler.wants_records and (at_ms is None or at_ms < recent_ms)
            is_unknown = is_silent or key in self._fetch_loop.failed_partitions
            held = self._fetch_loop.held_back.get(key)
            position = None if held is None or held.offset < 0 else held.offset
            if (partition := reader.partition_of(key)) is not None:
                standings[partition] = Standing(position, is_unknown or held is not None)
        for job in sorted(scheduler.running | scheduler.failing, key=lambda each: -each.number):
            standings[TopicPartition(*job.partition)] = Standing(job.item.offset, is_waiting=True)
        return standings

    def known_cause(self, partition: TopicPartition | None) -> KafkaError | None:
        if partition is not None and self.scheduler.oldest_started(partition) is not None:
            return None
        if error := self._reader.group_trouble() or self._fetch_loop.fetch_error:
            return error
        if partition is None:
            reason = "the group has assigned no partition"
            return timed_out("", reason, "run `blumfeld cluster status`, and look for the share coordinator")
        for key, held in self._fetch_loop.held_back.items():
            if self._reader.partition_of(key) == partition:
                return timed_out("", held.reason, "")
        return None
