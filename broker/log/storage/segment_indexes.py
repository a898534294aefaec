"""The offset index, the time index and the timestamps of one segment. They are in memory while it is active.

This module never reads a batch: `Segment` checks the entries against its log file, and rebuilds them.
"""

from collections.abc import Callable, Sequence
from functools import partial
from struct import Struct
from typing import Final

from broker.log.catalog.entry import SegmentEntry, Timestamps
from broker.log.files import FileCache
from broker.log.storage.index import (
    OFFSET_ENTRY,
    TIME_ENTRY,
    Entries,
    FileEntries,
    MemoryEntries,
)
from cluster.records.batch import (
    NO_TIMESTAMP,
    BatchHeader,
)
from cluster.seams import Disk
from cluster.storage import read_optional_file

#: The entry counts of both indexes when their files are missing.
_NO_ENTRIES: Final = (0, 0)
#: A larger index file cannot be valid.
INDEX_SIZE_MAX: Final = 1 << 30


class SegmentIndexes:
    """`paths` are the files of the offset index and the time index."""

    def __init__(self, files: FileCache, paths: tuple[str, str], entry: SegmentEntry, interval_bytes: int) -> None:
        self._files = files
        self._paths = paths
        self._base_offset = entry.base_offset
        self._interval_bytes = interval_bytes
        self.offsets: MemoryEntries | None = None
        self._times: MemoryEntries | None = None
        #: The number of entries in each index file, or None if unknown.
        self._entry_counts_on_disk = entry.index_entries
        self._bytes_since_entry = 0
        #: The timestamp of the first batch, from which `segment.ms` counts. None while the segment is empty.
        self.first_timestamp: int | None = None
        self.max_timestamp: int | None = None
        self.offset_of_max_timestamp = entry.base_offset
        self.is_max_timestamp_exact = True
        self.set_timestamps(entry.timestamps)
        #: Whether the time index was built around damage, so that it may point past a batch with a later timestamp.
        self.is_time_index_partial = False
        #: The size of the larger of the two indexes, while the segment is active.
        self.index_bytes = 0

    # --- Timestamps

    def timestamps(self) -> Timestamps | None:
        if self.max_timestamp is None:
            return None
        return Timestamps(
            self.first_timestamp, self.max_timestamp, self.offset_of_max_timestamp, self.is_max_timestamp_exact
        )

    def set_timestamps(self, timestamps: Timestamps | None) -> None:
        if timestamps is not None:
            self.first_timestamp, self.max_timestamp = timestamps.first, timestamps.largest
            self.offset_of_max_timestamp = timestamps.offset_of_largest
            self.is_max_timestamp_exact = timestamps.is_exact

    def set_first_timestamp(self, timestamp: int) -> None:
        self.first_timestamp = timestamp

    def on_repaired(self, header: BatchHeader) -> None:
        if self.max_timestamp is not None and header.latest_timestamp > self.max_timestamp:
            self.max_timestamp, self.offset_of_max_timestamp = header.latest_timestamp, header.last_offset

    # --- Entries in memory

    def begin(self) -> None:
        """Index an empty segment."""
        self._reset_entries()
        # There are no index files: those of an earlier segment of this name were removed with it.
        self._entry_counts_on_disk = _NO_ENTRIES

    def _reset_entries(self) -> None:
        self.offsets = MemoryEntries(OFFSET_ENTRY)
        self._times = MemoryEntries(TIME_ENTRY)
        self._entry_counts_on_disk = None
        self._bytes_since_entry = self.index_bytes = 0
        self.max_timestamp = NO_TIMESTAMP
        self.offset_of_max_timestamp = self._base_offset
        self.first_timestamp = None

    def entries_in_memory(self) -> tuple[MemoryEntries, MemoryEntries]:
        assert self.offsets is not None, "the segment is sealed"
        assert self._times is not None
        return self.offsets, self._times

    def add(self, header: BatchHeader, last_offset: int, position: int) -> None:
        """Index the next batch."""
        timestamp = header.latest_timestamp
        if self.first_timestamp is None:
            self.first_timestamp = timestamp
        if self.max_timestamp is None or timestamp > self.max_timestamp:
            self.max_timestamp = timestamp
            self.offset_of_max_timestamp = last_offset
            self.is_max_timestamp_exact = header.max_timestamp == timestamp
        if self._bytes_since_entry > self._interval_bytes:
            offsets, times = self.entries_in_memory()
            offsets.append(last_offset - self._base_offset, position)
            self._index_timestamp(times)
            self.index_bytes = larger_size(offsets, times)
            self._bytes_since_entry = 0
        self._bytes_since_entry += header.size

    def _index_timestamp(self, times: MemoryEntries) -> None:
        last, max_timestamp = times.last(), self.max_timestamp
        assert max_timestamp is not None
        if max_timestamp > (NO_TIMESTAMP if last is None else last[0]):
            times.append(max_timestamp, self.offset_of_max_timestamp - self._base_offset)

    def truncate(self, size: int) -> None:
        """Drop the entries of the batches from the position `size` on."""
        offsets, times = self.entries_in_memory()
        count = len(offsets)
        while count and offsets[count - 1][1] >= size:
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

    def rewind(self, *, skips_batches: bool) -> None:
        """Go back to the last entry. The batches after it are added again, or with `skips_batches` only some."""
        offsets, times = self.entries_in_memory()
        if self.max_timestamp is None or not skips_batches:
            self.max_timestamp, relative = times.last() or (NO_TIMESTAMP, 0)
            self.offset_of_max_timestamp = self._base_offset + relative
            self.is_max_timestamp_exact &= not skips_batches
        self.index_bytes = larger_size(offsets, times)

    def set_bytes_since_entry(self, size: int) -> None:
        self._bytes_since_entry = size

    def empty_copy(self) -> "SegmentIndexes":
        """Return indexes that can be built without changing these, for `adopt`."""
        entry = SegmentEntry(self._base_offset, self._base_offset, 0)
        empty = SegmentIndexes(self._files, self._paths, entry, self._interval_bytes)
        empty.begin()
        return empty

    def adopt(self, rebuilt: "SegmentIndexes", *, is_partial: bool) -> None:
        self.offsets, self._times, self._entry_counts_on_disk = rebuilt.offsets, rebuilt._times, None
        self._bytes_since_entry, self.index_bytes = rebuilt._bytes_since_entry, rebuilt.index_bytes
        self.is_time_index_partial = is_partial
        if not is_partial or self.max_timestamp is None:
            self.set_timestamps(rebuilt.timestamps())
            self.is_max_timestamp_exact &= not is_partial

    # --- Files

    def load(self, offset_index: bytes, time_index: bytes) -> None:
        self.offsets, self._times = MemoryEntries(OFFSET_ENTRY, offset_index), MemoryEntries(TIME_ENTRY, time_index)
        self._entry_counts_on_disk = (len(self.offsets), len(self._times))

    def load_unchanged(self, size: int) -> bool:
        """Load the files if they are as the catalog says, for `size` bytes of batches. Return whether they are."""
        written, timestamps = self._entry_counts_on_disk, self.timestamps()
        if written is None or timestamps is None:
            return False
        if written == _NO_ENTRIES:
            self.offsets, self._times = MemoryEntries(OFFSET_ENTRY), MemoryEntries(TIME_ENTRY)
        else:
            self.load(*self.contents())
        offsets, times = self.entries_in_memory()
        last = offsets.last()
        self.index_bytes = larger_size(offsets, times)
        self._bytes_since_entry = size - (0 if last is None else last[1])
        if self._entry_counts_on_disk == written and 0 <= self._bytes_since_entry <= size:
            return True
        self.offsets = self._times = None
        return False

    def reopen(self, size: int) -> bool:
        """Take the entries into memory for a truncation to `size` bytes. Return whether the files were read."""
        if self.offsets is None:
            written = self._entry_counts_on_disk
            if size and written != _NO_ENTRIES:
                self.load(*self.contents())
                return True
            self._reset_entries()
            self._entry_counts_on_disk = written
        elif not size:
            self._reset_entries()
        return False

    def seal(self) -> Callable[[], None]:
        """Drop the entries from memory, and return the work that writes their files."""
        offsets, times = self.entries_in_memory()
        self._index_timestamp(times)
        self._entry_counts_on_disk = (len(offsets), len(times))
        self.offsets = self._times = None
        return partial(_write_indexes, self._files.disk, self._paths, (offsets.content, times.content))

    def write(self) -> bool:
        """Write the indexes and keep them in memory. Return False if their files are up to date."""
        offsets, times = self.entries_in_memory()
        entries = (len(offsets), len(times))
        if entries == self._entry_counts_on_disk:
            return False
        self._entry_counts_on_disk = entries
        indexes = zip(self._paths, (offsets, times), strict=True)
        # Indexes that were rebuilt after a crash usually equal their files.
        outdated = [index for index in indexes if self._read_index(index[0]) != index[1].content]
        for path, index in outdated:
            self._files.discard(path)
            _write_index(self._files.disk, path, index.content)
        return bool(outdated)

    def written_counts(self) -> tuple[int, int] | None:
        """Return the number of entries in each file, or None unless the files are known to be up to date."""
        counts = self._entry_counts_on_disk
        if self.offsets is not None and self._times is not None and counts != (len(self.offsets), len(self._times)):
            return None
        return counts

    def entries(self, layout: Struct) -> Entries:
        """Return the index with this layout. Raises FileNotFoundError."""
        in_memory, path = (self.offsets, self._paths[0]) if layout is OFFSET_ENTRY else (self._times, self._paths[1])
        return FileEntries(layout, self._files.get(path)) if in_memory is None else in_memory

    def is_whole(self, layout: Struct, entries: Entries) -> bool:
        """Return False if a file has another number of entries than was written."""
        counts = self._entry_counts_on_disk if self.offsets is None else None
        return counts is None or len(entries) == (counts[0] if layout is OFFSET_ENTRY else counts[1])

    def on_renamed(self, paths: tuple[str, str]) -> None:
        self._paths = paths

    def discard_files(self) -> None:
        """Delete the files of both indexes. They are rebuilt when they are needed."""
        for path in self._paths:
            self._files.discard(path)
            if self._files.disk.exists(path):
                self._files.disk.unlink(path)
        self._entry_counts_on_disk = None

    def contents(self) -> tuple[bytes, bytes]:
        """Return the offset index and the time index. A missing one is empty."""
        if self.offsets is not None and self._times is not None:
            return self.offsets.content, self._times.content
        return self._read_index(self._paths[0]), self._read_index(self._paths[1])

    def _read_index(self, path: str) -> bytes:
        """Return the contents of an index file, or empty bytes if it is missing."""
        self._files.settle_path(path)
        return read_optional_file(self._files.disk, path, INDEX_SIZE_MAX) or b""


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


def larger_size(offsets: Entries, times: Entries) -> int:
    """Return the size of the larger of the two indexes."""
    return max(offsets.size_bytes, times.size_bytes)
