"""What the codecs of the three formats have in common. A format's library is imported when its first codec is made."""

import json
from collections.abc import Mapping
from typing import Any, NoReturn, Protocol

from client.schemas.format import InvalidSchema
from client.schemas.registry import SchemaText


class Codec(Protocol):
    """Converts the values of one schema to and from the bytes after the id. All methods raise ValueError."""

    def encode(self, value: Any) -> bytes: ...

    def decode(self, data: bytes) -> Any: ...

    def encode_json(self, text: bytes) -> bytes: ...

    def decode_json(self, data: bytes) -> str:
        """Return one line of JSON, which `encode_json` accepts."""


def codec_of(schema: SchemaText, imports: Mapping[str, str], message: str | None = None) -> Codec:
    """`message` names the Protobuf message that `encode_json` writes; by default the first. Raises ValueError."""
    if schema.schema_type == "PROTOBUF":
        from client.schemas.records.protobuf_codec import ProtobufCodec

        return ProtobufCodec(schema.text, imports, message)
    if message is not None:
        raise ValueError(f"only a Protobuf schema has messages, but this schema's type is {schema.schema_type}")
    if schema.schema_type == "AVRO":
        from client.schemas.records.avro_codec import AvroCodec

        return AvroCodec(schema.text, imports)
    if schema.schema_type == "JSON":
        from client.schemas.records.json_codec import JsonCodec

        return JsonCodec(schema.text, imports)
    raise InvalidSchema(f"the schema type {schema.schema_type[:40]!r} is unknown")


def load_json(text: bytes) -> Any:
    """Raises ValueError."""
    try:
        return json.loads(text, parse_constant=_refuse_constant)
    except (ValueError, RecursionError) as error:
        raise ValueError(f"the text is not JSON: {error}") from None


def dump_json(value: Any) -> str:
    """Return one line that can be encoded in UTF-8. Raises ValueError and TypeError."""
    text = json.dumps(value, ensure_ascii=False, separators=(",", ":"), allow_nan=False)
    return text.encode(errors="backslashreplace").decode()


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not a JSON value")
