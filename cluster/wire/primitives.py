"""Helpers that the generated codecs call: varints, tag buffers and record payloads, plus the codec's exceptions.

Source: KIP-482 (unsigned varints, tag buffers), the protocol guide's primitive types.
"""

from collections.abc import Callable, Sequence
from struct import Struct
from types import TracebackType
from typing import Any, Final

from cluster.errors import PicklableError
from cluster.seams import Buffer

#: Kafka's own limit for an unsigned varint: five bytes.
_UVARINT_SHIFT_MAX: Final = 28
#: Record payloads up to this size are copied, because a separate buffer costs the transport as much as the copy.
RECORDS_COPIED_SIZE_MAX: Final = 1024
#: Packers are cached for arrays up to this length, which covers typical replica and partition lists.
_CACHED_LENGTH_MAX: Final = 32

#: One-byte varints.
UVARINT: Final = tuple(bytes((n,)) for n in range(128))


class DecodeError(PicklableError):
    """The bytes are not a valid message.

    `field` is the dotted path of the field that failed, or "" if no single field did. `offset` is the position of that
    field in the buffer.
    """

    def __init__(self, message: str, field: str, offset: int, reason: str) -> None:
        super().__init__(f"{message}: {field + ' ' if field else ''}at byte {offset}: {reason}")
        self.field = field
        self.offset = offset
        self.reason = reason


class EncodeError(ValueError):
    """A value does not fit its field: an unexpected None, an integer out of range, or a string that is too long."""


def decode_uvarint(buffer: Buffer, position: int) -> tuple[int, int]:
    """Return the unsigned varint at `position` and the position after it. Raises ValueError or IndexError."""
    result = shift = 0
    while True:
        byte = buffer[position]
        position += 1
        result |= (byte & 0x7F) << shift
        if byte < 0x80:
            return result, position
        shift += 7
        if shift > _UVARINT_SHIFT_MAX:
            raise ValueError("varint longer than 5 bytes")


def encode_uvarint(value: int) -> bytes:
    """Encode a non-negative `value` as an unsigned varint."""
    if value < 0x80:
        return UVARINT[value]
    if value < 0x4000:
        return bytes((value & 0x7F | 0x80, value >> 7))
    result = bytearray()
    while value > 0x7F:
        result.append(value & 0x7F | 0x80)
        value >>= 7
    result.append(value)
    return bytes(result)


def skip_tags(buffer: Buffer, position: int) -> int:
    """Return the position after the tag buffer at `position`. Raises ValueError or IndexError."""
    count, position = decode_uvarint(buffer, position)
    for _ in range(count):
        _tag, position = decode_uvarint(buffer, position)
        size, position = decode_uvarint(buffer, position)
        position += size
        if position > len(buffer):
            raise ValueError(f"a tagged field of {size} bytes runs over the end")
    return position


def encode_tags(tags: list[tuple[int, bytes]]) -> bytes:
    """Encode a tag buffer from (tag, payload) pairs, which must be sorted by tag."""
    parts = [encode_uvarint(len(tags))]
    for tag, payload in tags:
        parts += (encode_uvarint(tag), encode_uvarint(len(payload)), payload)
    return b"".join(parts)


def records_size(records: Buffer | Sequence[Buffer]) -> int:
    """Return the size in bytes of a records field, which may be one buffer or several."""
    return len(records) if isinstance(records, Buffer) else sum(map(len, records))


def put_records(records: Buffer | Sequence[Buffer], size: int, parts: list[Buffer], buffers: list[Buffer]) -> None:
    """Append `records` (`size` > 0 bytes) to the output. Large records go to `buffers` without being copied."""
    pieces: Sequence[Buffer] = (records,) if isinstance(records, Buffer) else records
    if size <= RECORDS_COPIED_SIZE_MAX:
        parts += pieces
        return
    buffers.append(b"".join(parts))
    parts.clear()
    buffers += pieces


class ArrayPackers(dict[int, Callable[..., bytes]]):
    """Maps n to a `pack` function for a fixed-size prefix followed by n integers."""

    def __init__(self, prefix: str, code: str) -> None:
        self._prefix, self._code = prefix, code

    def __missing__(self, count: int) -> Callable[..., bytes]:
        pack = Struct(f">{self._prefix}{count}{self._code}").pack
        if count <= _CACHED_LENGTH_MAX:
            self[count] = pack
        return pack


class ArrayUnpackers(dict[int, Callable[[Buffer, int], tuple[Any, ...]]]):
    """Maps n to an `unpack_from` function for n integers."""

    def __init__(self, code: str) -> None:
        self._code = code

    def __missing__(self, count: int) -> Callable[[Buffer, int], tuple[Any, ...]]:
        unpack = Struct(f">{count}{self._code}").unpack_from
        if count <= _CACHED_LENGTH_MAX:
            self[count] = unpack
        return unpack


def failing_field(failure: BaseException, fields: Sequence[str]) -> str:
    """Return the field at which a generated function failed, based on the line number in the traceback.

    `fields` holds the field path for each line of the function.
    """
    traceback: TracebackType | None = failure.__traceback__
    assert traceback is not None
    return fields[traceback.tb_lineno - 1]
