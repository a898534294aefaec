"""The queues of `run`, which has one job for each record. No I/O.

Records that must run one at a time share a lane. The first job of a lane is ready, running or waiting for a retry, and
the others wait behind it. A partition's ready jobs start in the order of their records, because a commit cannot pass an
unfinished record. The partitions take turns, so that each one's commits keep moving during a backlog.
"""

from collections import deque
from collections.abc import Hashable, Iterable, Sequence
from heapq import heapify, heappop, heappush
from itertools import groupby
from operator import itemgetter
from typing import Final

from client.consumer.record_reader import ConsumerRecord
from client.consumer.run.jobs import Job
from client.consumer.run.options import Order, WorkerOptions
from client.consumer.run.scheduler import HEADER_OVERHEAD_BYTES, RECORD_OVERHEAD_BYTES, Scheduler
from client.consumer.run.status import RunTotals

#: A job's number is its round times this, plus the index of its partition. Index 0 is for the retries of held jobs.
_ROUND: Final = 2**24


class RecordScheduler(Scheduler):
    def __init__(
        self,
        options: WorkerOptions,
        totals: RunTotals,
        *,
        order: Order,
        concurrency: int,
        retries: int,
        letters_max: int | None,
    ) -> None:
        super().__init__(options, totals, concurrency=concurrency, retries=retries, letters_max=letters_max)
        self._order = order
        #: The number of each partition's next job, and a multiple of `_ROUND` above all numbers so far.
        self._next_numbers: dict[tuple[str, int], int] = {}
        self._last_round = 0
        #: The jobs behind the first one of each lane, or None if there are none. An empty lane has no entry.
        self._lanes: dict[Hashable, deque[Job] | None] = {}
        #: A heap, by the job's number.
        self._ready: list[tuple[int, Job]] = []

    def add(self, records: list[ConsumerRecord], unwanted: Sequence[ConsumerRecord], now_ms: int) -> None:
        """Queue records, which are not deserialized. Acknowledge those that are also in `unwanted`."""
        if left_out := set(map(id, unwanted)):
            records = [record for record in records if id(record) not in left_out]
            for record in unwanted:
                record.accept()
        for partition, run in groupby(records, itemgetter(0, 1)):
            self._reserve(partition, self._add_to_partition(partition, run))

    def _add_to_partition(self, partition: tuple[str, int], records: Iterable[ConsumerRecord]) -> int:
        """Return the size of the new jobs."""
        order, lanes, added_bytes = self._order, self._lanes, 0
        number = self._next_numbers.setdefault(partition, len(self._next_numbers) + 1)
        # A partition that was idle joins the current round.
        current_round = self._ready[0][0] // _ROUND * _ROUND if self._ready else self._last_round
        number = max(number, current_round + number % _ROUND)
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
            number += _ROUND
        self._next_numbers[partition] = number
        self._last_round = max(self._last_round, number // _ROUND * _ROUND)
        return added_bytes

    @property
    def ready_count(self) -> int:
        return len(self._ready)

    def start_next(self) -> Job | None:
        if not self._ready or len(self.running) - len(self.sending) >= self.concurrency:
            return None
        job = heappop(self._ready)[1]
        job.attempts += 1
        self.running[job] = None
        return job

    def finish(self, job: Job, *, is_done: bool) -> None:
        del self.running[job]
        if is_done:
            job.item.accept()
        self._end(job)

    def _end(self, job: Job) -> None:
        if job.failures is not None:
            self._forget_failures(job)
        self._release(job.partition, job.size_bytes)
        if (lane := job.lane) is None:
            return
        if waiting := self._lanes[lane]:
            successor = waiting.popleft()
            heappush(self._ready, (successor.number, successor))
        else:
            del self._lanes[lane]

    def _make_ready(self, job: Job) -> None:
        number = job.number
        if job in self.held:
            # Held records may all be bad, and must leave the slots to the records whose success would show that.
            number = self._last_round = self._last_round + _ROUND
        heappush(self._ready, (number, job))

    def _resume(self, waiting: list[Job]) -> None:
        self._ready = sorted((job.number, job) for job in (*waiting, *(job for _, job in self._ready)))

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
                self._end(job)
