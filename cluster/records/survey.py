"""Whether everybody can read the records of a batch, and what they have in common.

Owns one walk over a decompressed payload. Every produced batch goes through it, so it is made for speed: it looks at
the structure alone, never at keys, values or names of headers, and takes neighbours that are built alike together, as
those of one producer often are. Pure.
"""

from typing import Final, NamedTuple

from cluster.errors import ErrorCode, KafkaError
from cluster.records.record import RECORD_SIZE_MIN
from cluster.records.varint import decode_varint
from cluster.seams import Buffer

#: To look for a run of fewer records costs more than to take them one by one.
_RUN_MIN: Final = 8
#: Records that are taken one by one after a run that was shorter.
_PAUSE: Final = 32
#: Records among which a run is looked for; four times as many after each that held them all.
_REACH: Final = 64

#: The bits of a number's first byte that say that another byte follows, and that it is negative.
_LONG_OR_NEGATIVE: Final = 0x81
_TWO_BYTES_END: Final = 1 << 14
_DELTA_MAX: Final = (1 << 63) - 1
#: The lowest bytes of positive numbers: where no other byte follows, and where one does.
_LOWEST: Final = (bytes(range(0, 0x80, 2)), bytes(range(0x80, 0x100, 2)))
#: By such a byte: all of its kind that are not above it.
_NOT_ABOVE: Final = tuple(bytes(range(byte & 0x80, byte + 1, 2)) for byte in range(0x100))

#: From one multiple of it to the next, no more than the two lowest bytes of an offset delta change.
_BLOCK: Final = 1 << 13
#: The first and the second byte of the offset deltas of a block.
_FIRST_BYTES: Final = _LOWEST[1] * (_BLOCK // 64)
_SECOND_BYTES: Final = bytes(number >> 6 for number in range(_BLOCK))
#: By the number of bytes that the deltas have: where these end, and what those bytes are that change.
_OFFSET_BYTES: Final = {
    1: (64, (_LOWEST[0],)),
    2: (_BLOCK, (_FIRST_BYTES, _SECOND_BYTES)),
    3: (_BLOCK, (_FIRST_BYTES, bytes(byte | 0x80 for byte in _SECOND_BYTES))),
}


class Survey(NamedTuple):
    """The records of one batch, taken together. Deltas are those of their timestamps, in milliseconds."""

    #: No record has a smaller one.
    timestamp_delta_min: int
    #: The largest there is.
    timestamp_delta_max: int
    all_keyed: bool


def survey_records(payload: Buffer, record_count: int) -> Survey:
    """Look at each of the `record_count` records of a decompressed payload.

    Raises KafkaError(INVALID_RECORD) when it is not exactly that many well-formed records with the offset deltas 0, 1,
    2 and so on.
    """
    size = len(payload)
    if not 0 < record_count * RECORD_SIZE_MIN <= size:
        raise _invalid(f"{record_count} records in {size} bytes")
    # The copy pays: bytes are read faster than a view, and five times as fast by compiled code.
    data = bytes(payload)
    lowest, highest = _DELTA_MAX, -_DELTA_MAX
    all_keyed = True
    position = index = last_size = search_from = 0
    reach = _REACH
    try:
        while index < record_count:
            # Each number is read in place: most have one or two bytes, and a call costs more than all the rest. The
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
                    number, offset_at = _long_number(data, timestamp_at)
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
                raise _invalid(f"the offset delta of record {index} is another")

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
                raise _invalid(f"record {index} says that it ends at byte {end}, and ends at {position}")
            index += 1
            record_size = end - start
            if record_size != last_size or index < search_from or delta < 0 or position != headers_at + 1:
                last_size = record_size
                continue

            # Two neighbours of one size: how many more are there that differ in nothing but their content, their offset
            # and the lowest byte of their timestamp?
            block, changing = _OFFSET_BYTES.get(key_at - offset_at, (1, ()))
            first = index % block
            run = min(record_count - index, -index % block, (size - end) // record_size, reach)
            if run < _RUN_MIN:
                continue
            wanted = run
            times = data[timestamp_at + record_size : end + run * record_size : record_size]
            if times.translate(None, _LOWEST[data[timestamp_at] >> 7]):
                run -= len(times.lstrip(_LOWEST[data[timestamp_at] >> 7]))
            for at in (
                *range(timestamp_at + 1, offset_at),
                *range(start, timestamp_at - 1),
                *range(offset_at + len(changing), key_from),
                *range(value_at, value_from),
                headers_at,
            ):
                column = data[at + record_size : end + run * record_size : record_size]
                if column.count(data[at]) != run:
                    run -= len(column.lstrip(data[at : at + 1]))
            for at, expected in enumerate(changing, offset_at):
                column = data[at + record_size : end + run * record_size : record_size]
                if column != expected[first : first + run]:
                    run = 0  # one by one, to say which is wrong
            reach = 4 * reach if run == wanted else _REACH
            if run < _RUN_MIN:
                search_from = index + _PAUSE
            if run:
                # Mostly the last one is the latest.
                latest = max(data[timestamp_at], times[run - 1])
                later = times[:run].translate(None, _NOT_ABOVE[latest])
                latest = max(later, default=latest)
                highest = max(highest, delta + (latest - data[timestamp_at] >> 1))
                lowest = min(lowest, delta - ((data[timestamp_at] & 0x7F) >> 1))
                index += run
                position += run * record_size
    except (IndexError, OverflowError) as error:  # Compiled code raises the second for a huge position.
        raise _invalid(f"record {index} ends too early") from error
    if position != size:
        raise _invalid(f"{size - position} bytes behind the last record")
    return Survey(lowest, highest, all_keyed)


def _long_number(data: bytes, position: int) -> tuple[int, int]:
    """(the number at `position`, with its sign as the lowest bit; the position behind it)."""
    value, position = decode_varint(data, position)
    return value << 1 ^ value >> 63, position


def _skip_headers(data: bytes, position: int, end: int) -> int:
    """The position behind the headers, whose number stands at `position`."""
    number = data[position]
    count, position = decode_varint(data, position) if number & _LONG_OR_NEGATIVE else (number >> 1, position + 1)
    # Two bytes are the least that a header takes.
    if not 0 <= 2 * count <= end - position:
        raise _invalid(f"{count} headers in {end - position} bytes")
    for _ in range(count):
        number = data[position]
        length, position = decode_varint(data, position) if number & _LONG_OR_NEGATIVE else (number >> 1, position + 1)
        if length < 0:
            raise _invalid(f"a header with a null key before byte {position}")
        position += length
        number = data[position]
        length, position = decode_varint(data, position) if number & _LONG_OR_NEGATIVE else (number >> 1, position + 1)
        if length > 0:
            position += length
    return position


def _invalid(reason: str) -> KafkaError:
    return KafkaError(ErrorCode.INVALID_RECORD, reason)
