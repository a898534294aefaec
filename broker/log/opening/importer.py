"""Infers an entry for a log that the catalog does not have. All functions block.

That is a log of a release before 0.6.0, any log after both files of the catalog were lost, and a log that was created
in the second before a crash. Most of the sources have no checksum, so they are compared with the batches where that is
cheap.
"""

from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

from crc32c import crc32c

from broker.log import names
from broker.log.catalog.entry import EMPTY, NO_PURGE, Checksum, LogEntry, Purge, SegmentEntry
from broker.log.checkpoints import CHECKPOINT_SIZE_MAX, parse_epochs, parse_offsets, parse_partition_metadata
from broker.log.epochs import LeaderEpochs
from broker.log.opening import earlier_files
from broker.log.opening.earlier_files import Listed
from broker.log.opening.remains import intact_batches
from broker.log.opening.unlisted import has_log_files
from broker.log.storage.gap_index import GAP_ENTRY, gap_entry
from broker.log.storage.index import OFFSET_ENTRY, TIME_ENTRY, MemoryEntries, floor_by_first
from broker.log.storage.removal import unlink_present
from broker.log.storage.scan import LogCorrupt, scan_batches
from cluster.ids import ZERO_UUID, TopicPartition, Uuid
from cluster.records.batch import HEADER_SIZE, BatchHeader
from cluster.seams import Disk
from cluster.storage import read_optional_file, replace_file

#: Without the cleaner's checkpoint, this much of a log is searched for a gap. Compaction begins at the start.
_PROBE_BYTES: Final = 16 * 2**20


class Hints(NamedTuple):
    """What the files outside a log's directory say about the log."""

    recovery_point: int = 0
    high_watermark: int = 0
    start_offset: int = 0
    #: None unless the log is known to have gaps.
    clean_end_offset: int | None = None
    listed: Listed | None = None
    #: Whether a release before 0.6.0 wrote the log last.
    is_earlier: bool = False
    #: Whether the cleaner's checkpoint is readable, and so lists all logs with gaps.
    knows_gaps: bool = False
    #: Another log start offset that the files suggest, if they contradict each other.
    other_start_offset: int | None = None
    #: See `LogEntry`.
    unconfirmed_start_offset: int = 0

    @property
    def knows_log(self) -> bool:
        """Whether those files show that the log belongs to this log directory."""
        offsets = self.recovery_point, self.high_watermark, self.clean_end_offset
        return self.listed is not None or any(offsets)


#: A stray log of an earlier release, which has forgotten its checkpoints.
EARLIER_STRAY: Final = Hints(clean_end_offset=0, is_earlier=True)


def is_of_earlier_release(disk: Disk) -> bool:
    """Return whether the directory never had a catalog, or a release without one has used it since."""
    return _has_earlier_files(disk) or not any(map(disk.exists, (*names.CATALOGS, names.CATALOG_SEQUENCE)))


def _has_earlier_files(disk: Disk) -> bool:
    return disk.exists(earlier_files.MANIFEST) or disk.exists(earlier_files.SUMMARIES)


def remove_earlier_files(disk: Disk) -> None:
    """Call this once the imported entries are durable, and before a log changes."""
    if _has_earlier_files(disk):
        unlink_present(disk, (earlier_files.SUMMARIES, earlier_files.MANIFEST))
        disk.fsync_dir(names.ROOT)


def read_hints(disk: Disk, clean_epoch: int | None, *, is_earlier: bool) -> dict[TopicPartition, Hints]:
    """Return hints for each log that has a directory, or has lost it."""
    found = disk.listdir(names.ROOT)
    recovery_points, high_watermarks, starts, clean_ends = (_read_offsets(disk, name) for name in names.CHECKPOINTS)
    listed = earlier_files.read_listed(disk, clean_epoch)
    present = {each for name in found if (each := names.parse_partition_directory(name)) and has_log_files(disk, name)}
    stems = {name.rpartition(".")[0] for name in found}

    def was_renamed(partition: TopicPartition) -> bool:
        if partition not in listed or (topic_id := listed[partition].topic_id) == ZERO_UUID:
            return names.deleted_directory(partition, ZERO_UUID).rpartition(".")[0] in stems
        return any(disk.exists(name(partition, topic_id)) for name in (names.deleted_directory, names.stray_directory))

    absent = {*listed, *(partition for partition, offset in recovery_points.items() if offset)} - present
    hints = {
        each: Hints(
            recovery_points.get(each, 0),
            high_watermarks.get(each, 0),
            starts.get(each, 0),
            clean_ends.get(each),
            listed.get(each),
            is_earlier,
            bool(clean_ends),
        )
        for each in sorted(present | {partition for partition in absent if not was_renamed(partition)})
    }
    check = partial(_with_checked_start, disk, is_clean=clean_epoch is not None, has_checkpoint=bool(starts))
    return {partition: check(str(partition), each) for partition, each in hints.items()}


def exported_logs(disk: Disk) -> set[TopicPartition]:
    """Return the logs that the catalog had at its last export. A crash can interrupt the deletion of one of them."""
    return set(_read_offsets(disk, names.HIGH_WATERMARK_CHECKPOINT))


def _with_checked_start(disk: Disk, directory: str, hints: Hints, *, is_clean: bool, has_checkpoint: bool) -> Hints:
    """Compare the log start offset with the start of the first leader epoch, which follows it at each flush."""
    verified = None if hints.listed is None else hints.listed.epochs
    epochs = _read_epochs(disk, directory) if verified is None else verified
    stored, first = hints.start_offset, epochs[0][1] if epochs else 0
    if first == stored:
        return hints
    files = _Import(disk, directory, Hints(knows_gaps=True))
    if not files.has_below(max(first, stored)):
        return hints
    if first > stored:
        is_first_right = verified is not None or not (has_checkpoint or _may_be_corrupt_zero(first))
    else:
        # The epochs lag after a crash, and in a release without a list of its logs.
        is_first_right = bool(epochs) and is_clean and (hints.listed is not None or not hints.is_earlier)
    start_offset, other = (first, stored) if is_first_right else (stored, first)
    hints = hints._replace(start_offset=start_offset, other_start_offset=other if epochs else None)
    if start_offset < other or verified is not None:
        return hints
    lower = max(other, files.first_offset)
    return hints._replace(start_offset=lower, other_start_offset=lower, unconfirmed_start_offset=start_offset)


def _may_be_corrupt_zero(offset: int) -> bool:
    """A log without deleted records needs no start checkpoint, and one changed bit turns its "0" into these."""
    return offset in (1, 2, 4, 8)


def _read_epochs(disk: Disk, directory: str) -> list[tuple[int, int]] | None:
    with suppress(ValueError):
        path = f"{directory}/{names.LEADER_EPOCH_CHECKPOINT}"
        return parse_epochs(read_optional_file(disk, path, CHECKPOINT_SIZE_MAX) or b"")
    return None


def read_topic_id(disk: Disk, directory: str) -> Uuid:
    """Return the topic id in a log's partition.metadata, or ZERO_UUID if it cannot be read."""
    with suppress(ValueError):
        return parse_partition_metadata(
            read_optional_file(disk, f"{directory}/{names.PARTITION_METADATA}", 4096) or b""
        )
    return ZERO_UUID


def import_log(disk: Disk, directory: str, hints: Hints) -> LogEntry:
    """Return the entry of the log in `directory`. The directory must be synced before the entry is written."""
    topic_id = read_topic_id(disk, directory)
    if hints.listed is not None and topic_id == ZERO_UUID:
        topic_id = hints.listed.topic_id
    elif hints.listed is not None and topic_id != hints.listed.topic_id:
        hints = hints._replace(listed=None)
    if hints.listed is not None and hints.listed.epochs is not None:
        hints = hints._replace(recovery_point=hints.listed.end_offset)
    if disk.is_dir(directory):
        earlier_files.finish_swaps(disk, directory)
    return _Import(disk, directory, hints).entry(topic_id)


class _Import:
    def __init__(self, disk: Disk, directory: str, hints: Hints) -> None:
        self._disk = disk
        self._directory = directory
        self._hints = hints
        self._names = disk.listdir(directory) if disk.is_dir(directory) else []
        self._found = set(filter(None, map(names.parse_segment_file, self._names)))
        #: The size of each log file, by base offset in ascending order.
        self._sizes = {base: disk.file_size(self._path(base)) for base in self._offsets_with(names.LOG_SUFFIX)}
        self._listed = {} if hints.listed is None else hints.listed.without_removed(self._names)
        if hints.is_earlier:
            stale = self._offsets_with(names.GAP_INDEX_SUFFIX)
            unlink_present(disk, (self._path(base, names.GAP_INDEX_SUFFIX) for base in stale))
        has_gap_indexes = not hints.is_earlier and bool(self._offsets_with(names.GAP_INDEX_SUFFIX))
        self._infers_gaps = not has_gap_indexes and (hints.clean_end_offset is not None or self._starts_with_gaps())

    def entry(self, topic_id: Uuid) -> LogEntry:
        hints, bases = self._hints, self._base_offsets()
        segments = tuple(map(self._segment, bases, [*bases[1:], None]))
        committed = hints.high_watermark
        if any(base not in self._sizes for base in bases):
            committed = max(committed, bases[-1], 0 if hints.listed is None else hints.listed.end_offset)
        entry = LogEntry(topic_id, segments, max(hints.start_offset, bases[0]), committed)
        clean_end_offset = min(hints.clean_end_offset or 0, entry.known_end_offset)
        return entry._replace(
            epochs=tuple(each for each in self._epochs(entry).entries if each[1] < entry.known_end_offset),
            clean_end_offset=clean_end_offset,
            purge=Purge(clean_end_offset, crc32c(repr(segments).encode())) if clean_end_offset else NO_PURGE,
            unconfirmed_start_offset=hints.unconfirmed_start_offset,
        )

    @property
    def first_offset(self) -> int:
        """The base offset of the first log file, of which there must be one."""
        return min(self._sizes)

    def has_below(self, offset: int) -> bool:
        """Return whether the files have a batch that starts below `offset`."""
        first = next((header for base in self._sizes for _, header in self._headers(base)), None)
        return first is not None and first.base_offset < offset

    def _was_deleted_below(self, offset: int) -> bool:
        """Return whether anything but the absence of files says that the records below `offset` were deleted."""
        hints, epochs = self._hints, _read_epochs(self._disk, self._directory)
        if hints.listed is not None or (hints.is_earlier and not hints.recovery_point) or not any(self._sizes.values()):
            return True
        has_removed = any(base < offset for base in earlier_files.removed_offsets(self._names))
        return has_removed or bool(epochs and epochs[0][1] >= offset)

    def _base_offsets(self) -> list[int]:
        """Return the base offsets of the segments, including those whose files are missing."""
        start_offset, known_until = self._hints.start_offset, max((*self._sizes, self._hints.recovery_point))
        # Indexes without their log file are the only sign of a segment that no list has.
        indexed = {*self._offsets_with(names.INDEX_SUFFIX), *self._offsets_with(names.TIME_INDEX_SUFFIX)}
        lost = indexed - self._sizes.keys() - earlier_files.removed_offsets(self._names)
        bases = sorted({*self._sizes, *self._listed, *(base for base in lost if base < known_until)})
        if not bases or (start_offset < bases[0] and not self._was_deleted_below(bases[0])):
            # A missing file must not raise the log start offset, which the other replicas would adopt.
            bases.insert(0, start_offset)
        while len(bases) > 1 and bases[1] <= start_offset:
            del bases[0]
        return bases

    def _segment(self, base: int, following: int | None) -> SegmentEntry:
        recovery_point = self._hints.recovery_point
        synced_end = max(base, recovery_point if following is None else min(following, recovery_point))
        listed_size, has_aborts = self._listed.get(base, (0, True))
        size = self._sizes.get(base)
        if size is None:
            lost_size = max(listed_size, HEADER_SIZE) if synced_end > base else 0
            return SegmentEntry(base, synced_end, lost_size, txn_index=None)
        # The format of this index has no checksum, so it is made again.
        txn_index = None if has_aborts or (base, names.TXN_INDEX_SUFFIX) in self._found else EMPTY
        is_short = size < listed_size and self._end_of(base, synced_end)[1] < (following or synced_end)
        if (
            self._infers_gaps
            and synced_end == following
            and self._end_of(base, synced_end)[1] <= self._last_indexed(base) < synced_end
        ):
            is_short, listed_size = True, max(listed_size, size + HEADER_SIZE)
        gap_index = self._gap_index(base, None if is_short else following)
        if synced_end == following:
            is_emptied = not size and gap_index == EMPTY
            synced_size = max(listed_size if is_short else 0, size, is_emptied)
            return SegmentEntry(base, synced_end, synced_size, 0, txn_index, gap_index)
        synced_size, end_offset = self._end_of(base, synced_end)
        if end_offset < synced_end:
            # Synced batches are corrupt or cut off.
            synced_size = max(size, synced_size + HEADER_SIZE)
        return SegmentEntry(base, max(synced_end, end_offset), synced_size, 0, txn_index, gap_index=None)

    def _last_indexed(self, base: int) -> int:
        """Return the last offset in a segment's time index, or -1. It shows a lost end that would pass for a gap."""
        if self._listed.get(base, (0, False))[0]:
            return -1
        content = read_optional_file(self._disk, self._path(base, names.TIME_INDEX_SUFFIX), 1 << 30)
        last = MemoryEntries(TIME_ENTRY, content or b"").last()
        return -1 if last is None else base + last[1]

    def _end_of(self, base: int, offset: int) -> tuple[int, int]:
        """Return the position and the offset at which the batches up to `offset` end."""
        end = (0, base)
        if offset > base:
            for position, header in self._headers(base, near_offset=offset):
                end = (position + header.size, header.next_offset)
                if header.next_offset >= offset:
                    break
        return end

    def _gap_index(self, base: int, following: int | None) -> Checksum:
        path = self._path(base, names.GAP_INDEX_SUFFIX)
        if not self._infers_gaps:
            return EMPTY.extended(read_optional_file(self._disk, path, 1 << 30) or b"")
        content, size, offset = bytearray(), 0, base
        for position, header in self._headers(base):
            content += gap_entry(position, header, offset)
            size, offset = position + header.size, header.next_offset
        if following is not None and offset < following and size == self._sizes[base]:
            content += GAP_ENTRY.pack(size, following, 0)
        if content:
            replace_file(self._disk, path, content)
        return EMPTY.extended(content)

    def _starts_with_gaps(self) -> bool:
        """Return whether the first batches have a gap that the next batch confirms."""
        remaining, has_gap, offset = 0 if self._hints.knows_gaps else _PROBE_BYTES, False, 0
        for base, size in self._sizes.items():
            if has_gap or remaining <= 0:
                return has_gap and offset <= base
            offset, end = base, 0
            for position, header in self._headers(base):
                if has_gap or position > remaining:
                    return has_gap
                has_gap, offset, end = (
                    bool(gap_entry(position, header, offset)),
                    header.next_offset,
                    position + header.size,
                )
            remaining, has_gap = remaining - size, has_gap and end == size
        return False

    def _epochs(self, entry: LogEntry) -> LeaderEpochs:
        """Return the checkpoint's epochs if the batches confirm them, and else those of the batches."""
        if self._hints.listed is not None and self._hints.listed.epochs is not None:
            return LeaderEpochs(self._hints.listed.epochs)
        epochs, from_offset = LeaderEpochs(), 0
        if (entries := _read_epochs(self._disk, self._directory)) is not None:
            stored = LeaderEpochs(entries)
            stored.truncate_from_end(entry.recovery_point)
            edges = [offset for _, start in stored.entries for offset in (start - 1, start)]
            edges += [entry.start_offset, entry.recovery_point - 1]
            headers = (self._header_with(offset) for offset in edges if offset >= entry.start_offset)
            if all(each is None or stored.epoch_of(each.last_offset) == each.leader_epoch for each in headers):
                epochs, from_offset = stored, entry.recovery_point
        if from_offset >= entry.known_end_offset:
            return epochs
        for row in entry.segments:
            if row.next_offset < from_offset:
                continue
            for header in self._all_headers(row.base_offset, from_offset):
                if header.base_offset >= from_offset and header.leader_epoch > epochs.latest:
                    epochs.assign(header.leader_epoch, header.base_offset)
        return epochs

    def _header_with(self, offset: int) -> BatchHeader | None:
        base = max((base for base in self._sizes if base <= offset), default=-1)
        return next((header for _, header in self._headers(base, offset) if header.last_offset >= offset), None)

    def _headers(self, base: int, near_offset: int = 0) -> Iterator[tuple[int, BatchHeader]]:
        """Yield the headers of a file up to the first malformed one, from the index entry before `near_offset` on."""
        if not (size := self._sizes.get(base)):
            return
        with closing(self._disk.open(self._path(base))) as file:
            start = 0
            if near_offset > base:
                content = read_optional_file(self._disk, self._path(base, names.INDEX_SUFFIX), 1 << 30)
                index = MemoryEntries(OFFSET_ENTRY, content or b"")
                if (number := floor_by_first(index, near_offset - base - 1)) >= 0 and index[number][1] > 0:
                    with suppress(LogCorrupt):
                        batches = scan_batches(
                            file, index[number][1], size, expected_offset=base, gap_index=None, verify=True
                        )
                        start = next((at for at, first in islice(batches, 1) if first.last_offset < near_offset), 0)
            with suppress(LogCorrupt):
                yield from scan_batches(
                    file, start, size, expected_offset=base, gap_index=None, verify=False, leader_epoch_min=-1
                )

    def _all_headers(self, base: int, near_offset: int) -> Iterator[BatchHeader]:
        """Like `_headers`, but go on with the intact batches after a malformed one."""
        end = 0
        for position, header in self._headers(base, near_offset):
            end = position + header.size
            yield header
        if end < self._sizes.get(base, 0):
            with closing(self._disk.open(self._path(base))) as file:
                yield from (each.header for each in intact_batches(file, end, base, None, has_gaps=True))

    def _offsets_with(self, suffix: str) -> list[int]:
        return sorted(offset for offset, each in self._found if each == suffix)

    def _path(self, base: int, suffix: str = names.LOG_SUFFIX) -> str:
        return f"{self._directory}/{names.segment_file(base, suffix)}"


def _read_offsets(disk: Disk, name: str) -> Mapping[TopicPartition, int]:
    with suppress(ValueError):
        return parse_offsets(read_optional_file(disk, name, CHECKPOINT_SIZE_MAX) or b"")
    return {}
