"""One segment: a log file with its indexes.

The active segment, the last of a log, keeps its file open and its indexes in memory; `seal` writes them out. A segment
knows nothing about epochs, producers or other segments. Methods raise OSError, or LogCorrupt for damaged bytes. Source:
KIP-33 (time index).
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from enum import Enum, auto
from functools import partial
from struct import Struct
from typing import Final

from broker.log import names
from broker.log.catalog.entry import EMPTY, Checksum, Damage, SegmentEntry, Timestamps
from broker.log.files import FileCache
from broker.log.storage.gap_index import GAP_ENTRY, GapIndex
from broker.log.storage.index import (
    OFFSET_ENTRY,
    TIME_ENTRY,
    Entries,
    MemoryEntries,
    floor_by_first,
    floor_by_second,
)
from broker.log.storage.scan import VERIFY_CHUNK, FileMissing, LogCorrupt, read_or_zeros, scan_batches
from broker.log.storage.segment_indexes import SegmentIndexes, larger_size
from broker.log.storage.txn_index import TxnIndex
from broker.log.syncs import SyncFailed, sync_file
from cluster.records.batch import (
    HEADER_SIZE,
    MAGIC,
    NO_TIMESTAMP,
    BatchHeader,
    iterate_batches,
    unpack_header,
)
from cluster.seams import Buffer, File, Job, WouldBlock

#: Index entries hold offsets relative to the base offset, and positions, as 32-bit integers.
RELATIVE_MAX: Final = (1 << 31) - 1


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
        #: The bytes from the start of the file that are synced, or that the journal has.
        self.durable_size = entry.size
        #: The bytes from the start of the file that are known to have been written to the device.
        self.written_back = entry.size
        #: The damage that has been found and not repaired yet, sorted by position. It includes `holes`.
        self.damage: list[Damage] = list(entry.holes)
        self.holes = entry.holes
        #: Whether the file is missing because this replica has deleted records that its leader still has. Not stored.
        self.was_deleted_early = False
        self.indexes = SegmentIndexes(files, self.index_paths(), entry, interval_bytes)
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
        return SegmentEntry(
            self.base_offset,
            self.next_offset,
            self.size,
            self.version,
            self.txn_index.checksum,
            self.gap_index.checksum,
            self.indexes.timestamps(),
            self.indexes.written_counts(),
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
        self.durable_size = max(self.durable_size, size)
        self.on_written_back(size)

    def on_written_back(self, size: int) -> None:
        self.written_back = max(self.written_back, size)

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
        self.indexes.begin()

    def activate(self, end: int) -> int:
        """Truncate the file to the batch boundary `end`, make the segment active, and return the next offset.

        The indexes are loaded, truncated, and completed by scanning from their last entry. Invalid ones are rebuilt.
        """
        self.size, self.version, self._last_batch = end, 0, None
        self.state, self._truncation_sync = SegmentState.TRUNCATED, None
        file = self.keep_open()
        if file.size() > end:
            file.truncate(end)
        self.written_back, self.durable_size = min(self.written_back, end), min(self.durable_size, end)
        self.damage = [each for each in self.damage if each.start < end]
        self.holes = tuple([each for each in self.holes if each.start < end])
        self.gap_index.truncate(end)
        if self.indexes.reopen(end):
            self.load_first_timestamp()
        self.next_offset = self._fit_entries()
        self._synced = min(self._synced, (end, self.next_offset))
        if end:
            self.txn_index.truncate(self.next_offset)
        elif self.txn_index.checksum != EMPTY:
            self.txn_index.rewrite([])
        return self.next_offset

    def check_activation(self, end: int) -> int:
        """Return what `activate(end)` would return, and change nothing. Raises LogCorrupt at unknown damage."""
        entry = SegmentEntry(self.base_offset, self.base_offset, 0, gap_index=self.gap_index.checksum)
        scratch = Segment(self._files, self._directory, entry, self._interval_bytes)
        scratch.activate_empty()
        scratch._file, scratch.size = self._file, end
        scratch.damage = [each for each in self.damage if each.start < end]
        scratch.indexes.load(*self.indexes.contents())
        return scratch._fit_entries()

    def head(self, size_max: int) -> "Segment | None":
        """Return a sealed segment for the first batches of this synced one, in the same files, and change nothing.

        Its indexes are in memory. Return None if no batch fits into `size_max`, or if anything must be repaired first.
        """
        if not self.is_sealed_and_intact:
            return None
        if self.indexes.is_time_index_partial:
            self.rebuild_indexes()
        # This rebuilds index files that are missing or short.
        self._entries(OFFSET_ENTRY)
        self._entries(TIME_ENTRY)
        self.load_first_timestamp()
        batches = self.walk(*self.indexed_start_before(size_max))
        end, following = next((position, header) for position, header in batches if position + header.size > size_max)
        aborted, gaps = self.txn_index.checksum_before(following.base_offset), self.gap_index.checksum_before(end)
        if gaps is None:
            raise LogCorrupt(self.gap_index.path, 0, self.base_offset, "the gap index is corrupt")
        if not end or aborted is None:
            return None
        # Without a version, a file that is longer than its entry does not pass for one from before a compaction.
        entry = SegmentEntry(self.base_offset, self.base_offset, end, 0, aborted, gaps, self.indexes.timestamps())
        head = Segment(self._files, self._directory, entry, self._interval_bytes)
        head.indexes.load(*self.indexes.contents())
        head.next_offset = head._fit_entries()
        head.on_synced(end, head.next_offset)
        return head

    def resume(self, *, may_be_truncated: bool) -> None:
        """Become active at a start. No batch is read if the index files are as the entry says."""
        if self.indexes.offsets is None and not self.indexes.load_unchanged(self.size):
            self.rebuild_indexes(in_memory=True)
        self.version = 0
        self.state = SegmentState.TRUNCATED if may_be_truncated else SegmentState.ACTIVE

    def seal(self) -> None:
        """Write the indexes out and stop being active; the log file stays open until `release`."""
        for path in self.index_paths():
            self._files.discard(path)
        self.seal_in_memory()()

    def seal_in_memory(self) -> Callable[[], None]:
        """Stop being active, and return the work that writes the files at `index_paths`."""
        self._last_batch = None
        if self.active:
            self.state = SegmentState.SEALED
        return self.indexes.seal()

    def index_paths(self) -> tuple[str, str]:
        return self.path(names.INDEX_SUFFIX), self.path(names.TIME_INDEX_SUFFIX)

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
        self.indexes.on_renamed(self.index_paths())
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
            self.drop_unindexed()
            raise
        self._files.appended_bytes += len(buffer)
        if self._files.on_append is not None:
            self._files.on_append()
        return position

    def drop_unindexed(self) -> None:
        """Remove the bytes for which `index_batch` was not called, because a write has failed. Blocks."""
        self.keep_open().truncate(self.size)
        self.sync_truncation()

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
            self._truncation_sync = disk.start(partial(sync_file, disk, self.path(names.LOG_SUFFIX)))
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
        self.indexes.add(header, last_offset, self.size)
        self.size += header.size
        self.next_offset = last_offset + 1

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
    def is_sealed_and_intact(self) -> bool:
        return self.state is SegmentState.SEALED and not self.damage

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
            self.indexes.on_repaired(header)

    def indexed_start(self, offset: int) -> tuple[int, int]:
        """Return (position, base offset) of an indexed batch before `offset`, or of the first batch.

        Unlike a lookup, this passes over wrong index entries instead of rebuilding the index, which damage prevents.
        """
        return self._last_valid_start(offset, self.size)

    def indexed_start_before(self, position: int) -> tuple[int, int]:
        """Like `indexed_start`, for a batch that starts before `position`."""
        return self._last_valid_start(self.next_offset, position)

    def _last_valid_start(self, end_offset: int, end_position: int) -> tuple[int, int]:
        entries, relative_end = MemoryEntries(OFFSET_ENTRY, self.indexes.contents()[0]), end_offset - self.base_offset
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
        offsets = self._entries(OFFSET_ENTRY)
        return larger_size(offsets, self._entries(TIME_ENTRY))

    def load_first_timestamp(self) -> int:
        """Return the timestamp of the first batch, reading it if necessary, or -1 for an empty segment."""
        timestamp = self.indexes.first_timestamp
        if timestamp is None:
            header = self._header_at(0)
            timestamp = header.latest_timestamp if header is not None else NO_TIMESTAMP
            self.indexes.set_first_timestamp(timestamp)
        return timestamp

    @property
    def max_timestamp(self) -> int:
        """The largest timestamp of any batch here, or -1. After a truncation near damage it is an upper bound."""
        if self.indexes.max_timestamp is None:
            self._load_max_timestamp()
        assert self.indexes.max_timestamp is not None
        return self.indexes.max_timestamp

    @property
    def offset_of_max_timestamp(self) -> int:
        """The last offset of the first batch with `max_timestamp`. That batch may be truncated."""
        if self.indexes.max_timestamp is None:
            self._load_max_timestamp()
        return self.indexes.offset_of_max_timestamp

    def may_have_timestamp(self, timestamp: int) -> bool:
        """Return whether a record may have a timestamp of at least `timestamp`."""
        return self.max_timestamp >= timestamp or not self.indexes.is_max_timestamp_exact or bool(self.holes)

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
        if self.indexes.is_time_index_partial and not self.damage:
            self.rebuild_indexes()
        times = self._entries(TIME_ENTRY)
        number = -1 if self.indexes.is_time_index_partial else floor_by_first(times, timestamp)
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
            return self._rebuild_indexes(in_memory or self.indexes.offsets is not None)
        finally:
            disk.reads_may_block = before

    def _rebuild_indexes(self, in_memory: bool) -> int:
        rebuilt, start, next_offset = self.indexes.empty_copy(), 0, self.base_offset
        for damage in (*self.damage, None):
            end = self.size if damage is None else damage.start
            if start < end:
                for position, header in scan_batches(
                    self.file,
                    start,
                    end,
                    expected_offset=next_offset,
                    gap_index=self.gap_index,
                    verify=True,
                    chunk_size=VERIFY_CHUNK,
                ):
                    rebuilt.add(header, header.last_offset, position)
                    next_offset = header.next_offset
            if damage is not None:
                start, next_offset = damage.end, damage.next_offset
        self.indexes.adopt(rebuilt, is_partial=bool(self.damage))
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

    def _fit_entries(self) -> int:
        """Make the indexes in memory describe the first `size` bytes. Return the next offset."""
        return self._complete_entries() if self._truncate_entries() else self.rebuild_indexes()

    def _truncate_entries(self) -> bool:
        """Drop the index entries of truncated batches. Return False if the remaining ones do not match the batches."""
        self.indexes.truncate(self.size)
        offsets, times = self.indexes.entries_in_memory()
        count, time_count = len(offsets), len(times)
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
        offsets, _ = self.indexes.entries_in_memory()
        indexed = offsets[len(offsets) - 1][1] if len(offsets) else None
        # The scan begins after all damage. It then misses timestamps, of which the known maximum is an upper bound.
        skips_batches = any(each.end > (indexed or 0) for each in self.damage)
        self.indexes.rewind(skips_batches=skips_batches)
        start, next_offset = self._start_for(self.base_offset + RELATIVE_MAX)
        self.indexes.set_bytes_since_entry(0)
        for position, header in self.walk(start, next_offset):
            if position == indexed:
                self.indexes.set_bytes_since_entry(header.size)
            else:
                self.indexes.add(header, header.last_offset, position)
            next_offset = header.next_offset
        return next_offset

    def _entries(self, layout: Struct) -> Entries:
        """Return the index with this layout, which is rebuilt if its file is missing or has another length."""
        if self.indexes.offsets is None and self.is_lost:
            return MemoryEntries(layout)
        with suppress(FileNotFoundError):
            entries = self.indexes.entries(layout)
            if self.indexes.is_whole(layout, entries):
                return entries
        self.rebuild_indexes()
        return self.indexes.entries(layout)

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
            entries = self._entries(OFFSET_ENTRY)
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
        times = self._entries(TIME_ENTRY)
        last = times[len(times) - 1] if len(times) else None
        if last is not None and not self.damage and self._time_entry_fits(last) and self._latest_at_end() <= last[0]:
            newest = self.locate(self.base_offset + last[1])
            is_exact = newest is not None and newest[1].max_timestamp == last[0]
            self.indexes.set_timestamps(
                Timestamps(self.indexes.first_timestamp, last[0], self.base_offset + last[1], is_exact)
            )
        else:
            self.rebuild_indexes()

    def _latest_at_end(self) -> int:
        """Return the latest timestamp after the last index entry. An imported index may understate it."""
        headers = self.walk(*self._start_for(self.base_offset + RELATIVE_MAX))
        return max((header.latest_timestamp for _, header in headers), default=NO_TIMESTAMP)
