"""Reads batches, aborted transactions and timestamps from the object store, through a cache.

Like a read of the disk, a method raises WouldBlock until all that it needs is cached, and is then repeated. It raises
KafkaError if the store fails or lacks an object. It never skips one.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import NamedTuple, Protocol

from broker.log.epochs import LeaderEpochs
from broker.log.read.lookup import TimestampOffset
from broker.log.read.reader import LogSlice
from broker.log.remote.index import SegmentIndex
from broker.log.storage.txn_index import AbortedTxn
from cluster.bucket import tree
from cluster.bucket.blocks import Block
from cluster.bucket.manifest import Entry, Page, RemoteManifest, RemoteSegment
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition
from cluster.metadata.remote_log import RemoteLog
from cluster.records.batch import NO_TIMESTAMP, BatchHeader, iterate_batches, parse_header
from cluster.records.record import Record, decode_records
from cluster.seams import WouldBlock


class WaitsForStore(WouldBlock):
    """The job is a call of the object store. It may take seconds, and nothing may block on it."""


class OffsetRange(NamedTuple):
    """The offsets that depend on an object. `next_offset` is exclusive."""

    key: TopicIdPartition
    first_offset: int
    next_offset: int


class RemoteRecords(NamedTuple):
    """Like `RecordsToSend`. The batches in `more` follow those in `data`."""

    data: bytes
    next_offset: int
    more: tuple[bytes, ...]


class Objects(Protocol):
    """Verified objects. The methods that return one raise WaitsForStore and KafkaError."""

    def manifest(self, needed_for: OffsetRange, name: str) -> RemoteManifest: ...

    def page(self, key: TopicIdPartition, offset: int, page: Page) -> Sequence[Entry]:
        """Also load the pages below it that lead to `offset`."""
        ...

    def index(self, key: TopicIdPartition, segment: RemoteSegment) -> SegmentIndex: ...

    def block(self, key: TopicIdPartition, segment: RemoteSegment, block: Block) -> bytes: ...

    def read_ahead(self, key: TopicIdPartition, segments: Sequence[RemoteSegment], offset: int) -> None:
        """Begin to load the batches from `offset` on, which is in the first of `segments`."""
        ...


#: Read-ahead looks no further than this many segments.
_SEGMENTS_AHEAD = 16


class RemoteReader:
    """`objects` is None on a broker without a store. Offsets from `local_start_offset` on are left to the local log."""

    def __init__(
        self, key: TopicIdPartition, remote: RemoteLog, objects: Objects | None, local_start_offset: int
    ) -> None:
        if objects is None:
            raise KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, "this broker has no blumfeld.remote.storage.url")
        self._key = key
        self._remote = remote
        self._objects = objects
        self._local_start_offset = local_start_offset

    def read(self, offset: int, max_bytes: int, limit_offset: int, *, min_one_batch: bool = True) -> LogSlice:
        """Like `PartitionLog.read`."""
        segment, pieces, next_offset = self._read_pieces(offset, max_bytes, limit_offset, min_one_batch)
        data = b"".join(pieces)
        return LogSlice(data, parse_header(data).base_offset if data else offset, next_offset, segment.base_offset, 0)

    def records_to_send(self, offset: int, max_bytes: int, limit_offset: int, *, min_one_batch: bool) -> RemoteRecords:
        """Like `read`, without copying the cached blocks into one buffer."""
        _, pieces, next_offset = self._read_pieces(offset, max_bytes, limit_offset, min_one_batch)
        return RemoteRecords(pieces[0] if pieces else b"", next_offset, tuple(pieces[1:]))

    def _read_pieces(
        self, offset: int, max_bytes: int, limit_offset: int, min_one_batch: bool
    ) -> tuple[RemoteSegment, list[bytes], int]:
        segments, objects = self._segments_from(offset, _SEGMENTS_AHEAD), self._objects
        segment, pieces, next_offset = segments[0], list[bytes](), offset
        blocks = objects.index(self._key, segment).blocks_from(offset)
        try:
            for block in blocks:
                try:
                    data = objects.block(self._key, segment, block)
                except (WaitsForStore, KafkaError):
                    if not pieces:
                        raise
                    break
                piece, next_offset = _cut(
                    data, block, next_offset, max_bytes, limit_offset, min_one_batch=min_one_batch and not pieces
                )
                pieces.append(piece)
                max_bytes -= len(piece)
                if next_offset < block.next_offset or max_bytes <= 0:
                    break
        finally:
            objects.read_ahead(self._key, segments, next_offset)
        return segment, list(filter(None, pieces)), next_offset

    def aborted_transactions(self, first_offset: int, end_offset: int) -> list[AbortedTxn]:
        """Like `PartitionLog.aborted_transactions`, for the offsets of one `read`."""
        (segment,) = self._segments_from(max(first_offset, self._remote.start_offset), 1)
        assert end_offset <= segment.next_offset
        aborted = self._objects.index(self._key, segment).aborted
        return [each for each in aborted if each.last_offset >= first_offset and each.first_offset < end_offset]

    def offset_for_timestamp(self, timestamp: int) -> TimestampOffset | None:
        """Return the first record whose timestamp is at least `timestamp`."""
        start_offset = self._remote.start_offset
        for segment in self._all_entries(lambda page: page.max_timestamp >= timestamp):
            if isinstance(segment, Page) or segment.max_timestamp < timestamp:
                continue
            for block in self._objects.index(self._key, segment).blocks_from(start_offset):
                if (record := next(self._records_since(segment, block, timestamp), None)) is not None:
                    epoch = LeaderEpochs(self._remote.uploaded.epochs).epoch_of(record.offset)
                    return TimestampOffset(record.offset, record.timestamp, epoch)
        return None

    def max_timestamp(self) -> int:
        """Return the largest timestamp of any record that is not deleted, or -1."""
        first, *others = self._all_entries(lambda page: page.base_offset <= self._remote.start_offset)
        assert isinstance(first, RemoteSegment)
        largest = max((segment.max_timestamp for segment in others), default=NO_TIMESTAMP)
        if first.max_timestamp <= largest:
            return largest
        block, *blocks = self._objects.index(self._key, first).blocks_from(self._remote.start_offset)
        largest = max([largest, *(each.max_timestamp for each in blocks)])
        if block.max_timestamp > largest:
            data = self._objects.block(self._key, first, block)
            for position, header in iterate_batches(data):
                if header.base_offset >= self._remote.start_offset:
                    largest = max(largest, header.latest_timestamp)
                elif header.last_offset >= self._remote.start_offset:
                    largest = max([largest, *(each.timestamp for each in self._records(data, position, header))])
        return largest

    def _records_since(self, segment: RemoteSegment, block: Block, timestamp: int) -> Iterator[Record]:
        if block.max_timestamp >= timestamp:
            data = self._objects.block(self._key, segment, block)
            for position, header in iterate_batches(data):
                if header.latest_timestamp >= timestamp and header.last_offset >= self._remote.start_offset:
                    yield from (each for each in self._records(data, position, header) if each.timestamp >= timestamp)

    def _records(self, data: bytes, position: int, header: BatchHeader) -> list[Record]:
        try:
            records = decode_records(data, header, position)
        except KafkaError:
            # As in the local log, a batch can have a valid checksum and undecodable records.
            return []
        return [record for record in records if record.offset >= self._remote.start_offset]

    def _all_entries(self, opens: Callable[[Page], bool]) -> Iterator[Entry]:
        """Yield the entries from the log start offset to the local log, with the contents of the chosen pages."""
        offset = self._remote.start_offset
        load = partial(self._objects.page, self._key, offset)
        for segment in tree.expand(self._entries(), offset, load, lambda page: page.hole_end > 0 or opens(page)):
            self._check_covered(segment.base_offset <= offset, offset)
            yield segment
            offset = segment.next_offset
            if offset >= self._local_start_offset:
                return
        self._check_covered(False, offset)

    def _segments_from(self, offset: int, count: int) -> Sequence[RemoteSegment]:
        """Return the segment that has `offset`, and up to `count` in all, as far as their pages are cached."""
        found = tree.segments_from(self._entries(), offset, partial(self._objects.page, self._key, offset))
        segments = list(islice(found, 1))
        self._check_covered(bool(segments) and segments[0].base_offset <= offset, offset)
        with suppress(WaitsForStore, KafkaError):
            while len(segments) < count and (segment := next(found, None)):
                segments.append(segment)
        return segments

    def _entries(self) -> Sequence[Entry]:
        remote = self._remote
        needed_for = OffsetRange(self._key, remote.start_offset, remote.end_offset)
        return self._objects.manifest(needed_for, remote.uploaded.manifest).entries

    @staticmethod
    def _check_covered(is_covered: bool, offset: int) -> None:
        if not is_covered:
            raise KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, f"offset {offset} is neither local nor in the object store")


def _cut(
    data: bytes, block: Block, offset: int, max_bytes: int, limit_offset: int, *, min_one_batch: bool
) -> tuple[bytes, int]:
    """Return the batches of a block from `offset` on that fit the limits, and the offset after them."""
    if offset <= parse_header(data).last_offset and len(data) <= max_bytes and block.next_offset <= limit_offset:
        return data, block.next_offset
    start = end = 0
    for position, header in iterate_batches(data):
        if header.next_offset <= offset:
            start = end = position + header.size
        elif header.next_offset > limit_offset or (
            position + header.size - start > max_bytes and (end > start or not min_one_batch)
        ):
            break
        else:
            end, offset = position + header.size, header.next_offset
    return data[start:end], offset
