"""The queues of `run`, which has one job for each record. No I/O.

Records that must run one at a time share a lane. The first job of a lane is ready, running or waiting for a retry, and
the others wait behind it. Ready jobs start in the order of their records, because a commit cannot pass an unfinished
record.
"""

from collections import deque
from collections.abc import Hashable, Iterable, Sequence
from heapq import heapify, heappop, heappush
from itertools import groupby
from operator import itemgetter

from client.consumer.record_reader import ConsumerRecord
from client.consumer.run.jobs import Job
from client.consumer.run.options import RunOptions
from client.consumer.run.scheduler import HEADER_OVERHEAD_BYTES, RECORD_OVERHEAD_BYTES, Scheduler
from client.consumer.run.totals import RunTotals


class RecordScheduler(Scheduler):
    def __init__(self, options: RunOptions, totals: RunTotals) -> None:
        super().__init__(options, totals)
        self._next_number = 0
        #: The jobs behind the first one of each lane, or None if there are none. An empty lane has no entry.
        self._lanes: dict[Hashable, deque[Job] | None] = {}
        #: A heap, by the job's number.
        self._ready: list[tuple[int, Job]] = []

    def add(self, records: list[ConsumerRecord], unwanted: Sequence[ConsumerRecord], now_ms: int) -> None:
        if left_out := set(map(id, unwanted)):
            records = [record for record in records if id(record) not in left_out]
            for record in unwanted:
                record.accept()
        for partition, run in () if self.is_stopped else groupby(records, itemgetter(0, 1)):
            self._reserve(partition, self._add_to_partition(partition, run))

    def _add_to_partition(self, partition: tuple[str, int], records: Iterable[ConsumerRecord]) -> int:
        """Return the size of the new jobs."""
        order, lanes, number, added_bytes = self._options.order, self._lanes, self._next_number, 0
        for record in records:
            size_bytes = RECORD_OVERHEAD_BYTES + len(record.key or b"") + len(record.value or b"")
            for name, value in record.headers:
                size_bytes += HEADER_OVERHEAD_BYTES + len(name) + len(value or b"")
            added_bytes += size_bytes
            lane = record.key if order == "key" else partition if order == "partition" else None
            job = Job(record, partition, number, lane, size_bytes)
            if lane not in lanes:
                heappush(self._ready, (number, job))
                if lane is not None:
                    lanes[lane] = None
            elif (waiting := lanes[lane]) is None:
                lanes[lane] = deque([job])
            else:
                waiting.append(job)
            number += 1
        self._next_number = number
        return added_bytes

    @property
    def ready_count(self) -> int:
        return len(self._ready)

    def start_next(self, now_ms: int) -> Job | None:
        if not self._ready or len(self.running) >= self._options.concurrency:
            return None
        job = heappop(self._ready)[1]
        if job.attempts:
            job.retried_ms = now_ms
        else:
            job.started_ms = now_ms
        job.attempts += 1
        job.turn = self._next_turn = self._next_turn + 1
        self.running[job] = None
        return job

    def finish(self, job: Job, *, is_done: bool) -> None:
        del self.running[job]
        if is_done:
            job.item.accept()
        if job.failures is not None:
            self._forget_failures(job)
        self._release(job.partition, job.size_bytes)
        self._advance(job.lane)

    def _make_ready(self, job: Job, *, is_held: bool) -> None:
        number = job.number
        if is_held:
            # Held records may all be bad, and must leave the slots to the records whose success would show that.
            number, self._next_number = self._next_number, self._next_number + 1
        heappush(self._ready, (number, job))

    def _drop(self, partitions: frozenset[tuple[str, int]]) -> None:
        if partitions.isdisjoint(self._partition_bytes):
            return
        for lane, waiting in self._lanes.items():
            if waiting:
                self._lanes[lane] = deque(job for job in waiting if job.partition not in partitions)
                for job in waiting:
                    if job.partition in partitions:
                        self._release(job.partition, job.size_bytes)
        firsts = [entry[-1] for entry in self._ready] + [entry[-1] for entry in self._retries]
        self._ready = [entry for entry in self._ready if entry[-1].partition not in partitions]
        self._retries = [entry for entry in self._retries if entry[-1].partition not in partitions]
        heapify(self._ready)
        heapify(self._retries)
        for job in firsts:
            if job.partition in partitions:
                self._forget_failures(job)
                self._release(job.partition, job.size_bytes)
                self._advance(job.lane)

    def _advance(self, lane: Hashable) -> None:
        """The first job of the lane has ended."""
        if lane is None:
            return
        if waiting := self._lanes[lane]:
            job = waiting.popleft()
            heappush(self._ready, (job.number, job))
        else:
            del self._lanes[lane]
