"""Sorts the record batches read for a share fetch into those to deliver and offsets to skip. No I/O.

Transaction markers, empty batches, offsets removed by compaction and, for `read_committed`, aborted records are never
delivered. Source: KIP-932.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Sequence
from operator import attrgetter
from typing import Final, NamedTuple, Protocol, TypeVar

from broker.log.storage.txn_index import AbortedTxn
from cluster.records.batch import BatchHeader, iterate_batches
from cluster.wire.messages.share_fetch import AcquiredRecords

ResultT = TypeVar("ResultT")
_FIRST_OFFSET: Final = attrgetter("first_offset")


class LogAccess(Protocol):
    def __call__(self, action: Callable[[], ResultT]) -> ResultT:
        """Return the result of `action`, which reads a log. Raises KafkaError if the disk fails."""
        ...


class LogBatch(NamedTuple):
    first_offset: int
    last_offset: int
    data: memoryview


class Scan(NamedTuple):
    batches: list[LogBatch]
    #: The first and last offsets of the ranges that have nothing to deliver.
    skipped: list[tuple[int, int]]
    #: The offset after the last one that was examined.
    next_offset: int


def scan_batches(
    data: bytes, wanted: range, bytes_max: int, aborted: Sequence[AbortedTxn], *, min_one_batch: bool
) -> Scan:
    """Examine the batches of `data` that contain `wanted` offsets, as long as those to deliver fit in `bytes_max`."""
    view = memoryview(data)
    batches: list[LogBatch] = []
    skipped: list[tuple[int, int]] = []
    offset = wanted.start
    for position, header in iterate_batches(data):
        first, last, size = header.base_offset, header.last_offset, header.size
        if first > offset:
            skipped.append((offset, first - 1))
            offset = first
        if offset >= wanted.stop:
            break
        if not header.record_count or header.is_control or (aborted and _is_aborted(header, aborted)):
            skipped.append((offset, last))
        elif size <= bytes_max or (min_one_batch and not batches):
            batches.append(LogBatch(first, last, view[position : position + size]))
            bytes_max -= size
        else:
            break
        offset = last + 1
    return Scan(batches, skipped, offset)


def _is_aborted(header: BatchHeader, aborted: Iterable[AbortedTxn]) -> bool:
    return header.is_transactional and any(
        each.producer_id == header.producer_id and each.first_offset <= header.base_offset <= each.last_offset
        for each in aborted
    )


def batches_with(batches: Iterable[LogBatch], acquired: Sequence[AcquiredRecords]) -> list[LogBatch]:
    """Return the batches that contain an acquired offset. `acquired` is sorted."""
    last_offsets = [each.last_offset for each in acquired]
    return [
        batch
        for batch in batches
        if (index := bisect_left(last_offsets, batch.first_offset)) < len(acquired)
        and acquired[index].first_offset <= batch.last_offset
    ]


def split_ranges(acquired: Iterable[AcquiredRecords], batches: Sequence[LogBatch], size: int) -> list[AcquiredRecords]:
    """Split the ranges at the starts of batches, into parts of which all but the last have at least `size` offsets."""
    parts = []
    for each in acquired:
        first = each.first_offset
        while True:
            index = bisect_left(batches, first + size, key=_FIRST_OFFSET)
            if index == len(batches) or (cut := batches[index].first_offset) > each.last_offset:
                break
            parts.append(AcquiredRecords(first_offset=first, last_offset=cut - 1, delivery_count=each.delivery_count))
            first = cut
        parts.append(
            AcquiredRecords(first_offset=first, last_offset=each.last_offset, delivery_count=each.delivery_count)
        )
    return parts
