"""How far the program has handled each partition, and in which topic of that name. Every commit comes from here.

A record is handled once its worker asks for more, commits or closes normally. Leaving a buffer never makes it handled.
Nor does the end of its task, which may have returned the record.
If the work may have been cut short, the partition goes back to the worker's first record.
"""

from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from client.consumer.fetcher import Fetcher
from client.consumer.pending_commits import PendingCommit, PendingCommits
from client.consumer.ready_records import ReadyRecords
from client.consumer.workers import Caller, Worker
from client.network.metadata import TopicMetadata
from client.offsets import OffsetAndMetadata, check_offsets
from cluster.errors import KafkaError
from cluster.ids import ZERO_UUID, TopicPartition, Uuid

_NOBODY: Final = Worker(Caller(None, id(None)))


class _Work(NamedTuple):
    """What a worker had in hand when another asked for records."""

    #: The first offset in each partition.
    offsets: dict[TopicPartition, int]
    since_ms: int


class Progress:
    """A worker that neither asks again nor ends holds commits back for `work_ms_max` after another has asked."""

    def __init__(self, fetcher: Fetcher, ready: ReadyRecords, work_ms_max: int) -> None:
        self._fetcher = fetcher
        self._ready = ready
        self._work_ms_max = work_ms_max
        self._commits = PendingCommits()
        #: The worker of `ready.in_hand`.
        self.worker = _NOBODY
        self._others: dict[Worker, _Work] = {}
        #: The topic of the last records that the program got, in which it means the offsets that it names.
        self.read_topic_ids: dict[TopicPartition, Uuid] = {}
        #: Whether a producer may commit the offsets. Only the coordinator then knows which records are handled.
        self.has_transactions = False
        #: Called with the partitions that start again in a new topic.
        self.on_recreated: Callable[[list[TopicPartition]], None] = lambda _: None

    # Events.

    def on_request(self, worker: Worker, now_ms: int) -> None:
        """`worker` asks for more, so it has handled its earlier records."""
        if worker.task is not self.worker.task and self._ready.in_hand:
            self._others[self.worker] = _Work(self._ready.offsets_in_hand(), now_ms)
        self.worker, self._ready.in_hand = worker, ()
        if self._others:
            self._finish(lambda other: other.is_continued_by(worker))
            self.review(now_ms)

    def on_commit(self, committer: Caller, now_ms: int) -> None:
        """The program says that the returned records are handled. It cannot say so for an interrupted worker."""
        self.review(now_ms)
        self._finish(lambda worker: worker.is_same(committer) or not worker.is_interrupted())

    def on_end(self, closer: Caller) -> None:
        """The program gives up all partitions."""
        self._repeat(
            lambda worker: (
                worker.has_new_exception(closer) or worker.is_interrupted() or not worker.has_finished(closer)
            )
        )
        self._finish(lambda _: True)
        self.worker = _NOBODY

    def on_task_ended(self, now_ms: int) -> None:
        self.review(now_ms)
        if self.worker.task is not None and not self.worker.is_running() and not self._ready.in_hand:
            self.worker = _NOBODY

    def on_failure(self) -> None:
        """No record in hand is known to be handled."""
        self._repeat(lambda _: True)

    def on_moved(self, partitions: Collection[TopicPartition]) -> None:
        """The program has chosen new positions, in the topics as they are now."""
        self.discard(partitions)
        for partition in partitions:
            self.read_topic_ids.pop(partition, None)

    def on_topics(self, topics: Mapping[str, TopicMetadata]) -> None:
        """Start again in the topics that were deleted and created again."""
        recreated = [
            partition
            for partition in sorted(self._fetcher.assignment)
            if partition.topic in topics
            and self._fetcher.reset_if_recreated(partition, topics[partition.topic].topic_id)
        ]
        if recreated:
            self.discard(recreated)
            self.on_recreated(recreated)

    def review(self, now_ms: int) -> None:
        """Settle the records of the tasks that have ended."""
        ended = [each for each in self._workers() if each.task is not None and not each.is_running()]
        late = [each for each, work in self._others.items() if now_ms - work.since_ms > self._work_ms_max]
        if ended or late:
            self._repeat(lambda worker: worker in ended and worker.is_interrupted())
            self._finish(lambda worker: worker is not self.worker and worker in ended + late)

    def load(self, records_max: int) -> None:
        """Make the next records of the fetcher ready. Raises as `Fetcher.take` does."""
        self._ready.records.extend(self._fetcher.take(records_max, self.read_topic_ids))

    def assign(self, partitions: Collection[TopicPartition], *, from_committed: bool) -> None:
        """See `Fetcher.assign`."""
        self.discard(self._fetcher.assignment.difference(partitions))
        self._fetcher.assign(partitions, from_committed=from_committed)
        # A rebalance may take all partitions and give them back, while the program still has offsets to commit.
        if partitions:
            self.read_topic_ids = {each: self.read_topic_ids[each] for each in self.read_topic_ids.keys() & partitions}

    def discard(self, partitions: Collection[TopicPartition]) -> None:
        """Forget the ready records, and those in hand, of partitions that have another position or owner."""
        if partitions:
            self._ready.discard(frozenset(partitions).__contains__)
            for work in self._others.values():
                for partition in partitions:
                    work.offsets.pop(partition, None)

    # Offsets.

    def returned(self) -> dict[TopicPartition, OffsetAndMetadata]:
        """Return the offset after the last returned record, for each partition whose position is known."""
        offsets = {}
        for partition in self._fetcher.assignment:
            with suppress(KafkaError):
                if (position := self._fetcher.position(partition)) is not None:
                    offsets[partition] = OffsetAndMetadata(position, "", self._fetcher.last_epoch(partition))
        return offsets | {each: OffsetAndMetadata(offset) for each, offset in self._ready.next_offsets().items()}

    def commit_handled(self) -> PendingCommit:
        """Begin a commit up to the first record of each partition that is not handled."""
        # A record that another thread takes meanwhile is in hand before it stops being ready.
        offsets = self.returned()
        for partition, offset in self._first_in_hand(self._workers()).items():
            if partition in offsets and offset < offsets[partition].offset:
                offsets[partition] = OffsetAndMetadata(offset)
        return self._commits.add(offsets, self._fetcher.topic_id)

    def commit_named(
        self, offsets: Mapping[TopicPartition, int | OffsetAndMetadata], topic_ids: Mapping[TopicPartition, Uuid]
    ) -> PendingCommit:
        """Begin a commit of offsets that the program has chosen. Raises TypeError or ValueError."""
        checked = check_offsets("offsets", offsets)
        self._ready.finish_before({partition: each.offset for partition, each in checked.items()})
        for work in self._others.values():
            for partition in work.offsets.keys() & checked.keys():
                work.offsets[partition] = max(work.offsets[partition], checked[partition].offset)
        return self._commits.add(checked, lambda each: topic_ids.get(each, ZERO_UUID))

    # Records in hand.

    def _workers(self) -> list[Worker]:
        return [*self._others, self.worker] if self._ready.in_hand else list(self._others)

    def _first_in_hand(self, workers: Collection[Worker]) -> dict[TopicPartition, int]:
        firsts: dict[TopicPartition, int] = {}
        for worker in workers:
            work = self._others.get(worker)
            for partition, offset in (self._ready.offsets_in_hand() if work is None else work.offsets).items():
                firsts[partition] = min(offset, firsts.get(partition, offset))
        return firsts

    def _finish(self, is_done: Callable[[Worker], bool]) -> None:
        for worker in filter(is_done, self._workers()):
            if self._others.pop(worker, None) is None:
                self._ready.in_hand = ()

    def _repeat(self, is_in_doubt: Callable[[Worker], bool]) -> None:
        """Make the records of some workers the next ones again."""
        workers = list(filter(is_in_doubt, self._workers()))
        if firsts := self._first_in_hand(workers):
            removed = self._ready.remove(firsts.__contains__)
            for partition, offset in (*firsts.items(), *removed.items()):
                self._fetcher.rewind(partition, offset, skips_committed=self.has_transactions)
        self._finish(workers.__contains__)
