"""Reads the segments that brokers have set aside as one log for each partition. No file changes, and all calls block.

Replicas roll and remove their segments at different offsets, so the batches of all copies are merged by offset.
"""

import heapq
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Final, NamedTuple

from broker.log import names
from broker.log.deletion import erasures
from broker.log.deletion.deleted_segments import DeletedSegment, list_segments, read_running_ms
from broker.log.deletion.surplus import KEPT_MS
from broker.log.opening import importer
from broker.log.opening.remains import intact_batches
from broker.log.storage.steps import Batch
from cluster.ids import TopicIdPartition
from cluster.records.record import ControlType, read_end_txn_marker
from cluster.seams import Disk, File
from cluster.storage import DELETED_SEGMENTS, read_optional_file
from node.salvage.scratch_disk import ReadOnlyDisk
from node.salvage.stray_log import Unavailable

#: Where a log directory may be: `lab` has `lab/node-1/data`, and further brokers may be one level deeper.
_PLACES: Final = ("", "*/", "*/*/", "*/*/*/")


class StoredSegment(NamedTuple):
    disk: Disk
    path: str
    #: Without the offsets that any of the brokers knows as erased.
    name: DeletedSegment
    size_bytes: int
    #: The running time after which its broker removes it.
    remaining_ms: int


class _Item(NamedTuple):
    """Offsets that one copy has intact. Without a batch, compaction has removed their records."""

    first_offset: int
    next_offset: int
    batch: Batch | None
    segment: DeletedSegment
    disk: Disk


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
    """Return what is set aside, sorted by partition."""
    disks, erased = [ReadOnlyDisk(str(each)) for each in log_directories], dict[TopicIdPartition, int]()
    for disk in disks:
        for key, offset in erasures.parse_erasures(
            read_optional_file(disk, erasures.FILE, erasures.FILE_BYTES_MAX) or b""
        ):
            erased[key] = max(offset, erased.get(key, 0))
    found: dict[TopicIdPartition, list[StoredSegment]] = {}
    for disk in disks:
        sizes = list_segments(disk)
        running_ms = read_running_ms(disk, sizes)
        for each in sorted(sizes, key=lambda segment: segment.base_offset):
            if (name := each.starting_at(erased.get(each.key, 0))) is not None:
                stored = StoredSegment(disk, each.path, name, sizes[each], each.running_ms + KEPT_MS - running_ms)
                found.setdefault(each.key, []).append(stored)
    return sorted((DeletedLog(segments, disks) for segments in found.values()), key=lambda log: log.partition)


class DeletedLog:
    """The `SalvagedLog` of one partition. The segments of each disk are in order. `disks` may have the living log."""

    def __init__(self, segments: Sequence[StoredSegment], disks: Sequence[Disk]) -> None:
        self.segments = segments
        self._disks = disks
        self.topic_id = segments[0].name.topic_id
        self.partition = max((each.name.partition for each in segments), key=lambda partition: len(partition.topic))
        self.start_offset = min(each.name.first_offset for each in segments)
        committed = (each.name for each in segments if each.name.first_offset < each.name.committed_offset)
        #: The end of the offsets that a replica knew as committed, and the end of all offsets.
        self.end_offset = max((each.committed_offset for each in committed), default=self.start_offset)
        self.next_offset = max(each.name.next_offset for each in segments)

    @property
    def copies(self) -> list[list[StoredSegment]]:
        by_disk = ([each for each in self.segments if each.disk is disk] for disk in self._disks)
        return [segments for segments in by_disk if segments]

    def read(self) -> Iterator[Batch | Unavailable]:
        """Yield each committed batch once, and the offsets that no copy has."""
        known_offset = offset = self.start_offset
        epoch, disk = -1, None
        #: For each open transaction, when the segment with its first batch was set aside.
        open_since: dict[int, int] = {}
        for item in heapq.merge(*map(_read_copy, self.copies), key=_order):
            if item.first_offset > known_offset:
                yield Unavailable(known_offset, item.first_offset)
            known_offset = max(known_offset, item.next_offset)
            if item.batch is None or item.first_offset < offset:
                continue
            header = item.batch.header
            # A replica that has missed an unclean election has other batches, of an older epoch. Within one copy, an
            # epoch falls only if it is corrupt: no checksum covers it.
            if header.leader_epoch < epoch and item.disk is not disk:
                continue
            if item.first_offset > offset and any(each != item.segment.running_ms for each in open_since.values()):
                # Compaction removes the marker of a transaction whose records retention has removed.
                yield Unavailable(offset, offset)
                open_since.clear()
            if header.is_control:
                open_since.pop(header.producer_id, None)
            elif header.is_transactional:
                open_since.setdefault(header.producer_id, item.segment.running_ms)
            offset, epoch, disk = header.next_offset, header.leader_epoch, item.disk
            yield item.batch
        if offset < self.end_offset:
            # Even without a loss, the offsets after the last batch may have held a marker.
            yield Unavailable(known_offset, self.end_offset)

    def is_committed(self, producer_id: int, offset: int) -> bool | None:
        """The indexes of transactions are not set aside."""
        return None

    def later_outcomes(self, producer_ids: Collection[int]) -> dict[int, bool]:
        """Find the markers in the part of the log that retention has left."""
        outcomes: dict[int, bool] = {}
        for disk in self._disks:
            # The log may be deleted meanwhile.
            with suppress(FileNotFoundError):
                for header, data, _ in self._living_batches(disk) if len(outcomes) < len(producer_ids) else ():
                    is_marker = header.is_control and header.producer_id in producer_ids
                    if is_marker and (marker := read_end_txn_marker(data, header)):
                        outcomes.setdefault(header.producer_id, marker.control_type is ControlType.COMMIT)
                        if len(outcomes) == len(producer_ids):
                            break
        return outcomes

    def _living_batches(self, disk: Disk) -> Iterator[Batch]:
        """Yield the batches from the end offset on, up to the first gap, which may have held a marker."""
        directory, offset = names.partition_directory(self.partition), self.end_offset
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


def _order(item: _Item) -> tuple[int, int, int]:
    """Sort by first offset, then by the highest leader epoch, then by the highest record count."""
    header = None if item.batch is None else item.batch.header
    return (
        (item.first_offset, 1, 0) if header is None else (item.first_offset, -header.leader_epoch, -header.record_count)
    )


def _read_copy(segments: Iterable[StoredSegment]) -> Iterator[_Item]:
    for stored in segments:
        name = stored.name
        # Its broker may have removed the file meanwhile.
        with suppress(FileNotFoundError), closing(stored.disk.open(stored.path)) as file:
            for first_offset, next_offset, batch in _intact_ranges(file, name):
                if (first := max(first_offset, name.first_offset)) < (end := min(next_offset, name.committed_offset)):
                    yield _Item(first, end, batch, name, stored.disk)


def _intact_ranges(file: File, name: DeletedSegment) -> Iterator[tuple[int, int, Batch | None]]:
    """Yield the offsets of each intact batch, and those of each gap without corrupt bytes."""
    position, offset = 0, name.base_offset
    for batch in intact_batches(file, 0, name.base_offset, name.next_offset, has_gaps=True):
        if batch.position == position:
            yield offset, batch.header.base_offset, None
        yield batch.header.base_offset, batch.header.next_offset, batch
        position, offset = batch.position + batch.header.size, batch.header.next_offset
    if position == file.size():
        yield offset, name.next_offset, None
