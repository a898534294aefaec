"""One segment: a log file with its indexes.

The active segment, the last of a log, keeps its file open and its indexes in memory; `seal` writes them out. A segment
knows nothing about epochs, producers or other segments. Methods raise OSError, or LogCorrupt for damaged bytes. Source:
KIP-33 (time index).
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from enum import Enum, auto
from functools import partial
from struct import Struct
from typing import Final

from broker.log import names
from broker.log.catalog.entry import EMPTY, Checksum, Damage, SegmentEntry, Timestamps
from broker.log.files import FileCache, SyncFailed
from broker.log.storage.gap_index import GAP_ENTRY, GapIndex
from broker.log.storage.index import (
    OFFSET_ENTRY,
    TIME_ENTRY,
    Entries,
    FileEntries,
    MemoryEntries,
    floor_by_first,
    floor_by_second,
)
from broker.log.storage.scan import VERIFY_CHUNK, FileMissing, LogCorrupt, read_or_zeros, scan_batches
from broker.log.storage.txn_index import TxnIndex
from cluster.records.batch import (
    HEADER_SIZE,
    MAGIC,
    NO_TIMESTAMP,
    BatchHeader,
    iterate_batches,
    unpack_header,
)
from cluster.seams import Buffer, Disk, File, Job, WouldBlock
from cluster.storage import read_optional_file

#: Index entries hold offsets relative to the base offset, and positions, as 32-bit integers.
RELATIVE_MAX: Final = (1 << 31) - 1
#: The entry counts of both indexes when their files are missing.
_NO_ENTRIES: Final = (0, 0)
#: A larger index file cannot be valid.
INDEX_SIZE_MAX: Final = 1 << 30


class SegmentState(Enum):
    """In any state, some or all offsets may be unavailable: see `Segment.damage`."""

    #: Being written under other names, to replace sealed segments. It is not part of the log yet.
    STAGED = auto()
    #: The last segment, which takes the appends.
    ACTIVE = auto()
    #: The last segment after a truncation, possibly by the previous process. It takes no append before a sync, or a
    #: power loss could bring back pieces of the truncated data among the new.
    TRUNCATED = auto()
    #: Complete. Only a repair in place writes to its file.
    SEALED = auto()
    #: Sealed, and somebody has deleted or replaced its file. The open file is kept until a repair has copied it.
    UNLINKED = auto()


class Segment:
    """A segment of the log in `directory`, as `entry` describes it."""

    def __init__(
        self, files: FileCache, directory: str, entry: SegmentEntry, interval_bytes: int, *, is_staged: bool = False
    ) -> None:
        self._files = files
        self._directory = directory
        self._stem = f"{directory}/{names.segment_file(entry.base_offset, '')}"
        self._interval_bytes = interval_bytes
        self._file: File | None = None
        self._offsets: MemoryEntries | None = None
        self._times: MemoryEntries | None = None
        #: The number of entries in each index file, or None if unknown.
        self._entry_counts_on_disk = entry.index_entries
        self._bytes_since_entry = 0
        #: The timestamp of the first batch, from which `segment.ms` counts. None while the segment is empty.
        self.first_timestamp: int | None = None
        self._max_timestamp: int | None = None
        self._offset_of_max_timestamp = entry.base_offset
        self._is_max_timestamp_exact = True
        self._set_timestamps(entry.timestamps)
        #: Whether the time index was built around damage, so that it may point past a batch with a later timestamp.
        self._is_time_index_partial = False
        self._last_batch: BatchHeader | None = None
        self._truncation_sync: Job[None] | None = None
        self.state = SegmentState.STAGED if is_staged else SegmentState.SEALED
        self.version = entry.version
        #: The segment stands for the offsets from `base_offset` to `next_offset` (exclusive), where the next begins.
        self.base_offset = entry.base_offset
        self.next_offset = entry.next_offset
        #: Bytes of whole batches. After a failed write the file may be longer.
        self.size = entry.size
        #: The size and the next offset that are known to be durable.
        self._synced = (entry.size, entry.next_offset)
        #: The bytes from the start of the file that are known to have been written to the device.
        self.written_back = entry.size
        #: The damage that has been found and not repaired yet, sorted by position. It includes `holes`.
        self.damage: list[Damage] = list(entry.holes)
        self.holes = entry.holes
        #: The size of the larger of the two indexes, while the segment is active.
        self.index_bytes = 0
        self.txn_index = TxnIndex(files, self.path(names.TXN_INDEX_SUFFIX), entry.txn_index)
        self.gap_index = GapIndex(files, self.path(names.GAP_INDEX_SUFFIX), entry.gap_index or EMPTY)

    def __repr__(self) -> str:
        return f"<Segment {self.path(names.LOG_SUFFIX)}, {self.size} bytes>"

    def path(self, suffix: str) -> str:
        return self._stem + suffix + (names.staged_suffix(self.version) if self.state is SegmentState.STAGED else "")

    @property
    def active(self) -> bool:
        return self.state is SegmentState.ACTIVE or self.state is SegmentState.TRUNCATED

    @property
    def is_open(self) -> bool:
        return self._file is not None

    @property
    def file(self) -> File:
        """The log file. Unless it is held, the file cache may close it when another segment is used."""
        if self._file is not None:
            return self._file
        path = self.path(names.LOG_SUFFIX)
        with suppress(FileNotFoundError):
            return self._files.get(path)
        raise FileMissing(path, self.base_offset)

    # --- The catalog's view

    def entry(self) -> SegmentEntry:
        if self._synced != (self.size, self.next_offset):
            return self.entry_up_to(self.size, self.next_offset)
        counts = self._entry_counts_on_disk
        if self._offsets is not None and self._times is not None and counts != (len(self._offsets), len(self._times)):
            counts = None
        return SegmentEntry(
            self.base_offset,
            self.next_offset,
            self.size,
            self.version,
            self.txn_index.checksum,
            self.gap_index.checksum,
            self._timestamps(),
            counts,
            self.holes,
        )

    def entry_up_to(self, size: int, next_offset: int) -> SegmentEntry:
        """Return an entry for the synced batches among the first `size` bytes, which end at `next_offset`."""
        size, next_offset = min((size, next_offset), self._synced)
        return SegmentEntry(
            self.base_offset,
            next_offset,
            size,
            txn_index=EMPTY if self.txn_index.checksum == EMPTY else None,
            gap_index=EMPTY if self.gap_index.checksum == EMPTY else None,
            holes=tuple([hole for hole in self.holes if hole.end <= size]),
        )

    def on_synced(self, size: int, next_offset: int) -> None:
        self._synced = max(self._synced, (size, next_offset))
        self.on_written_back(size)

    def on_written_back(self, size: int) -> None:
        self.written_back = max(self.written_back, size)

    def _timestamps(self) -> Timestamps | None:
        if self._max_timestamp is None:
            return None
        return Timestamps(
            self.first_timestamp, self._max_timestamp, self._offset_of_max_timestamp, self._is_max_timestamp_exact
        )

    def _set_timestamps(self, timestamps: Timestamps | None) -> None:
        if timestamps is not None:
            self.first_timestamp, self._max_timestamp = timestamps.first, timestamps.largest
            self._offset_of_max_timestamp = timestamps.offset_of_largest
            self._is_max_timestamp_exact = timestamps.is_exact

    def _scratch(self) -> "Segment":
        """Return an empty segment with the same files, in which indexes can be built without changing this one."""
        entry = SegmentEntry(self.base_offset, self.base_offset, 0, gap_index=self.gap_index.checksum)
        scratch = Segment(self._files, self._directory, entry, self._interval_bytes)
        scratch.activate_empty()
        return scratch

    # --- Lifecycle

    def create(self) -> None:
        """Create the segment as an empty active one, truncating any existing file of this name."""
        assert not self.size
        file = self.keep_open()
        # On ext4, closing a file that was ever truncated to nothing starts to write all of it.
        if file.size():
            file.truncate(0)
        self.activate_empty()

    def activate_empty(self) -> None:
        """Become active without opening the log file, which is empty."""
        if self.state is not SegmentState.STAGED:
            self.state = SegmentState.ACTIVE
        self._reset_entries()
        # There are no index files: those of an earlier segment of this name were removed with it.
        self._entry_counts_on_disk = _NO_ENTRIES

    def activate(self, end: int) -> int:
        """Truncate the file to the batch boundary `end`, make the segment active, and return the next offset.

        The indexes are loaded, truncated, and completed by scanning from their last entry. Invalid ones are rebuilt.
        """
        self.size, self.version, self._last_batch = end, 0, None
        self.state, self._truncation_sync = SegmentState.TRUNCATED, None
        file = self.keep_open()
        if file.size() > end:
            file.truncate(end)
        self.written_back = min(self.written_back, end)
        self.damage = [each for each in self.damage if each.start < end]
        self.holes = tuple([each for each in self.holes if each.start < end])
        self.gap_index.truncate(end)
        if self._offsets is None:
            written = self._entry_counts_on_disk
            if end and written != _NO_ENTRIES:
                self._load_entries()
                self.load_first_timestamp()
            else:
                self._reset_entries()
                self._entry_counts_on_disk = written
        elif not end:
            self._reset_entries()
        self.next_offset = self._fit_entries()
        self._synced = min(self._synced, (end, self.next_offset))
        if end:
            self.txn_index.truncate(self.next_offset)
        elif self.txn_index.checksum != EMPTY:
            self.txn_index.rewrite([])
        return self.next_offset

    def check_activation(self, end: int) -> int:
        """Return what `activate(end)` would return, and change nothing. Raises LogCorrupt at unknown damage."""
        scratch = self._scratch()
        scratch._file, scratch.size = self._file, end
        scratch.damage = [each for each in self.damage if each.start < end]
        offsets, times = self.index_contents()
        scratch._offsets, scratch._times = MemoryEntries(OFFSET_ENTRY, offsets), MemoryEntries(TIME_ENTRY, times)
        return scratch._fit_entries()

    def resume(self, *, may_be_truncated: bool) -> None:
        """Become active at a start. No batch is read if the index files are as the entry says."""
        if self._offsets is None and not self._load_unchanged_entries():
            self.rebuild_indexes(in_memory=True)
        self.version = 0
        self.state = SegmentState.TRUNCATED if may_be_truncated else SegmentState.ACTIVE

    def _load_unchanged_entries(self) -> bool:
        written, timestamps = self._entry_counts_on_disk, self._timestamps()
        if written is None or timestamps is None:
            return False
        if written == _NO_ENTRIES:
            self._offsets, self._times = MemoryEntries(OFFSET_ENTRY), MemoryEntries(TIME_ENTRY)
        else:
            self._load_entries()
        offsets, times = self._entries_in_memory()
        last = offsets.last()
        self.index_bytes = _larger_size(offsets, times)
        self._bytes_since_entry = self.size - (0 if last is None else last[1])
        if self._entry_counts_on_disk == written and 0 <= self._bytes_since_entry <= self.size:
            return True
        self._offsets = self._times = None
        return False

    def seal(self) -> None:
        """Write the indexes out and stop being active; the log file stays open until `release`."""
        for path in self.index_paths():
            self._files.discard(path)
        self.seal_in_memory()()

    def seal_in_memory(self) -> Callable[[], None]:
        """Stop being active, and return the work that writes the files at `index_paths`."""
        offsets, times = self._entries_in_memory()
        self._index_timestamp(offsets, times)
        self._entry_counts_on_disk = (len(offsets), len(times))
        self._offsets = self._times = self._last_batch = None
        if self.active:
            self.state = SegmentState.SEALED
        return partial(_write_indexes, self._files.disk, self.index_paths(), (offsets.content, times.content))

    def index_paths(self) -> tuple[str, str]:
        return self.path(names.INDEX_SUFFIX), self.path(names.TIME_INDEX_SUFFIX)

    def write_indexes(self) -> bool:
        """Write the indexes and stay active. Return False, without writing, if their files are up to date."""
        offsets, times = self._entries_in_memory()
        entries = (len(offsets), len(times))
        if entries == self._entry_counts_on_disk:
            return False
        self._entry_counts_on_disk = entries
        indexes = ((names.INDEX_SUFFIX, offsets), (names.TIME_INDEX_SUFFIX, times))
        # Indexes that were rebuilt after a crash usually equal their files.
        outdated = [index for index in indexes if self._read_index(index[0]) != index[1].content]
        for suffix, index in outdated:
            self._files.discard(self.path(suffix))
            _write_index(self._files.disk, self.path(suffix), index.content)
        return bool(outdated)

    def detach(self) -> File | None:
        """Hand over the open log file, if it is held. `file` reopens it on demand."""
        file, self._file = self._file, None
        return file

    def release(self) -> None:
        """Close the log file if it is held, unless it could not be opened again."""
        file = None if self.state is SegmentState.UNLINKED else self.detach()
        if file is not None:
            file.close()

    def unstage(self) -> list[tuple[str, str]]:
        """Turn a staged, synced and released segment into a sealed one. Return the renames for that."""
        assert self.state is SegmentState.STAGED
        assert self._file is None
        sources = [*self.companion_paths(), self.path(names.LOG_SUFFIX)]
        self.state = SegmentState.SEALED
        self.on_synced(self.size, self.next_offset)
        self.txn_index = TxnIndex(self._files, self.path(names.TXN_INDEX_SUFFIX), self.txn_index.checksum)
        self.gap_index = GapIndex(self._files, self.path(names.GAP_INDEX_SUFFIX), self.gap_index.checksum)
        return [(source, source.removesuffix(names.staged_suffix(self.version))) for source in sources]

    def companion_paths(self) -> tuple[str, ...]:
        """The files that a sealed segment owns besides its log."""
        return (*self.index_paths(), *self.checksums())

    def checksums(self) -> dict[str, Checksum]:
        """Return the checksums of the files that have one in the catalog, by path."""
        both = ((self.txn_index.path, self.txn_index.checksum), (self.gap_index.path, self.gap_index.checksum))
        return {path: checksum for path, checksum in both if checksum is not None and checksum.size}

    def scan_unsynced(self, leader_epoch_min: int) -> Iterator[tuple[int, BatchHeader]]:
        """Verify the batches that follow `size`, reading the disk and not the page cache. Raises LogCorrupt."""
        file = self.keep_open()
        if file.size() > self.size:
            file.sync_and_drop_cache(self.size)
        return scan_batches(
            file,
            self.size,
            file.size(),
            expected_offset=self.next_offset,
            gap_index=self.gap_index,
            verify=True,
            leader_epoch_min=leader_epoch_min,
            chunk_size=VERIFY_CHUNK,
        )

    def end_scan(self, following: int | None) -> None:
        """Forget the gaps after the indexed batches, except for one up to the next segment at `following`."""
        if following is not None and self.gap_index.between(self.size, self.size).get(self.size) == (following, 0):
            self.next_offset = following
        self.gap_index.truncate(self.size + self.ends_in_gap)

    # --- Writing

    def append(self, buffer: Buffer) -> int:
        """Write whole batches at the end and return their position. Then call `index_batch` for each of them.

        A failed write leaves the segment unchanged.
        """
        file = self._file or self.keep_open()
        position = self.size
        try:
            file.pwrite((buffer,), position)
        except OSError:
            file.truncate(position)
            self.sync_truncation()
            raise
        self._files.appended_bytes += len(buffer)
        return position

    def sync_truncation(self) -> None:
        """Sync a truncation, so that the old data cannot reappear among new data. Blocks."""
        try:
            self.keep_open().sync()
        except OSError as error:
            raise SyncFailed(*error.args) from error
        self._on_truncation_synced()

    def sync_truncation_beside(self) -> None:
        """Like `sync_truncation`, but raise WouldBlock until a job has done it."""
        disk = self._files.disk
        if self._truncation_sync is None:
            self._truncation_sync = disk.start(partial(_sync_file, disk, self.path(names.LOG_SUFFIX)))
        if not self._truncation_sync.done():
            raise WouldBlock(self._truncation_sync)
        job, self._truncation_sync = self._truncation_sync, None
        job.finish()
        self._on_truncation_synced()

    def _on_truncation_synced(self) -> None:
        if self.state is SegmentState.TRUNCATED:
            self.state = SegmentState.ACTIVE

    def end_at(self, next_offset: int) -> None:
        """Let the segment stand for the offsets up to `next_offset`. No batch may be appended afterwards."""
        assert next_offset >= self.next_offset
        if next_offset > self.next_offset:
            self.gap_index.append(GAP_ENTRY.pack(self.size, next_offset, 0))
            self.next_offset = next_offset

    def append_hole(self, first_offset: int, next_offset: int) -> None:
        """Append a placeholder for unavailable offsets. No reader takes it for a batch, or the offsets for a gap."""
        assert self.next_offset <= first_offset < next_offset
        start = self.append(bytes(HEADER_SIZE))
        self.size, self.next_offset = start + HEADER_SIZE, next_offset
        self.damage.append(Damage(start, self.size, first_offset, next_offset))
        self.holes = tuple(self.damage)

    def index_batch(self, header: BatchHeader, last_offset: int) -> None:
        """Add a batch that was just written to the segment's size and indexes."""
        timestamp = header.latest_timestamp
        if self.first_timestamp is None:
            self.first_timestamp = timestamp
        if self._max_timestamp is None or timestamp > self._max_timestamp:
            self._max_timestamp = timestamp
            self._offset_of_max_timestamp = last_offset
            self._is_max_timestamp_exact = header.max_timestamp == timestamp
        if self._bytes_since_entry > self._interval_bytes:
            offsets, times = self._entries_in_memory()
            offsets.append(last_offset - self.base_offset, self.size)
            self._index_timestamp(offsets, times)
            self.index_bytes = _larger_size(offsets, times)
            self._bytes_since_entry = 0
        self._bytes_since_entry += header.size
        self.size += header.size
        self.next_offset = last_offset + 1

    def _index_timestamp(self, offsets: MemoryEntries, times: MemoryEntries) -> None:
        last, max_timestamp = times.last(), self.max_timestamp
        if max_timestamp > (NO_TIMESTAMP if last is None else last[0]):
            times.append(max_timestamp, self._offset_of_max_timestamp - self.base_offset)

    # --- Damage

    def add_damage(self, damage: Damage) -> None:
        """Record `damage` in place of any that it contains."""
        others = [each for each in self.damage if each.start < damage.start or each.end > damage.end]
        self.damage = sorted([*others, damage])

    def mark_lost(self) -> None:
        """Record that the log file of a sealed segment is missing, or is not the file that was written."""
        assert not self.active
        self.state = SegmentState.SEALED
        self.on_synced(self.size, self.next_offset)
        self.damage = [Damage(0, self.size, self.base_offset, self.next_offset)]

    def is_earlier_version(self, file_size: int) -> bool:
        """Return whether a file of this size is one from before a compaction, whose batches must not be served."""
        return file_size > self.size and self.has_earlier_version

    @property
    def has_earlier_version(self) -> bool:
        return self.version > 0 and self.gap_index.checksum != EMPTY

    def mark_unlinked(self) -> None:
        assert not self.active
        self.keep_open()
        self.state = SegmentState.UNLINKED

    @property
    def is_lost(self) -> bool:
        """Whether no byte of the segment can be read, and no gap at its end remains to be passed."""
        return bool(self.damage) and (self.damage[0].size, self.damage[0].next_offset) == (self.size, self.next_offset)

    @property
    def intact_size(self) -> int:
        """The size without the known damage."""
        return self.size - sum([each.size for each in self.damage])

    def damage_at(self, position: int) -> Damage | None:
        for damage in self.damage:
            if damage.start <= position < max(damage.end, damage.start + 1):
                return damage
        return None

    @property
    def ends_in_gap(self) -> bool:
        return self.gap_index.between(self.size, self.size).get(self.size) == (self.next_offset, 0)

    def intact_until(self, position: int) -> int:
        """Return where the first known damage at or after `position` starts, or the size if there is none."""
        for damage in self.damage:
            if damage.end > position:
                return max(damage.start, position)
        return self.size

    def overwrite(self, damage: Damage, batches: bytes) -> None:
        """Write the original `batches` over the start of `damage`, and forget that damage."""
        assert len(batches) <= damage.size
        if self.is_lost and not self.is_open:
            self._files.discard(self.path(names.LOG_SUFFIX))
            self._files.write_at(self.path(names.LOG_SUFFIX), batches, 0)
        else:
            self.file.pwrite((batches,), damage.start)
        self.damage.remove(damage)
        self._last_batch = None
        for _, header in iterate_batches(batches):
            if self._max_timestamp is not None and header.latest_timestamp > self._max_timestamp:
                self._max_timestamp, self._offset_of_max_timestamp = header.latest_timestamp, header.last_offset

    def remove_indexes(self) -> None:
        """Delete the files of both indexes. They are rebuilt when they are needed."""
        for suffix in (names.INDEX_SUFFIX, names.TIME_INDEX_SUFFIX):
            self._files.discard(self.path(suffix))
            if self._files.disk.exists(self.path(suffix)):
                self._files.disk.unlink(self.path(suffix))
        self._entry_counts_on_disk = None

    def index_contents(self) -> tuple[bytes, bytes]:
        """Return the offset index and the time index. A missing one is empty."""
        if self._offsets is not None and self._times is not None:
            return self._offsets.content, self._times.content
        return self._read_index(names.INDEX_SUFFIX), self._read_index(names.TIME_INDEX_SUFFIX)

    def indexed_start(self, offset: int) -> tuple[int, int]:
        """Return (position, base offset) of an indexed batch before `offset`, or of the first batch.

        Unlike a lookup, this passes over wrong index entries instead of rebuilding the index, which damage prevents.
        """
        return self._last_valid_start(offset, self.size)

    def indexed_start_before(self, position: int) -> tuple[int, int]:
        """Like `indexed_start`, for a batch that starts before `position`."""
        return self._last_valid_start(self.next_offset, position)

    def _last_valid_start(self, end_offset: int, end_position: int) -> tuple[int, int]:
        entries, relative_end = MemoryEntries(OFFSET_ENTRY, self.index_contents()[0]), end_offset - self.base_offset
        number = min(floor_by_first(entries, relative_end - 1), floor_by_second(entries, end_position - 1))
        for candidate in range(number, -1, -1):
            relative, position = entries[candidate]
            # A corrupt entry breaks the order, so the entries before it may be valid and still too late.
            is_early_enough = relative < relative_end and position < end_position
            header = self._header_for_entry((relative, position)) if is_early_enough else None
            if header is not None and self.intact_until(position) > position:
                try:
                    next(self.walk(position, header.base_offset))
                except LogCorrupt:
                    continue
                return position, header.base_offset
        return 0, self.base_offset

    # --- Lookups

    @property
    def index_file_bytes(self) -> int:
        """The size of the larger of the two indexes of a sealed segment."""
        offsets = self._sealed_entries(OFFSET_ENTRY, names.INDEX_SUFFIX)
        return _larger_size(offsets, self._sealed_entries(TIME_ENTRY, names.TIME_INDEX_SUFFIX))

    def load_first_timestamp(self) -> int:
        """Return `first_timestamp`, reading it if necessary, or -1 for an empty segment."""
        if self.first_timestamp is None:
            header = self._header_at(0)
            self.first_timestamp = header.latest_timestamp if header is not None else NO_TIMESTAMP
        return self.first_timestamp

    @property
    def max_timestamp(self) -> int:
        """The largest timestamp of any batch here, or -1. After a truncation near damage it is an upper bound."""
        if self._max_timestamp is None:
            self._load_max_timestamp()
        assert self._max_timestamp is not None
        return self._max_timestamp

    @property
    def offset_of_max_timestamp(self) -> int:
        """The last offset of the first batch with `max_timestamp`. That batch may be truncated."""
        if self._max_timestamp is None:
            self._load_max_timestamp()
        return self._offset_of_max_timestamp

    def may_have_timestamp(self, timestamp: int) -> bool:
        """Return whether a record may have a timestamp of at least `timestamp`."""
        return self.max_timestamp >= timestamp or not self._is_max_timestamp_exact or bool(self.holes)

    @property
    def last_batch(self) -> BatchHeader | None:
        """The header of the last batch, or None. A sealed segment reads it only once."""
        if self._last_batch is not None:
            return self._last_batch
        last = None
        for _, header in self.walk(*self._start_for(self.base_offset + RELATIVE_MAX)):
            last = header
        if not self.active:
            self._last_batch = last
        return last

    def walk(self, start: int, expected_offset: int, *, verify: bool = True) -> Iterator[tuple[int, BatchHeader]]:
        """Yield (position, header) for the batches from the batch boundary `start` on. `verify` checks checksums."""
        if start >= self.size:
            return iter(())
        return scan_batches(
            self.file, start, self.size, expected_offset=expected_offset, gap_index=self.gap_index, verify=verify
        )

    def locate(self, offset: int, *, verify: bool = True) -> tuple[int, BatchHeader] | None:
        """(position, header) of the first batch that ends at or above `offset`; None when there is none."""
        start, expected_offset = self._start_for(offset)
        for position, header in self.walk(start, expected_offset, verify=verify):
            if header.last_offset >= offset:
                return position, header
        return None

    def batches_since(self, timestamp: int, offset_min: int) -> Iterator[tuple[int, BatchHeader]]:
        """Yield (position, header) for the batches that have, or may have, a timestamp of at least `timestamp`."""
        if self._is_time_index_partial and not self.damage:
            self.rebuild_indexes()
        times = self._times if self._times is not None else self._sealed_entries(TIME_ENTRY, names.TIME_INDEX_SUFFIX)
        number = -1 if self._is_time_index_partial else floor_by_first(times, timestamp)
        start_offset = self.base_offset
        if number >= 0 and self.base_offset + times[number][1] >= offset_min:
            indexed, relative = times[number]
            # A corrupt entry may point to a later batch with the same timestamp. The entry before it is right then.
            start_offset += min(relative, times[number - 1][1]) if number else 0
            if not self._time_entry_fits((indexed, relative)):
                self.rebuild_indexes()
                yield from self.batches_since(timestamp, offset_min)
                return
        start, expected_offset = self._start_for(max(start_offset, offset_min))
        # Not a generator expression, which mypyc compiles into a list: that would read the rest of the segment.
        for position, header in self.walk(start, expected_offset):
            if header.max_timestamp >= timestamp or header.max_timestamp != header.latest_timestamp:
                yield position, header

    def rebuild_indexes(self, *, in_memory: bool = False) -> int:
        """Rebuild both indexes from the batches around the known damage, and return the next offset.

        Raises LogCorrupt at other damage, and leaves the indexes as they were.
        """
        # The scan is too long to be repeated whenever it meets bytes that are not cached.
        disk = self._files.disk
        before, disk.reads_may_block = disk.reads_may_block, True
        try:
            return self._rebuild_indexes(in_memory or self._offsets is not None)
        finally:
            disk.reads_may_block = before

    def _rebuild_indexes(self, in_memory: bool) -> int:
        scratch = self._scratch()
        next_offset = self.base_offset
        for damage in (*self.damage, None):
            end = self.size if damage is None else damage.start
            if scratch.size < end:
                for _, header in scan_batches(
                    self.file,
                    scratch.size,
                    end,
                    expected_offset=next_offset,
                    gap_index=self.gap_index,
                    verify=True,
                    chunk_size=VERIFY_CHUNK,
                ):
                    scratch.index_batch(header, header.last_offset)
                    next_offset = header.next_offset
            if damage is not None:
                scratch.size, next_offset = damage.end, damage.next_offset
        self._offsets, self._times, self._entry_counts_on_disk = scratch._offsets, scratch._times, None
        self._bytes_since_entry, self.index_bytes = scratch._bytes_since_entry, scratch.index_bytes
        self._is_time_index_partial = bool(self.damage)
        if not self.damage or self._max_timestamp is None:
            self._set_timestamps(scratch._timestamps())
            self._is_max_timestamp_exact &= not self.damage
        if not in_memory:
            self.seal()
        return next_offset

    # --- Internals

    def keep_open(self) -> File:
        """Return the log file, and keep it open until `release`."""
        if self._file is None:
            path = self.path(names.LOG_SUFFIX)
            try:
                self._file = self._files.take(path) or self._files.disk.open(path, create=not self.size)
            except FileNotFoundError:
                raise FileMissing(path, self.base_offset) from None
        return self._file

    def _reset_entries(self) -> None:
        self._offsets = MemoryEntries(OFFSET_ENTRY)
        self._times = MemoryEntries(TIME_ENTRY)
        self._entry_counts_on_disk = None
        self._bytes_since_entry = self.index_bytes = 0
        self._max_timestamp = NO_TIMESTAMP
        self._offset_of_max_timestamp = self.base_offset
        self.first_timestamp = None

    def _entries_in_memory(self) -> tuple[MemoryEntries, MemoryEntries]:
        assert self._offsets is not None, "the segment is sealed"
        assert self._times is not None
        return self._offsets, self._times

    def _read_index(self, suffix: str) -> bytes:
        """Return the contents of an index file, or empty bytes if it is missing."""
        self._files.settle_path(self.path(suffix))
        return read_optional_file(self._files.disk, self.path(suffix), INDEX_SIZE_MAX) or b""

    def _load_entries(self) -> None:
        self._offsets = MemoryEntries(OFFSET_ENTRY, self._read_index(names.INDEX_SUFFIX))
        self._times = MemoryEntries(TIME_ENTRY, self._read_index(names.TIME_INDEX_SUFFIX))
        self._entry_counts_on_disk = (len(self._offsets), len(self._times))

    def _fit_entries(self) -> int:
        """Make the indexes in memory describe the first `size` bytes. Return the next offset."""
        return self._complete_entries() if self._truncate_entries() else self.rebuild_indexes()

    def _truncate_entries(self) -> bool:
        """Drop the index entries of truncated batches. Return False if the remaining ones do not match the batches."""
        offsets, times = self._entries_in_memory()
        count = len(offsets)
        while count and offsets[count - 1][1] >= self.size:
            count -= 1
        last_indexed = offsets[count - 1][0] if count else -1
        time_count = len(times)
        # A time entry is written together with an offset entry at or above its offset, or when the segment is sealed.
        while time_count and times[time_count - 1][1] > last_indexed:
            time_count -= 1
        if (count, time_count) != (len(offsets), len(times)):
            self._entry_counts_on_disk = None
        offsets.truncate(count)
        times.truncate(time_count)
        if count and self._header_for_entry(offsets[count - 1]) is None:
            return False
        if not count:
            return True  # the indexes will be built from the first batch
        if not time_count:
            return False
        entry = times[time_count - 1]
        offset = self.base_offset + entry[1]
        # The entry of a corrupt batch cannot be checked, and is the only source of its timestamp until the repair.
        is_corrupt = any(each.first_offset <= offset < each.next_offset for each in self.damage)
        return is_corrupt or self._time_entry_fits(entry)

    def _complete_entries(self) -> int:
        """Index the batches after the last index entry as if they were being appended. Return the next offset."""
        offsets, times = self._entries_in_memory()
        indexed = offsets[len(offsets) - 1][1] if len(offsets) else None
        # The scan begins after all damage. It then misses timestamps, of which the known maximum is an upper bound.
        skips_batches = any(each.end > (indexed or 0) for each in self.damage)
        if self._max_timestamp is None or not skips_batches:
            self._max_timestamp, relative = times.last() or (NO_TIMESTAMP, 0)
            self._offset_of_max_timestamp = self.base_offset + relative
            self._is_max_timestamp_exact &= not skips_batches
        self.index_bytes = _larger_size(offsets, times)
        end = self.size
        start, next_offset = self._start_for(self.base_offset + RELATIVE_MAX)
        self._bytes_since_entry = 0
        try:
            for position, header in scan_batches(
                self.file, start, end, expected_offset=next_offset, gap_index=self.gap_index, verify=True
            ):
                self.size = position
                if position == indexed:
                    self._bytes_since_entry = header.size
                else:
                    self.index_batch(header, header.last_offset)
                next_offset = header.next_offset
        finally:
            self.size = end
        return next_offset

    @property
    def _offset_entries(self) -> Entries:
        return self._offsets if self._offsets is not None else self._sealed_entries(OFFSET_ENTRY, names.INDEX_SUFFIX)

    def _sealed_entries(self, layout: Struct, suffix: str) -> Entries:
        if self.is_lost:
            return MemoryEntries(layout)
        counts = self._entry_counts_on_disk
        with suppress(FileNotFoundError):
            entries = FileEntries(layout, self._files.get(self.path(suffix)))
            if counts is None or len(entries) == (counts[0] if layout is OFFSET_ENTRY else counts[1]):
                return entries
        self.rebuild_indexes()
        return FileEntries(layout, self._files.get(self.path(suffix)))

    def _start_for(self, offset: int) -> tuple[int, int]:
        """Return (position, base offset) of a nearby batch that starts at or below `offset`, after any known damage."""
        earliest = (0, self.base_offset)
        for damage in self.damage:
            if damage.next_offset <= offset:
                earliest = (damage.end, damage.next_offset)
            elif damage.first_offset <= offset:
                raise LogCorrupt(
                    self.path(names.LOG_SUFFIX), damage.start, damage.first_offset, "the batch is corrupt or missing"
                )
        for _ in range(2):
            entries = self._offset_entries
            number = floor_by_first(entries, offset - self.base_offset)
            if number < 0 or entries[number][1] < earliest[0]:
                return earliest
            entry = entries[number]
            header = self._header_for_entry(entry)
            if header is not None:
                return entry[1], header.base_offset
            self.rebuild_indexes()
        raise AssertionError("a rebuilt index does not fit its segment")

    def _header_for_entry(self, entry: tuple[int, int]) -> BatchHeader | None:
        """Return the header of the batch that an offset entry points to, or None if the entry is wrong."""
        relative, position = entry
        header = self._header_at(position)
        return header if header is not None and header.last_offset == self.base_offset + relative else None

    def _time_entry_fits(self, entry: tuple[int, int]) -> bool:
        timestamp, relative = entry
        found = self.locate(self.base_offset + relative)
        return (
            found is not None
            and found[1].last_offset == self.base_offset + relative
            and found[1].latest_timestamp == timestamp
        )

    def _header_at(self, position: int) -> BatchHeader | None:
        if not 0 <= position <= self.size - HEADER_SIZE or self.is_lost:
            return None
        header = unpack_header(read_or_zeros(self.file, HEADER_SIZE, position), 0)
        return header if header.magic == MAGIC else None

    def _load_max_timestamp(self) -> None:
        """Read an imported segment's max timestamp from the last entry of its time index."""
        times = self._sealed_entries(TIME_ENTRY, names.TIME_INDEX_SUFFIX)
        last = times[len(times) - 1] if len(times) else None
        if last is not None and not self.damage and self._time_entry_fits(last) and self._latest_at_end() <= last[0]:
            newest = self.locate(self.base_offset + last[1])
            self._is_max_timestamp_exact = newest is not None and newest[1].max_timestamp == last[0]
            self._max_timestamp = last[0]
            self._offset_of_max_timestamp = self.base_offset + last[1]
        else:
            self.rebuild_indexes()

    def _latest_at_end(self) -> int:
        """Return the latest timestamp after the last index entry. Indexes of release 66422b8 may understate it."""
        headers = self.walk(*self._start_for(self.base_offset + RELATIVE_MAX))
        return max((header.latest_timestamp for _, header in headers), default=NO_TIMESTAMP)


def _write_indexes(disk: Disk, paths: Sequence[str], contents: Sequence[bytes]) -> None:
    """Write both indexes of a sealed segment or neither. A partial time index would understate the max timestamp."""
    try:
        for path, content in zip(paths, contents, strict=True):
            _write_index(disk, path, content)
    except OSError:
        for path in filter(disk.exists, paths):
            disk.unlink(path)
        raise


def _write_index(disk: Disk, path: str, content: bytes) -> None:
    file = disk.open(path, create=True)
    try:
        if content:
            file.pwrite((content,), 0)
        if file.size() > len(content):
            file.truncate(len(content))
    finally:
        file.close()


def _larger_size(offsets: Entries, times: Entries) -> int:
    """Return the size of the larger of the two indexes."""
    return max(offsets.size_bytes, times.size_bytes)


def _sync_file(disk: Disk, path: str) -> None:
    file = disk.open(path)
    try:
        file.sync()
    except OSError as error:
        raise SyncFailed(*error.args) from error
    finally:
        file.close()
