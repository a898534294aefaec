"""Zigzag varints, as used in records. The request codec has its own, unsigned varints.

Source: KIP-98; the Protocol Buffers encoding of sint64.
"""

from typing import Final

from cluster.errors import ErrorCode, KafkaError
from cluster.seams import Buffer

#: The maximum encoded size of a 64-bit number.
VARINT_BYTES_MAX: Final = 10

#: Encodings of numbers below this are precomputed, because most lengths and deltas are small.
_COMMON_END: Final = 0x800
_COMMON: Final = tuple(
    bytes((value << 1,)) if value < 0x40 else bytes((value << 1 & 0x7F | 0x80, value >> 6))
    for value in range(_COMMON_END)
)


def encode_varint(value: int) -> bytes:
    """Encode a signed number, -2^63 <= value < 2^63."""
    if 0 <= value < _COMMON_END:
        return _COMMON[value]
    zigzag = (value << 1) ^ (value >> 63)
    out = bytearray()
    while zigzag >= 0x80:
        out.append(zigzag & 0x7F | 0x80)
        zigzag >>= 7
    out.append(zigzag)
    return bytes(out)


def decode_varint(buffer: Buffer, position: int) -> tuple[int, int]:
    """Return the varint at `position` and the position after it.

    Raises IndexError at the end of the buffer, and KafkaError(INVALID_RECORD) for a number of more than 64 bits.
    """
    byte = buffer[position]
    if byte < 0x80:
        return (byte >> 1) ^ -(byte & 1), position + 1
    zigzag = byte & 0x7F
    shift = 7
    for at in range(position + 1, position + VARINT_BYTES_MAX):
        byte = buffer[at]
        zigzag |= (byte & 0x7F) << shift
        if byte < 0x80:
            if zigzag >> 64:
                break
            return (zigzag >> 1) ^ -(zigzag & 1), at + 1
        shift += 7
    raise KafkaError(ErrorCode.INVALID_RECORD, f"the number at byte {position} has more than 64 bits")
