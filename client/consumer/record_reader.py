"""A fast single-pass decoder from a record batch to `ConsumerRecord`s. This is the consumer's hot path.

If the data looks malformed, `cluster.records` decodes it again and raises a descriptive error. No I/O.
"""

from typing import Final, NamedTuple

from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.records.batch import BatchHeader, TimestampType
from cluster.records.record import DECOMPRESSED_SIZE_MAX, Headers, decode_records, records_payload
from cluster.records.varint import decode_varint
from cluster.seams import Buffer

#: The varint of -1, which stands for null.
_NULL: Final = 1
_NO_HEADERS: Final[Headers] = ()
#: The decoded value of each single-byte zigzag varint.
_SHORT: Final = tuple((byte >> 1) ^ -(byte & 1) for byte in range(0x80))


class ConsumerRecord(NamedTuple):
    """A consumed record. `key` and `value` are None if the producer sent null."""

    topic: str
    partition: int
    offset: int
    #: Milliseconds since the Unix epoch, -1 for none.
    timestamp: int
    timestamp_type: TimestampType
    key: bytes | None
    value: bytes | None
    headers: Headers
    #: The epoch of the leader that appended the record, or -1 if unknown.
    leader_epoch: int


def read_records(partition: TopicPartition, buffer: Buffer, header: BatchHeader, position: int) -> list[ConsumerRecord]:
    """Decode the batch at `position` in `buffer`. The caller is responsible for verifying its checksum.

    Raises the same KafkaError as `decode_records`.
    """
    payload = bytes(records_payload(buffer, header, position, DECOMPRESSED_SIZE_MAX))
    try:
        records = _read(partition, payload, header)
    except (IndexError, KafkaError):
        records = None
    if records is None:
        return _read_slowly(partition, buffer, header, position)
    return records


def _read(partition: TopicPartition, payload: bytes, header: BatchHeader) -> list[ConsumerRecord] | None:
    """Decode a payload. If it is malformed, return None or raise IndexError or KafkaError.

    Most varints have one or two bytes. These are decoded inline, because a function call would dominate the cost.
    """
    topic, number = partition
    base_offset, base_timestamp = header.base_offset, header.base_timestamp
    kind, epoch = header.timestamp_type, header.leader_epoch
    append_time = header.max_timestamp if kind is TimestampType.LOG_APPEND_TIME else None
    make, size, at = tuple.__new__, len(payload), 0
    records: list[ConsumerRecord] = []
    add = records.append
    for _ in range(header.record_count):
        # A negative length puts `end` before the record's start, so the check of `end` below fails.
        first = payload[at]
        if first < 0x80:
            at += 1
            end = at + _SHORT[first]
        elif (second := payload[at + 1]) < 0x80:
            at += 2
            zigzag = first & 0x7F | second << 7
            end = at + ((zigzag >> 1) ^ -(zigzag & 1))
        else:
            length, at = decode_varint(payload, at)
            end = at + length
        # Skip the attributes byte, which is unused.
        first = payload[at + 1]
        if first < 0x80:
            timestamp = base_timestamp + _SHORT[first]
            at += 2
        else:
            delta, at = decode_varint(payload, at + 1)
            timestamp = base_timestamp + delta
        first = payload[at]
        if first < 0x80:
            offset = base_offset + _SHORT[first]
            at += 1
        elif (second := payload[at + 1]) < 0x80:
            zigzag = first & 0x7F | second << 7
            offset = base_offset + ((zigzag >> 1) ^ -(zigzag & 1))
            at += 2
        else:
            delta, at = decode_varint(payload, at)
            offset = base_offset + delta
        key, at = _field(payload, at) if payload[at] != _NULL else (None, at + 1)
        first = payload[at]
        value: bytes | None = None
        if first == _NULL:
            at += 1
        elif first & 1:
            return None
        else:
            if first < 0x80:
                start = at + 1
                at = start + (first >> 1)
            elif (second := payload[at + 1]) < 0x80:
                start = at + 2
                at = start + ((first & 0x7F | second << 7) >> 1)
            else:
                length, start = decode_varint(payload, at)
                at = start + length
            value = payload[start:at]
        headers, at = _headers(payload, at) if payload[at] else (_NO_HEADERS, at + 1)
        if at != end:
            return None
        when = timestamp if append_time is None else append_time
        add(make(ConsumerRecord, (topic, number, offset, when, kind, key, value, headers, epoch)))
    return records if at == size else None


def _field(payload: bytes, at: int) -> tuple[bytes | None, int]:
    first = payload[at]
    if first < 0x80:
        length, at = (first >> 1) ^ -(first & 1), at + 1
    elif (second := payload[at + 1]) < 0x80:
        zigzag = first & 0x7F | second << 7
        length, at = (zigzag >> 1) ^ -(zigzag & 1), at + 2
    else:
        length, at = decode_varint(payload, at)
    if length < 0:
        return None, at
    end = at + length
    # A slice past the end is silently truncated. The caller's length checks detect that.
    return payload[at:end], end


def _headers(payload: bytes, at: int) -> tuple[Headers, int]:
    count, at = decode_varint(payload, at)
    if not 0 <= 2 * count <= len(payload) - at:
        raise IndexError(count)
    headers = []
    for _ in range(count):
        name, at = _field(payload, at)
        if name is None:
            raise IndexError(at)
        value, at = _field(payload, at)
        # Replace invalid UTF-8, as other clients do, so that a header name cannot make a record unreadable.
        headers.append((name.decode("utf-8", "replace"), value))
    return tuple(headers), at


def _read_slowly(partition: TopicPartition, buffer: Buffer, header: BatchHeader, position: int) -> list[ConsumerRecord]:
    return [
        ConsumerRecord(
            partition.topic,
            partition.partition,
            record.offset,
            record.timestamp,
            header.timestamp_type,
            record.key,
            record.value,
            record.headers,
            header.leader_epoch,
        )
        for record in decode_records(buffer, header, position)
    ]
