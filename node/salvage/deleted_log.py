"""Plans the undo of each partition: which offsets were deleted, and which copy has them. All calls block.

The offsets come from the brokers' notes and from the living topic, and not from the segments that are left. One copy is
read. Another stands in for its missing offsets only if both have the same leader epochs and neither is compacted:
batches from before a compaction and from after it can add up to a state that no replica ever had.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Final, NamedTuple

from broker.log import names
from broker.log.opening import importer
from broker.log.opening.remains import intact_batches
from broker.log.storage.steps import Batch
from cluster.ids import TopicIdPartition, TopicPartition, Uuid
from cluster.records.record import ControlType, read_end_txn_marker
from cluster.seams import Disk
from cluster.storage import DELETED_SEGMENTS
from node.salvage.deleted_copy import NO_END, Copy, copies_in, read_erasures
from node.salvage.scratch_disk import ReadOnlyDisk
from node.salvage.stray_log import Unavailable

#: Where a log directory may be: `lab` has `lab/node-1/data`, and further brokers may be one level deeper.
_PLACES: Final = ("", "*/", "*/*/", "*/*/*/")


class Source(NamedTuple):
    offsets: range
    copy: Copy


def find_log_directories(directories: Iterable[Path]) -> list[Path]:
    """Return the log directories in or below `directories`."""
    found = (
        each.parent.resolve()
        for directory in directories
        for place in _PLACES
        for name in (names.META_PROPERTIES, DELETED_SEGMENTS)
        for each in directory.glob(place + name)
    )
    return sorted({*found, *(each.resolve().parent for each in directories if each.name == DELETED_SEGMENTS)})


def deleted_logs(log_directories: Iterable[Path]) -> list["DeletedLog"]:
    return Deletions(log_directories).logs()


class Deletions:
    """What some log directories know of deleted records."""

    def __init__(self, log_directories: Iterable[Path]) -> None:
        disks = [ReadOnlyDisk(str(each)) for each in log_directories]
        # The highest offset of each partition comes last.
        self._erased = dict(sorted(each for disk in disks for each in read_erasures(disk)))
        self.copies: dict[TopicIdPartition, list[Copy]] = {}
        for disk in disks:
            for key, copy in copies_in(disk, self._erased).items():
                self.copies.setdefault(key, []).append(copy)

    def logs(self) -> list["DeletedLog"]:
        """Return the partitions that have segments, sorted."""
        logs = []
        for key, copies in self.copies.items():
            if partitions := [each.name.partition for copy in copies for each in copy.segments]:
                logs.append(self.log(max(partitions, key=lambda each: len(each.topic)), key.topic_id))
        return sorted(logs, key=lambda log: log.partition)

    def log(self, partition: TopicPartition, topic_id: Uuid, living_start_offset: int | None = None) -> "DeletedLog":
        key = TopicIdPartition(topic_id, partition.partition)
        return DeletedLog(partition, topic_id, self.copies.get(key, []), self._erased.get(key, 0), living_start_offset)


class DeletedLog:
    """The `SalvagedLog` of one partition. Call `plan` before `read`."""

    def __init__(
        self,
        partition: TopicPartition,
        topic_id: Uuid,
        copies: Sequence[Copy],
        erased_offset: int,
        living_start_offset: int | None,
    ) -> None:
        self.partition = partition
        self.topic_id = topic_id
        self.copies = copies
        self.segments = [each for copy in copies for each in copy.segments]
        self.erased_offset = erased_offset
        self.living_start_offset = living_start_offset
        #: Set by `plan`: the deleted offsets, the following ones that may have been committed, and what to read.
        self.offsets = self.uncommitted = range(0)
        self.sources: list[Source] = []
        self.start_offset = 0

    @property
    def missing(self) -> list[range]:
        starts = [self.offsets.start, *(each.offsets.stop for each in self.sources)]
        stops = [*(each.offsets.start for each in self.sources), self.offsets.stop]
        return list(filter(None, map(range, starts, stops)))

    @property
    def copies_read(self) -> list[Copy]:
        return list(dict.fromkeys(each.copy for each in self.sources))

    @property
    def size_bytes(self) -> int:
        """An upper bound of what `read` yields."""
        return sum(each.size_bytes for each in self.copies_read)

    def plan(self) -> Iterator[None]:
        """Read all copies, and choose among them. Call this once. Yields after each batch."""
        if not self.copies:
            return
        for copy in self.copies:
            yield from copy.survey()
        newest = max(self.copies, key=lambda each: (each.was_in_sync_at_deletion, each.last_epoch, each.size_bytes))
        limits = {each: _agreed_end_offset(each, newest) for each in self.copies}
        self.uncommitted = self._end([each for each in self.copies if limits[each] == NO_END])
        self.offsets = range(min(self._first_offset(), self.uncommitted.start), self.uncommitted.start)
        usable = {
            each: _within(each.intact, range(self.offsets.start, min(self.offsets.stop, limit)))
            for each, limit in limits.items()
        }
        ranked = sorted(
            filter(usable.__getitem__, self.copies),
            key=lambda each: (-usable[each][-1].stop, -sum(map(len, usable[each])), -each.size_bytes),
        )
        for copy in ranked:
            if copy is ranked[0] or not (copy.is_compacted or ranked[0].is_compacted):
                self.sources += [Source(each, copy) for hole in self.missing for each in _within(usable[copy], hole)]
                self.sources.sort(key=lambda each: each.offsets.start)
        self.start_offset = self.sources[0].offsets.start if self.sources else self.offsets.stop

    def _first_offset(self) -> int:
        """A replica that was behind cannot tell when the records were deleted, so it counts only without another."""
        in_sync = [copy for copy in self.copies if copy.notes and all(each.was_in_sync for each in copy.notes)]
        offsets = [NO_END]
        for copy in in_sync or self.copies:
            offsets += [each.first_offset for each in copy.notes]
            offsets += [each.name.first_offset for each in copy.segments]
            offsets += [copy.living.start_offset] if copy.living else []
        return max(min(offsets), self.erased_offset)

    def _end(self, copies: Sequence[Copy]) -> range:
        """Return the offsets that follow the committed ones, and that another replica may have known as committed."""
        if self.living_start_offset is not None:
            return range(self.living_start_offset, self.living_start_offset)
        notes = [each.last_note for each in self.copies if each.last_note]
        if in_sync := [each for each in notes if each.was_in_sync]:
            return range(max(each.high_watermark for each in in_sync), min(each.log_end_offset for each in in_sync))
        ends = [(each.high_watermark, each.log_end_offset) for each in notes]
        for segment in (each for copy in copies for each in copy.segments):
            name = segment.name
            committed_offset = name.committed_offset if name.first_offset < name.committed_offset else 0
            ends.append((committed_offset, name.next_offset if segment.is_set_aside else 0))
        return range(max((each for each, _ in ends), default=0), max((each for _, each in ends), default=0))

    def read(self) -> Iterator[Batch | Unavailable]:
        """Yield each committed batch once, and the deleted offsets that the sources do not have."""
        known_offset = offset = self.offsets.start
        #: For each open transaction, when the segment with its first batch was set aside.
        open_since: dict[int, int] = {}
        for item in (each for offsets, copy in self.sources for each in copy.read(offsets)):
            if item.first_offset > known_offset:
                yield Unavailable(known_offset, item.first_offset)
            known_offset = item.next_offset
            if item.batch is None or item.first_offset < offset:
                continue
            header = item.batch.header
            if item.first_offset > offset and any(each != item.segment.running_ms for each in open_since.values()):
                # Compaction removes the marker of a transaction whose records retention has removed.
                yield Unavailable(offset, offset)
                open_since.clear()
            if header.is_control:
                open_since.pop(header.producer_id, None)
            elif header.is_transactional:
                open_since.setdefault(header.producer_id, item.segment.running_ms)
            offset = header.next_offset
            yield item.batch
        if offset < self.offsets.stop:
            # Even without a loss, the offsets after the last batch may have held a marker.
            yield Unavailable(known_offset, self.offsets.stop)

    def is_committed(self, producer_id: int, offset: int) -> bool | None:
        """The indexes of transactions are not set aside."""
        return None

    def later_outcomes(self, producer_ids: Collection[int]) -> dict[int, bool]:
        """Find the markers in the part of the log that retention has left."""
        outcomes: dict[int, bool] = {}
        for disk in (each.disk for each in self.copies):
            # The log may be deleted meanwhile.
            with suppress(FileNotFoundError):
                if len(outcomes) < len(producer_ids):
                    for header, data, _ in self._living_batches(disk):
                        is_marker = header.is_control and header.producer_id in producer_ids
                        if is_marker and (marker := read_end_txn_marker(data, header)):
                            outcomes.setdefault(header.producer_id, marker.control_type is ControlType.COMMIT)
                            if len(outcomes) == len(producer_ids):
                                break
        return outcomes

    def _living_batches(self, disk: Disk) -> Iterator[Batch]:
        """Yield the batches from the end offset on, up to the first gap, which may have held a marker."""
        directory, offset = names.partition_directory(self.partition), self.offsets.stop
        if importer.read_topic_id(disk, directory) != self.topic_id:
            return
        parsed = filter(None, map(names.parse_segment_file, disk.listdir(directory)))
        bases = [base for base, suffix in parsed if suffix == names.LOG_SUFFIX]
        for base in bases[max(sum(each <= offset for each in bases) - 1, 0) :]:
            with closing(disk.open(f"{directory}/{names.segment_file(base, names.LOG_SUFFIX)}")) as file:
                for batch in intact_batches(file, 0, base, None, has_gaps=True):
                    if batch.header.base_offset > offset or (not batch.header.record_count and batch.header.is_control):
                        return
                    if batch.header.next_offset > offset:
                        offset = batch.header.next_offset
                        yield batch


def _agreed_end_offset(copy: Copy, newest: Copy) -> int:
    """Return up to where a copy has the history of `newest`. Its replica may have missed an unclean election."""
    if copy.was_in_sync_at_deletion or copy.last_epoch == newest.last_epoch:
        return NO_END
    shared = [min(end, newest.epoch_ends.get(epoch, 0)) for epoch, end in copy.epoch_ends.items()]
    expired = max((each.name.committed_offset for each in copy.segments if each.name.cause == "retention"), default=0)
    return max([*shared, min(expired, newest.intact[0].start if newest.intact else NO_END)])


def _within(ranges: Iterable[range], bounds: range) -> list[range]:
    return list(filter(None, (range(max(each.start, bounds.start), min(each.stop, bounds.stop)) for each in ranges)))
