"""Validate the structure of the records in a batch, and summarize their timestamps and keys. No I/O.

Every produced batch is checked. The content of keys, values and headers is not examined. `_survey.c` is a much faster
version, used if it could be compiled. The Python version is the reference, and produces the error message when either
version rejects a payload.
"""

from typing import Final, NamedTuple

from cluster.errors import ErrorCode, KafkaError
from cluster.records.record import RECORD_SIZE_MIN
from cluster.records.varint import decode_varint
from cluster.seams import Buffer

try:
    from cluster.records._survey import walk as walk_in_c

    HAS_C_WALK = True
except ImportError:
    HAS_C_WALK = False

#: The continuation bit and the sign bit in the first byte of a varint.
_LONG_OR_NEGATIVE: Final = 0x81
_TWO_BYTES_END: Final = 1 << 14
_INT32_BYTES_MAX: Final = 5


class RecordsSummary(NamedTuple):
    """A summary of a batch's records: the range of timestamp deltas in ms, and whether every record has a key."""

    timestamp_delta_min: int
    timestamp_delta_max: int
    all_keyed: bool


def survey_records(payload: Buffer, record_count: int) -> RecordsSummary:
    """Validate and summarize the `record_count` records of a decompressed payload.

    Raises KafkaError(INVALID_RECORD) unless it consists of exactly that many well-formed records with the offset deltas
    0, 1, 2 and so on.
    """
    found = walk_in_c(payload, record_count) if HAS_C_WALK else None
    return walk_in_python(payload, record_count) if found is None else tuple.__new__(RecordsSummary, found)


def walk_in_python(payload: Buffer, record_count: int) -> RecordsSummary:
    """See `survey_records`."""
    size = len(payload)
    if not 0 < record_count * RECORD_SIZE_MIN <= size:
        raise _invalid(f"{record_count} records do not fit in {size} bytes")
    # Copy first, because indexing bytes is faster than indexing a memoryview.
    data = bytes(payload)
    lowest, highest = 1 << 63, -1 << 63
    all_keyed = True
    position = index = 0
    try:
        for index in range(record_count):
            # Varints are decoded inline: most have one or two bytes, and a function call would dominate the cost. The
            # lowest bit is the sign.
            start = position
            number = data[start]
            position = start + 1
            if number >= 0x80:
                number += (data[position] << 7) - 0x80
                position += 1
                if number >= _TWO_BYTES_END:
                    number, position = _long_number(data, start)
            if number & 1:
                raise _invalid(f"record {index} has a negative size")
            end = position + (number >> 1)

            timestamp_at = position + 1
            number = data[timestamp_at]
            offset_at = timestamp_at + 1
            if number >= 0x80:
                number += (data[offset_at] << 7) - 0x80
                offset_at += 1
                if number >= _TWO_BYTES_END:
                    number, offset_at = decode_varint(data, timestamp_at)
                    number = number << 1 ^ number >> 63
            delta = -(number + 1 >> 1) if number & 1 else number >> 1
            if delta > highest:
                highest = delta
            if delta < lowest:
                lowest = delta

            number = data[offset_at]
            key_at = offset_at + 1
            if number >= 0x80:
                number += (data[key_at] << 7) - 0x80
                key_at += 1
                if number >= _TWO_BYTES_END:
                    number, key_at = _long_number(data, offset_at)
            if number != index << 1:
                raise _invalid(f"the offset delta of record {index} is not {index}")

            number = data[key_at]
            key_from = key_at + 1
            if number >= 0x80:
                number += (data[key_from] << 7) - 0x80
                key_from += 1
                if number >= _TWO_BYTES_END:
                    number, key_from = _long_number(data, key_at)
            if number & 1:
                all_keyed = False
                value_at = key_from
            else:
                value_at = key_from + (number >> 1)

            number = data[value_at]
            value_from = value_at + 1
            if number >= 0x80:
                number += (data[value_from] << 7) - 0x80
                value_from += 1
                if number >= _TWO_BYTES_END:
                    number, value_from = _long_number(data, value_at)
            headers_at = value_from if number & 1 else value_from + (number >> 1)

            position = headers_at + 1 if data[headers_at] == 0 else _skip_headers(data, headers_at, end)
            if position != end:
                raise _invalid(f"record {index} declares its end at byte {end}, but ends at {position}")
    except IndexError as error:
        raise _invalid(f"record {index} ends too early") from error
    if position != size:
        raise _invalid(f"{size - position} bytes after the last record")
    return RecordsSummary(lowest, highest, all_keyed)


def _decode_int32(data: bytes, position: int) -> tuple[int, int]:
    """Decode any number but the timestamp delta. Java's clients cannot read past one of more than five bytes."""
    value, end = decode_varint(data, position)
    if end - position > _INT32_BYTES_MAX or not -1 << 31 <= value < 1 << 31:
        raise _invalid(f"the number at byte {position} has more than 32 bits")
    return value, end


def _long_number(data: bytes, position: int) -> tuple[int, int]:
    """Return the varint at `position`, still zigzag-encoded, and the position after it."""
    value, position = _decode_int32(data, position)
    return value << 1 ^ value >> 63, position


def _skip_headers(data: bytes, position: int, end: int) -> int:
    """Skip the record headers, whose count is at `position`, and return the position after them."""
    number = data[position]
    count, position = _decode_int32(data, position) if number & _LONG_OR_NEGATIVE else (number >> 1, position + 1)
    # A header takes at least two bytes.
    if not 0 <= 2 * count <= end - position:
        raise _invalid(f"{count} headers do not fit in {end - position} bytes")
    for _ in range(count):
        number = data[position]
        length, position = _decode_int32(data, position) if number & _LONG_OR_NEGATIVE else (number >> 1, position + 1)
        if length < 0:
            raise _invalid(f"a header with a null key before byte {position}")
        position += length
        number = data[position]
        length, position = _decode_int32(data, position) if number & _LONG_OR_NEGATIVE else (number >> 1, position + 1)
        if length > 0:
            position += length
    return position


def _invalid(reason: str) -> KafkaError:
    return KafkaError(ErrorCode.INVALID_RECORD, reason)
