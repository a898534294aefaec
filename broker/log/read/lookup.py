"""Finds offsets by timestamp, and aborted transactions by offset.

A timestamp lookup returns the exact record, so it decodes the batch. Source: KIP-79, KIP-734 (the largest timestamp).
"""

from bisect import bisect_right
from typing import NamedTuple

from broker.log.epochs import UNDEFINED_EPOCH
from broker.log.storage.scan import LogCorrupt
from broker.log.storage.segment import Segment
from broker.log.storage.segments import SegmentList
from broker.log.storage.txn_index import AbortedTxn
from cluster.errors import KafkaError
from cluster.records.batch import NO_TIMESTAMP, BatchHeader, TimestampType, checksum_matches
from cluster.records.record import Record, decode_records
from cluster.seams import Unreadable


class TimestampOffset(NamedTuple):
    """A record's offset, timestamp and leader epoch. A value that is unknown or not requested is -1."""

    offset: int
    timestamp: int = NO_TIMESTAMP
    leader_epoch: int = UNDEFINED_EPOCH


def first_since(segments: SegmentList, timestamp: int, log_start_offset: int) -> TimestampOffset | None:
    """The first record at or above `log_start_offset` whose timestamp is at least `timestamp`."""
    for segment in segments.from_offset(log_start_offset):
        if not segment.may_have_timestamp(timestamp):
            continue
        for position, header in segment.batches_since(timestamp, log_start_offset):
            if header.last_offset < log_start_offset:
                continue
            for record in _readable_records(segment, position, header):
                if record.timestamp >= timestamp and record.offset >= log_start_offset:
                    return TimestampOffset(record.offset, record.timestamp)
    return None


def largest(segments: SegmentList, log_start_offset: int) -> TimestampOffset | None:
    """Return the first record with the largest timestamp among those at or above `log_start_offset`."""
    best: TimestampOffset | None = None
    # A segment's max timestamp may be that of a deleted or truncated record, so it is only an upper bound.
    candidates = [each for each in segments.from_offset(log_start_offset) if each.size]
    for segment in sorted(candidates, key=lambda each: -each.max_timestamp):
        if segment.max_timestamp == NO_TIMESTAMP:
            break
        if best is not None and (segment.max_timestamp, -segment.base_offset) < _rank(best):
            break
        found = _largest_in(segment, log_start_offset)
        if found is not None and (best is None or _rank(found) > _rank(best)):
            best = found
    return best


def _rank(found: TimestampOffset) -> tuple[int, int]:
    return found.timestamp, -found.offset


def aborted_transactions(segments: SegmentList, first_offset: int, end_offset: int) -> list[AbortedTxn]:
    """Return the aborted transactions with records in `first_offset <= offset < end_offset`, by first offset."""
    found = []
    for segment in segments.from_offset(first_offset):
        entries = segment.txn_index.entries()
        if entries is None:
            _check_ended_before(segments, segment, first_offset, end_offset)
            break
        for aborted in entries:
            if aborted.last_offset >= first_offset and aborted.first_offset < end_offset:
                found.append(aborted)
            if aborted.last_stable_offset >= end_offset:
                return sorted(found, key=lambda entry: entry.first_offset)
    return sorted(found, key=lambda entry: entry.first_offset)


def _check_ended_before(segments: SegmentList, unknown: Segment, first_offset: int, end_offset: int) -> None:
    """Raise Unreadable unless all transactions with records in the range end before the segment `unknown`."""
    open_producers: set[int] = set()
    for segment in segments.from_offset(first_offset):
        if segment.base_offset >= end_offset and not open_producers:
            return
        found = segment.locate(max(first_offset, segment.base_offset))
        if found is not None:
            for _, header in segment.walk(found[0], found[1].base_offset):
                if open_producers and segment.base_offset >= unknown.base_offset:
                    break
                if header.is_control:
                    open_producers.discard(header.producer_id)
                elif header.is_transactional and header.base_offset < end_offset:
                    open_producers.add(header.producer_id)
                if header.next_offset >= end_offset and not open_producers:
                    return
        if open_producers and segment.next_offset >= unknown.base_offset:
            raise Unreadable(unknown.txn_index.path, "the aborted transactions are unknown until the index is rebuilt")


def _largest_in(segment: Segment, log_start_offset: int) -> TimestampOffset | None:
    """Deleted batches are not searched, because damage among them is never repaired."""
    offset = segment.offset_of_max_timestamp
    best = segment.locate(offset) if offset >= log_start_offset else None
    if best is not None:
        position, header = best
        if header.base_offset >= log_start_offset and header.latest_timestamp == segment.max_timestamp:
            return _largest_of_batch(segment, position, header, log_start_offset)
    first = segment.locate(max(log_start_offset, segment.base_offset))
    if first is None:
        return None
    # The timestamp in the header of the first batch may be that of a deleted record.
    later = segment.walk(first[0] + first[1].size, first[1].next_offset)
    best = max(later, key=lambda each: each[1].latest_timestamp, default=None)
    found = [_largest_of_batch(segment, *each, log_start_offset) for each in (first, best) if each is not None]
    return max([each for each in found if each is not None], key=_rank, default=None)


def _largest_of_batch(segment: Segment, position: int, header: BatchHeader, offset_min: int) -> TimestampOffset | None:
    if header.timestamp_type is TimestampType.LOG_APPEND_TIME:
        return TimestampOffset(max(header.base_offset, offset_min), header.max_timestamp)
    records = _readable_records(segment, position, header)
    if not records:
        return TimestampOffset(header.last_offset, header.latest_timestamp)
    # Use the records' timestamps. In an imported log, the header's value may be the producer's, unchecked.
    newest = max([each for each in records if each.offset >= offset_min], key=lambda each: each.timestamp, default=None)
    return None if newest is None else TimestampOffset(newest.offset, newest.timestamp)


def _readable_records(segment: Segment, position: int, header: BatchHeader) -> list[Record]:
    """Return the batch's records, or an empty list: a batch can have a valid checksum and undecodable records."""
    try:
        return records_at(segment, position, header)
    except KafkaError:
        return []


def records_at(segment: Segment, position: int, header: BatchHeader) -> list[Record]:
    """Return the records of the batch at `position`.

    Raises LogCorrupt if the batch is damaged, and KafkaError if it is intact but its records cannot be decoded.
    """
    data = segment.file.pread(header.size, position)
    if len(data) != header.size or not checksum_matches(data, header):
        raise LogCorrupt(segment.file.path, position, header.base_offset, "the batch is corrupt")
    return decode_records(data, header)


def end_of_older_batches(segments: SegmentList, timestamp: int, offset: int) -> int:
    """Return where a segment with `offset` could have ended, so that its largest timestamp is below `timestamp`.

    Return `offset` if that is nowhere, or is unknown.
    """
    segment = segments.floor(offset)
    if segment.damage or not NO_TIMESTAMP < segment.load_first_timestamp() < timestamp:
        return offset
    newer = next(segment.batches_since(timestamp, offset), None)
    return offset if newer is None else max(offset, newer[1].base_offset)


def offset_of_last_bytes(segments: SegmentList, size_bytes: int) -> int:
    """Return the highest base offset of a batch from which on the log has at least `size_bytes`, or 0."""
    excess = sum(each.size for each in segments) - size_bytes
    for segment in segments:
        if 0 < excess < segment.size and not segment.damage:
            return _batch_at(segment, excess)
        excess -= segment.size
    return 0


def _batch_at(segment: Segment, position: int) -> int:
    """Return the base offset of the batch that has the byte at `position`."""

    def end_of(offset: int) -> int:
        found = segment.locate(offset)
        return segment.size if found is None else found[0] + found[1].size

    return segment.base_offset + bisect_right(range(segment.base_offset, segment.next_offset), position, key=end_of)
