"""Serializers and deserializers in Confluent's wire format.

The first use of a subject or an id makes a blocking request to the registry, in the calling thread. The result is kept.
"""

import base64
import json
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final, Generic, TypeVar, cast, overload

from client.schemas.records.codec import Codec
from client.schemas.records.codec_factory import SharedCodecs, codec_of
from client.schemas.records.wire import id_prefix, split_id
from client.schemas.registry import SchemaReference, SchemaRegistry, SchemaText, context_of
from client.serializers import SerializationContext

if TYPE_CHECKING:
    from google.protobuf.descriptor import FileDescriptor
    from google.protobuf.message import Message

    from client.schemas.records.avro_codec import AvroCodec

T = TypeVar("T")
MessageT = TypeVar("MessageT", bound="Message")

#: A subject's name, or a function that chooses it.
Subject = str | Callable[[SerializationContext], str]

#: Every registry has the files in these directories.
_BUILT_IN: Final = ("google/protobuf/", "google/type/", "confluent/")


class _RegistrySerializer:
    def __init__(
        self, schema_type: str, registry: SchemaRegistry | str, subject: Subject | None, register: bool
    ) -> None:
        if not isinstance(registry, SchemaRegistry | str):
            raise TypeError(f"registry must be a URL or a SchemaRegistry, not {type(registry).__name__}")
        self._type = schema_type
        self._registry = SchemaRegistry(registry) if isinstance(registry, str) else registry
        self._subject = subject
        self._registers = register
        self._given: SchemaText | None = None
        self._writers: dict[str, tuple[bytes, Codec]] = {}
        self._readers: dict[tuple[str, int | str], Codec] = {}
        self._codecs = SharedCodecs()

    def _set_schema(self, schema: str | Mapping[str, Any] | None, references: Sequence[SchemaReference]) -> None:
        if schema is not None:
            self._given = SchemaText(self._type, schema if isinstance(schema, str) else json.dumps(schema), references)

    def _own_schema(self, subject: str) -> SchemaText | None:
        return self._given

    def _subject_of(self, context: SerializationContext) -> str:
        subject = self._subject(context) if callable(self._subject) else self._subject
        return subject or f"{context.topic}-{context.field}"

    def _encode(self, value: Any, context: SerializationContext) -> bytes:
        subject = self._subject_of(context)
        if subject not in self._writers:
            self._writers[subject] = self._writer(subject)
        prefix, codec = self._writers[subject]
        return prefix + codec.encode(value)

    def _writer(self, subject: str) -> tuple[bytes, Codec]:
        schema = self._own_schema(subject)
        if schema is None:
            _, _, schema_id, schema = self._registry.version(subject)
        elif self._registers:
            schema_id = self._registry.register(subject, schema)
        else:
            schema_id = self._registry.look_up(subject, schema).id
        # Readers get the registry's text, in which Protobuf's messages may have other indexes.
        return id_prefix(schema_id), self._codec(schema_id, subject)

    def _split(self, data: bytes, context: SerializationContext) -> tuple[int | str, bytes]:
        parts = split_id(data, context.field, context.headers)
        if parts is None:
            raise ValueError("there is no schema id: the record was written without a schema registry")
        return parts

    def _codec(self, schema_id: int | str, subject: str) -> Codec:
        if (subject, schema_id) not in self._readers:
            owner, _, _, schema = self._registry.find(schema_id, subject)
            if schema.schema_type != self._type:
                raise ValueError(f"the type of schema {schema_id} is {schema.schema_type}, not {self._type}")
            self._readers[subject, schema_id] = self._codecs.of(schema, self._registry.imports(schema, owner))
        return self._readers[subject, schema_id]


class Avro(_RegistrySerializer):
    """A serializer and deserializer for Avro with a schema registry. Values are dicts, lists and scalars."""

    def __init__(
        self,
        registry: SchemaRegistry | str,
        schema: str | Mapping[str, Any] | None = None,
        *,
        references: Sequence[SchemaReference] = (),
        subject: Subject | None = None,
        register: bool = True,
    ) -> None:
        """Values are written with `schema`, and read as `schema` sees them. Without one, values are written with the
        subject's latest version, and read as they were written.

        `subject` is by default `TOPIC-key` or `TOPIC-value`. With `register=False` the subject must have the schema.
        """
        super().__init__("AVRO", registry, subject, register)
        self._set_schema(schema, references)
        self._own_codec: AvroCodec | None = None

    def serialize(self, value: Any, context: SerializationContext, /) -> bytes:
        return self._encode(value, context)

    def deserialize(self, data: bytes, context: SerializationContext, /) -> Any:
        schema_id, payload = self._split(data, context)
        subject = self._subject_of(context)
        if self._given is not None and self._own_codec is None:
            self._own_codec = cast("AvroCodec", codec_of(self._given, self._registry.imports(self._given, subject)))
        return cast("AvroCodec", self._codec(schema_id, subject)).decode(payload, self._own_codec)


class JsonSchema(_RegistrySerializer):
    """A serializer and deserializer for JSON with a schema registry. Values are validated when they are written."""

    def __init__(
        self,
        registry: SchemaRegistry | str,
        schema: str | Mapping[str, Any] | None = None,
        *,
        references: Sequence[SchemaReference] = (),
        subject: Subject | None = None,
        register: bool = True,
    ) -> None:
        """The arguments are those of `Avro`."""
        super().__init__("JSON", registry, subject, register)
        self._set_schema(schema, references)

    def serialize(self, value: Any, context: SerializationContext, /) -> bytes:
        return self._encode(value, context)

    def deserialize(self, data: bytes, context: SerializationContext, /) -> Any:
        schema_id, payload = self._split(data, context)
        return self._codec(schema_id, self._subject_of(context)).decode(payload)


class Protobuf(_RegistrySerializer, Generic[T]):
    """A serializer and deserializer for Protobuf with a schema registry. Values are messages."""

    if TYPE_CHECKING:

        @overload
        def __init__(
            self: "Protobuf[Any]", registry: SchemaRegistry | str, *, subject: Subject | None = None
        ) -> None: ...

        @overload
        def __init__(
            self: "Protobuf[MessageT]",
            registry: SchemaRegistry | str,
            message: type[MessageT],
            *,
            subject: Subject | None = None,
            register: bool = True,
        ) -> None: ...

    def __init__(
        self,
        registry: SchemaRegistry | str,
        message: "type[Message] | None" = None,
        *,
        subject: Subject | None = None,
        register: bool = True,
    ) -> None:
        """`message` is a generated class, whose file and imports are registered. Without one, a message is written with
        the subject's latest version, and read into a class that is made from its schema. See `Avro` for the rest.
        """
        if message is not None and not (isinstance(message, type) and hasattr(message, "DESCRIPTOR")):
            raise TypeError(f"message must be a class that protoc has generated, not {type(message).__name__}")
        super().__init__("PROTOBUF", registry, subject, register)
        self._message = message
        self._indexes = b""
        #: The schemas that have the message at `_indexes`.
        self._checked: set[tuple[str, int | str]] = set()
        self._imported: dict[str, SchemaReference] = {}

    def serialize(self, value: T, context: SerializationContext, /) -> bytes:
        if self._message is not None and not isinstance(value, self._message):
            raise TypeError(f"expected {self._message.__name__}, not {type(value).__name__}")
        return self._encode(value, context)

    def deserialize(self, data: bytes, context: SerializationContext, /) -> T:
        schema_id, rest = self._split(data, context)
        if self._message is None:
            return cast("T", self._codec(schema_id, self._subject_of(context)).decode(rest))
        from client.schemas.records.protobuf_codec import ProtobufCodec, indexes_of, parse_message

        self._indexes = self._indexes or indexes_of(self._message)
        subject, has_own_indexes = self._subject_of(context), rest.startswith(self._indexes)
        if has_own_indexes and (subject, schema_id) in self._checked:
            return cast("T", parse_message(self._message, rest[len(self._indexes) :]))
        payload = cast("ProtobufCodec", self._codec(schema_id, subject)).payload_for(self._message, rest)
        if has_own_indexes:
            self._checked.add((subject, schema_id))
        return cast("T", parse_message(self._message, payload))

    def _own_schema(self, subject: str) -> SchemaText | None:
        if self._message is None:
            return None
        return self._schema_of(cast("FileDescriptor", self._message.DESCRIPTOR.file), context_of(subject))

    def _schema_of(self, file: "FileDescriptor", context: str) -> SchemaText:
        references = [
            self._reference(each, context) for each in file.dependencies if not each.name.startswith(_BUILT_IN)
        ]
        return SchemaText("PROTOBUF", base64.b64encode(file.serialized_pb).decode(), references)

    def _reference(self, file: "FileDescriptor", context: str) -> SchemaReference:
        """An imported file's subject is its path, as with Confluent's serializers."""
        subject = context + file.name
        if subject not in self._imported:
            schema = self._schema_of(file, context)
            if self._registers:
                self._registry.register(subject, schema)
            version = self._registry.look_up(subject, schema).version
            self._imported[subject] = SchemaReference(file.name, file.name, version)
        return self._imported[subject]
