"""Makes the codec for a schema. A format's library is imported when its first codec is made."""

from collections.abc import Callable, Mapping
from typing import Final

from client.schemas.format import InvalidSchema
from client.schemas.records.codec import Codec, log_warning
from client.schemas.registry import SchemaText

_SHARED_MAX: Final = 100


def codec_of(
    schema: SchemaText,
    imports: Mapping[str, str],
    message: str | None = None,
    warn: Callable[[str], None] = log_warning,
    *,
    uses_avro_encoding: bool = False,
    protobuf_names: str = "schema",
    always_names_type: bool = False,
) -> Codec:
    """`message` names the Protobuf message that `encode_json` writes; by default the first. Raises ValueError.

    With `uses_avro_encoding`, the JSON of an Avro value is that of Avro's specification, and not the one for people.
    `protobuf_names` chooses the names of fields in decoded JSON: those of the "schema", their "json" names, or "both".
    With `always_names_type`, that JSON has `@type` for every Protobuf message but the first.
    """
    if schema.schema_type == "PROTOBUF":
        from client.schemas.records.protobuf_codec import ProtobufCodec

        return ProtobufCodec(schema.text, imports, message, protobuf_names, always_names_type=always_names_type)
    if message is not None:
        raise ValueError(f"only a Protobuf schema has messages, but this schema's type is {schema.schema_type}")
    if schema.schema_type == "AVRO":
        from client.schemas.records.avro_codec import AvroCodec

        return AvroCodec(schema.text, imports, warn, uses_avro_encoding=uses_avro_encoding)
    if schema.schema_type == "JSON":
        from client.schemas.records.json_codec import JsonCodec

        return JsonCodec(schema.text, imports)
    raise InvalidSchema(f"the schema type {schema.schema_type[:40]!r} is unknown")


class SharedCodecs:
    """Gives topics with the same schema one codec, which takes about fifty times the size of the schema's text."""

    def __init__(self, make: Callable[[SchemaText, Mapping[str, str]], Codec] = codec_of) -> None:
        self._make = make
        self._codecs: dict[tuple[str, str, tuple[tuple[str, str], ...]], Codec] = {}

    def of(self, schema: SchemaText, imports: Mapping[str, str]) -> Codec:
        """Raises ValueError."""
        key = (schema.schema_type, schema.text, tuple(imports.items()))
        if (codec := self._codecs.get(key)) is None:
            if len(self._codecs) >= _SHARED_MAX:
                # Threads may share this object, and could evict the same entry. Callers keep the codecs that they have.
                self._codecs.clear()
            codec = self._codecs[key] = self._make(schema, imports)
        return codec
