"""Reads the keys of a batch's records, and builds a batch from the records that compaction keeps. No I/O.

The new batch keeps base offset, last offset, producer id, epoch and sequence, so that offsets and producer state do not
change. Lengths are checked before use. Source: KIP-534 (delete horizon).
"""

from collections.abc import Iterator
from typing import Final, NamedTuple

from cluster.errors import ErrorCode, KafkaError
from cluster.records import batch
from cluster.records.batch import BatchHeader, TimestampType
from cluster.records.compression import CompressionType, compress
from cluster.records.record import assemble
from cluster.records.varint import decode_varint, encode_varint
from cluster.seams import Buffer

#: The attributes that an empty batch keeps.
_KEPT_ATTRIBUTES: Final = batch.LOG_APPEND_TIME_BIT | batch.TRANSACTIONAL_BIT | batch.CONTROL_BIT


class KeyedRecord(NamedTuple):
    """One record at `payload[start:end]`, including its length prefix."""

    start: int
    #: The position after the timestamp delta. The bytes from here on do not depend on the batch's base timestamp.
    rest: int
    end: int
    timestamp_delta: int
    offset_delta: int
    #: None for a record without a key.
    key: bytes | None
    has_value: bool


class KeptRecords(NamedTuple):
    """The records of a batch that compaction keeps, unchanged and back to back."""

    payload: Buffer
    record_count: int
    has_tombstones: bool
    timestamp_delta_max: int


def iterate_keyed(payload: Buffer, record_count: int) -> Iterator[KeyedRecord]:
    """Yield the `record_count` records of a decompressed payload, without parsing their headers.

    Raises KafkaError(INVALID_RECORD) unless the payload is exactly that many records.
    """
    size = len(payload)
    if record_count < 0:
        raise _invalid(f"the record count is {record_count}")
    end = 0
    try:
        for _ in range(record_count):
            start = end
            length, at = decode_varint(payload, start)
            end = at + length
            if length < 0 or end > size:
                raise _invalid(f"invalid record length {length} at byte {start}")
            rest = at + 2
            if payload[at + 1] == payload[rest] == 0:
                # Fast path for the first record of a batch, which is often the only one.
                timestamp_delta = offset_delta = 0
                at = rest + 1
            else:
                timestamp_delta, rest = decode_varint(payload, at + 1)
                offset_delta, at = decode_varint(payload, rest)
            key_length, at = decode_varint(payload, at)
            key = None
            if key_length >= 0:
                key = bytes(payload[at : at + key_length])
                at += key_length
            value_length, at = decode_varint(payload, at)
            if not 0 <= offset_delta < 2**31:
                raise _invalid(f"the record at byte {start} has the offset delta {offset_delta}")
            if at > end:
                raise _invalid(f"the record at byte {start} ends too early")
            yield KeyedRecord(start, rest, end, timestamp_delta, offset_delta, key, value_length >= 0)
    except IndexError as error:
        raise _invalid(f"the record at byte {start} ends too early") from error
    if end != size:
        raise _invalid(f"{size - end} bytes after the last record")


def _invalid(reason: str) -> KafkaError:
    return KafkaError(ErrorCode.INVALID_RECORD, reason)


def empty_batch(header: BatchHeader) -> bytearray:
    """Return an empty batch that replaces the batch with `header`."""
    attributes = header.attributes & _KEPT_ATTRIBUTES
    return assemble(header._replace(attributes=attributes, base_timestamp=batch.NO_TIMESTAMP, record_count=0), b"")


def shrunk_batch(header: BatchHeader, kept: KeptRecords, delete_horizon: int) -> bytearray:
    """Return the batch with `header`, reduced to the records in `kept`, of which there must be at least one.

    `delete_horizon` is the time from which its tombstones or its marker may be removed, or -1 for none.
    """
    assert kept.record_count, "at least one record must be kept"
    records, max_timestamp = kept.payload, header.max_timestamp
    if header.timestamp_type is TimestampType.CREATE_TIME:
        max_timestamp = header.base_timestamp + kept.timestamp_delta_max
    changed = header._replace(max_timestamp=max_timestamp, record_count=kept.record_count)
    if delete_horizon >= 0:
        attributes = header.attributes | batch.DELETE_HORIZON_BIT
        changed = changed._replace(attributes=attributes, base_timestamp=delete_horizon)
        if delete_horizon != header.base_timestamp:
            records = _with_shifted_timestamps(kept, header.base_timestamp - delete_horizon)
    return assemble(changed, compress(CompressionType(header.compression), records))


def _with_shifted_timestamps(kept: KeptRecords, shift: int) -> bytearray:
    """Add `shift` to each timestamp delta, because the delete horizon replaces the base timestamp."""
    view, records = memoryview(kept.payload), bytearray()
    for record in iterate_keyed(kept.payload, kept.record_count):
        timestamp = encode_varint(record.timestamp_delta + shift)
        records += encode_varint(1 + len(timestamp) + record.end - record.rest)
        records.append(0)
        records += timestamp
        records += view[record.rest : record.end]
    return records
