"""Reads whole batches from a log.

To find an offset it tries the in-memory tail, then the position where an earlier read ended, then the index. Batches
are verified on every read, so that damage is never served. The exceptions are a leader's newest batches on their way
to an in-sync follower, which verifies their checksums itself, and a range that the caller has just had verified.
"""

from typing import Final, NamedTuple

from crc32c import crc32c

from broker.log.epochs import UNDEFINED_EPOCH, LeaderEpochs
from broker.log.names import LOG_SUFFIX
from broker.log.read.tail import BatchTail
from broker.log.storage.scan import LogCorrupt
from broker.log.storage.segment import Segment
from broker.log.storage.segments import SegmentList
from cluster.records.batch import (
    BATCH_LENGTH_MIN,
    CRC_START,
    HEADER_PREFIX,
    HEADER_SIZE,
    LOG_OVERHEAD,
    MAGIC,
    skip_adjacent,
)
from cluster.seams import Buffer, Payload, WouldBlock
from cluster.structures.bounded_dicts import evict_oldest

#: From this size on, records are sent straight from the file rather than read into memory.
SENDFILE_SIZE_MIN: Final = 64 * 1024
#: A large read is verified in chunks of this size. The allocator reuses their memory, whereas each page of a larger
#: buffer would cost a page fault.
VERIFY_SIZE_MAX: Final = 2**20
#: A leader keeps up to this many bytes of its latest appends in memory until they are replicated.
RECENT_SIZE_MAX: Final = 16 * 1024
#: The number of read positions that are remembered.
HINTS_MAX: Final = 64


class LogSlice(NamedTuple):
    """Whole batches from one segment file. `data` may be empty."""

    data: bytes
    #: The base offset of the first batch, at or below the requested offset.
    base_offset: int
    #: The offset after the last batch, where the next read starts.
    next_offset: int
    segment_base_offset: int
    #: The position of the first byte in its segment file.
    position: int


class RecordsToSend(NamedTuple):
    """Whole batches for a client; `data` may be empty."""

    data: Payload
    #: The offset after the last batch, where the next read starts.
    next_offset: int


class _Range(NamedTuple):
    """A range of whole batches in the active segment."""

    segment: Segment
    start: int
    end: int
    base_offset: int
    next_offset: int


class _Chunk(NamedTuple):
    """Bytes read at `position` of a segment. The first `size` of them are whole, verified batches."""

    data: bytes
    size: int
    base_offset: int
    next_offset: int
    segment: Segment
    position: int

    def to_slice(self) -> LogSlice:
        data = self.data[: self.size]
        return LogSlice(data, self.base_offset, self.next_offset, self.segment.base_offset, self.position)


class LogReader:
    """Serves the reads of one log."""

    def __init__(self, segments: SegmentList, tail: BatchTail, epochs: LeaderEpochs) -> None:
        self._segments = segments
        self._tail = tail
        self._epochs = epochs
        self._hints: dict[int, tuple[Segment, int]] = {}
        #: (base offset, batches) of a leader's latest unreplicated appends, contiguous up to `_recent_end`. They are
        #: about to be sent to every follower.
        self._recent: list[tuple[int, bytes]] = []
        self._recent_end = -1
        self._recent_size = 0

    def forget(self) -> None:
        """Drop all cached positions and batches after a truncation or a segment removal."""
        self._hints.clear()
        self.clear_recent()

    def clear_recent(self) -> None:
        """Drop the cached batches. Call this when a segment is rolled, as a read never spans two."""
        self._recent.clear()
        self._recent_size = 0

    def on_append(self, batches: Buffer, base_offset: int, next_offset: int) -> None:
        """Cache a copy of `batches`, which the leader has just appended, if they are small."""
        size = len(batches)
        if base_offset != self._recent_end or self._recent_size + size > RECENT_SIZE_MAX:
            self.clear_recent()
        if size <= RECENT_SIZE_MAX:
            self._recent.append((base_offset, bytes(batches)))
            self._recent_size += size
        self._recent_end = next_offset

    def on_high_watermark(self, high_watermark: int) -> None:
        """Everything below `high_watermark` is replicated."""
        recent = self._recent
        while recent and recent[0][0] < high_watermark:
            self._recent_size -= len(recent.pop(0)[1])

    def read(
        self, offset: int, max_bytes: int, limit_offset: int, log_end_offset: int, *, min_one_batch: bool
    ) -> LogSlice:
        """Implement `PartitionLog.read`."""
        return self._read(offset, max_bytes, limit_offset, log_end_offset, min_one_batch).to_slice()

    def _read(self, offset: int, max_bytes: int, limit_offset: int, log_end_offset: int, min_one_batch: bool) -> _Chunk:
        if offset >= limit_offset:
            return self._empty_chunk(offset)
        segment = self._segments.active
        first_batch = self._tail.batch_of(offset) if offset >= segment.base_offset else None
        if first_batch is not None:
            found = self._range_in_tail(segment, first_batch, max_bytes, limit_offset, log_end_offset, min_one_batch)
            if found is None:
                return self._empty_chunk(offset)
            size = found.end - found.start
            return self._read_verified(segment, first_batch, offset, size, limit_offset, False)
        for segment in self._segments.from_offset(offset):
            first = self._first_batch_in(segment, offset)
            if first is not None:
                return self._read_verified(segment, first, offset, max_bytes, limit_offset, min_one_batch)
            if not segment.ends_in_gap:
                raise LogCorrupt(segment.path(LOG_SUFFIX), segment.size, offset, "the segment ends too early")
        return self._empty_chunk(offset)

    def read_recent(self, offset: int, max_bytes: int, log_end_offset: int) -> RecordsToSend | None:
        """Implement `PartitionLog.read_recent`."""
        if log_end_offset != self._recent_end or self._recent_size > max_bytes:
            return None
        pieces: list[bytes] = []
        for base_offset, batches in self._recent:
            if pieces or base_offset == offset:
                pieces.append(batches)
        return RecordsToSend(b"".join(pieces), log_end_offset) if pieces else None

    def read_to_send(
        self, offset: int, max_bytes: int, limit_offset: int, log_end_offset: int, *, min_one_batch: bool, verify: bool
    ) -> RecordsToSend:
        """Implement `PartitionLog.read_to_send`. Large ranges stay in the file until they are sent."""
        recent = self.read_recent(offset, max_bytes, log_end_offset) if limit_offset >= log_end_offset else None
        if recent is not None:
            return recent
        active = self._segments.active
        if not verify and active.base_offset <= offset < limit_offset and not active.damage:
            first_batch = self._tail.batch_of(offset)
            if first_batch is not None:
                found = self._range_in_tail(active, first_batch, max_bytes, limit_offset, log_end_offset, min_one_batch)
                return RecordsToSend(b"", offset) if found is None else self._send_unverified(found)
        is_large = max_bytes > VERIFY_SIZE_MAX
        chunk = self._read(
            offset, min(max_bytes, VERIFY_SIZE_MAX), limit_offset, log_end_offset, min_one_batch or is_large
        )
        size, next_offset = chunk.size, chunk.next_offset
        if size > max_bytes and not min_one_batch:
            return RecordsToSend(b"", offset)
        if is_large and size:
            size, next_offset = self._verify_after(chunk, max_bytes, limit_offset, log_end_offset)
        if size == chunk.size and size < SENDFILE_SIZE_MIN:
            return RecordsToSend(chunk.data[:size], next_offset)
        # Drop the verified copy, so that a slow consumer holds no memory.
        return RecordsToSend(chunk.segment.file.file_range(size, chunk.position), next_offset)

    def _verify_after(self, first: _Chunk, max_bytes: int, limit_offset: int, log_end_offset: int) -> tuple[int, int]:
        """Return the size and the next offset of `first` together with the intact batches that follow and fit."""
        size, next_offset = first.size, first.next_offset
        while size < max_bytes and next_offset < limit_offset and first.position + size < first.segment.size:
            left = max_bytes - size
            is_large = left > VERIFY_SIZE_MAX
            try:
                chunk = self._read(next_offset, min(left, VERIFY_SIZE_MAX), limit_offset, log_end_offset, is_large)
            except (LogCorrupt, WouldBlock):
                # The next read starts there, and reports the damage or waits for the disk.
                break
            follows = chunk.segment is first.segment and chunk.position == first.position + size
            if not (follows and 0 < chunk.size <= left):
                break
            self._hints.pop(next_offset, None)
            size, next_offset = size + chunk.size, chunk.next_offset
        return size, next_offset

    def _empty_chunk(self, offset: int) -> _Chunk:
        segment = self._segments.floor(offset)
        return _Chunk(b"", 0, offset, offset, segment, segment.size)

    def _range_in_tail(
        self,
        segment: Segment,
        first_batch: tuple[int, int],
        max_bytes: int,
        limit_offset: int,
        log_end_offset: int,
        min_one_batch: bool,
    ) -> _Range | None:
        """Return the range of batches from `first_batch` on, using the tail, or None if the range is empty."""
        base_offset, start = first_batch
        if limit_offset >= log_end_offset:
            next_offset, end = log_end_offset, segment.size
        else:
            # The batch that contains the limit, or starts at it, is the first to exclude.
            next_offset, end = self._tail.batch_of(limit_offset) or first_batch
        if end <= start:
            return None
        if end - start > max_bytes:
            fitting = self._tail.batch_at(start + max_bytes) or first_batch
            if fitting[1] > start:
                next_offset, end = fitting
            elif min_one_batch:
                next_offset, end = self._tail.batch_after(start) or (log_end_offset, segment.size)
            else:
                return None
        return _Range(segment, start, end, base_offset, next_offset)

    @staticmethod
    def _send_unverified(found: _Range) -> RecordsToSend:
        segment, start, end, base_offset, next_offset = found
        if end - start >= SENDFILE_SIZE_MIN:
            return RecordsToSend(segment.file.file_range(end - start, start), next_offset)
        data = segment.file.pread(end - start, start)
        if len(data) != end - start:
            raise LogCorrupt(segment.file.path, start + len(data), base_offset, "the file is shorter than the log")
        return RecordsToSend(data, next_offset)

    def _first_batch_in(self, segment: Segment, offset: int) -> tuple[int, int] | None:
        """Return (lowest possible base offset, position) of the batch that contains `offset` or follows it, or None."""
        hint = self._hints.get(offset)
        if hint is not None and hint[0] is segment and hint[1] < segment.size:
            return offset, hint[1]
        found = segment.locate(offset)
        return (found[1].base_offset, found[0]) if found is not None else None

    def _read_verified(
        self,
        segment: Segment,
        first_batch: tuple[int, int],
        offset: int,
        max_bytes: int,
        limit_offset: int,
        min_one_batch: bool,
    ) -> _Chunk:
        """Read a chunk, and return its whole batches up to any damage. Raises LogCorrupt if the first is damaged."""
        expected_offset, start = first_batch
        left = segment.intact_until(start) - start
        data = segment.file.pread(min(max(max_bytes, HEADER_SIZE), left), start)
        if len(data) < HEADER_SIZE:
            raise LogCorrupt(segment.file.path, start, expected_offset, "the batch is corrupt or missing")
        first_offset, first_length = HEADER_PREFIX.unpack_from(data)[:2]
        if max_bytes < first_length + LOG_OVERHEAD <= left:
            if not min_one_batch:
                return self._empty_chunk(offset)
            data = segment.file.pread(first_length + LOG_OVERHEAD, start)
        end, next_offset = self._verify(segment, data, start, expected_offset, limit_offset)
        if end == 0:
            return self._empty_chunk(offset)
        self._add_hint(next_offset, segment, start + end)
        return _Chunk(data, end, first_offset, next_offset, segment, start)

    def _verify(
        self, segment: Segment, data: bytes, start: int, first_offset: int, limit_offset: int
    ) -> tuple[int, int]:
        """Return the size and the next offset of the intact batches below `limit_offset` that `data` starts with.

        `data` was read at `start` of the segment, and must hold all of its first batch.
        """
        view, size, unpack = memoryview(data), len(data), HEADER_PREFIX.unpack_from
        gaps, end_offset = segment.gap_index.between(start, start + size), segment.next_offset
        end, offset = 0, first_offset
        known_epoch = epoch_end_offset = -1
        while end + HEADER_SIZE <= size:
            base_offset, length, epoch, magic, crc, _, last_offset_delta = unpack(data, end)
            batch_end, last_offset = end + LOG_OVERHEAD + length, base_offset + last_offset_delta
            if last_offset >= epoch_end_offset:
                known_epoch = self._epochs.epoch_of(last_offset)
                epoch_end_offset = self._epochs.next_start_after(last_offset, end_offset)
            # The checksum does not cover the base offset, the length, the leader epoch or the magic.
            if (
                (gaps.get(start + end, (offset, length)) != (base_offset, length) if gaps else base_offset != offset)
                or last_offset >= end_offset
                or length < BATCH_LENGTH_MIN
                or batch_end > size
                or (epoch != known_epoch and known_epoch != UNDEFINED_EPOCH)
                or magic != MAGIC
                or crc32c(view[end + CRC_START : batch_end]) != crc
            ):
                break
            if last_offset >= limit_offset:
                return end, offset
            end, offset = batch_end, last_offset + 1
            if end < size and not gaps:
                end, offset = skip_adjacent(data, end, offset, min(limit_offset, epoch_end_offset, end_offset), epoch)
        if end == 0:
            raise LogCorrupt(segment.file.path, start, first_offset, "the batch is corrupt")
        return end, offset

    def _add_hint(self, offset: int, segment: Segment, position: int) -> None:
        """Remember the position of `offset`, where the next read is likely to start."""
        if len(self._hints) >= HINTS_MAX:
            evict_oldest(self._hints)
        self._hints[offset] = (segment, position)
