"""Parse, verify and update the 61-byte header of a record batch (magic 2).

Records are not decoded, and the buffer is never copied. Every replica parses every batch, so `_batch.c` has faster
versions of three functions. Source: KIP-98; the record batch section of the protocol guide.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field, fields
from enum import IntEnum
from operator import attrgetter
from struct import Struct
from typing import Final, TypeAlias

from cluster.errors import ErrorCode, KafkaError
from cluster.records.checksum import crc32c
from cluster.seams import Buffer

#: base offset, batch length, leader epoch, magic, crc, attributes, last offset delta, base timestamp, max timestamp,
#: producer id, producer epoch, base sequence, record count.
HEADER: Final = Struct(">qiibIhiqqqhii")
#: The same up to the last offset delta.
HEADER_PREFIX: Final = Struct(">qiibIhi")
HEADER_SIZE: Final = 61
#: Size of the base offset and length fields, which `batch_length` does not include.
LOG_OVERHEAD: Final = 12
#: `batch_length` of a batch without records.
BATCH_LENGTH_MIN: Final = HEADER_SIZE - LOG_OVERHEAD
#: The checksum covers everything from here to the end of the batch.
CRC_START: Final = 21
MAGIC: Final = 2

NO_TIMESTAMP: Final = -1
NO_PRODUCER_ID: Final = -1
NO_PRODUCER_EPOCH: Final = -1
NO_SEQUENCE: Final = -1
NO_LEADER_EPOCH: Final = -1

COMPRESSION_MASK: Final = 0x07
LOG_APPEND_TIME_BIT: Final = 0x08
TRANSACTIONAL_BIT: Final = 0x10
CONTROL_BIT: Final = 0x20
DELETE_HORIZON_BIT: Final = 0x40

_BASE_OFFSET: Final = Struct(">q")
_LEADER_EPOCH: Final = Struct(">i")
_CRC: Final = Struct(">I")
_ATTRIBUTES: Final = Struct(">h")
_MAX_TIMESTAMP: Final = Struct(">q")
_LEADER_EPOCH_AT: Final = 12
_CRC_AT: Final = 17
_ATTRIBUTES_AT: Final = 21
_MAX_TIMESTAMP_AT: Final = 35
#: The position of the low byte of the attributes, which holds the compression type and the transactional bit.
FLAGS_AT: Final = 22


class TimestampType(IntEnum):
    """Whether the producer or the broker set the timestamps of a batch."""

    CREATE_TIME = 0
    LOG_APPEND_TIME = 1


@dataclass(slots=True)
class BatchHeader:
    """The header fields of one batch, in wire order. Last offsets and sequences are inclusive.

    It is used like a named tuple and never modified, but has slots, which are faster to read.
    """

    base_offset: int
    #: The size of the batch after this field.
    batch_length: int
    leader_epoch: int
    magic: int
    crc: int
    attributes: int
    last_offset_delta: int
    #: Milliseconds since the Unix epoch. Holds the delete horizon if that attribute is set.
    base_timestamp: int
    max_timestamp: int
    producer_id: int
    producer_epoch: int
    base_sequence: int
    record_count: int
    #: The size of the whole batch in bytes.
    size: int = field(init=False)
    #: The sequence of the last record; sequences wrap from 2^31 - 1 to 0.
    last_sequence: int = field(init=False)
    #: The largest record timestamp, or the base timestamp if the producer did not set `max_timestamp`. Leaders now
    #: correct `max_timestamp`, but older logs may contain batches in which it is -1.
    latest_timestamp: int = field(init=False)

    def __post_init__(self) -> None:
        self.size = self.batch_length + LOG_OVERHEAD
        has_sequence = self.base_sequence != NO_SEQUENCE
        self.last_sequence = (self.base_sequence + self.last_offset_delta) & 0x7FFFFFFF if has_sequence else NO_SEQUENCE
        has_maximum = self.max_timestamp != NO_TIMESTAMP or self.has_delete_horizon
        self.latest_timestamp = self.max_timestamp if has_maximum else self.base_timestamp

    def __iter__(self) -> Iterator[int]:
        """Yield the fields of `HEADER`."""
        return iter(_stored_values(self))

    def _replace(self, **changes: int) -> "BatchHeader":
        header = BatchHeader(*map(changes.pop, _STORED_FIELDS, self))
        assert not changes, f"a header stores none of {list(changes)}"
        return header

    @property
    def last_offset(self) -> int:
        return self.base_offset + self.last_offset_delta

    @property
    def next_offset(self) -> int:
        return self.base_offset + self.last_offset_delta + 1

    @property
    def compression(self) -> int:
        """The codec's number, 0 to 7; `CompressionType` knows 0 to 4."""
        return self.attributes & COMPRESSION_MASK

    @property
    def timestamp_type(self) -> TimestampType:
        if self.attributes & LOG_APPEND_TIME_BIT:
            return TimestampType.LOG_APPEND_TIME
        return TimestampType.CREATE_TIME

    @property
    def is_transactional(self) -> bool:
        return bool(self.attributes & TRANSACTIONAL_BIT)

    @property
    def is_control(self) -> bool:
        return bool(self.attributes & CONTROL_BIT)

    @property
    def has_delete_horizon(self) -> bool:
        return bool(self.attributes & DELETE_HORIZON_BIT)


_STORED_FIELDS: Final = tuple([each.name for each in fields(BatchHeader) if each.init])
_stored_values: Final = attrgetter(*_STORED_FIELDS)

#: (position in their buffer, header) of adjacent batches.
Batches: TypeAlias = list[tuple[int, BatchHeader]]


def unpack_header_in_python(buffer: Buffer, position: int) -> BatchHeader:
    """Return the header at `position`, which must lie in `buffer`. No field is checked."""
    return BatchHeader(*HEADER.unpack_from(buffer, position))


def intact_batches_in_python(buffer: Buffer, count_max: int) -> tuple[Batches, int]:
    """Return up to `count_max` batches from the start of `buffer`, and their size. Stop at one that is not intact."""
    batches: Batches = []
    position = 0
    while len(batches) < count_max and (remaining := len(buffer) - position) >= HEADER_SIZE:
        header = unpack_header_in_python(buffer, position)
        is_whole = header.magic == MAGIC and HEADER_SIZE <= header.size <= remaining
        if not (is_whole and checksum_matches(buffer, header, position)):
            break
        batches.append((position, header))
        position += header.size
    return batches, position


def skip_adjacent_in_python(buffer: Buffer, position: int, offset: int, end_offset: int, epoch: int) -> tuple[int, int]:
    """Return the position and the offset after the intact batches of `epoch` that go on from these without a gap.

    No such batch reaches `end_offset`.
    """
    view, size = memoryview(buffer), len(buffer)
    while position + HEADER_SIZE <= size:
        base_offset, length, leader_epoch, magic, crc, _, delta = HEADER_PREFIX.unpack_from(view, position)
        end = position + LOG_OVERHEAD + length
        is_in_place = base_offset == offset <= offset + delta < end_offset and leader_epoch == epoch
        is_whole = magic == MAGIC and length >= BATCH_LENGTH_MIN and end <= size
        if not (is_in_place and is_whole and crc32c(view[position + CRC_START : end]) == crc):
            break
        position, offset = end, offset + delta + 1
    return position, offset


try:
    from cluster.records._batch import bind_functions

    _fields = tuple(BatchHeader.__dataclass_fields__)
    unpack_header, intact_batches, skip_adjacent = bind_functions(BatchHeader, _fields, crc32c)
except ImportError:
    unpack_header, intact_batches = unpack_header_in_python, intact_batches_in_python
    skip_adjacent = skip_adjacent_in_python


def parse_header(buffer: Buffer, position: int = 0) -> BatchHeader:
    """Parse the header of the batch at `position`. The checksum and the records are not checked.

    Raises KafkaError: INVALID_RECORD for magic 0 or 1, and CORRUPT_MESSAGE for a truncated batch, an invalid length or
    an unknown magic.
    """
    remaining = len(buffer) - position
    if remaining < HEADER_SIZE:
        # Messages of the old formats can be shorter. Recognize them by their magic, which is always at byte 16.
        if remaining > 16 and buffer[position + 16] != MAGIC:
            raise _wrong_magic(position, buffer[position + 16])
        raise KafkaError(
            ErrorCode.CORRUPT_MESSAGE, f"{remaining} bytes at byte {position} are too few for a batch header"
        )
    header = unpack_header(buffer, position)
    if header.magic != MAGIC:
        raise _wrong_magic(position, header.magic)
    if not BATCH_LENGTH_MIN <= header.batch_length <= remaining - LOG_OVERHEAD:
        raise KafkaError(
            ErrorCode.CORRUPT_MESSAGE,
            f"the batch at byte {position} has length {header.batch_length}, "
            f"it must be from {BATCH_LENGTH_MIN} to {remaining - LOG_OVERHEAD}",
        )
    return header


def _wrong_magic(position: int, magic: int) -> KafkaError:
    code = ErrorCode.INVALID_RECORD if magic in (0, 1) else ErrorCode.CORRUPT_MESSAGE
    return KafkaError(code, f"the batch at byte {position} has magic {magic}, only 2 is accepted")


def iterate_batches(buffer: Buffer) -> Iterator[tuple[int, BatchHeader]]:
    """Yield (position, header) for each batch in `buffer`, which must contain only whole batches.

    Raises the errors of `parse_header`.
    """
    position = 0
    end = len(buffer)
    while position < end:
        header = parse_header(buffer, position)
        yield position, header
        position += header.size


def checksum_matches(buffer: Buffer, header: BatchHeader, position: int = 0) -> bool:
    """Return whether the CRC-32C of the complete batch at `position` matches its header."""
    view = buffer if isinstance(buffer, memoryview) else memoryview(buffer)
    return crc32c(view[position + CRC_START : position + header.size]) == header.crc


def records_of(buffer: Buffer, header: BatchHeader, position: int = 0) -> memoryview:
    """Return the records section of the batch at `position`, which may be compressed."""
    view = buffer if isinstance(buffer, memoryview) else memoryview(buffer)
    return view[position + HEADER_SIZE : position + header.size]


def stamp(buffer: bytearray | memoryview, base_offset: int, leader_epoch: int, position: int = 0) -> None:
    """Set base offset and leader epoch of the batch at `position` in place; both lie outside the checksum."""
    _BASE_OFFSET.pack_into(buffer, position, base_offset)
    _LEADER_EPOCH.pack_into(buffer, position + _LEADER_EPOCH_AT, leader_epoch)


def set_timestamp(
    buffer: bytearray | memoryview,
    header: BatchHeader,
    timestamp_type: TimestampType,
    max_timestamp: int,
    position: int = 0,
) -> None:
    """Set the timestamp type and maximum timestamp of a batch in place, and update its checksum.

    The base timestamp and the records are unchanged: with LogAppendTime, readers use the maximum for every record.
    """
    attributes = header.attributes & ~LOG_APPEND_TIME_BIT
    if timestamp_type is TimestampType.LOG_APPEND_TIME:
        attributes |= LOG_APPEND_TIME_BIT
    _ATTRIBUTES.pack_into(buffer, position + _ATTRIBUTES_AT, attributes)
    _MAX_TIMESTAMP.pack_into(buffer, position + _MAX_TIMESTAMP_AT, max_timestamp)
    seal(buffer, position, position + header.size)


def seal(buffer: bytearray | memoryview, start: int, end: int) -> None:
    """Compute and set the checksum of the batch in `buffer[start:end]`."""
    with memoryview(buffer) as view:
        _CRC.pack_into(buffer, start + _CRC_AT, crc32c(view[start + CRC_START : end]))
