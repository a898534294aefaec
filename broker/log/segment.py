"""One segment: a log file with its offset index and its time index.

Owns the positions inside one file. The active segment, the last of a log, keeps its file open and its indexes in
memory; `seal` writes them out. Never knows about epochs, producers or other segments. Fails with OSError, or with
LogCorrupt when bytes are not what they must be. Source: KIP-33 (time index).
"""

from collections.abc import Iterator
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
from broker.log.scan import VERIFY_CHUNK, scan_batches
from broker.log.summaries import ActiveSummary
from broker.log.txn_index import TxnIndex
from cluster.records.batch import HEADER, HEADER_SIZE, LOG_OVERHEAD, MAGIC, NO_TIMESTAMP, BatchHeader
from cluster.seams import Buffer, File
from cluster.storage import read_derived

#: Offsets in an index are relative to the segment's first; positions have the same limit.
RELATIVE_MAX: Final = (1 << 31) - 1
#: Entries of both indexes where their files are missing.
_NO_ENTRIES: Final = (0, 0)
#: A larger index is not one of ours.
INDEX_SIZE_MAX: Final = 1 << 30


class Segment:
    """A segment of the log in `folder`; sealed until `create` or `activate` is called."""

    def __init__(
        self,
        files: FileCache,
        folder: str,
        base_offset: int,
        *,
        size: int,
        has_txn_index: bool,
        has_indexes: bool = True,
        interval_bytes: int,
        dense: bool,
        ending: str = "",
    ) -> None:
        self._files = files
        self._folder = folder
        #: Behind the name of each file of a segment that is not part of its log yet.
        self._ending = ending
        self._interval_bytes = interval_bytes
        self._file: File | None = None
        self._offsets: MemoryEntries | None = None
        self._times: MemoryEntries | None = None
        #: How many entries of each index its file holds, all that is there of them; None while that is not known.
        self._written: tuple[int, int] | None = None if has_indexes else _NO_ENTRIES
        self._bytes_since_entry = 0
        self._max_timestamp: int | None = None
        self._offset_of_max_timestamp = base_offset
        self._last_batch: BatchHeader | None = None
        self.base_offset = base_offset
        #: Whether offsets have no gaps, which only compaction makes.
        self.dense = dense
        #: Bytes of whole batches. After a failed write the file may be longer.
        self.size = size
        #: Bytes from here on were written or checked by this process; earlier ones are checked when they are read.
        self.trusted_from = size
        #: Bytes of the larger of the two indexes, while active.
        self.index_bytes = 0
        #: Nothing may be written here before `settle_cut`: the file was cut, or may have been by the process before. A
        #: power cut can bring back what was cut off, in pieces, and what was written in its place would stand among it.
        self.is_final = False
        #: What `segment.ms` counts from: the timestamp of the first batch; None while there is none.
        self.first_timestamp: int | None = None
        self.txn_index = TxnIndex(files, self.path(names.TXN_INDEX_SUFFIX), exists=has_txn_index)

    def __repr__(self) -> str:
        return f"<Segment {self.path(names.LOG_SUFFIX)}, {self.size} bytes>"

    def path(self, suffix: str) -> str:
        return f"{self._folder}/{names.segment_file(self.base_offset, suffix)}{self._ending}"

    @property
    def active(self) -> bool:
        return self._offsets is not None

    @property
    def is_held(self) -> bool:
        return self._file is not None

    @property
    def file(self) -> File:
        """The log file. Unless it is held, it may be closed by the next use of another segment's."""
        return self._file if self._file is not None else self._files.get(self.path(names.LOG_SUFFIX))

    # --- The life of a segment

    def create(self) -> None:
        """Become the new, empty, active segment; what was in a file of this name is gone."""
        self.hold().truncate(0)
        self.size = self.trusted_from = 0
        self._reset_entries()
        # There are no files of indexes: those of an earlier segment of this name went with it.
        self._written = _NO_ENTRIES

    def activate(self, end: int) -> int:
        """Cut the file to `end`, where a batch must end, and become active; returns the next offset.

        The indexes are loaded, cut, and completed by a walk from the last entry to the end; unusable ones are rebuilt.
        """
        self._last_batch = None
        file = self.hold()
        if file.size() != end:
            self.is_final = True
            file.truncate(end)
        self.size = end
        self.trusted_from = min(self.trusted_from, end)
        if not self.active:
            written = self._written
            if end and written != _NO_ENTRIES:
                self._load_entries()
                self.load_first_timestamp()
            else:
                self._reset_entries()
                self._written = written
        elif not end:
            self._reset_entries()
        return self._complete_entries() if self._cut_entries() else self.rebuild_indexes()

    def sum_up(self) -> ActiveSummary | None:
        """For `resume` in the next process; None where the files of the indexes may say something else."""
        offsets, times = self._entries_in_memory()
        if self._written != (len(offsets), len(times)):
            return None
        return ActiveSummary(
            self.first_timestamp,
            self.max_timestamp,
            self._offset_of_max_timestamp,
            self._bytes_since_entry,
            *self._written,
        )

    def resume(self, summary: ActiveSummary) -> bool:
        """Become active without a look at the batches; False, and sealed as before, if the indexes have changed."""
        written = (summary.offset_entries, summary.time_entries)
        self._reset_entries()
        if written != _NO_ENTRIES:
            self._load_entries()
            if self._written != written:
                self._offsets = self._times = self._written = None
                return False
        offsets, times = self._entries_in_memory()
        self._written = written
        self.index_bytes = _larger(offsets, times)
        self.first_timestamp = summary.first_timestamp
        self._max_timestamp = summary.max_timestamp
        self._offset_of_max_timestamp = summary.offset_of_max_timestamp
        self._bytes_since_entry = summary.bytes_since_entry
        return True

    def seal(self) -> None:
        """Write the indexes out and stop being active; the log file stays open until `release`."""
        offsets, times = self._entries_in_memory()
        self._index_timestamp(offsets, times)
        for suffix, entries in ((names.INDEX_SUFFIX, offsets), (names.TIME_INDEX_SUFFIX, times)):
            self._write_index(suffix, entries)
        self._written = self._offsets = self._times = self._last_batch = None

    def write_indexes(self) -> bool:
        """Write the indexes out as they are, and stay active; False, and nothing is done, if their files say so."""
        offsets, times = self._entries_in_memory()
        entries = (len(offsets), len(times))
        if entries == self._written:
            return False
        self._written = entries
        indexes = ((names.INDEX_SUFFIX, offsets), (names.TIME_INDEX_SUFFIX, times))
        # After a kill they were made again, and mostly are what they were.
        outdated = [index for index in indexes if self._read_index(index[0]) != index[1].content]
        for suffix, index in outdated:
            self._write_index(suffix, index)
        return bool(outdated)

    def detach(self) -> File | None:
        """Give up the log file, still open, if it is held; `file` opens it again where it is needed."""
        file, self._file = self._file, None
        return file

    def release(self) -> None:
        """Close the log file if it is held."""
        file = self.detach()
        if file is not None:
            file.close()

    def remove(self) -> list[str]:
        """Rename every file of the segment out of the way; returns their new names, for unlinking at leisure.

        The log file must have been released or detached.
        """
        assert self._file is None
        self._offsets = self._times = None
        removed = []
        # The log goes first: without it the other files mean nothing.
        for suffix in (names.LOG_SUFFIX, *names.COMPANION_SUFFIXES):
            path = self.path(suffix)
            self._files.discard(path)
            try:
                self._files.disk.rename(path, path + names.DELETED_SUFFIX)
            except FileNotFoundError:
                continue
            removed.append(path + names.DELETED_SUFFIX)
        return removed

    def rename_files(self, ending: str) -> None:
        """Give the files of a sealed segment whose log file was released another ending, the log the last of them."""
        assert self._file is None
        sources = [*self.companion_paths(), self.path(names.LOG_SUFFIX)]
        targets = [source.removesuffix(self._ending) + ending for source in sources]
        for source, target in zip(sources, targets, strict=True):
            self._files.discard(source)
            self._files.discard(target)
            self._files.disk.rename(source, target)
        self._ending = ending
        self.txn_index.path = self.path(names.TXN_INDEX_SUFFIX)

    def companion_paths(self) -> tuple[str, ...]:
        """The files that a sealed segment owns besides its log."""
        paths = (self.path(names.INDEX_SUFFIX), self.path(names.TIME_INDEX_SUFFIX))
        return (*paths, self.txn_index.path) if self.txn_index.exists else paths

    def recover(self, leader_epoch_min: int, settle_from: int | None = None) -> Iterator[tuple[int, BatchHeader]]:
        """Check every byte of the file and rebuild the indexes; (position, header) of every good batch, once counted.

        What lies at or above the offset `settle_from` is read from the disk, whatever the system has in memory; None:
        from either. The segment is active from the first step on. Raises LogCorrupt at the first bad batch, with the
        segment, not the file, ending before it.
        """
        file = self.hold()
        self._reset_entries()
        self.size = self.trusted_from = 0
        expected_offset, epoch = self.base_offset, leader_epoch_min
        must_settle = settle_from is not None
        while True:
            if settle_from is not None and must_settle and expected_offset >= settle_from:
                if file.size() > self.size:
                    file.settle(self.size)
                must_settle = False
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
                self.note(header, header.last_offset)
                expected_offset, epoch = header.next_offset, header.leader_epoch
                yield position, header
                if must_settle and settle_from is not None and expected_offset >= settle_from:
                    break
            else:
                return

    # --- Writing

    def append(self, buffer: Buffer) -> int:
        """Write whole batches at the end and return their position; `note` must follow for each of them.

        A failed write leaves the segment as it was.
        """
        file = self._file or self.hold()
        position = self.size
        try:
            file.pwrite((buffer,), position)
        except OSError:
            file.truncate(position)
            self.settle_cut()
            raise
        return position

    def settle_cut(self) -> None:
        """Bring a cut to the disk: what was there never comes back beside what is written in its place. Blocks."""
        try:
            self.hold().sync()
        except OSError as error:
            raise SyncFailed(*error.args) from error
        self.is_final = False

    def note(self, header: BatchHeader, last_offset: int) -> None:
        """Count one batch that now stands at the end, and keep the indexes."""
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
            self.index_bytes = _larger(offsets, times)
            self._bytes_since_entry = 0
        size = header.batch_length + LOG_OVERHEAD
        self._bytes_since_entry += size
        self.size += size

    def _index_timestamp(self, offsets: MemoryEntries, times: MemoryEntries) -> None:
        last, max_timestamp = times.last(), self.max_timestamp
        if max_timestamp > (NO_TIMESTAMP if last is None else last[0]):
            times.append(max_timestamp, self._offset_of_max_timestamp - self.base_offset)

    # --- Looking things up

    @property
    def index_file_bytes(self) -> int:
        """Bytes of the larger of the two indexes of a sealed segment."""
        offsets = self._sealed_entries(OFFSET_ENTRY, names.INDEX_SUFFIX)
        return _larger(offsets, self._sealed_entries(TIME_ENTRY, names.TIME_INDEX_SUFFIX))

    def load_first_timestamp(self) -> int:
        """`first_timestamp`, read where it is not known; -1 for an empty segment."""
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
        """The header of the last batch; None when there is none. Of a sealed segment it is read once."""
        if self._last_batch is not None:
            return self._last_batch
        last = None
        for _, header in self.walk(*self._start_for(self.base_offset + RELATIVE_MAX)):
            last = header
        if not self.active:
            self._last_batch = last
        return last

    def walk(self, start: int, expected_offset: int) -> Iterator[tuple[int, BatchHeader]]:
        """(position, header) of the batches from `start` on, where one starts; checksums are not computed."""
        return scan_batches(
            self.file, start, self.size, expected_offset=expected_offset, dense=self.dense, verify=False
        )

    def locate(self, offset: int) -> tuple[int, BatchHeader] | None:
        """(position, header) of the first batch that ends at or above `offset`; None when there is none."""
        start, expected_offset = self._start_for(offset)
        for position, header in self.walk(start, expected_offset):
            if header.last_offset >= offset:
                return position, header
        return None

    def indexed_before(self, position: int) -> tuple[int, int] | None:
        """(position, base offset) of the last batch in the index that starts at or before `position`; None for none."""
        entries = self._offset_entries
        number = floor_by_second(entries, position)
        if number < 0:
            return None
        entry = entries[number]
        header = self._follow(entry)
        return None if header is None else (entry[1], header.base_offset)

    def batches_since(self, timestamp: int) -> Iterator[tuple[int, BatchHeader]]:
        """(position, header) of the batches with a timestamp of at least `timestamp`, or of which that is not known."""
        times = self._times if self._times is not None else self._sealed_entries(TIME_ENTRY, names.TIME_INDEX_SUFFIX)
        number = floor_by_first(times, timestamp)
        start_offset = self.base_offset
        if number >= 0:
            indexed, relative = times[number]
            start_offset = self.base_offset + relative
            found = self.locate(start_offset)
            if found is None or found[1].last_offset != start_offset or found[1].latest_timestamp != indexed:
                self.rebuild_indexes()
                return self.batches_since(timestamp)
        start, expected_offset = self._start_for(start_offset)
        return (
            (position, header)
            for position, header in self.walk(start, expected_offset)
            if header.max_timestamp >= timestamp or header.max_timestamp != header.latest_timestamp
        )

    def rebuild_indexes(self) -> int:
        """Make both indexes anew from the batches; returns the next offset. Raises LogCorrupt."""
        was_active = self.active
        end = self.size
        self._reset_entries()
        self.size = 0
        next_offset = self.base_offset
        walk = scan_batches(
            self.file,
            0,
            end,
            expected_offset=self.base_offset,
            dense=self.dense,
            verify=True,
            chunk_size=VERIFY_CHUNK,
        )
        try:
            for _, header in walk:
                self.note(header, header.last_offset)
                next_offset = header.next_offset
        finally:
            self.size = end
        if not was_active:
            self.seal()
        return next_offset

    # --- Internals

    def hold(self) -> File:
        """The log file, which stays open until `release`."""
        if self._file is None:
            path = self.path(names.LOG_SUFFIX)
            self._file = self._files.take(path) or self._files.disk.open(path, create=True)
        return self._file

    def _reset_entries(self) -> None:
        self._offsets = MemoryEntries(OFFSET_ENTRY)
        self._times = MemoryEntries(TIME_ENTRY)
        self._written = None
        self._bytes_since_entry = self.index_bytes = 0
        self._max_timestamp = NO_TIMESTAMP
        self._offset_of_max_timestamp = self.base_offset
        self.first_timestamp = None

    def _entries_in_memory(self) -> tuple[MemoryEntries, MemoryEntries]:
        assert self._offsets is not None, "the segment is sealed"
        assert self._times is not None
        return self._offsets, self._times

    def _write_index(self, suffix: str, entries: MemoryEntries) -> None:
        path = self.path(suffix)
        self._files.discard(path)
        file = self._files.disk.open(path, create=True)
        try:
            content = entries.content
            if content:
                file.pwrite((content,), 0)
            file.truncate(len(content))
        finally:
            file.close()

    def _read_index(self, suffix: str) -> bytes:
        """All of an index file; nothing where there is none."""
        return read_derived(self._files.disk, self.path(suffix), INDEX_SIZE_MAX) or b""

    def _load_entries(self) -> None:
        self._offsets = MemoryEntries(OFFSET_ENTRY, self._read_index(names.INDEX_SUFFIX))
        self._times = MemoryEntries(TIME_ENTRY, self._read_index(names.TIME_INDEX_SUFFIX))
        self._written = (len(self._offsets), len(self._times))

    def _cut_entries(self) -> bool:
        """Drop index entries of batches that are gone; False when what is left does not fit the batches."""
        offsets, times = self._entries_in_memory()
        count = len(offsets)
        while count and offsets[count - 1][1] >= self.size:
            count -= 1
        last_indexed = offsets[count - 1][0] if count else -1
        time_count = len(times)
        # A timestamp is indexed together with an offset that is not below its own, or when the segment is sealed.
        while time_count and times[time_count - 1][1] > last_indexed:
            time_count -= 1
        if (count, time_count) != (len(offsets), len(times)):
            self._written = None
        offsets.truncate(count)
        times.truncate(time_count)
        if count and self._follow(offsets[count - 1]) is None:
            return False
        if not count:
            return True  # they are made from the start
        return bool(time_count) and self._time_entry_fits(times[time_count - 1])

    def _complete_entries(self) -> int:
        """Walk from the last index entry to the end as if the batches there were being appended; the next offset."""
        offsets, times = self._entries_in_memory()
        self._max_timestamp = NO_TIMESTAMP
        self._offset_of_max_timestamp = self.base_offset
        if len(times):
            self._max_timestamp, relative = times[len(times) - 1]
            self._offset_of_max_timestamp = self.base_offset + relative
        self.index_bytes = _larger(offsets, times)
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
                    self.note(header, header.last_offset)
                next_offset = header.next_offset
        finally:
            self.size = end
        return next_offset

    @property
    def _offset_entries(self) -> Entries:
        return self._offsets if self._offsets is not None else self._sealed_entries(OFFSET_ENTRY, names.INDEX_SUFFIX)

    def _sealed_entries(self, layout: Struct, suffix: str) -> Entries:
        try:
            return FileEntries(layout, self._files.get(self.path(suffix)))
        except FileNotFoundError:
            self.rebuild_indexes()
            return FileEntries(layout, self._files.get(self.path(suffix)))

    def _start_for(self, offset: int) -> tuple[int, int]:
        """(position, base offset) of an indexed batch that starts at or below `offset`, the nearest there is."""
        for _ in range(2):
            entries = self._offset_entries
            number = floor_by_first(entries, offset - self.base_offset)
            if number < 0:
                return 0, self.base_offset
            entry = entries[number]
            header = self._follow(entry)
            if header is not None:
                return entry[1], header.base_offset
            self.rebuild_indexes()
        raise AssertionError("a rebuilt index does not fit its segment")

    def _follow(self, entry: tuple[int, int]) -> BatchHeader | None:
        """The header of the batch that an offset entry points to; None when it is another batch or none."""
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
        header = BatchHeader._make(HEADER.unpack(self.file.pread(HEADER_SIZE, position)))
        return header if header.magic == MAGIC else None

    def _load_max_timestamp(self) -> None:
        """Of a sealed segment: the last entry of the time index, which sealing put there."""
        times = self._sealed_entries(TIME_ENTRY, names.TIME_INDEX_SUFFIX)
        last = times[len(times) - 1] if len(times) else None
        if last is not None and self._time_entry_fits(last) and self._latest_at_end() <= last[0]:
            self._max_timestamp = last[0]
            self._offset_of_max_timestamp = self.base_offset + last[1]
        else:
            self.rebuild_indexes()

    def _latest_at_end(self) -> int:
        """The latest timestamp behind the last index entry: an index may be older than `latest_timestamp` is."""
        headers = self.walk(*self._start_for(self.base_offset + RELATIVE_MAX))
        return max((header.latest_timestamp for _, header in headers), default=NO_TIMESTAMP)


def _larger(offsets: Entries, times: Entries) -> int:
    """Bytes of the larger of the two indexes."""
    return max(offsets.size_bytes, times.size_bytes)
