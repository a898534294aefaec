"""Decode the records of a batch and build batches, including the control records that end transactions.

Every length and count is checked against the available bytes before it is used. Source: KIP-82 (headers), KIP-98
(records, control records).
"""

from collections.abc import Iterable, Iterator, Sequence
from enum import IntEnum
from struct import Struct
from typing import Final, NamedTuple

from cluster.errors import ErrorCode, KafkaError
from cluster.records import batch
from cluster.records.batch import BatchHeader, TimestampType
from cluster.records.compression import CompressionType, compress, decompress
from cluster.records.varint import decode_varint, encode_varint
from cluster.seams import Buffer

try:
    from cluster.records._codec import append_record as append_in_c

    HAS_C_CODEC = True
except ImportError:
    HAS_C_CODEC = False

#: The default limit on the decompressed size of one batch.
DECOMPRESSED_SIZE_MAX: Final = 128 * 1024 * 1024
#: Length, attributes, two deltas, two lengths and the header count, each in one byte.
RECORD_SIZE_MIN: Final = 7

Headers = tuple[tuple[str, bytes | None], ...]
#: A `NewRecord`, or a plain tuple of its fields.
RecordFields = tuple[bytes | None, bytes | None, int, Headers]


class Record(NamedTuple):
    """One record of a log. `key` and `value` are None where the producer sent null."""

    offset: int
    #: Milliseconds since the Unix epoch. This is the append time if the batch uses LogAppendTime.
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: Headers = ()


class NewRecord(NamedTuple):
    """A record to be added to a batch."""

    key: bytes | None
    value: bytes | None
    #: Milliseconds since the Unix epoch, or -1 for none.
    timestamp: int
    headers: Headers = ()


class RecordShape(NamedTuple):
    """The fields of a record that validation needs, without its key and value."""

    offset_delta: int
    timestamp_delta: int
    has_key: bool


class ControlType(IntEnum):
    """The kinds of control records that end a transaction."""

    ABORT = 0
    COMMIT = 1


class EndTxnMarker(NamedTuple):
    """The content of a control record that ends a transaction."""

    control_type: ControlType
    coordinator_epoch: int


_CONTROL_KEY: Final = Struct(">hh")  # version, type
_END_TXN_VALUE: Final = Struct(">hi")  # version, coordinator epoch
_CONTROL_VERSION: Final = 0
#: The record of a marker as brokers write it. The three byte strings around its type and coordinator epoch are fixed:
#: its length, attributes, deltas, key length and version; its value's length and version; its header count.
_MARKER: Final = Struct(">7sh3si1s")
_MARKER_FRAME: Final = (b"\x20\0\0\0\x08\0\0", b"\x0c\0\0", b"\0")
_CONTROL_TYPES: Final = tuple(ControlType)
_NO_CRC: Final = 0
_NULL: Final = encode_varint(-1)
_NO_HEADERS: Final = encode_varint(0)


def records_payload(
    buffer: Buffer, header: BatchHeader, position: int = 0, size_bytes_max: int = DECOMPRESSED_SIZE_MAX
) -> Buffer:
    """Return the decompressed records section of the batch at `position`, which may be a view of `buffer`.

    Raises KafkaError: CORRUPT_MESSAGE for invalid data or an unknown codec, and RECORD_LIST_TOO_LARGE above
    `size_bytes_max`.
    """
    try:
        compression = CompressionType(header.compression)
    except ValueError as error:
        raise KafkaError(ErrorCode.CORRUPT_MESSAGE, f"unknown compression codec {header.compression}") from error
    payload = batch.records_of(buffer, header, position)
    return decompress(compression, payload, size_bytes_max)


def check_record_sizes(payload: Buffer, record_count: int, size_bytes_max: int) -> None:
    """Raise KafkaError(INVALID_RECORD) if a record of a decompressed payload is larger than `size_bytes_max`."""
    for start, end in _iterate_spans(payload, record_count):
        if end - start > size_bytes_max:
            raise _invalid(f"a record of {end - start} bytes exceeds max.decompressed.message.bytes={size_bytes_max}")


def iterate_shapes(payload: Buffer, record_count: int) -> Iterator[RecordShape]:
    """Yield a `RecordShape` for each of the `record_count` records in a decompressed payload.

    Raises KafkaError(INVALID_RECORD) if the payload does not consist of exactly that many records.
    """
    for start, end in _iterate_spans(payload, record_count):
        try:
            position = start + 1
            timestamp_delta, position = decode_varint(payload, position)
            offset_delta, position = decode_varint(payload, position)
            key_length, position = decode_varint(payload, position)
            position = _skip(position, key_length, end, "key")
            value_length, position = decode_varint(payload, position)
            position = _skip(position, value_length, end, "value")
            header_count, position = decode_varint(payload, position)
            if not 0 <= header_count <= end - position:
                raise _invalid(f"{header_count} headers do not fit in {end - position} bytes")
            for _ in range(header_count):
                name_length, position = decode_varint(payload, position)
                if name_length < 0:
                    raise _invalid(f"header with null key before byte {position}")
                position = _skip(position, name_length, end, "header key")
                header_value_length, position = decode_varint(payload, position)
                position = _skip(position, header_value_length, end, "header value")
        except IndexError as error:
            raise _invalid(f"the record at byte {start} ends too early") from error
        if position != end:
            raise _invalid(f"the record at byte {start} is {position - start} bytes long but declares {end - start}")
        yield RecordShape(offset_delta, timestamp_delta, key_length >= 0)


def decode_records(
    buffer: Buffer, header: BatchHeader, position: int = 0, size_bytes_max: int = DECOMPRESSED_SIZE_MAX
) -> list[Record]:
    """Decode the batch at `position`, whose checksum must have been verified. Keys and values are copied.

    Raises the errors of `records_payload`, and INVALID_RECORD if the payload does not match `record_count`.
    """
    payload = records_payload(buffer, header, position, size_bytes_max)
    append_time = header.max_timestamp if header.timestamp_type is TimestampType.LOG_APPEND_TIME else None
    records: list[Record] = []
    for start, end in _iterate_spans(payload, header.record_count):
        try:
            timestamp_delta, at = decode_varint(payload, start + 1)
            offset_delta, at = decode_varint(payload, at)
            key, at = _nullable_bytes(payload, at, end, "key")
            value, at = _nullable_bytes(payload, at, end, "value")
            headers: Headers = ()
            if payload[at] == 0:
                at += 1
            else:
                headers, at = _headers(payload, at, end)
        except IndexError as error:
            raise _invalid(f"the record at byte {start} ends too early") from error
        if at != end:
            raise _invalid(f"the record at byte {start} is {at - start} bytes long but declares {end - start}")
        timestamp = header.base_timestamp + timestamp_delta if append_time is None else append_time
        records.append(Record(header.base_offset + offset_delta, timestamp, key, value, headers))
    return records


def _iterate_spans(payload: Buffer, record_count: int) -> Iterator[tuple[int, int]]:
    """Yield (start, end) of each record's body, which follows its length prefix."""
    size = len(payload)
    if not 0 <= record_count * RECORD_SIZE_MIN <= size:
        raise _invalid(f"{record_count} records do not fit in {size} bytes")
    position = 0
    for _ in range(record_count):
        try:
            length, start = decode_varint(payload, position)
        except IndexError as error:
            raise _invalid(f"the payload ends inside the record at byte {position}") from error
        position = start + length
        if length < RECORD_SIZE_MIN - 1 or position > size:
            raise _invalid(f"the record at byte {start} declares {length} bytes, but {size - start} remain")
        yield start, position
    if position != size:
        raise _invalid(f"{size - position} bytes after the last record")


def _invalid(reason: str) -> KafkaError:
    return KafkaError(ErrorCode.INVALID_RECORD, reason)


def _skip(position: int, length: int, end: int, field: str) -> int:
    if length < 0:
        return position
    position += length
    if position > end:
        raise _invalid(f"{field} of {length} bytes overruns its record at byte {end}")
    return position


def _nullable_bytes(payload: Buffer, position: int, end: int, field: str) -> tuple[bytes | None, int]:
    length, start = decode_varint(payload, position)
    if length < 0:
        return None, start
    stop = _skip(start, length, end, field)
    return bytes(payload[start:stop]), stop


def _headers(payload: Buffer, position: int, end: int) -> tuple[Headers, int]:
    count, position = decode_varint(payload, position)
    # A header takes at least two bytes.
    if not 0 <= 2 * count <= end - position:
        raise _invalid(f"{count} headers do not fit in {end - position} bytes")
    headers = []
    for _ in range(count):
        name, position = _nullable_bytes(payload, position, end, "header key")
        if name is None:
            raise _invalid(f"header with null key before byte {position}")
        value, position = _nullable_bytes(payload, position, end, "header value")
        # Replace invalid UTF-8, as other clients do, so that a bad header key cannot make a record unreadable.
        headers.append((name.decode("utf-8", "replace"), value))
    return tuple(headers), position


class BatchBuilder:
    """Collects records into one batch of magic 2. Not reusable after `build`."""

    def __init__(
        self,
        *,
        compression: CompressionType = CompressionType.NONE,
        producer_id: int = batch.NO_PRODUCER_ID,
        producer_epoch: int = batch.NO_PRODUCER_EPOCH,
        base_sequence: int = batch.NO_SEQUENCE,
        transactional: bool = False,
        control: bool = False,
    ) -> None:
        self._attributes = int(compression)
        if transactional:
            self._attributes |= batch.TRANSACTIONAL_BIT
        if control:
            self._attributes |= batch.CONTROL_BIT
        self._compression = compression
        #: The id, the epoch and the base sequence.
        self.producer = (producer_id, producer_epoch, base_sequence)
        self.payload = bytearray()
        self.base_timestamp = batch.NO_TIMESTAMP
        self._max_timestamp = batch.NO_TIMESTAMP
        self.record_count = 0

    @property
    def size_bytes(self) -> int:
        """The current uncompressed size of the batch."""
        return batch.HEADER_SIZE + len(self.payload)

    def append(self, record: RecordFields) -> int:
        """Append a record, and return the new `size_bytes`. Its offset delta is its index in the batch."""
        key, value, timestamp, headers = record
        index = self.record_count
        base = self.base_timestamp if index else timestamp
        if not (HAS_C_CODEC and append_in_c(self.payload, timestamp - base, index, key, value, headers)):
            append_in_python(self.payload, timestamp - base, index, key, value, headers)
        self.base_timestamp = base
        if timestamp > self._max_timestamp:
            self._max_timestamp = timestamp
        self.record_count = index + 1
        return batch.HEADER_SIZE + len(self.payload)

    def on_payload_extended(self, record_count: int, max_timestamp: int) -> None:
        """The caller has appended records to `payload`, which now has `record_count`."""
        self.record_count = record_count
        self._max_timestamp = max(self._max_timestamp, max_timestamp)

    def build(self, base_offset: int = 0, leader_epoch: int = batch.NO_LEADER_EPOCH) -> bytearray:
        """Return the finished batch with its checksum. At least one record must have been appended."""
        assert self.record_count > 0, "a batch has at least one record"
        payload = compress(self._compression, self.payload) if self._compression else self.payload
        count = self.record_count
        header = batch.HEADER.pack(
            base_offset, batch.BATCH_LENGTH_MIN + len(payload), leader_epoch, batch.MAGIC, _NO_CRC, self._attributes,
            count - 1, self.base_timestamp, self._max_timestamp, *self.producer, count,
        )  # fmt: skip
        return _sealed(header, payload)


def append_in_python(
    payload: bytearray,
    timestamp_delta: int,
    offset_delta: int,
    key: bytes | None,
    value: bytes | None,
    headers: Headers,
) -> None:
    """Append one record to the payload of a batch. This is the reference for `_codec.c`."""
    # The first byte holds the record's attributes, which are unused.
    head = b"\0" + encode_varint(timestamp_delta) + encode_varint(offset_delta)
    head += _NULL if key is None else encode_varint(len(key)) + key
    head += _NULL if value is None else encode_varint(len(value))
    tail = _encode_headers(headers) if headers else _NO_HEADERS
    # The value may be large, so copy it only once.
    value = value or b""
    payload += encode_varint(len(head) + len(value) + len(tail)) + head
    payload += value
    payload += tail


def _encode_headers(headers: Headers) -> bytearray:
    out = bytearray(encode_varint(len(headers)))
    for name, value in headers:
        _append_nullable(out, name.encode())
        _append_nullable(out, value)
    return out


def _append_nullable(out: bytearray, value: bytes | None) -> None:
    if value is None:
        out += _NULL
    else:
        out += encode_varint(len(value))
        out += value


def build_empty_batch(base_offset: int, next_offset: int, leader_epoch: int) -> bytes:
    """Return a batch without records that stands for the offsets from `base_offset` to `next_offset` (exclusive)."""
    header = BatchHeader(
        base_offset=base_offset,
        batch_length=0,
        leader_epoch=leader_epoch,
        magic=batch.MAGIC,
        crc=0,
        attributes=0,
        last_offset_delta=next_offset - 1 - base_offset,
        base_timestamp=batch.NO_TIMESTAMP,
        max_timestamp=batch.NO_TIMESTAMP,
        producer_id=batch.NO_PRODUCER_ID,
        producer_epoch=batch.NO_PRODUCER_EPOCH,
        base_sequence=batch.NO_SEQUENCE,
        record_count=0,
    )
    return bytes(assemble(header, b""))


def assemble(header: BatchHeader, payload: Buffer) -> bytearray:
    """Build a batch from `header` and an already compressed `payload`, computing its length and checksum."""
    sized = header._replace(batch_length=batch.BATCH_LENGTH_MIN + len(payload))
    return _sealed(batch.HEADER.pack(*sized), payload)


def _sealed(header: bytes, payload: Buffer) -> bytearray:
    out = bytearray(header)
    out += payload
    batch.seal(out, 0, len(out))
    return out


def trim_batch(buffer: Buffer, header: BatchHeader, position: int, base_offset: int) -> bytearray:
    """Return the batch at `position` without its offsets below `base_offset`, which must lie within it.

    The other records keep their offsets, times and sequences. Raises the errors of `decode_records`.
    """
    shift = base_offset - header.base_offset
    assert 0 <= shift <= header.last_offset_delta
    payload = records_payload(buffer, header, position) if header.record_count else b""
    kept, timestamps = bytearray(), []
    shapes = iterate_shapes(payload, header.record_count)
    for shape, (start, end) in zip(shapes, _iterate_spans(payload, header.record_count), strict=True):
        if shape.offset_delta >= shift:
            _, offset_at = decode_varint(payload, start + 1)
            _, key_at = decode_varint(payload, offset_at)
            body = b"".join((payload[start:offset_at], encode_varint(shape.offset_delta - shift), payload[key_at:end]))
            kept += encode_varint(len(body)) + body
            timestamps.append(header.base_timestamp + shape.timestamp_delta)
    trimmed = header._replace(
        base_offset=base_offset, last_offset_delta=header.last_offset_delta - shift, record_count=len(timestamps)
    )
    if header.base_sequence != batch.NO_SEQUENCE:
        trimmed = trimmed._replace(base_sequence=header._replace(last_offset_delta=shift).last_sequence)
    if not timestamps:
        return assemble(trimmed._replace(attributes=header.attributes & ~batch.COMPRESSION_MASK), b"")
    if header.timestamp_type is TimestampType.CREATE_TIME:
        trimmed = trimmed._replace(max_timestamp=max(timestamps))
    return assemble(trimmed, compress(CompressionType(header.compression), kept))


def build_batch(
    records: Iterable[NewRecord],
    *,
    base_offset: int = 0,
    leader_epoch: int = batch.NO_LEADER_EPOCH,
    compression: CompressionType = CompressionType.NONE,
    producer_id: int = batch.NO_PRODUCER_ID,
    producer_epoch: int = batch.NO_PRODUCER_EPOCH,
    base_sequence: int = batch.NO_SEQUENCE,
    transactional: bool = False,
) -> bytearray:
    """Build a batch from `records`, which must not be empty."""
    builder = BatchBuilder(
        compression=compression,
        producer_id=producer_id,
        producer_epoch=producer_epoch,
        base_sequence=base_sequence,
        transactional=transactional,
    )
    for record in records:
        builder.append(record)
    return builder.build(base_offset, leader_epoch)


def build_end_txn_marker(
    marker: EndTxnMarker, *, producer_id: int, producer_epoch: int, timestamp: int, leader_epoch: int = 0
) -> bytearray:
    """Build the control batch that ends a producer's transaction. It occupies one offset."""
    builder = BatchBuilder(producer_id=producer_id, producer_epoch=producer_epoch, transactional=True, control=True)
    builder.append(
        NewRecord(
            key=_CONTROL_KEY.pack(_CONTROL_VERSION, marker.control_type),
            value=_END_TXN_VALUE.pack(_CONTROL_VERSION, marker.coordinator_epoch),
            timestamp=timestamp,
        )
    )
    return builder.build(leader_epoch=leader_epoch)


def read_end_txn_marker(buffer: Buffer, header: BatchHeader, position: int = 0) -> EndTxnMarker | None:
    """Decode the control batch at `position`, with the results and errors of `parse_end_txn_marker`.

    Every replica reads every marker, so the usual form is read without decoding a record.
    """
    if header.size == batch.HEADER_SIZE + _MARKER.size and header.record_count == 1 and not header.compression:
        start, kind, middle, coordinator_epoch, end = _MARKER.unpack_from(buffer, position + batch.HEADER_SIZE)
        if (start, middle, end) == _MARKER_FRAME and 0 <= kind < len(_CONTROL_TYPES):
            return EndTxnMarker(_CONTROL_TYPES[kind], coordinator_epoch)
    return parse_end_txn_marker(decode_records(buffer, header, position))


def parse_end_txn_marker(records: Sequence[Record]) -> EndTxnMarker | None:
    """Return the transaction marker in the records of a control batch, or None for another control type.

    Also returns None for an empty batch, which Kafka's compaction can leave behind. Raises KafkaError(INVALID_RECORD)
    unless there is exactly one well-formed control record.
    """
    if not records:
        return None
    if len(records) != 1 or records[0].key is None or len(records[0].key) < _CONTROL_KEY.size:
        raise _invalid("a control batch must have exactly one control record")
    _version, kind = _CONTROL_KEY.unpack_from(records[0].key)
    if kind not in (ControlType.ABORT, ControlType.COMMIT):
        return None
    value = records[0].value
    if value is None or len(value) < _END_TXN_VALUE.size:
        raise _invalid("the control record that ends a transaction lacks its coordinator epoch")
    _version, coordinator_epoch = _END_TXN_VALUE.unpack_from(value)
    return EndTxnMarker(ControlType(kind), coordinator_epoch)
