"""Reads what one log directory has of the deleted records of a partition. No file changes, and all calls block."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from itertools import pairwise
from pathlib import Path
from typing import Final, NamedTuple

from broker.log import names
from broker.log.catalog.copies import read_copies
from broker.log.catalog.entry import LogEntry
from broker.log.checkpoints import MetaProperties, parse_meta_properties
from broker.log.deletion import erasures
from broker.log.deletion.deleted_segments import DeletedSegment, list_segments, read_running_ms
from broker.log.deletion.notes import Note, read_notes
from broker.log.deletion.surplus import KEPT_MS
from broker.log.opening.remains import intact_batches
from broker.log.storage.steps import Batch
from cluster.ids import TopicIdPartition, TopicPartition
from cluster.seams import Disk, File
from cluster.storage import DELETED_SEGMENTS, read_optional_file
from node.salvage.scratch_disk import ReadOnlyDisk

#: Above all offsets. An active segment ends there.
NO_END: Final = 2**63


class StoredSegment(NamedTuple):
    path: str
    #: Without the offsets that any of the brokers knows as erased.
    name: DeletedSegment
    size_bytes: int
    #: The running time after which undo no longer finds it.
    remaining_ms: int

    @property
    def is_set_aside(self) -> bool:
        """False for a segment of the living log, whose name has no times."""
        return self.path.startswith(f"{DELETED_SEGMENTS}/")


class Item(NamedTuple):
    """Committed offsets that a copy has intact. Without a batch, compaction has removed their records."""

    first_offset: int
    next_offset: int
    batch: Batch | None
    segment: DeletedSegment


class Copy:
    """One replica's history of a partition."""

    def __init__(self, disk: ReadOnlyDisk) -> None:
        self.disk = disk
        self.notes: list[Note] = []
        #: In the order of their offsets.
        self.segments: list[StoredSegment] = []
        #: The replica's log, if that still exists.
        self.living: LogEntry | None = None
        #: Set by `survey`: the intact offsets, the size of their batches, and the end of each leader epoch.
        self.intact: list[range] = []
        self.size_bytes = 0
        self.epoch_ends: dict[int, int] = {}
        self.last_epoch = -1
        self.is_compacted = False
        #: Whether a segment that left the log after the first one has gaps, which may have held tombstones.
        self.has_later_gaps = False

    @property
    def last_note(self) -> Note | None:
        """The note of the topic's deletion."""
        return next((each for each in self.notes if each.is_topic_deleted), None)

    @property
    def was_in_sync_at_deletion(self) -> bool:
        return self.last_note is not None and self.last_note.was_in_sync

    def survey(self) -> Iterator[None]:
        """Read all segments. Call this once. Yields after each batch."""
        for first_offset, next_offset, batch, segment in self.read(range(NO_END)):
            is_adjacent = bool(self.intact) and self.intact[-1].stop == first_offset
            self.intact.append(range(self.intact.pop().start if is_adjacent else first_offset, next_offset))
            if batch is None or batch.header.record_count < next_offset - first_offset:
                self.is_compacted = True
                self.has_later_gaps |= segment.running_ms != self.segments[0].name.running_ms
            if batch is not None:
                self.size_bytes += batch.header.size
                self.last_epoch = batch.header.leader_epoch
                self.epoch_ends[self.last_epoch] = next_offset
            yield

    def read(self, offsets: range) -> Iterator[Item]:
        offset, has_gaps = offsets.start, not self.notes or any(each.has_gaps for each in self.notes)
        for path, name, _, _ in self.segments:
            offset, end_offset = max(offset, name.first_offset), min(name.committed_offset, offsets.stop)
            if offset >= end_offset:
                continue
            # Its broker may have removed the file meanwhile.
            with suppress(FileNotFoundError), closing(self.disk.open(path)) as file:
                for first_offset, next_offset, batch in _intact_ranges(file, name, has_gaps=has_gaps):
                    if (first := max(first_offset, offset)) < (end := min(next_offset, end_offset)):
                        yield Item(first, end, batch, name)
                        offset = end
                    if next_offset >= end_offset:
                        break


def read_owner(directory: Path) -> MetaProperties | None:
    """Return the node and the cluster of a log directory, or None for a copy without that file."""
    with suppress(FileNotFoundError, ValueError):
        return parse_meta_properties((directory / names.META_PROPERTIES).read_bytes())
    return None


def read_erasures(disk: Disk) -> list[erasures.Erasure]:
    return erasures.parse_erasures(read_optional_file(disk, erasures.FILE, erasures.FILE_BYTES_MAX) or b"")


def copies_in(disk: ReadOnlyDisk, erased: Mapping[TopicIdPartition, int]) -> dict[TopicIdPartition, Copy]:
    """Return a copy for each partition of which the directory has a note, a set-aside segment or a log."""
    copies = defaultdict[TopicIdPartition, Copy](lambda: Copy(disk))
    # In this order, a segment that is set aside meanwhile is not missed. The broker may be writing the catalog.
    catalog = read_copies(disk)[0] or read_copies(disk)[0]
    sizes, notes = list_segments(disk), read_notes(disk) if disk.is_dir(DELETED_SEGMENTS) else []
    running_ms = read_running_ms(disk, [*sizes, *notes])
    for note in notes:
        if running_ms - note.running_ms < KEPT_MS:
            copies[note.key].notes.append(note)
    found = [
        StoredSegment(each.path, each, size, each.running_ms + KEPT_MS - running_ms) for each, size in sizes.items()
    ]
    if catalog:
        for directory, entry in catalog.logs.items():
            if partition := names.parse_partition_directory(directory):
                copy = copies[TopicIdPartition(entry.topic_id, partition.partition)]
                copy.living = entry
                found += _below_start(copy, partition, entry, running_ms)
    for each in sorted(found, key=lambda segment: segment.name.base_offset):
        offset = erased.get(each.name.key, 0)
        is_erased = not each.is_set_aside and offset >= each.name.committed_offset
        if not is_erased and (name := each.name.starting_at(offset)):
            copies[name.key].segments.append(each._replace(name=name))
    return dict(copies)


def _below_start(copy: Copy, partition: TopicPartition, entry: LogEntry, running_ms: int) -> Iterator[StoredSegment]:
    """Yield the segments of a living log with expired records. A follower does not roll where its leader does."""
    if (note := min((each for each in copy.notes if each.was_in_sync), default=None)) is None:
        return
    for base, following in pairwise([*(each.base_offset for each in entry.segments), NO_END]):
        if (first := max(base, note.first_offset)) < (end := min(following, entry.start_offset)):
            name = DeletedSegment(partition, entry.topic_id, "retention", -1, 0, 0, base, first, end, following)
            path = f"{names.partition_directory(partition)}/{names.segment_file(base, names.LOG_SUFFIX)}"
            with suppress(FileNotFoundError):
                yield StoredSegment(path, name, copy.disk.file_size(path), note.running_ms + KEPT_MS - running_ms)


def _intact_ranges(file: File, name: DeletedSegment, *, has_gaps: bool) -> Iterator[tuple[int, int, Batch | None]]:
    """Yield the offsets of each intact batch, and those of each gap without corrupt bytes."""
    position, offset, size = 0, name.base_offset, file.size()
    for batch in intact_batches(file, 0, name.base_offset, name.next_offset, has_gaps=True):
        if batch.position == position and offset < batch.header.base_offset:
            yield offset, batch.header.base_offset, None
        yield batch.header.base_offset, batch.header.next_offset, batch
        position, offset = batch.position + batch.header.size, batch.header.next_offset
    # A file that ends early has lost its last batches if it has shrunk, or if its log had no gaps.
    if position == size >= name.size_bytes and has_gaps and name.next_offset != NO_END:
        yield offset, name.next_offset, None
