"""Decides which job runs next, and what follows a failure. No I/O: the caller passes in the time.

This module has what all kinds of jobs share: the retries, the limit of dead letters, and the limit of memory. The
subclasses have the queues.

An exception that does not explain itself may be an outage. So only `dead_letters_in_a_row` such records are given up
with no success between them, and the others are *held*: they are retried without a limit. The oldest go first, because
only they let commits advance, and make room for records that may succeed.

An attempt can fail after its outage has ended, for example at a timeout. So a success after more failures than the
limit has room for gives each running job another attempt, if the running one would be its last.
"""

from abc import ABC, abstractmethod
from collections.abc import Collection
from enum import Enum, auto
from heapq import heapify, heappop, heappush, nsmallest
from itertools import chain
from operator import attrgetter
from typing import Final

from client.consumer.run.jobs import Failures, Job
from client.consumer.run.options import WorkerOptions
from client.consumer.run.outcomes import Failure
from client.consumer.run.status import RunTotals
from client.network.retry import backoff_ms
from cluster.ids import TopicPartition

#: About what the Python objects of a queued record, and of each of its headers, add to its bytes.
RECORD_OVERHEAD_BYTES: Final = 600
HEADER_OVERHEAD_BYTES: Final = 150
#: Retries without a limit are at least so far apart, also with a backoff of 0.
_UNLIMITED_BACKOFF_MS_MIN: Final = 100
_NUMBER: Final = attrgetter("number")
_HOLDING_ADVICE: Final = (
    "no more records are given up until one succeeds: repair the dependency, or if these records are bad, "
    "let the handler raise BadRecord, or raise dead_letters_in_a_row"
)


class AfterFailure(Enum):
    #: The job waits for its next attempt, and its lane waits for the job.
    RETRY = auto()
    #: The same, but only because of the limit of dead letters.
    HOLD = auto()
    #: The batch has ended, and its halves are the next jobs.
    SPLIT = auto()
    #: The job has ended, and its record will be delivered again.
    DROP = auto()
    #: The job has one record, and still counts as running. Call `finish`, after a dead letter or after `stop`.
    GIVE_UP = auto()


class Scheduler(ABC):
    """With `letters_max` None, no job is held."""

    def __init__(
        self, options: WorkerOptions, totals: RunTotals, *, concurrency: int, retries: int, letters_max: int | None
    ) -> None:
        self._options = options
        self._totals = totals
        self.concurrency = concurrency
        self._retries_max = retries
        self._letters_max = letters_max
        #: A heap, by the time of the retry.
        self._retries: list[tuple[int, int, Job]] = []
        #: Ordered sets: of the jobs whose attempt has not ended, and of those that have failed and not ended.
        self.running: dict[Job, None] = {}
        self.failing: dict[Job, None] = {}
        #: The running jobs whose handlers have returned, and which only wait for their sends.
        self.sending: set[Job] = set()
        self.held: set[Job] = set()
        #: The attempts that have failed since the last success, without those of `BadRecord`.
        self._failures_in_a_row = 0
        #: Whether a held job may have become one that can be given up.
        self._may_release_held = False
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

    @property
    @abstractmethod
    def ready_count(self) -> int:
        """The number of jobs that wait only for a free slot."""

    @abstractmethod
    def start_next(self) -> Job | None:
        """Return the job to run now, if any. Report its outcome with `on_succeeded`, `on_failed` or `finish`."""

    @abstractmethod
    def finish(self, job: Job, *, is_done: bool) -> None:
        """End a running job. If it is done, acknowledge its records."""

    @abstractmethod
    def _make_ready(self, job: Job) -> None:
        """The job's retry is due."""

    @abstractmethod
    def _resume(self, waiting: list[Job]) -> None:
        """An outage is over, so these jobs need not wait for their retries, and no job is held any longer."""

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

    @property
    def has_free_slot(self) -> bool:
        return len(self.running) - len(self.sending) < self.concurrency

    def is_running(self, partitions: Collection[TopicPartition]) -> bool:
        return any(job.is_in(partitions) for job in self.running)

    def oldest_started(self, partition: TopicPartition) -> Job | None:
        started = (job for job in self.running | self.failing if job.is_in((partition,)))
        return min(started, key=_NUMBER, default=None)

    @property
    def failure_advice(self) -> str:
        """What the user can do while the handler keeps failing."""
        return _HOLDING_ADVICE if self.held else "fix the cause of that exception"

    # Outcomes.

    def on_sending(self, job: Job) -> None:
        """The job keeps its lane, and frees its slot. Remove it from `sending` before you report its outcome."""
        self.sending.add(job)

    def on_succeeded(self, job: Job) -> bool:
        """Return whether other jobs than the next of its lane may have become ready."""
        self.finish(job, is_done=True)
        if self._failures_in_a_row:
            if self._seems_in_outage:
                for each in self.running:
                    each.on_outage_ended()
            self._failures_in_a_row = 0
        if self._totals.dead_letters_in_a_row:
            self._totals.dead_letters_in_a_row, self._may_release_held = 0, bool(self.held)
        if job.failures is not None and job.failures.unexplained > self._retries_max:
            self._restart_retries()
            return True
        return self._may_release_held

    @property
    def _seems_in_outage(self) -> bool:
        return bool(self.held) or self._failures_in_a_row > self._letters_left

    def _restart_retries(self) -> None:
        """A held job has succeeded. An attempt that meets a dependency that is only starting must not be the last."""
        for each in self.failing:
            assert each.failures is not None
            each.failures.total = each.failures.unexplained = 0
        self.held.clear()
        retries, self._retries = self._retries, []
        self._resume([entry[-1] for entry in retries])

    def on_failed(self, job: Job, failure: Failure, cause: str, now_ms: int, chance: float) -> AfterFailure:
        """`chance` is a random number in [0, 1), for the jitter of the backoff."""
        options, failures = self._options, job.failures or Failures()
        job.failures, failures.cause, self.failing[job] = failures, cause, None
        failures.total += 1
        self._failures_in_a_row += failure is not Failure.BAD_RECORD
        failures.unexplained += failure is Failure.UNEXPLAINED
        if not job.is_revoked and self._gives_up(job, failure):
            return AfterFailure.GIVE_UP
        if job.is_revoked or self.is_stopped:
            self.finish(job, is_done=False)
            return AfterFailure.DROP
        del self.running[job]
        self._count_retry(job)
        delay_ms = round(backoff_ms(failures.total, options.backoff_ms, options.backoff_max_ms, chance))
        least_ms = _UNLIMITED_BACKOFF_MS_MIN if job in self.held or failure is Failure.OUTAGE else 0
        heappush(self._retries, (now_ms + max(least_ms, min(delay_ms, options.backoff_max_ms)), job.number, job))
        return AfterFailure.HOLD if job in self.held else AfterFailure.RETRY

    def _gives_up(self, job: Job, failure: Failure) -> bool:
        """Count the job's dead letter, or hold the job if it has no retry left."""
        assert job.failures is not None
        if failure is not Failure.UNEXPLAINED or job.failures.unexplained <= self._retries_max:
            return failure is Failure.BAD_RECORD
        if self._letters_max is None:
            return True
        if job not in self._next_dead_letters():
            self.held.add(job)
            return False
        if job.has_outlasted_outage:
            self._may_release_held |= job in self.held
            return False
        self._totals.dead_letters_in_a_row += 1
        job.failures.unexplained = 0
        return True

    @property
    def _letters_left(self) -> int:
        return (self._letters_max or 0) - self._totals.dead_letters_in_a_row

    def _next_dead_letters(self) -> list[Job]:
        """Return the oldest jobs that may still become dead letters, as many as the limit has room for."""
        failed = (job for job in self.failing if job.failures is not None and job.failures.unexplained)
        # A first attempt may still fail, and its record must then not find the limit used up by later ones.
        untried = (job for job in self.running if job.failures is None)
        return nsmallest(self._letters_left, chain(failed, untried), key=_NUMBER)

    def _release_held(self) -> None:
        """Give the held jobs for which the limit has room their last attempt now."""
        self._may_release_held = False
        if self.held and (released := self.held.intersection(self._next_dead_letters()).difference(self.running)):
            self.held -= released
            waiting = [entry[-1] for entry in self._retries if entry[-1] in released]
            self._retries = [entry for entry in self._retries if entry[-1] not in released]
            heapify(self._retries)
            for job in waiting:
                self._make_ready(job)

    def _count_retry(self, job: Job) -> None:
        """Count the job's records as retried, unless they have been counted before."""
        self._totals.retried_records += job.attempts == 1

    def _forget_failures(self, job: Job) -> None:
        self.failing.pop(job, None)
        self.held.discard(job)
        self._may_release_held |= bool(self.held)

    @property
    def next_due_ms(self) -> int | None:
        """The time at which to call `on_time`."""
        if self._may_release_held:
            return 0
        return self._retries[0][0] if self._retries else None

    def on_time(self, now_ms: int) -> None:
        if self._may_release_held:
            self._release_held()
        while self._retries and self._retries[0][0] <= now_ms:
            self._make_ready(heappop(self._retries)[-1])

    # Memory.

    def has_room(self, partition: TopicPartition) -> bool:
        """Whether to poll more records of a partition. Each gets an equal share, so that none starves the others."""
        for limit in (partition, None):
            if self._is_full(limit):
                self._refused.add(limit)
                return False
        return True

    def _reserve(self, partition: tuple[str, int], size_bytes: int) -> None:
        self.size_bytes += size_bytes
        self._partition_bytes[partition] = self._partition_bytes.get(partition, 0) + size_bytes

    def _release(self, partition: tuple[str, int], size_bytes: int) -> None:
        self.size_bytes -= size_bytes
        if rest_bytes := self._partition_bytes[partition] - size_bytes:
            self._partition_bytes[partition] = rest_bytes
        else:
            del self._partition_bytes[partition]
        if not self._refused:
            return
        for limit in (partition, None):
            if limit in self._refused and not self._is_full(limit):
                self._refused.remove(limit)
                self.has_new_room = True

    def _is_full(self, partition: tuple[str, int] | None) -> bool:
        used_bytes = self._partition_bytes.get(partition, 0) * self.partition_count if partition else self.size_bytes
        return used_bytes >= self._options.buffer_bytes
