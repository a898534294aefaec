"""Decode requests on the server: first the header, whose API may be unknown, and then the body.

The functions take a frame without its int32 size. Source: the protocol guide; KIP-482 (flexible headers).
"""

from struct import Struct
from typing import Any, Final, NamedTuple, TypeVar

from cluster.seams import Buffer
from cluster.wire.codec import decode_message
from cluster.wire.headers import skip_header_tags
from cluster.wire.primitives import DecodeError
from cluster.wire.registry import APIS
from cluster.wire.schema import Request

RequestT = TypeVar("RequestT", bound=Request[Any])

_REQUEST: Final = Struct(">hhih")


class RequestHeader(NamedTuple):
    """A request header. Its API key and version may be unsupported."""

    api_key: int
    api_version: int
    correlation_id: int
    client_id: str | None
    #: The position of the body in the frame.
    body_offset: int


def decode_request_header(frame: Buffer) -> RequestHeader:
    """Decode a request header. For an unknown API, a non-flexible version is assumed. Raises DecodeError."""
    if len(frame) < _REQUEST.size:
        raise DecodeError("request header", "", len(frame), "truncated")
    api_key, api_version, correlation_id, client_id_size = _REQUEST.unpack_from(frame)
    position = _REQUEST.size
    client_id = None
    if client_id_size >= 0:
        end = position + client_id_size
        if end > len(frame):
            raise DecodeError("request header", "client_id", position, "truncated")
        try:
            client_id = str(frame[position:end], "utf-8")
        except UnicodeDecodeError as error:
            raise DecodeError("request header", "client_id", position, str(error)) from None
        position = end
    elif client_id_size != -1:
        raise DecodeError("request header", "client_id", position, "negative length")
    api = APIS.get(api_key)
    if api is not None and api_version in api.flexible:
        # No client is known to send tagged fields here.
        if position < len(frame) and frame[position] == 0:
            position += 1
        else:
            position = skip_header_tags("request header", frame, position)
    return RequestHeader(api_key, api_version, correlation_id, client_id, position)


def decode_request(cls: type[RequestT], version: int, frame: Buffer, body_offset: int) -> RequestT:
    """Decode a request body, which must fill the rest of `frame`. Records are views of `frame`. Raises DecodeError."""
    return decode_message(cls, version, frame, body_offset)
