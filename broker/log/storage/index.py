"""Sparse indexes of a segment: offset to position, and timestamp to offset.

An index entry is a hint, which the reader checks against the batch that it points to. The active segment keeps its
entries in memory and writes them when it is sealed or flushed, since they are rebuilt after an unclean shutdown anyway.
The entries of sealed segments are searched in their files. Source: Kafka's index files: (relative offset i32, position
i32) and (timestamp i64, relative offset i32), big endian.
"""

from collections.abc import Iterator
from struct import Struct
from typing import Final, Literal, Protocol

from cluster.records.batch import NO_TIMESTAMP, BatchHeader
from cluster.seams import File

OFFSET_ENTRY: Final = Struct(">ii")
TIME_ENTRY: Final = Struct(">qi")
INDEX_ENTRY_SIZE_MAX: Final = max(OFFSET_ENTRY.size, TIME_ENTRY.size)


class Entries(Protocol):
    """Pairs whose first values increase strictly and whose second values never decrease."""

    size_bytes: int

    def __len__(self) -> int: ...

    def __getitem__(self, number: int) -> tuple[int, int]: ...


class MemoryEntries:
    """The entries of an index that still grows, in their on-disk format."""

    def __init__(self, layout: Struct, content: bytes = b"") -> None:
        """A partial entry at the end of `content` is dropped."""
        self._layout = layout
        self._size = layout.size
        self._content = bytearray(content[: len(content) // layout.size * layout.size])
        #: Bytes of all entries.
        self.size_bytes = len(self._content)

    def __len__(self) -> int:
        return self.size_bytes // self._size

    def __getitem__(self, number: int) -> tuple[int, int]:
        first, second = self._layout.unpack_from(self._content, number * self._size)
        return first, second

    def last(self) -> tuple[int, int] | None:
        return self._layout.unpack_from(self._content, -self._size) if self.size_bytes else None

    @property
    def content(self) -> bytes:
        return bytes(self._content)

    def append(self, first: int, second: int) -> None:
        self._content += self._layout.pack(first, second)
        self.size_bytes += self._size

    def truncate(self, count: int) -> None:
        """Keep the first `count` entries."""
        del self._content[count * self._size :]
        self.size_bytes = len(self._content)


class FileEntries:
    """The entries of a sealed index, read from its file on demand."""

    def __init__(self, layout: Struct, file: File) -> None:
        self._layout = layout
        self._file = file
        self._count = file.size() // layout.size
        #: Bytes of all entries.
        self.size_bytes = self._count * layout.size

    def __len__(self) -> int:
        return self._count

    def __getitem__(self, number: int) -> tuple[int, int]:
        first, second = self._layout.unpack(self._file.pread(self._layout.size, number * self._layout.size))
        return first, second


class IndexCheck:
    """Matches the entries of a segment's two indexes with its batches, which must be passed in order."""

    def __init__(self, base_offset: int, offset_index: bytes, time_index: bytes) -> None:
        self._base_offset = base_offset
        self._offsets, self._times = _entries_of(OFFSET_ENTRY, offset_index), _entries_of(TIME_ENTRY, time_index)
        #: The first entry of each index that no batch has matched yet.
        self._offset_entry, self._time_entry = next(self._offsets, None), next(self._times, None)
        self._max_timestamp = NO_TIMESTAMP

    def on_batch(self, position: int, header: BatchHeader) -> None:
        relative = header.last_offset - self._base_offset
        if self._offset_entry == (relative, position):
            self._offset_entry = next(self._offsets, None)
        # An entry names the first batch with its timestamp.
        if header.latest_timestamp > self._max_timestamp:
            self._max_timestamp = header.latest_timestamp
            if self._time_entry == (header.latest_timestamp, relative):
                self._time_entry = next(self._times, None)

    @property
    def all_matched(self) -> bool:
        return self._offset_entry is None and self._time_entry is None


def _entries_of(layout: Struct, content: bytes) -> Iterator[tuple[int, int]]:
    return layout.iter_unpack(MemoryEntries(layout, content).content)


def floor_by_first(entries: Entries, value: int) -> int:
    """Return the position of the last entry whose first value is at most `value`, or -1."""
    return _floor(entries, value, 0)


def floor_by_second(entries: Entries, value: int) -> int:
    """Return the position of the last entry whose second value is at most `value`, or -1."""
    return _floor(entries, value, 1)


def _floor(entries: Entries, value: int, part: Literal[0, 1]) -> int:
    low, high = 0, len(entries)
    while low < high:
        middle = (low + high) >> 1
        if entries[middle][part] <= value:
            low = middle + 1
        else:
            high = middle
    return low - 1
