"""Encode and decode messages without headers: request and response bodies, and data embedded in bytes fields.

The codec for each (message, version) is generated on first use and cached. `headers` adds the request and response
headers, and `frames` finds the frame boundaries.
"""

from collections.abc import Iterator
from typing import Final, TypeVar

from cluster.seams import Buffer
from cluster.wire.decoder import Decoder, StepwiseDecoder, compile_decoder, compile_stepwise_decoder
from cluster.wire.encoder import Encoder, StepwiseEncoder, compile_encoder, compile_stepwise_encoder
from cluster.wire.primitives import DecodeError
from cluster.wire.schema import Data, Message, Records

MessageT = TypeVar("MessageT", bound=Message)
DataT = TypeVar("DataT", bound=Data)

# These caches are bounded, because only supported versions are added.
_decoders: Final[dict[tuple[type[Message], int], Decoder]] = {}
_encoders: Final[dict[tuple[type[Message], int], Encoder]] = {}
_stepwise_decoders: Final[dict[tuple[type[Message], int], StepwiseDecoder]] = {}
_stepwise_encoders: Final[dict[tuple[type[Message], int], StepwiseEncoder]] = {}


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
    decoder = _decoders.get((cls, version))
    if decoder is None:
        if version not in cls.versions:
            raise DecodeError(cls.__name__, "", position, f"there is no version {version}")
        decoder = _decoders[cls, version] = compile_decoder(cls, version)
    return decoder(buffer, position)


def write_message(message: Message, version: int, parts: list[Buffer], buffers: list[Buffer]) -> None:
    """Append the encoding of `message` to `parts`. A large records field and everything before it move to `buffers`.

    The wire bytes are `buffers` followed by `parts`. `version` must be supported; fields that it lacks are omitted.
    Raises EncodeError for a value that does not fit its field.
    """
    key = (type(message), version)
    encoder = _encoders.get(key)
    if encoder is None:
        encoder = _encoders[key] = compile_encoder(*key)
    encoder(message, parts, buffers)


def read_message_in_steps(
    cls: type[MessageT], version: int, buffer: Buffer, position: int, step: int
) -> Iterator[tuple[MessageT, int] | None]:
    """Like `read_message` for a supported `version`. Yields None after each `step` array elements, then the result."""
    decoder = _stepwise_decoders.get((cls, version))
    if decoder is None:
        decoder = _stepwise_decoders[cls, version] = compile_stepwise_decoder(cls, version)
    return decoder(buffer, position, step)


def write_message_in_steps(
    message: Message, version: int, parts: list[Buffer], buffers: list[Buffer], step: int
) -> Iterator[None]:
    """Like `write_message`, but yields after each `step` array elements."""
    key = (type(message), version)
    encoder = _stepwise_encoders.get(key)
    if encoder is None:
        encoder = _stepwise_encoders[key] = compile_stepwise_encoder(*key)
    return encoder(message, parts, buffers, step)


def encode_message(message: Message, version: int) -> bytes:
    """Encode `message` into a single bytes object. Raises EncodeError."""
    parts: list[Buffer] = []
    buffers: list[Buffer] = []
    write_message(message, version, parts, buffers)
    return b"".join(buffers + parts)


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
        return _read_prefix(cls, min(version, cls.versions[-1]), buffer)
    return decode_message(cls, version, buffer, 2)


def peek_version(buffer: Buffer) -> int:
    """Return the int16 version at the start of `buffer`. Raises DecodeError."""
    if len(buffer) < 2:
        raise DecodeError("version", "", 0, "truncated")
    return int.from_bytes(buffer[:2], "big", signed=True)


def _read_prefix(cls: type[DataT], version: int, buffer: Buffer) -> DataT:
    """Decode the message after the version prefix, ignoring trailing bytes. Raises DecodeError."""
    message, end = read_message(cls, version, buffer, 2)
    if end > len(buffer):
        raise DecodeError(f"{cls.__name__} v{version}", "", len(buffer), "truncated")
    return message
