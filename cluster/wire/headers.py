"""Encode requests and responses with their headers, and decode responses.

The decoding functions take a frame without its int32 size, and the encoding functions include the size. In flexible
versions, a request header has tagged fields after the client id (which is never compact), and a response header has
them after the correlation id, except in ApiVersions. Requests are decoded in `requests`, so that clients need not
import every API. Source: the protocol guide; KIP-482 (flexible headers), KIP-511 (ApiVersions).
"""

from collections.abc import Iterator
from struct import Struct
from typing import Any, Final, TypeVar

from cluster.errors import ErrorCode
from cluster.seams import Buffer
from cluster.wire.codec import decode_message, write_message, write_message_in_steps
from cluster.wire.messages.api_versions import API_VERSIONS
from cluster.wire.primitives import DecodeError, EncodeError, skip_tags
from cluster.wire.schema import Request, Response

ResponseT = TypeVar("ResponseT", bound=Response)

_SIZED_REQUEST: Final = Struct(">ihhih")
_SIZED_RESPONSE: Final = Struct(">ii")
_CORRELATION_ID: Final = Struct(">i")
_UNSUPPORTED_VERSION: Final = ErrorCode.UNSUPPORTED_VERSION.to_bytes(2, "big")
_SIZE_SIZE: Final = 4
_CLIENT_ID_LENGTH_MAX: Final = 0x7FFF


def encode_request(message: Request[Any], version: int, correlation_id: int, client_id: str | None) -> list[Buffer]:
    """Encode a request with its size and header, as buffers to send in order. Raises EncodeError."""
    name = b"" if client_id is None else client_id.encode()
    if len(name) > _CLIENT_ID_LENGTH_MAX:
        raise EncodeError(f"a client id of {len(name)} bytes is too long")
    tail = name + b"\0" if version in message.flexible else name
    parts: list[Buffer] = []
    buffers: list[Buffer] = []
    write_message(message, version, parts, buffers)
    _seal(parts, buffers)
    size = _SIZED_REQUEST.size - _SIZE_SIZE + len(tail) + sum(map(len, buffers))
    name_size = -1 if client_id is None else len(name)
    buffers[0] = _SIZED_REQUEST.pack(size, message.api.key, version, correlation_id, name_size) + tail + buffers[0]
    return buffers


def encode_response(message: Response, version: int, correlation_id: int) -> list[Buffer]:
    """Encode a response with its size and header, as buffers to send in order. Raises EncodeError.

    Records larger than a kilobyte are not copied, so they must not be modified until they are sent.
    """
    parts: list[Buffer] = []
    buffers: list[Buffer] = []
    write_message(message, version, parts, buffers)
    return _with_header(message, version, correlation_id, parts, buffers)


def begin_response(
    message: Response, version: int, correlation_id: int, step: int
) -> list[Buffer] | Iterator[list[Buffer] | None]:
    """Like `encode_response`, but stop after `step` array elements. Raises EncodeError, also when it is resumed.

    A longer response gives an iterator, which encodes as many again for each None, and yields the buffers last.
    """
    parts: list[Buffer] = []
    buffers: list[Buffer] = []
    steps = write_message_in_steps(message, version, parts, buffers, step)
    for _ in steps:
        return _resume_response(steps, message, version, correlation_id, parts, buffers)
    return _with_header(message, version, correlation_id, parts, buffers)


def _resume_response(
    steps: Iterator[None],
    message: Response,
    version: int,
    correlation_id: int,
    parts: list[Buffer],
    buffers: list[Buffer],
) -> Iterator[list[Buffer] | None]:
    for _ in steps:
        _seal(parts, buffers)
        parts.clear()
        yield None
    yield _with_header(message, version, correlation_id, parts, buffers)


def _with_header(
    message: Response, version: int, correlation_id: int, parts: list[Buffer], buffers: list[Buffer]
) -> list[Buffer]:
    tags = b"\0" if _has_tagged_header(message, version) else b""
    if not buffers:
        body = b"".join(parts)
        return [_SIZED_RESPONSE.pack(_CORRELATION_ID.size + len(tags) + len(body), correlation_id) + tags + body]
    _seal(parts, buffers)
    size = _CORRELATION_ID.size + len(tags) + sum(map(len, buffers))
    buffers[0] = _SIZED_RESPONSE.pack(size, correlation_id) + tags + buffers[0]
    return buffers


def decode_correlation_id(frame: Buffer) -> int:
    """Return the correlation id of a response. Raises DecodeError."""
    if len(frame) < _CORRELATION_ID.size:
        raise DecodeError("response header", "correlation_id", 0, "truncated")
    (correlation_id,) = _CORRELATION_ID.unpack_from(frame)
    return int(correlation_id)


def decode_response(cls: type[ResponseT], version: int, frame: Buffer) -> ResponseT:
    """Decode the response in `frame`, using the request's version. Records are views of `frame`. Raises DecodeError.

    A broker rejects an unsupported ApiVersions version with a version 0 response, which is handled here (KIP-511).
    """
    position = _CORRELATION_ID.size
    if _has_tagged_header(cls, version):
        position = skip_header_tags("response header", frame, position)
    elif cls.api is API_VERSIONS and frame[position : position + 2] == _UNSUPPORTED_VERSION:
        version = 0
    return decode_message(cls, version, frame, position)


def _has_tagged_header(response: Response | type[Response], version: int) -> bool:
    # A client reads this response before it knows which versions the broker speaks (KIP-511).
    return version in response.flexible and response.api is not API_VERSIONS


def _seal(parts: list[Buffer], buffers: list[Buffer]) -> None:
    """Join the remaining `parts` into `buffers`, and ensure that there is a first buffer for the header."""
    if parts or not buffers:
        buffers.append(b"".join(parts))


def skip_header_tags(header: str, frame: Buffer, position: int) -> int:
    """Return the position after the tagged fields of a header. Raises DecodeError."""
    try:
        return skip_tags(frame, position)
    except (IndexError, ValueError) as error:
        reason = "truncated" if isinstance(error, IndexError) else str(error)
        raise DecodeError(header, "tagged fields", position, reason) from None
