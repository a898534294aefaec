"""Reads whole batches from a log.

To find an offset it tries the in-memory tail, then the position where an earlier read ended, then the index. Bytes that
this process did not write or verify itself are checksummed before they are returned, so that corrupt data is never
served.
"""

from struct import Struct
from typing import Final, NamedTuple

from crc32c import crc32c

from broker.log.epochs import UNDEFINED_EPOCH, LeaderEpochs
from broker.log.names import LOG_SUFFIX
from broker.log.scan import LogCorrupt
from broker.log.segment import Segment
from broker.log.segments import SegmentList
from broker.log.tail import BatchTail
from cluster.eviction import evict_oldest
from cluster.records.batch import BATCH_LENGTH_MIN, CRC_START, HEADER_SIZE, LOG_OVERHEAD, MAGIC
from cluster.seams import Buffer, Payload

#: From this size on, records are sent straight from the file rather than read into memory.
SENDFILE_SIZE_MIN: Final = 64 * 1024
#: A leader keeps up to this many bytes of its latest appends in memory until they are replicated.
RECENT_SIZE_MAX: Final = 16 * 1024
#: The number of read positions that are remembered.
HINTS_MAX: Final = 64

#: base offset, batch length, leader epoch, magic, crc, attributes, last offset delta.
_HEADER_PREFIX: Final = Struct(">qiibIhi")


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
    """A range of whole batches in a segment file that need no verification."""

    segment: Segment
    start: int
    end: int
    base_offset: int
    next_offset: int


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
        if offset >= limit_offset:
            return self._empty_slice(offset)
        segment = self._segments.active
        first_batch = self._tail.batch_of(offset) if offset >= segment.base_offset else None
        if first_batch is not None:
            found = self._range_in_tail(segment, first_batch, max_bytes, limit_offset, log_end_offset, min_one_batch)
            return self._empty_slice(offset) if found is None else self._read_range(found)
        for segment in self._segments.from_offset(offset):
            start = self._position_in(segment, offset)
            if start is not None:
                return self._read_by_scanning(segment, start, offset, max_bytes, limit_offset, min_one_batch)
            if segment.dense:
                raise LogCorrupt(segment.path(LOG_SUFFIX), segment.size, offset, "the segment ends too early")
        return self._empty_slice(offset)

    def read_to_send(
        self, offset: int, max_bytes: int, limit_offset: int, log_end_offset: int, *, min_one_batch: bool
    ) -> RecordsToSend:
        """Return the batches that `read` would, or fewer. Large ranges stay in the file until they are sent."""
        if self._recent and limit_offset >= log_end_offset == self._recent_end and self._recent_size <= max_bytes:
            pieces: list[bytes] = []
            for base_offset, batches in self._recent:
                if pieces or base_offset == offset:
                    pieces.append(batches)
            if pieces:
                return RecordsToSend(b"".join(pieces), log_end_offset)
        found = None
        if offset < limit_offset:
            found = self._range(offset, max_bytes, limit_offset, log_end_offset, min_one_batch)
        if found is None:
            read = self.read(offset, max_bytes, limit_offset, log_end_offset, min_one_batch=min_one_batch)
        elif found.end - found.start < SENDFILE_SIZE_MIN:
            read = self._read_range(found)
        else:
            return RecordsToSend(found.segment.file.file_range(found.end - found.start, found.start), found.next_offset)
        return RecordsToSend(read.data, read.next_offset)

    def _range(
        self, offset: int, max_bytes: int, limit_offset: int, log_end_offset: int, min_one_batch: bool
    ) -> _Range | None:
        """Return a range of batches that can be located without reading them, or None."""
        segment = self._segments.active
        first_batch = self._tail.batch_of(offset) if offset >= segment.base_offset else None
        if first_batch is not None:
            return self._range_in_tail(segment, first_batch, max_bytes, limit_offset, log_end_offset, min_one_batch)
        segment = self._segments.floor(offset)
        # An index lookup is only worthwhile for a large read of batches that need no verification.
        if max_bytes < SENDFILE_SIZE_MIN or segment.trusted_from >= segment.size:
            return None
        start = self._position_in(segment, offset)
        if start is None or start < segment.trusted_from:
            return None
        last = segment.indexed_before(start + max_bytes)
        if last is None or last[0] - start < SENDFILE_SIZE_MIN or last[1] > limit_offset:
            return None
        self._add_hint(last[1], segment, last[0])
        return _Range(segment, start, last[0], offset, last[1])

    def _empty_slice(self, offset: int) -> LogSlice:
        segment = self._segments.floor(offset)
        return LogSlice(b"", offset, offset, segment.base_offset, segment.size)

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
    def _read_range(found: _Range) -> LogSlice:
        segment, start, end, base_offset, next_offset = found
        data = segment.file.pread(end - start, start)
        if len(data) != end - start:
            raise LogCorrupt(segment.file.path, start + len(data), base_offset, "the file is shorter than the log")
        return LogSlice(data, base_offset, next_offset, segment.base_offset, start)

    def _position_in(self, segment: Segment, offset: int) -> int | None:
        """Return the position in `segment` of the batch that contains `offset` or follows it, or None."""
        hint = self._hints.get(offset)
        if hint is not None and hint[0] is segment and hint[1] < segment.size:
            return hint[1]
        found = segment.locate(offset)
        return found[0] if found is not None else None

    def _read_by_scanning(
        self, segment: Segment, start: int, offset: int, max_bytes: int, limit_offset: int, min_one_batch: bool
    ) -> LogSlice:
        """Read a chunk, and follow the batch headers to find the end of its last whole batch."""
        file = segment.file
        left = segment.size - start
        data = file.pread(min(max(max_bytes, HEADER_SIZE), left), start)
        allowed = max_bytes
        if min_one_batch:
            first_size = self._parse_header(data, 0, segment, start)[1]
            if first_size > max_bytes:
                allowed = first_size
                if len(data) < allowed:
                    data = file.pread(allowed, start)
        end = 0
        base_offset = next_offset = offset
        expected_offset: int | None = None
        while end + HEADER_SIZE <= len(data):
            base, size, epoch, last_offset, crc = self._parse_header(data, end, segment, start + end)
            if end + size > min(allowed, len(data)):
                break
            if start + end < segment.trusted_from:
                intact = crc32c(memoryview(data)[end + CRC_START : end + size]) == crc
                follows = expected_offset is None or (
                    base == expected_offset if segment.dense else base >= expected_offset
                )
                # The checksum covers neither offset nor epoch.
                same_epoch = self._epochs.epoch_of(last_offset) in (epoch, UNDEFINED_EPOCH)
                if not (intact and follows and same_epoch):
                    raise LogCorrupt(file.path, start + end, base, "the batch is corrupt")
            # The last offset can be trusted only now that the batch is verified.
            if last_offset >= limit_offset:
                break
            if end == 0:
                base_offset = base
            end += size
            expected_offset = next_offset = last_offset + 1
        if end == 0:
            return self._empty_slice(offset)
        self._add_hint(next_offset, segment, start + end)
        return LogSlice(data if end == len(data) else data[:end], base_offset, next_offset, segment.base_offset, start)

    def _add_hint(self, offset: int, segment: Segment, position: int) -> None:
        """Remember the position of `offset`, where the next read is likely to start."""
        if len(self._hints) >= HINTS_MAX:
            evict_oldest(self._hints)
        self._hints[offset] = (segment, position)

    @staticmethod
    def _parse_header(data: bytes, at: int, segment: Segment, position: int) -> tuple[int, int, int, int, int]:
        """Return (base offset, size, epoch, last offset, checksum) of the batch at `data[at:]`, at file `position`."""
        if len(data) - at < HEADER_SIZE:
            raise LogCorrupt(segment.file.path, position, -1, "the file is shorter than the log")
        base_offset, batch_length, epoch, magic, crc, _, last_offset_delta = _HEADER_PREFIX.unpack_from(data, at)
        if (
            magic != MAGIC
            or last_offset_delta < 0
            or not BATCH_LENGTH_MIN <= batch_length <= segment.size - position - LOG_OVERHEAD
        ):
            raise LogCorrupt(segment.file.path, position, base_offset, "invalid batch header")
        return base_offset, batch_length + LOG_OVERHEAD, epoch, base_offset + last_offset_delta, crc
