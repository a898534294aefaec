"""Decides which record's handler runs next, and what follows a failure. No I/O: the caller passes in the time.

Records that must run one at a time share a lane. The first job of a lane is ready, running or waiting for a retry, and
the others wait behind it. Of the ready jobs, the oldest runs first, so that commits advance.
"""

from collections import deque
from collections.abc import Collection, Hashable, Iterable
from enum import Enum, auto
from heapq import heapify, heappop, heappush
from itertools import groupby
from operator import itemgetter
from typing import Final

from client.consumer.record_reader import ConsumerRecord
from client.consumer.run.options import RunOptions
from client.network.retry import backoff_ms
from cluster.ids import TopicPartition

#: About what the Python objects of a queued record, and of each of its headers, add to its bytes.
RECORD_OVERHEAD_BYTES: Final = 600
_HEADER_OVERHEAD_BYTES: Final = 150


class Job:
    """A record, from its poll until it is finished or dropped."""

    __slots__ = ("attempts", "is_revoked", "lane", "number", "partition", "record", "size_bytes", "started_ms")

    def __init__(
        self, record: ConsumerRecord, partition: tuple[str, int], number: int, lane: Hashable, size_bytes: int
    ) -> None:
        self.record = record
        self.partition = partition
        #: Increases in the order of the polls.
        self.number = number
        #: None if the job waits for no other.
        self.lane = lane
        self.size_bytes = size_bytes
        #: The attempts that have started.
        self.attempts = 0
        #: When the first attempt has started.
        self.started_ms = 0
        #: Whether the partition was revoked while the job was running.
        self.is_revoked = False


class AfterFailure(Enum):
    #: The job waits for its next attempt, and its lane waits for the job.
    RETRY = auto()
    #: The job has ended, and its record stays unacknowledged for the partition's next owner.
    DROP = auto()
    #: The job has no retries left, and still counts as running. Call `finish`, after a dead letter or after `stop`.
    GIVE_UP = auto()


class Scheduler:
    def __init__(self, options: RunOptions) -> None:
        self._options = options
        self._next_number = 0
        #: The jobs behind the first one of each lane, or None if there are none. An empty lane has no entry.
        self._lanes: dict[Hashable, deque[Job] | None] = {}
        #: Heaps, by the job's number and by the time of the retry.
        self._ready: list[tuple[int, Job]] = []
        self._retries: list[tuple[int, int, Job]] = []
        #: An ordered set of at most `concurrency` jobs.
        self.running: dict[Job, None] = {}
        #: The size of all jobs, including the running ones of revoked partitions.
        self.size_bytes = 0
        self._partition_bytes: dict[tuple[str, int], int] = {}
        #: The number of assigned partitions, at least 1.
        self.partition_count = 1
        #: The partitions that `has_room` has refused for their own size, and None if it has refused one for the total.
        self._refused: set[tuple[str, int] | None] = set()
        #: Set when a refused partition may have room again. The caller resets it.
        self.has_new_room = False
        self.is_stopped = False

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

    def add(self, records: Iterable[ConsumerRecord]) -> None:
        """Queue records, which are not deserialized."""
        for partition, run in () if self.is_stopped else groupby(records, itemgetter(0, 1)):
            added_bytes = self._add_to_partition(partition, run)
            self.size_bytes += added_bytes
            self._partition_bytes[partition] = self._partition_bytes.get(partition, 0) + added_bytes

    def _add_to_partition(self, partition: tuple[str, int], records: Iterable[ConsumerRecord]) -> int:
        """Return the size of the new jobs."""
        order, lanes, added_bytes = self._options.order, self._lanes, 0
        for record in records:
            size_bytes = RECORD_OVERHEAD_BYTES + len(record.key or b"") + len(record.value or b"")
            for name, value in record.headers:
                size_bytes += _HEADER_OVERHEAD_BYTES + len(name) + len(value or b"")
            added_bytes += size_bytes
            lane = record.key if order == "key" else partition if order == "partition" else None
            job = Job(record, partition, self._next_number, lane, size_bytes)
            self._next_number += 1
            if lane not in lanes:
                heappush(self._ready, (job.number, job))
                if lane is not None:
                    lanes[lane] = None
            elif (waiting := lanes[lane]) is None:
                lanes[lane] = deque([job])
            else:
                waiting.append(job)
        return added_bytes

    @property
    def ready_count(self) -> int:
        return len(self._ready)

    def start_next(self, now_ms: int) -> Job | None:
        """Return the job to run now, if any. Report its outcome with `finish` or `on_failed`."""
        if not self._ready or len(self.running) >= self._options.concurrency:
            return None
        job = heappop(self._ready)[1]
        if not job.attempts:
            job.started_ms = now_ms
        job.attempts += 1
        self.running[job] = None
        return job

    def started_by(self, time_ms: int) -> list[Job]:
        """Return the jobs that had started by then, and are running or wait for a retry. Any thread may call it."""
        jobs = [*self.running.copy(), *(entry[-1] for entry in self._retries.copy())]
        return [job for job in jobs if job.started_ms <= time_ms]

    def finish(self, job: Job) -> None:
        del self.running[job]
        self._release(job)
        self._advance(job.lane)

    def on_failed(self, job: Job, now_ms: int, chance: float, *, may_give_up: bool = True) -> AfterFailure:
        """`chance` is a random number in [0, 1), for the jitter of the backoff."""
        options = self._options
        if may_give_up and job.attempts > options.retries and not job.is_revoked:
            return AfterFailure.GIVE_UP
        if job.is_revoked or self.is_stopped:
            self.finish(job)
            return AfterFailure.DROP
        del self.running[job]
        delay_ms = backoff_ms(job.attempts, options.backoff_ms, options.backoff_max_ms, chance)
        heappush(self._retries, (now_ms + min(round(delay_ms), options.backoff_max_ms), job.number, job))
        return AfterFailure.RETRY

    @property
    def next_retry_ms(self) -> int | None:
        """The time at which to call `on_time`."""
        return self._retries[0][0] if self._retries else None

    def on_time(self, now_ms: int) -> None:
        while self._retries and self._retries[0][0] <= now_ms:
            heappush(self._ready, heappop(self._retries)[1:])

    def revoke(self, partitions: Collection[TopicPartition]) -> None:
        """Drop the jobs of these partitions that are not running. A running job keeps its lane until it ends."""
        revoked = frozenset(partitions)
        for job in self.running:
            job.is_revoked |= job.partition in revoked
        self._drop(revoked)

    def stop(self) -> None:
        """Drop all jobs that are not running, and take no more."""
        self.is_stopped = True
        self._drop(frozenset(self._partition_bytes))

    def _drop(self, partitions: frozenset[tuple[str, int]]) -> None:
        if partitions.isdisjoint(self._partition_bytes):
            return
        for lane, waiting in self._lanes.items():
            if waiting:
                self._lanes[lane] = deque(job for job in waiting if job.partition not in partitions)
                for job in waiting:
                    if job.partition in partitions:
                        self._release(job)
        firsts = [entry[-1] for entry in self._ready] + [entry[-1] for entry in self._retries]
        self._ready = [entry for entry in self._ready if entry[-1].partition not in partitions]
        self._retries = [entry for entry in self._retries if entry[-1].partition not in partitions]
        heapify(self._ready)
        heapify(self._retries)
        for job in firsts:
            if job.partition in partitions:
                self._release(job)
                self._advance(job.lane)

    def _release(self, job: Job) -> None:
        self.size_bytes -= job.size_bytes
        if rest_bytes := self._partition_bytes[job.partition] - job.size_bytes:
            self._partition_bytes[job.partition] = rest_bytes
        else:
            del self._partition_bytes[job.partition]
        for limit in (job.partition, None) if self._refused else ():
            if limit in self._refused and not self._is_full(limit):
                self._refused.remove(limit)
                self.has_new_room = True

    def _is_full(self, partition: tuple[str, int] | None) -> bool:
        used_bytes = self._partition_bytes.get(partition, 0) * self.partition_count if partition else self.size_bytes
        return used_bytes >= self._options.buffer_bytes

    def _advance(self, lane: Hashable) -> None:
        """The first job of the lane has ended."""
        if lane is None:
            return
        if waiting := self._lanes[lane]:
            job = waiting.popleft()
            heappush(self._ready, (job.number, job))
        else:
            del self._lanes[lane]
