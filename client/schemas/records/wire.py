"""Confluent's wire format. No I/O.

A key or value is byte 0, the schema's id in 4 bytes, and the payload. Or the header `__key_schema_id` or
`__value_schema_id` holds that prefix, or byte 1 and the schema's GUID. For Protobuf the prefix ends with the path to
the message: a count and indexes, as zigzag varints. A single zero stands for the first message.
"""

from collections.abc import Sequence
from typing import Final
from uuid import UUID

from cluster.records.record import Headers

_ID_END: Final = 5
_GUID_END: Final = 17
_PATH_LENGTH_MAX: Final = 200


def id_prefix(schema_id: int) -> bytes:
    return b"\0" + schema_id.to_bytes(4, "big")


def split_id(data: bytes, field: str, headers: Headers) -> tuple[int | str, bytes] | None:
    """Return the schema's id or GUID and the bytes after it, or None if the key or value has neither."""
    for name, prefix in reversed(headers):
        if name == f"__{field}_schema_id" and prefix:
            if prefix[0] == 1 and len(prefix) >= _GUID_END:
                return str(UUID(bytes=prefix[1:_GUID_END])), prefix[_GUID_END:] + data
            data = prefix + data
            break
    if len(data) < _ID_END or data[0] != 0:
        return None
    schema_id = int.from_bytes(data[1:_ID_END], "big", signed=True)
    return (schema_id, data[_ID_END:]) if schema_id > 0 else None


def write_path(path: Sequence[int]) -> bytes:
    out = bytearray()
    for number in (0,) if list(path) == [0] else (len(path), *path):
        number <<= 1
        while number >= 0x80:
            out.append(number & 0x7F | 0x80)
            number >>= 7
        out.append(number)
    return bytes(out)


def split_path(data: bytes) -> tuple[tuple[int, ...], bytes]:
    """Return the path to a Protobuf message, and the payload. Raises ValueError."""
    count, position = _read_index(data, 0)
    if count > _PATH_LENGTH_MAX:
        raise ValueError(f"the path to the Protobuf message has more than {_PATH_LENGTH_MAX} steps")
    path = []
    for _ in range(count):
        index, position = _read_index(data, position)
        path.append(index)
    return tuple(path) or (0,), data[position:]


def _read_index(data: bytes, position: int) -> tuple[int, int]:
    number = 0
    for size, byte in enumerate(data[position : position + 5]):
        number |= (byte & 0x7F) << 7 * size
        if byte < 0x80:
            if number & 1:
                break
            return number >> 1, position + size + 1
    raise ValueError("the path to the Protobuf message is malformed")
