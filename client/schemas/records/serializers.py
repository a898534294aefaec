"""Serializers and deserializers in Confluent's wire format.

The first use of a subject or an id makes a blocking request to the registry, in the calling thread. The result is kept.
"""

import base64
import json
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final, Generic, TypeVar, cast, overload

from client.model_json import check_instance, check_model, dump_model
from client.schemas.records.codec import Codec
from client.schemas.records.codec_factory import SharedCodecs, codec_of
from client.schemas.records.wire import id_prefix, split_id
from client.schemas.registry import SchemaReference, SchemaRegistry, SchemaText, context_of
from client.serializers import ModelT, SerializationContext

if TYPE_CHECKING:
    from google.protobuf.descriptor import FileDescriptor
    from google.protobuf.message import Message
    from typing_extensions import TypeVar as TypeVarWithDefault

    from client.schemas.records.avro_codec import AvroCodec

    #: The model, if there is one.
    ValueT = TypeVarWithDefault("ValueT", default=Any)
else:
    ValueT = TypeVar("ValueT")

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
        self._model: Any = None
        #: Whether `_given` is the model's own schema.
        self._is_derived = False

    def _set_schema(
        self, schema: str | Mapping[str, Any] | type | None, model: type | None, references: Sequence[SchemaReference]
    ) -> None:
        if isinstance(schema, type) and (model is not None or references):
            raise TypeError("a model that stands for its schema takes neither model nor references")
        self._model = schema if isinstance(schema, type) else model
        if self._model is not None:
            check_model(self._model)
        if isinstance(schema, type):
            from client.schemas.records.model_schemas import schema_text_of

            self._given, self._is_derived = SchemaText(self._type, schema_text_of(schema, self._type)), True
        elif schema is not None:
            self._given = SchemaText(self._type, schema if isinstance(schema, str) else json.dumps(schema), references)

    def _own_schema(self, subject: str) -> SchemaText | None:
        return self._given

    def _subject_of(self, context: SerializationContext) -> str:
        subject = self._subject(context) if callable(self._subject) else self._subject
        return subject or f"{context.topic}-{context.field}"

    def _encode(self, value: Any, context: SerializationContext) -> bytes:
        prefix, codec = self._writer_for(context)
        return prefix + codec.encode(value)

    def _writer_for(self, context: SerializationContext) -> tuple[bytes, Codec]:
        subject = self._subject_of(context)
        if subject not in self._writers:
            self._writers[subject] = self._writer(subject)
        return self._writers[subject]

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


class Avro(_RegistrySerializer, Generic[ValueT]):
    """A serializer and deserializer for Avro with a schema registry. Values are dicts, lists and scalars, or models."""

    if TYPE_CHECKING:

        @overload
        def __init__(
            self: "Avro[ModelT]",
            registry: SchemaRegistry | str,
            schema: type[ModelT],
            *,
            subject: Subject | None = None,
            register: bool = True,
        ) -> None: ...

        @overload
        def __init__(
            self: "Avro[ModelT]",
            registry: SchemaRegistry | str,
            schema: str | Mapping[str, Any] | None = None,
            *,
            model: type[ModelT],
            references: Sequence[SchemaReference] = (),
            subject: Subject | None = None,
            register: bool = True,
        ) -> None: ...

        @overload
        def __init__(
            self: "Avro[Any]",
            registry: SchemaRegistry | str,
            schema: str | Mapping[str, Any] | None = None,
            *,
            references: Sequence[SchemaReference] = (),
            subject: Subject | None = None,
            register: bool = True,
        ) -> None: ...

    def __init__(
        self,
        registry: SchemaRegistry | str,
        schema: str | Mapping[str, Any] | type | None = None,
        *,
        model: type | None = None,
        references: Sequence[SchemaReference] = (),
        subject: Subject | None = None,
        register: bool = True,
    ) -> None:
        """Values are written with `schema`, and read as `schema` sees them. Without one, values are written with the
        subject's latest version, and read as they were written.

        If `schema` is a pydantic model, the schema is derived from it, and values are instances of that model. To use
        a model with another schema, or with the latest version, pass it as `model`.

        `subject` is by default `TOPIC-key` or `TOPIC-value`. With `register=False` the subject must have the schema.
        """
        super().__init__("AVRO", registry, subject, register)
        self._set_schema(schema, model, references)
        self._own_codec: AvroCodec | None = None

    def serialize(self, value: ValueT, context: SerializationContext, /) -> bytes:
        if self._model is None:
            return self._encode(value, context)
        from client.schemas.records.avro_models import encode_model

        check_instance(self._model, value)
        prefix, codec = self._writer_for(context)
        return prefix + encode_model(cast("AvroCodec", codec), self._model, value, is_derived=self._is_derived)

    def deserialize(self, data: bytes, context: SerializationContext, /) -> ValueT:
        schema_id, payload = self._split(data, context)
        subject = self._subject_of(context)
        # A model has its own defaults, and reads records of any name.
        if self._given is not None and self._own_codec is None and not self._is_derived:
            self._own_codec = cast("AvroCodec", codec_of(self._given, self._registry.imports(self._given, subject)))
        value = cast("AvroCodec", self._codec(schema_id, subject)).decode(payload, self._own_codec)
        if self._model is None:
            return cast("ValueT", value)
        from client.schemas.records.avro_models import to_model

        return cast("ValueT", to_model(self._model, value))


class JsonSchema(_RegistrySerializer, Generic[ValueT]):
    """A serializer and deserializer for JSON with a schema registry. Values are validated when they are written."""

    if TYPE_CHECKING:

        @overload
        def __init__(
            self: "JsonSchema[ModelT]",
            registry: SchemaRegistry | str,
            schema: type[ModelT],
            *,
            subject: Subject | None = None,
            register: bool = True,
        ) -> None: ...

        @overload
        def __init__(
            self: "JsonSchema[ModelT]",
            registry: SchemaRegistry | str,
            schema: str | Mapping[str, Any] | None = None,
            *,
            model: type[ModelT],
            references: Sequence[SchemaReference] = (),
            subject: Subject | None = None,
            register: bool = True,
        ) -> None: ...

        @overload
        def __init__(
            self: "JsonSchema[Any]",
            registry: SchemaRegistry | str,
            schema: str | Mapping[str, Any] | None = None,
            *,
            references: Sequence[SchemaReference] = (),
            subject: Subject | None = None,
            register: bool = True,
        ) -> None: ...

    def __init__(
        self,
        registry: SchemaRegistry | str,
        schema: str | Mapping[str, Any] | type | None = None,
        *,
        model: type | None = None,
        references: Sequence[SchemaReference] = (),
        subject: Subject | None = None,
        register: bool = True,
    ) -> None:
        """The arguments are those of `Avro`."""
        super().__init__("JSON", registry, subject, register)
        self._set_schema(schema, model, references)

    def serialize(self, value: ValueT, context: SerializationContext, /) -> bytes:
        if self._model is None:
            return self._encode(value, context)
        text = dump_model(self._model, value, with_computed=not self._is_derived)
        prefix, codec = self._writer_for(context)
        return prefix + codec.encode_json(text.encode())

    def deserialize(self, data: bytes, context: SerializationContext, /) -> ValueT:
        schema_id, payload = self._split(data, context)
        codec = self._codec(schema_id, self._subject_of(context))
        return cast(
            "ValueT", codec.decode(payload) if self._model is None else self._model.model_validate_json(payload)
        )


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
