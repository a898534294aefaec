"""The queues of `run_batches`. No I/O.

One batch runs at a time, with its records in the order of the polls. A batch that fails is split, and its halves run
next. A single record that fails is retried as in `run`. Until it ends, the later records of its lane are parked.
"""

from bisect import bisect_right
from collections import deque
from collections.abc import Hashable, Iterable, Sequence
from heapq import heapify
from operator import itemgetter

from client.consumer.acknowledgements import split_by_partition
from client.consumer.record_reader import ConsumerRecord
from client.consumer.run.batches import Batch, Part, Stretch, kept, lane_of
from client.consumer.run.jobs import Job
from client.consumer.run.options import BatchOptions
from client.consumer.run.outcomes import Failure
from client.consumer.run.scheduler import AfterFailure, Scheduler
from client.consumer.run.status import RunTotals


class BatchScheduler(Scheduler):
    def __init__(
        self, options: BatchOptions, totals: RunTotals, *, letters_max: int | None, window_records: int
    ) -> None:
        super().__init__(options, totals, concurrency=1, retries=options.retries, letters_max=letters_max)
        self._batching = options
        self._next_number = 0
        self._window_records = window_records
        #: Each partition's stretches, from its oldest unfinished one on.
        self._windows: dict[tuple[str, int], deque[Stretch]] = {}
        #: The records that no batch has had, with the time at which they are due, and their number.
        self._fresh: deque[tuple[int, Part]] = deque()
        self._fresh_count = 0
        #: The batches that run before those records: halves, and records that were parked.
        self._formed: deque[Batch] = deque()
        #: The failed batches whose retries are due. They take turns with the others, so that neither kind starves.
        self._due: deque[Batch] = deque()
        self._was_retry = False
        self._parked: dict[Hashable, list[Part]] = {}
        #: A batch of several records that has met an outage. All others wait for it.
        self._blocker: Batch | None = None
        self._now_ms = 0

    def add(self, records: list[ConsumerRecord], unwanted: Sequence[ConsumerRecord], now_ms: int) -> None:
        """See `RecordScheduler.add`."""
        self._now_ms, left_out = now_ms, {record[:3] for record in unwanted}
        for run in split_by_partition(records):
            window = self._windows.setdefault(run[0][:2], deque())
            window.append(stretch := Stretch(run, _end_of(window)))
            self._reserve(stretch.partition, stretch.size_bytes)
            wanted = stretch.records
            if left_out and (others := [record for record in wanted if record[:3] in left_out]):
                wanted = [record for record in wanted if record[:3] not in left_out]
                self._acknowledge(Part(stretch, others))
            if wanted:
                self._fresh.append((now_ms + self._batching.max_wait_ms, Part(stretch, wanted)))
                self._fresh_count += len(wanted)

    @property
    def ready_count(self) -> int:
        if self._blocker is not None:
            return int(self._blocker in self._due)
        return int(bool(self._due or self._formed or self._is_fresh_due))

    @property
    def _is_fresh_due(self) -> bool:
        """Waiting cannot fill a batch while reading is paused."""
        if not self._fresh:
            return False
        is_full = self._fresh_count >= self._batching.max_records or self._is_full(None)
        return is_full or self._fresh[0][0] <= self._now_ms or self._is_full(self._fresh[-1][1].stretch.partition)

    @property
    def next_due_ms(self) -> int | None:
        retry_ms = super().next_due_ms
        index = bisect_right(self._fresh, self._now_ms, key=itemgetter(0))
        fresh_ms = self._fresh[index][0] if index < len(self._fresh) else None
        return min((each for each in (retry_ms, fresh_ms) if each is not None), default=None)

    def on_time(self, now_ms: int) -> None:
        self._now_ms = now_ms
        super().on_time(now_ms)

    def start_next(self) -> Job | None:
        while not self.running and self.ready_count:
            if (batch := self._take()).parts:
                if not batch.attempts:
                    batch.number = self._next_number = self._next_number + 1
                batch.attempts += 1
                self.running[batch] = None
                return batch
        return None

    def _take(self) -> Batch:
        """Return the next batch, which is empty if all its records were parked."""
        if (blocker := self._blocker) is not None:
            self._due.remove(blocker)
            self._blocker = None
            return blocker
        self._was_retry = bool(self._due) and not (self._was_retry and (self._formed or self._is_fresh_due))
        if self._was_retry:
            return self._due.popleft()
        batch = self._formed.popleft() if self._formed else Batch(self._take_fresh())
        if self._parked:
            batch.set_parts([rest for part in batch.parts if (rest := self._park(part)).records])
        return batch

    def _take_fresh(self) -> list[Part]:
        parts, room = [], self._batching.max_records
        while self._fresh and room:
            due_ms, part = self._fresh.popleft()
            if len(part.records) > room:
                part, rest = part.cut(room)
                self._fresh.appendleft((due_ms, rest))
            parts.append(part)
            room -= len(part.records)
        self._fresh_count -= self._batching.max_records - room
        return parts

    def _park(self, part: Part) -> Part:
        """Return the records whose lanes are free."""
        free = []
        for record in part.records:
            if (parked := self._parked.get(lane_of(record, self._batching.order))) is None:
                free.append(record)
            elif parked and parked[-1].stretch is part.stretch:
                parked[-1].records.append(record)
            else:
                parked.append(Part(part.stretch, [record]))
        return Part(part.stretch, free)

    def _run_next(self, parts: Iterable[Part], records_max: int) -> None:
        """Put these records before all that have not failed, in batches of at most `records_max`."""
        groups: list[list[Part]] = []
        room = 0
        for rest in kept(parts):
            while rest.records:
                if not room:
                    groups.append([])
                    room = records_max
                part, rest = rest.cut(room)
                groups[-1].append(part)
                room -= len(part.records)
        self._formed.extendleft(map(Batch, reversed(groups)))

    # Outcomes.

    def finish(self, job: Job, *, is_done: bool) -> None:
        assert isinstance(job, Batch)
        del self.running[job]
        if is_done:
            for part in job.parts:
                self._acknowledge(part)
        self._run_next(self._end(job), self._batching.max_records)

    def _end(self, batch: Job) -> list[Part]:
        """Return the records that were parked behind the batch."""
        self._forget_failures(batch)
        return [] if batch.lane is None else self._parked.pop(batch.lane)

    def _acknowledge(self, part: Part) -> None:
        (stretch := part.stretch).finish(part.records)
        if stretch.is_finished and not stretch.is_dropped:
            window = self._windows[stretch.partition]
            while window and window[0].is_finished:
                window.popleft()
            self._release(stretch.partition, stretch.size_bytes)

    def on_failed(self, job: Job, failure: Failure, cause: str, now_ms: int, chance: float) -> AfterFailure:
        assert isinstance(job, Batch)
        is_single = len(job.records) == 1
        if not is_single and (failure is not Failure.OUTAGE or job.is_revoked):
            self.finish(job, is_done=False)
            self._count_retry(job)
            self._run_next(job.parts, (len(job.records) + 1) // 2)
            return AfterFailure.SPLIT if kept(job.parts) else AfterFailure.DROP
        if is_single and job.lane is None and (lane := lane_of(job.records[0], self._batching.order)) is not None:
            job.lane, self._parked[lane] = lane, []
        outcome = super().on_failed(job, failure, cause, now_ms, chance)
        if not is_single and outcome is AfterFailure.RETRY:
            self._blocker = job
        return outcome

    def _count_retry(self, job: Job) -> None:
        """A record may fail in several batches, because they are split and formed again."""
        assert isinstance(job, Batch)
        self._totals.retried_records += sum(part.stretch.on_retried(part.records) for part in kept(job.parts))

    def _make_ready(self, job: Job) -> None:
        assert isinstance(job, Batch)
        self._due.append(job)

    def _resume(self, waiting: list[Job]) -> None:
        """An outage has split batches into single records, which would take long one by one."""
        parts: list[Part] = []
        for batch in sorted([*waiting, *self._due], key=lambda each: each.records[0][:3]):
            assert isinstance(batch, Batch)
            parts += [*batch.parts, *self._end(batch)]
        self._due.clear()
        self._run_next(parts, self._batching.max_records)

    def _drop(self, partitions: frozenset[tuple[str, int]]) -> None:
        for partition in partitions & self._windows.keys():
            for stretch in self._windows.pop(partition):
                stretch.is_dropped = True
                if not stretch.is_finished:
                    self._release(partition, stretch.size_bytes)
        self._fresh = deque(entry for entry in self._fresh if not entry[1].stretch.is_dropped)
        self._fresh_count = sum(len(part.records) for _, part in self._fresh)
        self._parked = {lane: kept(parts) for lane, parts in self._parked.items()}
        failed = [job for job in self.failing if isinstance(job, Batch) and job not in self.running]
        for batch in (*self._formed, *failed):
            batch.set_parts(kept(batch.parts))
        self._formed = deque(batch for batch in self._formed if batch.parts)
        for batch in failed:
            if not batch.parts:
                self._run_next(self._end(batch), self._batching.max_records)
        self._due = deque(batch for batch in self._due if batch.parts)
        self._retries = [entry for entry in self._retries if entry[-1] in self.failing]
        heapify(self._retries)
        if self._blocker not in self.failing:
            self._blocker = None

    def _is_full(self, partition: tuple[str, int] | None) -> bool:
        window = None if partition is None else self._windows.get(partition)
        is_window_full = bool(window and _end_of(window) - window[0].position >= self._window_records)
        return is_window_full or super()._is_full(partition)


def _end_of(window: deque[Stretch]) -> int:
    return window[-1].position + window[-1].count if window else 0
