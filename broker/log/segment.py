"""One segment: a log file with its offset index and its time index.

The active segment, the last of a log, keeps its file open and its indexes in memory; `seal` writes them out. A segment
knows nothing about epochs, producers or other segments. Methods raise OSError, or LogCorrupt for damaged bytes. Source:
KIP-33 (time index).
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from struct import Struct
from typing import Final

from broker.log import names
from broker.log.files import FileCache, SyncFailed
from broker.log.index import (
    OFFSET_ENTRY,
    TIME_ENTRY,
    Entries,
    FileEntries,
    MemoryEntries,
    floor_by_first,
    floor_by_second,
)
from broker.log.removal import Removal
from broker.log.scan import VERIFY_CHUNK, Damage, FileMissing, LogCorrupt, read_or_zeros, scan_batches
from broker.log.summaries import ActiveSummary
from broker.log.txn_index import TxnIndex
from cluster.records.batch import HEADER, HEADER_SIZE, LOG_OVERHEAD, MAGIC, NO_TIMESTAMP, BatchHeader
from cluster.seams import Buffer, Disk, File, Job, WouldBlock
from cluster.storage import read_optional_file

#: Index entries hold offsets relative to the base offset, and positions, as 32-bit integers.
RELATIVE_MAX: Final = (1 << 31) - 1
#: The entry counts of both indexes when their files are missing.
_NO_ENTRIES: Final = (0, 0)
#: A larger index file cannot be valid.
INDEX_SIZE_MAX: Final = 1 << 30


class Segment:
    """A segment of the log in `directory`. It is sealed until `create` or `activate` is called."""

    def __init__(
        self,
        files: FileCache,
        directory: str,
        base_offset: int,
        *,
        size: int,
        has_txn_index: bool,
        has_indexes: bool = True,
        interval_bytes: int,
        dense: bool,
        extra_suffix: str = "",
    ) -> None:
        self._files = files
        self._directory = directory
        #: Appended to the file names of a segment that is not part of its log yet.
        self._extra_suffix = extra_suffix
        self._interval_bytes = interval_bytes
        self._file: File | None = None
        self._offsets: MemoryEntries | None = None
        self._times: MemoryEntries | None = None
        #: The number of entries in each index file, or None if unknown.
        self._entry_counts_on_disk: tuple[int, int] | None = None if has_indexes else _NO_ENTRIES
        self._bytes_since_entry = 0
        self._max_timestamp: int | None = None
        self._offset_of_max_timestamp = base_offset
        self._last_batch: BatchHeader | None = None
        self.base_offset = base_offset
        #: Whether the offsets have no gaps. Only compaction creates gaps.
        self.dense = dense
        #: Bytes of whole batches. After a failed write the file may be longer.
        self.size = size
        #: The damage that has been found and not repaired yet, sorted by position.
        self.damage: list[Damage] = []
        #: Whether the log file is lost. All offsets of the segment are then damage of size 0.
        self.is_missing = False
        #: Whether the sealed file is shorter than the manifest lists, and no missing segment stands for its lost end.
        self.is_shortened = False
        #: The bytes from the start of the file that are known to have been written to the device.
        self.written_back = size
        #: Incremented when the log file is replaced, which moves its batches.
        self.file_version = 0
        #: Whether a task is writing a replacement for the log file.
        self.is_being_replaced = False
        #: The size of the larger of the two indexes, while the segment is active.
        self.index_bytes = 0
        #: The file was truncated, possibly by the previous process, and must not be written before `sync_truncation`. A
        #: power loss could otherwise bring back pieces of the truncated data, mixed with the new.
        self.has_unsynced_truncation = False
        self._truncation_sync: Job[None] | None = None
        #: The timestamp of the first batch, from which `segment.ms` counts. None while the segment is empty.
        self.first_timestamp: int | None = None
        self.txn_index = TxnIndex(files, self.path(names.TXN_INDEX_SUFFIX), exists=has_txn_index)

    def __repr__(self) -> str:
        return f"<Segment {self.path(names.LOG_SUFFIX)}, {self.size} bytes>"

    def path(self, suffix: str) -> str:
        return f"{self._directory}/{names.segment_file(self.base_offset, suffix)}{self._extra_suffix}"

    @property
    def active(self) -> bool:
        return self._offsets is not None

    @property
    def is_open(self) -> bool:
        return self._file is not None

    @property
    def file(self) -> File:
        """The log file. Unless it is held, the file cache may close it when another segment is used."""
        if self._file is not None:
            return self._file
        path = self.path(names.LOG_SUFFIX)
        if not self.is_missing:
            with suppress(FileNotFoundError):
                return self._files.get(path)
        raise FileMissing(path, self.base_offset)

    def sibling(self, base_offset: int, extra_suffix: str = "") -> "Segment":
        """Return another segment of the same log, without creating its files."""
        return Segment(
            self._files,
            self._directory,
            base_offset,
            size=0,
            has_txn_index=False,
            interval_bytes=self._interval_bytes,
            dense=self.dense,
            extra_suffix=extra_suffix,
        )

    # --- Lifecycle

    def create(self) -> None:
        """Create the segment as an empty active one, truncating any existing file of this name."""
        self.size = self.written_back = 0
        self.is_missing, self.damage = False, []
        file = self.keep_open()
        # On ext4, closing a file that was ever truncated to nothing starts to write all of it.
        if file.size():
            file.truncate(0)
        self.activate_empty()

    def activate_empty(self) -> None:
        """Become active without opening the log file, which is empty."""
        self._reset_entries()
        # There are no index files: those of an earlier segment of this name were removed with it.
        self._entry_counts_on_disk = _NO_ENTRIES

    def activate(self, end: int) -> int:
        """Truncate the file to the batch boundary `end`, make the segment active, and return the next offset.

        The indexes are loaded, truncated, and completed by scanning from their last entry. Invalid ones are rebuilt.
        """
        if self.is_missing:
            self.remove_indexes()
            self.create()
        self._last_batch, self.is_shortened = None, False
        file = self.keep_open()
        if file.size() != end:
            self.has_unsynced_truncation, self._truncation_sync = True, None
            file.truncate(end)
        self.size = end
        self.written_back = min(self.written_back, end)
        self.damage = [each for each in self.damage if each.end <= end]
        if not self.active:
            written = self._entry_counts_on_disk
            if end and written != _NO_ENTRIES:
                self._load_entries()
                self.load_first_timestamp()
            else:
                self._reset_entries()
                self._entry_counts_on_disk = written
        elif not end:
            self._reset_entries()
        return self._fit_entries()

    def check_activation(self, end: int) -> int:
        """Return what `activate(end)` would return, and change nothing. Raises LogCorrupt at unknown damage."""
        scratch = self.sibling(self.base_offset)
        scratch._file, scratch.size = self._file, end
        scratch.damage = [each for each in self.damage if each.end <= end]
        offsets, times = self.index_contents()
        scratch._offsets, scratch._times = MemoryEntries(OFFSET_ENTRY, offsets), MemoryEntries(TIME_ENTRY, times)
        return scratch._fit_entries()

    def summarize(self) -> ActiveSummary | None:
        """Return a summary for `resume` in the next process, or None if the index files may be out of date."""
        offsets, times = self._entries_in_memory()
        if self._entry_counts_on_disk != (len(offsets), len(times)):
            return None
        return ActiveSummary(
            self.first_timestamp,
            self.max_timestamp,
            self._offset_of_max_timestamp,
            self._bytes_since_entry,
            *self._entry_counts_on_disk,
        )

    def resume(self, summary: ActiveSummary) -> bool:
        """Become active without reading any batch. Return False, and stay sealed, if the index files have changed."""
        written = (summary.offset_entries, summary.time_entries)
        self._reset_entries()
        if written != _NO_ENTRIES:
            self._load_entries()
            if self._entry_counts_on_disk != written:
                self._offsets = self._times = self._entry_counts_on_disk = None
                return False
        offsets, times = self._entries_in_memory()
        self._entry_counts_on_disk = written
        self.index_bytes = _larger_size(offsets, times)
        self.first_timestamp = summary.first_timestamp
        self._max_timestamp = summary.max_timestamp
        self._offset_of_max_timestamp = summary.offset_of_max_timestamp
        self._bytes_since_entry = summary.bytes_since_entry
        return True

    def seal(self) -> None:
        """Write the indexes out and stop being active; the log file stays open until `release`."""
        for path in self.index_paths():
            self._files.discard(path)
        self.seal_in_memory()()

    def seal_in_memory(self) -> Callable[[], None]:
        """Stop being active, and return the work that writes the files at `index_paths`."""
        offsets, times = self._entries_in_memory()
        self._index_timestamp(offsets, times)
        self._entry_counts_on_disk = self._offsets = self._times = self._last_batch = None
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
        """Close the log file if it is held, unless it is being copied: the file may have lost its name."""
        file = None if self.is_being_replaced else self.detach()
        if file is not None:
            file.close()

    def removal(self) -> Removal:
        """Return the renames that remove the segment's files. The log file must have been released or detached."""
        assert self._file is None
        self._offsets = self._times = None
        return Removal(self._files, self._directory, self.base_offset)

    def change_suffix(self, extra_suffix: str) -> list[tuple[str, str]]:
        """Change the extra suffix of a sealed, released segment, and return the renames for that, the log file last."""
        assert self._file is None
        sources = [*self.companion_paths(), self.path(names.LOG_SUFFIX)]
        targets = [source.removesuffix(self._extra_suffix) + extra_suffix for source in sources]
        self._extra_suffix = extra_suffix
        self.txn_index.path = self.path(names.TXN_INDEX_SUFFIX)
        return list(zip(sources, targets, strict=True))

    def companion_paths(self) -> tuple[str, ...]:
        """The files that a sealed segment owns besides its log."""
        return (*self.index_paths(), self.txn_index.path) if self.txn_index.exists else self.index_paths()

    def recover(self, leader_epoch_min: int, uncached_from: int | None = None) -> Iterator[tuple[int, BatchHeader]]:
        """Verify the whole file and rebuild the indexes. Yield (position, header) for each valid batch.

        Data at or above the offset `uncached_from` is read from the disk, not the page cache; None allows either.
        The segment is active from the first step on. Raises LogCorrupt at the first damaged batch. The segment then
        ends before that batch, but the file is not truncated.
        """
        file = self.keep_open()
        self._reset_entries()
        self.size = 0
        expected_offset, epoch = self.base_offset, leader_epoch_min
        must_drop_cache = uncached_from is not None
        while True:
            if uncached_from is not None and must_drop_cache and expected_offset >= uncached_from:
                if file.size() > self.size:
                    file.sync_and_drop_cache(self.size)
                must_drop_cache = False
            for position, header in scan_batches(
                file,
                self.size,
                file.size(),
                expected_offset=expected_offset,
                dense=self.dense,
                verify=True,
                leader_epoch_min=epoch,
                chunk_size=VERIFY_CHUNK,
            ):
                self.index_batch(header, header.last_offset)
                expected_offset, epoch = header.next_offset, header.leader_epoch
                yield position, header
                if must_drop_cache and uncached_from is not None and expected_offset >= uncached_from:
                    break
            else:
                return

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
        self.has_unsynced_truncation = False

    def sync_truncation_beside(self) -> None:
        """Like `sync_truncation`, but raise WouldBlock until a job has done it."""
        disk = self._files.disk
        if self._truncation_sync is None:
            self._truncation_sync = disk.start(partial(_sync_file, disk, self.path(names.LOG_SUFFIX)))
        if not self._truncation_sync.done():
            raise WouldBlock(self._truncation_sync)
        job, self._truncation_sync = self._truncation_sync, None
        job.finish()
        self.has_unsynced_truncation = False

    def index_batch(self, header: BatchHeader, last_offset: int) -> None:
        """Add a batch that was just written to the segment's size and indexes."""
        timestamp = header.latest_timestamp
        if self.first_timestamp is None:
            self.first_timestamp = timestamp
        if self._max_timestamp is None or timestamp > self._max_timestamp:
            self._max_timestamp = timestamp
            self._offset_of_max_timestamp = last_offset
        if self._bytes_since_entry > self._interval_bytes:
            offsets, times = self._entries_in_memory()
            offsets.append(last_offset - self.base_offset, self.size)
            self._index_timestamp(offsets, times)
            self.index_bytes = _larger_size(offsets, times)
            self._bytes_since_entry = 0
        size = header.batch_length + LOG_OVERHEAD
        self._bytes_since_entry += size
        self.size += size

    def _index_timestamp(self, offsets: MemoryEntries, times: MemoryEntries) -> None:
        last, max_timestamp = times.last(), self.max_timestamp
        if max_timestamp > (NO_TIMESTAMP if last is None else last[0]):
            times.append(max_timestamp, self._offset_of_max_timestamp - self.base_offset)

    # --- Damage

    def add_damage(self, damage: Damage) -> None:
        """Record `damage` in place of any that it overlaps."""
        others = [each for each in self.damage if each.end < damage.start or each.start > damage.end]
        self.damage = sorted([*others, damage])

    def mark_missing(self, next_offset: int) -> None:
        """Record that the log file is lost, which held the offsets below `next_offset`. It must not be held open."""
        assert self._file is None
        self._offsets = self._times = None
        self.on_file_replaced(0)
        self.is_missing = True
        self.damage = [Damage(0, 0, self.base_offset, next_offset)]
        self._max_timestamp = NO_TIMESTAMP

    def sound_until(self, position: int) -> int:
        """Return where the first known damage at or after `position` starts, or the size if there is none."""
        for damage in self.damage:
            if damage.end > position:
                return max(damage.start, position)
        return self.size

    def overlaps(self, position: int, offset: int) -> bool:
        """Return whether the batch at `position` starts below `offset`, the end of the batch before it.

        In a segment with gaps, this is the only sign that the earlier batch's base offset may be too high.
        """
        following = None if self.dense or self.sound_until(position) == position else self._header_at(position)
        return following is not None and following.base_offset < offset

    def overwrite(self, damage: Damage, batches: bytes) -> None:
        """Write `batches` over the start of `damage`, and forget that damage."""
        assert len(batches) <= damage.size
        self.file.pwrite((batches,), damage.start)
        self.damage.remove(damage)
        self._last_batch = None

    def on_file_replaced(self, size: int) -> None:
        """Forget what was known about the batches of this sealed segment."""
        assert not self.active
        self.size = self.written_back = size
        self.damage, self.is_shortened = [], False
        self.file_version += 1
        self._last_batch = self._max_timestamp = self.first_timestamp = None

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
        entries = MemoryEntries(OFFSET_ENTRY, self.index_contents()[0])
        return self._last_valid_start(entries, floor_by_first(entries, offset - self.base_offset - 1))

    def indexed_start_before(self, position: int) -> tuple[int, int]:
        """Like `indexed_start`, for a batch that starts before `position`."""
        entries = MemoryEntries(OFFSET_ENTRY, self.index_contents()[0])
        return self._last_valid_start(entries, floor_by_second(entries, position - 1))

    def _last_valid_start(self, entries: Entries, number: int) -> tuple[int, int]:
        for candidate in range(number, -1, -1):
            position = entries[candidate][1]
            header = self._header_for_entry(entries[candidate])
            if header is not None and self.sound_until(position) > position:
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
        """The largest timestamp of any batch here; -1 when none has one."""
        if self._max_timestamp is None:
            self._load_max_timestamp()
        assert self._max_timestamp is not None
        return self._max_timestamp

    @property
    def offset_of_max_timestamp(self) -> int:
        """The last offset of the first batch with the largest timestamp."""
        if self._max_timestamp is None:
            self._load_max_timestamp()
        return self._offset_of_max_timestamp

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
        if self.is_missing:
            return iter(())
        return scan_batches(
            self.file, start, self.size, expected_offset=expected_offset, dense=self.dense, verify=verify
        )

    def locate(self, offset: int, *, verify: bool = True) -> tuple[int, BatchHeader] | None:
        """(position, header) of the first batch that ends at or above `offset`; None when there is none."""
        if self.is_missing:
            raise FileMissing(self.path(names.LOG_SUFFIX), self.base_offset)
        start, expected_offset = self._start_for(offset)
        for position, header in self.walk(start, expected_offset, verify=verify):
            if header.last_offset >= offset:
                return position, header
        return None

    def batches_since(self, timestamp: int) -> Iterator[tuple[int, BatchHeader]]:
        """Yield (position, header) for the batches that have, or may have, a timestamp of at least `timestamp`."""
        times = self._times if self._times is not None else self._sealed_entries(TIME_ENTRY, names.TIME_INDEX_SUFFIX)
        number = floor_by_first(times, timestamp)
        start_offset = self.base_offset
        if number >= 0:
            indexed, relative = times[number]
            start_offset = self.base_offset + relative
            found = self.locate(start_offset)
            if found is None or found[1].last_offset != start_offset or found[1].latest_timestamp != indexed:
                self.rebuild_indexes()
                yield from self.batches_since(timestamp)
                return
        start, expected_offset = self._start_for(start_offset)
        # Not a generator expression, which mypyc compiles into a list: that would read the rest of the segment.
        for position, header in self.walk(start, expected_offset):
            if header.max_timestamp >= timestamp or header.max_timestamp != header.latest_timestamp:
                yield position, header

    def rebuild_indexes(self) -> int:
        """Rebuild both indexes from the batches around the known damage, and return the next offset.

        Raises LogCorrupt at other damage, and leaves the indexes as they were.
        """
        # The scan is too long to be repeated whenever it meets bytes that are not cached.
        disk = self._files.disk
        before, disk.reads_may_block = disk.reads_may_block, True
        try:
            return self._rebuild_indexes()
        finally:
            disk.reads_may_block = before

    def _rebuild_indexes(self) -> int:
        scratch = self.sibling(self.base_offset)
        scratch._reset_entries()
        next_offset = self.base_offset
        for damage in (*self.damage, None):
            end = self.size if damage is None else damage.start
            for _, header in scan_batches(
                self.file,
                scratch.size,
                end,
                expected_offset=next_offset,
                dense=self.dense,
                verify=True,
                chunk_size=VERIFY_CHUNK,
            ):
                scratch.index_batch(header, header.last_offset)
                next_offset = header.next_offset
            if damage is not None:
                scratch.size, next_offset = damage.end, damage.next_offset
        was_active = self.active
        self._offsets, self._times, self._entry_counts_on_disk = scratch._offsets, scratch._times, None
        self._bytes_since_entry, self.index_bytes = scratch._bytes_since_entry, scratch.index_bytes
        self._max_timestamp, self._offset_of_max_timestamp = scratch._max_timestamp, scratch._offset_of_max_timestamp
        self.first_timestamp = scratch.first_timestamp
        if not was_active:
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
        self._max_timestamp = NO_TIMESTAMP
        self._offset_of_max_timestamp = self.base_offset
        if len(times):
            self._max_timestamp, relative = times[len(times) - 1]
            self._offset_of_max_timestamp = self.base_offset + relative
        self.index_bytes = _larger_size(offsets, times)
        end = self.size
        indexed = offsets[len(offsets) - 1][1] if len(offsets) else None
        start, next_offset = self._start_for(self.base_offset + RELATIVE_MAX)
        self._bytes_since_entry = 0
        try:
            for position, header in scan_batches(
                self.file, start, end, expected_offset=next_offset, dense=self.dense, verify=True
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
        if self.is_missing:
            return MemoryEntries(layout)
        try:
            return FileEntries(layout, self._files.get(self.path(suffix)))
        except FileNotFoundError:
            self.rebuild_indexes()
            return FileEntries(layout, self._files.get(self.path(suffix)))

    def _start_for(self, offset: int) -> tuple[int, int]:
        """Return (position, base offset) of a nearby batch that starts at or below `offset`, after any known damage."""
        earliest = (0, self.base_offset)
        for damage in self.damage:
            if damage.next_offset <= offset:
                earliest = (damage.end, damage.next_offset)
            elif damage.first_offset <= offset:
                raise LogCorrupt(self.path(names.LOG_SUFFIX), damage.start, damage.first_offset, "the batch is corrupt")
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
        if not 0 <= position <= self.size - HEADER_SIZE:
            return None
        header = BatchHeader._make(HEADER.unpack(read_or_zeros(self.file, HEADER_SIZE, position)))
        return header if header.magic == MAGIC else None

    def _load_max_timestamp(self) -> None:
        """Read a sealed segment's max timestamp from the last entry of its time index."""
        times = self._sealed_entries(TIME_ENTRY, names.TIME_INDEX_SUFFIX)
        last = times[len(times) - 1] if len(times) else None
        if last is not None and self._time_entry_fits(last) and self._latest_at_end() <= last[0]:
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
