"""Turns a `FileDescriptorProto` into elements, with full type names, and maps and `optional` as in text."""

from collections.abc import Iterable
from typing import Any, Final

from google.protobuf.descriptor_pb2 import DescriptorProto, EnumDescriptorProto, FileDescriptorProto
from google.protobuf.descriptor_pb2 import FieldDescriptorProto as FieldProto
from google.protobuf.descriptor_pool import DescriptorPool

from client.schemas.protobuf.elements import (
    Constant,
    Enum,
    EnumValue,
    Extend,
    Extensions,
    Field,
    File,
    Import,
    Message,
    Method,
    Oneof,
    Option,
    Range,
    Service,
    camel_case,
    entry_name,
)
from client.schemas.protobuf.indexes import place_groups
from client.schemas.protobuf.options import read_options
from client.schemas.protobuf.to_descriptor import EDITIONS, SCALAR_TYPES
from client.schemas.protobuf.tokens import unescape

_SCALAR_NAMES: Final = {number: name for name, number in SCALAR_TYPES.items()}


def from_descriptor(proto: FileDescriptorProto, pool: DescriptorPool, *, keeps_indexes: bool) -> File:
    """`pool` explains the custom options. Raises ValueError.

    A record names its message by indexes, and in text the entry messages of maps and the bodies of groups count after
    the declared messages. With `keeps_indexes`, an entry that precedes a message or a group therefore stays a message,
    as in Confluent's registry, and a group that a text would count elsewhere gets its `Field.entry_index`.
    """
    file = _Reader(proto, pool, keeps_indexes).file()
    place_groups(file)
    return file


def type_of(field: FieldProto) -> str:
    return field.type_name or _SCALAR_NAMES.get(field.type, "")


def written_label(field: FieldProto, syntax: str) -> str | None:
    """Return the label that the text of a file with this `syntax` has for the field."""
    if field.label != FieldProto.LABEL_OPTIONAL:
        return "repeated" if field.label == FieldProto.LABEL_REPEATED else "required"
    is_proto2 = syntax in ("", "proto2")
    return "optional" if field.proto3_optional or (is_proto2 and not field.HasField("oneof_index")) else None


def oneof_index(field: FieldProto) -> int | None:
    """Return the index of the field's oneof, unless that only stands for `optional`."""
    return field.oneof_index if field.HasField("oneof_index") and not field.proto3_optional else None


class _Reader:
    def __init__(self, proto: FileDescriptorProto, pool: DescriptorPool, keeps_indexes: bool) -> None:
        self._proto = proto
        self._pool = pool
        self._keeps_indexes = keeps_indexes

    def file(self) -> File:
        proto = self._proto
        file = File(syntax=proto.syntax or None, package=proto.package)
        if proto.syntax == "editions":
            file.syntax = {number: name for name, number in EDITIONS.items()}.get(proto.edition, "unknown")
        public, weak = set(proto.public_dependency), set(proto.weak_dependency)
        for index, name in enumerate(proto.dependency):
            file.imports.append(Import("public" if index in public else "weak" if index in weak else "", name))
        scope = f".{proto.package}" if proto.package else ""
        self._declarations(file, proto, self._nested(proto.message_type, scope))
        file.services = [self._service(each) for each in proto.service]
        return file

    def _nested(self, protos: Iterable[DescriptorProto], scope: str) -> dict[str, Message]:
        return {f"{scope}.{each.name}": self._message(each, f"{scope}.{each.name}") for each in protos}

    def _declarations(
        self, parent: File | Message, proto: FileDescriptorProto | DescriptorProto, nested: dict[str, Message]
    ) -> None:
        if self._keeps_indexes:
            protos = proto.message_type if isinstance(proto, FileDescriptorProto) else proto.nested_type
            parent.source_order = [each.name for each in protos]
        extends: dict[str, Extend] = {}
        for each in proto.extension:
            extends.setdefault(each.extendee, Extend(extendee=each.extendee)).fields.append(self._field(each, nested))
        parent.extends = list(extends.values())
        parent.messages = list(nested.values())
        parent.enums = [self._enum(each) for each in proto.enum_type]
        parent.options = read_options(proto, self._pool)

    def _message(self, proto: DescriptorProto, scope: str) -> Message:
        message = Message(name=proto.name, reserved=_reserved(proto, end_offset=1))
        nested = self._nested(proto.nested_type, scope)
        entries = {f"{scope}.{each.name}" for each in proto.nested_type if _is_entry(each)}
        groups = {each.type_name for each in (*proto.field, *proto.extension) if each.type == FieldProto.TYPE_GROUP}
        indexes = {name: index for index, name in enumerate(nested)} if self._keeps_indexes else {}
        last_other = max((indexes[name] for name in indexes.keys() - entries), default=-1)
        # The entries before that message or group are declared in the text too.
        last_declared = max(
            (indexes[name] for name in indexes.keys() - groups if indexes[name] <= last_other), default=-1
        )
        oneofs = [Oneof(name=each.name, options=read_options(each, self._pool)) for each in proto.oneof_decl]
        for each in proto.field:
            field = self._field(each, nested)
            if field.type in indexes and indexes[field.type] <= last_declared:
                field.entry_index = indexes[field.type] if field.group else None
            elif (
                field.label == "repeated" and field.type in entries and field.type == f"{scope}.{entry_name(each.name)}"
            ):
                entries.remove(field.type)
                field.key_type, field.type = (part.type for part in nested.pop(field.type).fields)
                field.label = None
            member_of = oneof_index(each)
            (message.fields if member_of is None else oneofs[member_of].fields).append(field)
        message.oneofs = [oneof for oneof in oneofs if oneof.fields]
        message.extensions = [
            Extensions(ranges=[Range(each.start, each.end - 1)], options=read_options(each, self._pool))
            for each in proto.extension_range
        ]
        self._declarations(message, proto, nested)
        return message

    def _field(self, proto: FieldProto, nested: dict[str, Message]) -> Field:
        """The body of a group is taken out of `nested`."""
        field = Field(name=proto.name, number=proto.number, type=type_of(proto))
        field.label = written_label(proto, self._proto.syntax)
        field.options = read_options(proto, self._pool)
        if proto.type == FieldProto.TYPE_GROUP:
            field.group = nested.pop(proto.type_name, None)
            if field.group is None or field.group.name.lower() != field.name:
                raise ValueError(f"the group {proto.name} needs a nested message of the same name")
        if proto.HasField("default_value"):
            text = proto.default_value
            text = unescape(text).decode(errors="surrogateescape") if field.type == "bytes" else text
            field.options.append(Option(("default",), Constant(text, field.type in ("string", "bytes"))))
        if proto.HasField("json_name") and proto.json_name != camel_case(proto.name):
            field.options.append(Option(("json_name",), Constant(proto.json_name, is_string=True)))
        return field

    def _enum(self, proto: EnumDescriptorProto) -> Enum:
        values = [
            EnumValue(name=each.name, number=each.number, options=read_options(each, self._pool))
            for each in proto.value
        ]
        reserved = _reserved(proto, end_offset=0)
        return Enum(name=proto.name, values=values, reserved=reserved, options=read_options(proto, self._pool))

    def _service(self, proto: Any) -> Service:
        methods = [
            Method(
                name=each.name,
                request=each.input_type,
                response=each.output_type,
                streams_requests=each.client_streaming,
                streams_responses=each.server_streaming,
                options=read_options(each, self._pool),
            )
            for each in proto.method
        ]
        return Service(name=proto.name, methods=methods, options=read_options(proto, self._pool))


def _is_entry(message: DescriptorProto) -> bool:
    return (
        message.options.map_entry
        and [(each.name, each.number) for each in message.field] == [("key", 1), ("value", 2)]
        and not message.oneof_decl
    )


def _reserved(proto: DescriptorProto | EnumDescriptorProto, *, end_offset: int) -> list[list[Range | str]]:
    """The end of a message's range is exclusive, and that of an enum's is inclusive."""
    items: list[Range | str] = [Range(each.start, each.end - end_offset) for each in proto.reserved_range]
    return [[item] for item in (*items, *proto.reserved_name)]
