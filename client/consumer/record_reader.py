"""A fast single-pass decoder from a record batch to `ConsumerRecord`s. This is the consumer's hot path.

It is in C if that could be compiled. If the data looks malformed, `cluster.records` decodes it again and raises a
descriptive error. No I/O.
"""

from types import TracebackType
from typing import Final, Generic, NamedTuple, Self

from client.serializers import KeyT, ValueT
from cluster.config.values import ConfigError
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.records.batch import BatchHeader, TimestampType
from cluster.records.record import DECOMPRESSED_SIZE_MAX, HAS_C_CODEC, Headers, decode_records, records_payload
from cluster.records.varint import decode_varint
from cluster.seams import Buffer

if HAS_C_CODEC:
    from cluster.records._codec import read_payload

#: About so many bytes of records are decoded ahead of the application. A fetch's limits count compressed bytes.
DECODED_BYTES_MAX: Final = 8 * 2**20
#: The varint of -1, which stands for null.
_NULL: Final = 1
_NO_HEADERS: Final[Headers] = ()
#: The decoded value of each single-byte zigzag varint.
_ONE_BYTE_VARINTS: Final = tuple((byte >> 1) ^ -(byte & 1) for byte in range(0x80))
_NOT_TRACKED: Final = (
    "this record cannot be acknowledged: set acknowledgement.mode=explicit, and use the record that the consumer has "
    "returned instead of a copy"
)


class ConsumerRecord(NamedTuple, Generic[KeyT, ValueT]):
    """A consumed record. `key` and `value` are None if the producer sent null.

    With acknowledgement.mode=explicit, a record is a context manager, for `with` or `async with`. It is accepted when
    the block ends. If the block raises an exception, the record stays unacknowledged, and may be processed again.
    """

    topic: str
    partition: int
    offset: int
    #: Milliseconds since the Unix epoch, -1 for none.
    timestamp: int
    timestamp_type: TimestampType
    key: KeyT | None
    value: ValueT | None
    headers: Headers
    #: The epoch of the leader that appended the record, or -1 if unknown.
    leader_epoch: int

    @property
    def is_revoked(self) -> bool:
        """Whether the consumer has given up the partition, or the topic was recreated, since the record was returned.

        An acknowledgement then has no effect, so work that has not started can be dropped. Any thread may read it.
        Without acknowledgement.mode=explicit or `run`, records are not tracked, and it is always False.
        """
        return False

    def accept(self) -> None:
        """Acknowledge exactly this record. It does not wait, and any thread may call it.

        It has no effect if the partition was revoked, the consumer has gone back to this record, or the topic was
        recreated. Raises ConfigError without acknowledgement.mode=explicit.
        """
        raise ConfigError(_NOT_TRACKED)

    def __enter__(self) -> Self:
        raise ConfigError(_NOT_TRACKED)

    def __exit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        raise ConfigError(_NOT_TRACKED)

    async def __aenter__(self) -> Self:
        return self.__enter__()

    async def __aexit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.__exit__(exc_type, exc, traceback)


def read_records(partition: TopicPartition, buffer: Buffer, header: BatchHeader, position: int) -> list[ConsumerRecord]:
    """Decode the batch at `position` in `buffer`. The caller is responsible for verifying its checksum.

    Raises the same KafkaError as `decode_records`.
    """
    return read_records_and_size(partition, buffer, header, position)[0]


def read_records_and_size(
    partition: TopicPartition, buffer: Buffer, header: BatchHeader, position: int
) -> tuple[list[ConsumerRecord], int]:
    """Like `read_records`, but also return the size of the records after decompression."""
    payload = records_payload(buffer, header, position, DECOMPRESSED_SIZE_MAX)
    try:
        records = (read_in_c if HAS_C_CODEC else read_in_python)(partition, payload, header)
    except (IndexError, KafkaError):
        records = None
    if records is None:
        records = _read_slowly(partition, buffer, header, position)
    return records, len(payload)


def read_in_c(partition: TopicPartition, payload: Buffer, header: BatchHeader) -> list[ConsumerRecord] | None:
    """Decode a payload, or return None if it is malformed. Needs `HAS_C_CODEC`."""
    kind = header.timestamp_type
    template = ConsumerRecord(*partition, 0, header.max_timestamp, kind, b"", b"", (), header.leader_epoch)
    has_append_time = kind is TimestampType.LOG_APPEND_TIME
    return read_payload(
        payload, header.record_count, template, header.base_offset, header.base_timestamp, has_append_time
    )


def read_in_python(partition: TopicPartition, buffer: Buffer, header: BatchHeader) -> list[ConsumerRecord] | None:
    """Decode a payload. If it is malformed, return None or raise IndexError or KafkaError.

    Most varints have one or two bytes. These are decoded inline, because a function call would dominate the cost.
    """
    payload = bytes(buffer)
    topic, number = partition
    base_offset, base_timestamp = header.base_offset, header.base_timestamp
    timestamp_type, epoch = header.timestamp_type, header.leader_epoch
    append_time = header.max_timestamp if timestamp_type is TimestampType.LOG_APPEND_TIME else None
    new_record, size, pos = tuple.__new__, len(payload), 0
    records: list[ConsumerRecord] = []
    append = records.append
    for _ in range(header.record_count):
        # A negative length puts `end` before the record's start, so the check of `end` below fails.
        first = payload[pos]
        if first < 0x80:
            pos += 1
            end = pos + _ONE_BYTE_VARINTS[first]
        elif (second := payload[pos + 1]) < 0x80:
            pos += 2
            zigzag = first & 0x7F | second << 7
            end = pos + ((zigzag >> 1) ^ -(zigzag & 1))
        else:
            length, pos = decode_varint(payload, pos)
            end = pos + length
        # Skip the attributes byte, which is unused.
        first = payload[pos + 1]
        if first < 0x80:
            timestamp = base_timestamp + _ONE_BYTE_VARINTS[first]
            pos += 2
        else:
            delta, pos = decode_varint(payload, pos + 1)
            timestamp = base_timestamp + delta
        first = payload[pos]
        if first < 0x80:
            offset = base_offset + _ONE_BYTE_VARINTS[first]
            pos += 1
        elif (second := payload[pos + 1]) < 0x80:
            zigzag = first & 0x7F | second << 7
            offset = base_offset + ((zigzag >> 1) ^ -(zigzag & 1))
            pos += 2
        else:
            delta, pos = decode_varint(payload, pos)
            offset = base_offset + delta
        key, pos = _field(payload, pos) if payload[pos] != _NULL else (None, pos + 1)
        first = payload[pos]
        value: bytes | None = None
        if first == _NULL:
            pos += 1
        elif first & 1:
            return None
        else:
            if first < 0x80:
                start = pos + 1
                pos = start + (first >> 1)
            elif (second := payload[pos + 1]) < 0x80:
                start = pos + 2
                pos = start + ((first & 0x7F | second << 7) >> 1)
            else:
                length, start = decode_varint(payload, pos)
                pos = start + length
            value = payload[start:pos]
        headers, pos = _headers(payload, pos) if payload[pos] else (_NO_HEADERS, pos + 1)
        if pos != end:
            return None
        record_time = timestamp if append_time is None else append_time
        append(
            new_record(ConsumerRecord, (topic, number, offset, record_time, timestamp_type, key, value, headers, epoch))
        )
    return records if pos == size else None


def _field(payload: bytes, pos: int) -> tuple[bytes | None, int]:
    first = payload[pos]
    if first < 0x80:
        length, pos = (first >> 1) ^ -(first & 1), pos + 1
    elif (second := payload[pos + 1]) < 0x80:
        zigzag = first & 0x7F | second << 7
        length, pos = (zigzag >> 1) ^ -(zigzag & 1), pos + 2
    else:
        length, pos = decode_varint(payload, pos)
    if length < 0:
        return None, pos
    end = pos + length
    # A slice past the end is silently truncated. The caller's length checks detect that.
    return payload[pos:end], end


def _headers(payload: bytes, pos: int) -> tuple[Headers, int]:
    count, pos = decode_varint(payload, pos)
    if not 0 <= 2 * count <= len(payload) - pos:
        raise IndexError(count)
    headers = []
    for _ in range(count):
        name, pos = _field(payload, pos)
        if name is None:
            raise IndexError(pos)
        value, pos = _field(payload, pos)
        # Replace invalid UTF-8, as other clients do, so that a header name cannot make a record unreadable.
        headers.append((name.decode("utf-8", "replace"), value))
    return tuple(headers), pos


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
