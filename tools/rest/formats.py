"""The formats in which keys and values travel as JSON, and their media types. No I/O."""

import base64
import re
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from tools.http.arguments import BadRequest
from tools.rest import json_text

#: The formats that need a schema registry, each with its type of schema.
SCHEMA_TYPES: Final = {"avro": "AVRO", "protobuf": "PROTOBUF", "jsonschema": "JSON"}
FORMATS: Final = ("json", "binary", "text", *SCHEMA_TYPES)
V2_MEDIA_TYPE: Final = "application/vnd.kafka.v2+json"
_MEDIA_TYPE: Final = re.compile(rf"application/vnd\.kafka\.({'|'.join(FORMATS)})\.v2\+json")
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND: Final = timedelta(milliseconds=1)

#: Turns the JSON value of a request into the bytes of a record. Raises ValueError.
Encoder = Callable[[Any], bytes]


def media_type(format_name: str) -> str:
    return f"application/vnd.kafka.{format_name}.v2+json"


def formats_in(header: str) -> list[str]:
    """Return the formats that a Content-Type or Accept header names."""
    return _MEDIA_TYPE.findall(header.lower())


def from_instant(text: str) -> int:
    """Return the milliseconds of a time in ISO 8601. Raises BadRequest."""
    try:
        milliseconds = (datetime.fromisoformat(text) - _EPOCH) // _MILLISECOND
    except (ValueError, TypeError):
        milliseconds = -1
    if not 0 <= milliseconds < (datetime.max.replace(tzinfo=UTC) - _EPOCH) // _MILLISECOND:
        raise BadRequest("timestamp must be a time since 1970 with its zone, such as 2026-01-31T12:00:00Z")
    return milliseconds


def to_instant(milliseconds: int) -> str:
    return (_EPOCH + milliseconds * _MILLISECOND).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def from_base64(value: Any) -> bytes:
    if not isinstance(value, str):
        raise ValueError("expected a string in base64")
    try:
        return base64.b64decode(value + "=" * (-len(value) % 4), validate=True)
    except ValueError:
        raise ValueError("the string is not base64") from None


def _from_text(value: Any) -> bytes:
    if not isinstance(value, str):
        raise ValueError("expected a string")
    return value.encode()


def to_base64(data: bytes) -> bytes:
    return b'"%b"' % base64.b64encode(data)


def _to_json(data: bytes) -> bytes:
    try:
        json_text.load(data)
    except ValueError as error:
        raise ValueError(f"the bytes are not JSON: {error}") from None
    # JSON has line breaks only between its tokens, and an event must be one line.
    return data.removeprefix(b"\xef\xbb\xbf").replace(b"\n", b" ").replace(b"\r", b" ")


def _to_text(data: bytes) -> bytes:
    try:
        return json_text.dump(data.decode())
    except UnicodeDecodeError:
        raise ValueError("the bytes are not UTF-8") from None


ENCODERS: Final[Mapping[str, Encoder]] = {"json": json_text.dump, "binary": from_base64, "text": _from_text}
#: Each turns the bytes of a record into one line of JSON, and raises ValueError.
DECODERS: Final[Mapping[str, Callable[[bytes], bytes]]] = {"json": _to_json, "binary": to_base64, "text": _to_text}
