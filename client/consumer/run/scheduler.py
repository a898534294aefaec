"""Decides which job runs next, and what follows a failure. No I/O: the caller passes in the time.

This module has what single records and batches share: the retries, and the limit of memory. `RecordScheduler` and
`BatchScheduler` have the queues.
"""

from abc import ABC, abstractmethod
from collections.abc import Collection, Sequence
from enum import Enum, auto
from heapq import heappop, heappush
from typing import Final

from client.consumer.record_reader import ConsumerRecord
from client.consumer.run.dead_letter_limit import DeadLetterLimit
from client.consumer.run.jobs import Failures, Job
from client.consumer.run.options import RunOptions
from client.consumer.run.outcomes import Failure
from client.consumer.run.totals import RunTotals
from client.network.retry import backoff_ms
from cluster.ids import TopicPartition

#: About what the Python objects of a queued record, and of each of its headers, add to its bytes.
RECORD_OVERHEAD_BYTES: Final = 600
HEADER_OVERHEAD_BYTES: Final = 150
#: Retries without a limit are at least so far apart, also with a backoff of 0.
_UNLIMITED_BACKOFF_MS_MIN: Final = 100


class AfterFailure(Enum):
    #: The job waits for its next attempt, and its lane waits for the job.
    RETRY = auto()
    #: The same, but only because of `DeadLetterLimit`.
    HOLD = auto()
    #: The batch has ended, and its halves are the next jobs.
    SPLIT = auto()
    #: The job has ended, and its record stays unacknowledged for the partition's next owner.
    DROP = auto()
    #: The job has one record, and still counts as running. Call `finish`, after a dead letter or after `stop`.
    GIVE_UP = auto()


class Scheduler(ABC):
    def __init__(self, options: RunOptions, totals: RunTotals) -> None:
        self._options = options
        self._totals = totals
        self._limit = DeadLetterLimit(options.dead_letters_in_a_row, totals)
        self._next_turn = 0
        #: How many jobs have succeeded that were retried without a limit.
        self._recoveries = 0
        #: A heap, by the time of the retry. Each entry also says whether the job is held.
        self._retries: list[tuple[int, int, bool, Job]] = []
        #: Ordered sets: of at most `concurrency` jobs, and of the jobs that have failed and not ended.
        self.running: dict[Job, None] = {}
        self.failing: dict[Job, None] = {}
        #: The size of the records that are queued or running.
        self.size_bytes = 0
        self._partition_bytes: dict[tuple[str, int], int] = {}
        #: The number of assigned partitions, at least 1.
        self.partition_count = 1
        #: The partitions that `has_room` has refused for their own size, and None if it has refused one for the total.
        self._refused: set[tuple[str, int] | None] = set()
        #: Set when a refused partition may have room again. The caller resets it.
        self.has_new_room = False
        self.is_stopped = False

    # The queues.

    @abstractmethod
    def add(self, records: list[ConsumerRecord], unwanted: Sequence[ConsumerRecord], now_ms: int) -> None:
        """Queue the records of a poll, which are not deserialized. Acknowledge those that are also in `unwanted`."""

    @property
    @abstractmethod
    def ready_count(self) -> int:
        """The number of jobs that wait only for a free slot."""

    @abstractmethod
    def start_next(self, now_ms: int) -> Job | None:
        """Return the job to run now, if any. Report its outcome with `on_succeeded`, `on_failed` or `finish`."""

    @abstractmethod
    def finish(self, job: Job, *, is_done: bool) -> None:
        """End a running job. If it is done, acknowledge its records."""

    @abstractmethod
    def _make_ready(self, job: Job, *, is_held: bool) -> None:
        """The job's retry is due."""

    @abstractmethod
    def _drop(self, partitions: frozenset[tuple[str, int]]) -> None:
        """Drop the records of these partitions that are not running."""

    def revoke(self, partitions: Collection[TopicPartition]) -> None:
        """Drop the jobs of these partitions that are not running. A running job keeps its lane until it ends."""
        revoked = frozenset(partitions)
        for job in self.running:
            job.is_revoked |= job.is_in(revoked)
        self._drop(revoked)

    def stop(self) -> None:
        """Drop all jobs that are not running, and take no more."""
        self.is_stopped = True
        self._drop(frozenset(self._partition_bytes))

    def started_by(self, time_ms: int) -> list[Job]:
        """Return the jobs that had started by then, and have not ended. Any thread may call it."""
        return [job for job in self.running.copy() | self.failing.copy() if job.started_ms <= time_ms]

    def is_recovering(self, job: Job, time_ms: int) -> bool:
        """Whether the job's outage seems over, unless a running retry had started by then. Any thread may call it."""
        failures = job.failures
        if failures is None or failures.has_outlasted_recovery or failures.recoveries == self._recoveries:
            return False
        return job not in self.running or job.attempts == 1 or job.retried_ms > time_ms

    # Outcomes.

    @property
    def is_holding(self) -> bool:
        return self._limit.is_holding

    def on_succeeded(self, job: Job) -> bool:
        """Return whether `next_due_ms` may have changed."""
        self.finish(job, is_done=True)
        if job.failures is not None and job.failures.is_unlimited:
            self._recoveries += 1
        if (self.failing or self._totals.dead_letters_in_a_row) and self._limit.on_success(job):
            # An attempt that is in flight, or that meets a dependency that is only starting, must not be the last.
            for each in self.failing:
                assert each.failures is not None
                each.failures.total = each.failures.unexplained = 0
            retries, self._retries = self._retries, []
            self._resume([entry[-1] for entry in retries])
            return True
        return False

    def _resume(self, waiting: list[Job]) -> None:
        """The outage is over, so the jobs that waited for a retry need not wait any longer."""
        for job in waiting:
            self._make_ready(job, is_held=False)

    def on_failed(self, job: Job, failure: Failure, now_ms: int, chance: float) -> AfterFailure:
        """`chance` is a random number in [0, 1), for the jitter of the backoff."""
        options, failures = self._options, job.failures or Failures(recoveries=self._recoveries)
        job.failures, self.failing[job] = failures, None
        failures.total += 1
        # If nothing has succeeded since the last failure, the outage is back, and its end is a recovery for all jobs.
        has_outlasted = failures.has_outlasted_recovery or failures.recoveries < self._recoveries
        failures.has_outlasted_recovery = has_outlasted and failures.handled_records < self._totals.handled_records
        failures.recoveries, failures.handled_records = self._recoveries, self._totals.handled_records
        is_held = False
        if failure is Failure.UNEXPLAINED:
            failures.unexplained += 1
            if not failures.was_unexplained:
                failures.was_unexplained = True
                self._limit.on_first_failure(job)
            if failures.unexplained > options.retries and not job.is_revoked:
                if options.dead_letter_topic is None or self._limit.may_give_up(job, self.running):
                    return AfterFailure.GIVE_UP
                is_held = True
        elif failure is Failure.BAD_RECORD and not job.is_revoked:
            return AfterFailure.GIVE_UP
        if job.is_revoked or self.is_stopped:
            self.finish(job, is_done=False)
            return AfterFailure.DROP
        del self.running[job]
        self._count_retry(job)
        delay_ms = round(backoff_ms(failures.total, options.backoff_ms, options.backoff_max_ms, chance))
        failures.is_unlimited = is_held or failure is Failure.OUTAGE
        least_ms = _UNLIMITED_BACKOFF_MS_MIN if failures.is_unlimited else 0
        failures.retry_ms = now_ms + max(least_ms, min(delay_ms, options.backoff_max_ms))
        heappush(self._retries, (failures.retry_ms, job.number, is_held, job))
        return AfterFailure.HOLD if is_held else AfterFailure.RETRY

    def _count_retry(self, job: Job) -> None:
        """Count the job's records as retried, unless they have been counted before."""
        self._totals.retried_records += job.attempts == 1

    def _forget_failures(self, job: Job) -> None:
        self.failing.pop(job, None)
        self._limit.on_ended(job)

    @property
    def next_due_ms(self) -> int | None:
        """The time at which to call `on_time`."""
        return self._retries[0][0] if self._retries else None

    def on_time(self, now_ms: int) -> None:
        while self._retries and self._retries[0][0] <= now_ms:
            _, _, is_held, job = heappop(self._retries)
            self._make_ready(job, is_held=is_held)

    # Memory.

    def has_room(self, partition: TopicPartition) -> bool:
        """Whether to poll more records of a partition. Each gets an equal share, so that none starves the others."""
        for limit in (partition, None):
            if self._is_full(limit):
                self._refused.add(limit)
                return False
        return True

    def has_jobs(self, partition: TopicPartition) -> bool:
        """Any thread may call it."""
        return partition in self._partition_bytes

    def _reserve(self, partition: tuple[str, int], size_bytes: int) -> None:
        self.size_bytes += size_bytes
        self._partition_bytes[partition] = self._partition_bytes.get(partition, 0) + size_bytes

    def _release(self, partition: tuple[str, int], size_bytes: int) -> None:
        self.size_bytes -= size_bytes
        if rest_bytes := self._partition_bytes[partition] - size_bytes:
            self._partition_bytes[partition] = rest_bytes
        else:
            del self._partition_bytes[partition]
        for limit in (partition, None) if self._refused else ():
            if limit in self._refused and not self._is_full(limit):
                self._refused.remove(limit)
                self.has_new_room = True

    def _is_full(self, partition: tuple[str, int] | None) -> bool:
        used_bytes = self._partition_bytes.get(partition, 0) * self.partition_count if partition else self.size_bytes
        return used_bytes >= self._options.buffer_bytes
