"""Encode and decode messages without headers: request and response bodies, and data embedded in bytes fields.

Each message is offered to the C codec first (`layouts`), and goes to the generated Python if that declines. `headers`
adds the request and response headers, and `frames` finds the frame boundaries.
"""

import sys
from collections.abc import Iterator
from functools import cache
from typing import Final, TypeVar

from cluster.seams import Buffer
from cluster.wire.decoder import (
    REQUEST_ELEMENTS_MAX,
    compile_decoder,
    compile_stepwise_decoder,
)
from cluster.wire.encoder import compile_encoder, compile_stepwise_encoder
from cluster.wire.layouts import c_codec
from cluster.wire.primitives import DecodeError
from cluster.wire.schema import Data, Message, Records

MessageT = TypeVar("MessageT", bound=Message)
DataT = TypeVar("DataT", bound=Data)

# These caches are bounded, because only supported versions are added.
_decoder: Final = cache(compile_decoder)
_encoder: Final = cache(compile_encoder)
_stepwise_decoder: Final = cache(compile_stepwise_decoder)
_stepwise_encoder: Final = cache(compile_stepwise_encoder)


def decode_message(cls: type[MessageT], version: int, buffer: Buffer, position: int = 0) -> MessageT:
    """Decode the message that fills `buffer` from `position` to its end.

    Records fields are views of `buffer`; all other fields are copied. Raises only DecodeError: for malformed data,
    trailing bytes or an unsupported version.
    """
    message, end = read_message(cls, version, buffer, position)
    if end != len(buffer):
        label, rest = f"{cls.__name__} v{version}", len(buffer) - end
        raise DecodeError(label, "", min(end, len(buffer)), f"{rest} bytes too many" if rest > 0 else "truncated")
    return message


def read_message(cls: type[MessageT], version: int, buffer: Buffer, position: int) -> tuple[MessageT, int]:
    """Return the message at `position` and its end position, which exceeds the buffer's size if it is truncated.

    Raises DecodeError.
    """
    if version not in cls.versions:
        raise DecodeError(cls.__name__, "", position, f"there is no version {version}")
    decoded = c_codec(cls, version).decode(buffer, position, REQUEST_ELEMENTS_MAX)
    return decoded or _decoder(cls, version)(buffer, position)


def read_message_in_steps(
    cls: type[MessageT], version: int, buffer: Buffer, position: int, step: int
) -> Iterator[tuple[MessageT, int] | None]:
    """Like `read_message` for a supported `version`. Yields None after each `step` array elements, then the result."""
    return _stepwise_decoder(cls, version)(buffer, position, step)


def write_message(message: Message, version: int) -> tuple[list[Buffer], int]:
    """Return the encoding of `message` as buffers, and their total size. Large records are buffers of their own.

    `version` must be supported; fields that it lacks are omitted. Raises EncodeError for a value that does not fit its
    field.
    """
    encoded = c_codec(type(message), version).encode(message, sys.maxsize)
    if encoded is not None:
        return encoded
    parts: list[Buffer] = []
    buffers: list[Buffer] = []
    _encoder(type(message), version)(message, parts, buffers)
    return _joined(parts, buffers)


def write_message_in_steps(message: Message, version: int, step: int) -> Iterator[tuple[list[Buffer], int] | None]:
    """Like `write_message`. Yields None after each `step` array elements, then the result."""
    parts: list[Buffer] = []
    buffers: list[Buffer] = []
    for _ in _stepwise_encoder(type(message), version)(message, parts, buffers, step):
        buffers.append(b"".join(parts))
        parts.clear()
        yield None
    yield _joined(parts, buffers)


def _joined(parts: list[Buffer], buffers: list[Buffer]) -> tuple[list[Buffer], int]:
    """Move the remaining `parts` to `buffers`, and ensure that there is a first buffer for a header."""
    if parts or not buffers:
        buffers.append(b"".join(parts))
    return buffers, sum(map(len, buffers))


def encode_message(message: Message, version: int) -> bytes:
    """Encode `message` into a single bytes object. Raises EncodeError."""
    return b"".join(write_message(message, version)[0])


def records_view(records: Records | None) -> memoryview | None:
    """Return a records field as a single view. For a decoded message, no bytes are copied."""
    if records is None or isinstance(records, memoryview):
        return records
    return memoryview(records if isinstance(records, Buffer) else b"".join(records))


def encode_versioned(message: Data, version: int) -> bytes:
    """Encode `message`, prefixed with its version as an int16. Raises EncodeError."""
    return version.to_bytes(2, "big") + encode_message(message, version)


def decode_versioned(cls: type[DataT], buffer: Buffer, *, newer: bool = False) -> DataT:
    """Decode the output of `encode_versioned`. Raises DecodeError.

    With `newer`, an unknown higher version is read as the highest known one and trailing bytes are ignored, as the
    consumer protocol requires.
    """
    version = peek_version(buffer)
    if newer:
        return _read_prefix(cls, min(version, cls.versions[-1]), buffer)[0]
    return decode_message(cls, version, buffer, 2)


def split_versioned(cls: type[DataT], buffer: Buffer) -> tuple[DataT, bytes]:
    """Decode the output of `encode_versioned`, and also return the bytes that follow. Raises DecodeError."""
    message, end = _read_prefix(cls, peek_version(buffer), buffer)
    return message, bytes(buffer[end:])


def peek_version(buffer: Buffer) -> int:
    """Return the int16 version at the start of `buffer`. Raises DecodeError."""
    if len(buffer) < 2:
        raise DecodeError("version", "", 0, "truncated")
    return int.from_bytes(buffer[:2], "big", signed=True)


def _read_prefix(cls: type[DataT], version: int, buffer: Buffer) -> tuple[DataT, int]:
    """Decode the message after the version prefix, and return it with its end. Raises DecodeError."""
    message, end = read_message(cls, version, buffer, 2)
    if end > len(buffer):
        raise DecodeError(f"{cls.__name__} v{version}", "", len(buffer), "truncated")
    return message, end
