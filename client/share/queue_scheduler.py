"""The queue of `ShareConsumer.run`, in which no job waits for another.

A job leaves the fetch loop's buffer only when a slot is free, so a busy worker's jobs go back to their brokers. The
broker counts a job's attempts. This scheduler retries only the jobs that must not use one up.
"""

from collections.abc import Sequence
from heapq import heappush
from itertools import count
from typing import Final, NamedTuple

from client.consumer.record_reader import ConsumerRecord
from client.consumer.run.jobs import Job
from client.consumer.run.options import ConcurrentOptions
from client.consumer.run.outcomes import Failure
from client.consumer.run.record_scheduler import RecordScheduler
from client.consumer.run.scheduler import RECORD_OVERHEAD_BYTES, AfterFailure
from client.consumer.run.status import RunTotals
from client.replay_headers import is_for_other_group
from client.share.buffer import Buffered
from client.share.failed_offsets import FailedOffsets
from client.share.fetch_loop import ShareFetchLoop
from client.share.record import is_settled, raise_block_error, release_after_own_failure

#: Kafka's default, because only Blumfeld's brokers tell a group's limit.
_DELIVERY_LIMIT: Final = 5


class FailedAttempts(NamedTuple):
    first_ms: int
    last_ms: int
    last_cause: str


class QueueJob(Job):
    __slots__ = ("held",)

    def __init__(self, held: Buffered, number: int) -> None:
        raw = held.record.record
        size_bytes = RECORD_OVERHEAD_BYTES + len(raw.key or b"") + len(raw.value or b"")
        super().__init__(held.record, raw[:2], number, None, size_bytes)
        self.held = held

    @property
    def records(self) -> Sequence[ConsumerRecord]:
        return (self.held.record.record,)

    @property
    def is_gone(self) -> bool:
        """Whether the handler has acknowledged the job itself, or its lock is lost."""
        return self.held.session.is_lost or is_settled(self.held.record)

    def check_result(self) -> None:
        raise_block_error(self.held.record)


class QueueScheduler(RecordScheduler):
    def __init__(
        self, options: ConcurrentOptions, totals: RunTotals, fetch_loop: ShareFetchLoop, group_id: str
    ) -> None:
        letters_max = options.dead_letters_in_a_row
        super().__init__(
            options, totals, order="none", concurrency=options.concurrency, retries=0, letters_max=letters_max
        )
        self._fetch_loop = fetch_loop
        self._group_id = group_id
        self._numbers = count()
        self._was_retry = False
        self._offsets = FailedOffsets()
        #: The failed attempts since a job has last succeeded or raised `BadRecord`, if any.
        self.failed_attempts: FailedAttempts | None = None

    @property
    def ready_count(self) -> int:
        return len(self._ready) + (0 if self.is_stopped else len(self._fetch_loop.buffer))

    @property
    def wants_records(self) -> bool:
        has_turn = self.has_free_slot or bool(self._ready)
        return has_turn and not self._fetch_loop.buffer and not self._is_full(None)

    def start_next(self) -> Job | None:
        """Retries and new jobs take turns, so that neither kind starves."""
        while self.has_free_slot and not self.is_stopped:
            self._was_retry = bool(self._ready) and not (self._was_retry and self._fetch_loop.buffer)
            if not (self._was_retry or self._take_new()):
                break
            job = super().start_next()
            assert isinstance(job, QueueJob)
            if not self._was_retry or not job.is_gone:
                return job
            self.finish(job, is_done=False)
        self.has_new_room = True
        return None

    def _take_new(self) -> bool:
        while taken := self._fetch_loop.take(1, is_only_caller=False):
            raw = (held := taken[0]).record.record
            if raw.headers and is_for_other_group(self._group_id, raw.topic, raw.key, raw.value, raw.headers):
                held.record.accept()
                continue
            job = QueueJob(held, next(self._numbers))
            # A released job's failure counts here, because it may have been another worker's.
            self._failures_in_a_row += held.record.delivery_count > 1
            self._offsets.on_taken(job.partition, raw.offset)
            self._reserve(job.partition, job.size_bytes)
            heappush(self._ready, (-1, job))
            return True
        return False

    def on_sending(self, job: Job) -> None:
        super().on_sending(job)
        self.has_new_room = True

    def on_succeeded(self, job: Job) -> bool:
        if (failed := self.failed_attempts) is not None:
            # Shorter gaps between successes also occur if most jobs are bad.
            if failed.last_ms - failed.first_ms >= self._options.stall_ms and self._seems_in_outage:
                self._offsets.on_outage_ended()
            self.failed_attempts = None
        self._offsets.on_succeeded(job.partition, job.item.offset)
        return super().on_succeeded(job)

    def on_failed(self, job: Job, failure: Failure, cause: str, now_ms: int, chance: float) -> AfterFailure:
        assert isinstance(job, QueueJob)
        self.has_new_room = True
        self._offsets.on_failed(job.partition, job.item.offset)
        first_ms = now_ms if self.failed_attempts is None else self.failed_attempts.first_ms
        self.failed_attempts = None if failure is Failure.BAD_RECORD else FailedAttempts(first_ms, now_ms, cause)
        record, limit = job.held.record, self._fetch_loop.delivery_count_limit or _DELIVERY_LIMIT
        if job.is_gone or (failure is Failure.UNEXPLAINED and record.delivery_count < limit):
            self._count_retry(job)
            release_after_own_failure(record, cause)
            self.finish(job, is_done=False)
            return AfterFailure.DROP
        return super().on_failed(job, failure, cause, now_ms, chance)

    def _gives_up(self, job: Job, failure: Failure) -> bool:
        is_among_successes = self._offsets.has_failed_among_successes(job.partition, job.item.offset)
        if failure is Failure.UNEXPLAINED and is_among_successes and not job.has_outlasted_outage:
            return True
        return super()._gives_up(job, failure)

    def _count_retry(self, job: Job) -> None:
        self._totals.retried_records += job.attempts == job.item.delivery_count == 1

    def _end(self, job: Job) -> None:
        assert isinstance(job, QueueJob)
        super()._end(job)
        if not job.is_gone:
            self._fetch_loop.give_back(job.held)

    def stop(self) -> None:
        super().stop()
        self._fetch_loop.want(0)
        self._fetch_loop.give_back_waiting()
