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
from cluster.wire.layouts import c_codec
from cluster.wire.messages.api_versions import API_VERSIONS
from cluster.wire.primitives import DecodeError, EncodeError, skip_tags
from cluster.wire.schema import Request, Response

ResponseT = TypeVar("ResponseT", bound=Response)

_SIZED_REQUEST: Final = Struct(">ihhih")
_SIZED_RESPONSE: Final = Struct(">ii")
_SIZED_TAGGED_RESPONSE: Final = Struct(">iix")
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
    buffers, body_size = write_message(message, version)
    size = _SIZED_REQUEST.size - _SIZE_SIZE + len(tail) + body_size
    name_size = -1 if client_id is None else len(name)
    buffers[0] = _SIZED_REQUEST.pack(size, message.api.key, version, correlation_id, name_size) + tail + buffers[0]
    return buffers


def encode_response(message: Response, version: int, correlation_id: int) -> list[Buffer]:
    """Encode a response with its size and header, as buffers to send in order. Raises EncodeError.

    Records larger than a kilobyte are not copied, so they must not be modified until they are sent.
    """
    return _with_header(message, version, correlation_id, write_message(message, version))


def begin_response(
    message: Response, version: int, correlation_id: int, step: int
) -> list[Buffer] | Iterator[list[Buffer] | None]:
    """Like `encode_response`, but stop after `step` array elements. Raises EncodeError, also when it is resumed.

    A longer response gives an iterator, which encodes as many again for each None, and yields the buffers last.
    """
    body = c_codec(type(message), version).encode(message, step)
    if body is not None:
        return _with_header(message, version, correlation_id, body)
    steps = _response_in_steps(message, version, correlation_id, step)
    return next(steps) or steps


def _response_in_steps(
    message: Response, version: int, correlation_id: int, step: int
) -> Iterator[list[Buffer] | None]:
    for body in write_message_in_steps(message, version, step):
        yield None if body is None else _with_header(message, version, correlation_id, body)


def _with_header(message: Response, version: int, correlation_id: int, body: tuple[list[Buffer], int]) -> list[Buffer]:
    buffers, size = body
    header = _SIZED_TAGGED_RESPONSE if _has_tagged_header(message, version) else _SIZED_RESPONSE
    buffers[0] = header.pack(header.size - _SIZE_SIZE + size, correlation_id) + buffers[0]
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


def skip_header_tags(header: str, frame: Buffer, position: int) -> int:
    """Return the position after the tagged fields of a header. Raises DecodeError."""
    try:
        return skip_tags(frame, position)
    except (IndexError, ValueError) as error:
        reason = "truncated" if isinstance(error, IndexError) else str(error)
        raise DecodeError(header, "tagged fields", position, reason) from None
