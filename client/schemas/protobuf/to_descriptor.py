"""Builds the `FileDescriptorProto` of a parsed file, as protoc would, and resolves its type names."""

from typing import Any, Final, NamedTuple

from google.protobuf.descriptor_pb2 import DescriptorProto, EnumDescriptorProto, FileDescriptorProto
from google.protobuf.descriptor_pb2 import FieldDescriptorProto as FieldProto
from google.protobuf.text_encoding import CEscape

from client.schemas.format import InvalidSchema
from client.schemas.protobuf.elements import (
    Constant,
    Enum,
    Field,
    File,
    Message,
    Option,
    Service,
    Value,
    entry_name,
)
from client.schemas.protobuf.indexes import in_index_order
from client.schemas.protobuf.symbols import Kind, Symbols
from client.schemas.protobuf.tokens import to_float, to_integer

SCALAR_TYPES: Final = {
    name.removeprefix("TYPE_").lower(): number
    for name, number in FieldProto.Type.items()
    if name not in ("TYPE_GROUP", "TYPE_MESSAGE", "TYPE_ENUM")
}
_LABELS: Final = {"required": FieldProto.LABEL_REQUIRED, "repeated": FieldProto.LABEL_REPEATED}
#: Each range of an `extensions` statement gets a copy of the statement's options.
_RANGES_WITH_OPTIONS_MAX: Final = 8
#: The numbers of the editions in descriptor.proto.
EDITIONS: Final = {"2023": 1000, "2024": 1001}


class PendingOption(NamedTuple):
    """An option that belongs into `parent.options`. Its names are resolved in `scope`."""

    parent: Any
    option: Option
    scope: str


def to_descriptor(name: str, file: File, symbols: Symbols) -> tuple[FileDescriptorProto, list[PendingOption]]:
    """Return the descriptor without its options, which may need the descriptor itself. Raises InvalidSchema."""
    builder = _Builder(file, symbols)
    return builder.file(name), builder.options


class _Builder:
    def __init__(self, file: File, symbols: Symbols) -> None:
        self._file = file
        self._symbols = symbols
        self.options: list[PendingOption] = []

    def file(self, name: str) -> FileDescriptorProto:
        file = self._file
        proto = FileDescriptorProto(name=name, package=file.package or None)
        if file.syntax == "proto3":
            proto.syntax = file.syntax
        elif file.syntax in EDITIONS:
            try:
                proto.syntax, proto.edition = "editions", EDITIONS[file.syntax]  # type: ignore[assignment]
            except (ValueError, TypeError, AttributeError):
                raise InvalidSchema(f"edition {file.syntax} needs a newer version of the package protobuf") from None
        for imported, kind in {each.name: each.kind for each in sorted(file.imports, key=lambda i: i.kind)}.items():
            if kind:
                (proto.public_dependency if kind == "public" else proto.weak_dependency).append(len(proto.dependency))
            proto.dependency.append(imported)
        scope = f".{file.package}" if file.package else ""
        for message in in_index_order(file):
            self._message(proto.message_type.add(), message, scope)
        self._declarations(proto, file, scope)
        for service in file.services:
            self._service(proto.service.add(name=service.name), service, scope)
        return proto

    def _declarations(self, proto: FileDescriptorProto | DescriptorProto, parent: File | Message, scope: str) -> None:
        self._defer(proto, parent.options, scope)
        for enum in parent.enums:
            self._enum(proto.enum_type.add(name=enum.name), enum, scope)
        for extend in parent.extends:
            extendee = self._message_name(extend.extendee, scope, "extend")
            for field in extend.fields:
                if field.key_type:
                    raise InvalidSchema(f"the extension {field.name} cannot be a map")
                self._field(proto.extension.add(extendee=extendee), field, scope)

    def _message(self, proto: DescriptorProto, message: Message, outer: str) -> None:
        proto.name, scope = message.name, f"{outer}.{message.name}"
        for field in message.fields:
            self._field(proto.field.add(), field, scope)
        for oneof in message.oneofs:
            for field in oneof.fields:
                self._field(proto.field.add(oneof_index=len(proto.oneof_decl)), field, scope)
            self._defer(proto.oneof_decl.add(name=oneof.name), oneof.options, scope)
        _add_optional_oneofs(proto)
        for nested in in_index_order(message):
            self._message(proto.nested_type.add(), nested, scope)
        for extensions in message.extensions:
            if extensions.options and len(extensions.ranges) > _RANGES_WITH_OPTIONS_MAX:
                raise InvalidSchema(f"{scope[1:]} has options for too many extension ranges: split the statement")
            for first, last in extensions.ranges:
                self._defer(proto.extension_range.add(start=first, end=last + 1), extensions.options, scope)
        for item in (item for statement in message.reserved for item in statement):
            if isinstance(item, str):
                proto.reserved_name.append(item)
            else:
                proto.reserved_range.add(start=item.first, end=item.last + 1)
        self._declarations(proto, message, scope)

    def _field(self, proto: FieldProto, field: Field, scope: str) -> None:
        place = f"field {scope}.{field.name}".replace(" .", " ")
        proto.name, proto.number = field.name, field.number
        proto.label = _LABELS.get("repeated" if field.key_type else field.label or "", FieldProto.LABEL_OPTIONAL)
        if field.label == "optional" and self._file.syntax == "proto3":
            proto.proto3_optional = True
        if field.key_type:
            proto.type, proto.type_name = FieldProto.TYPE_MESSAGE, f"{scope}.{entry_name(field.name)}"
        elif field.group:
            proto.type, proto.type_name = FieldProto.TYPE_GROUP, f"{scope}.{field.type}"
        elif field.type in SCALAR_TYPES:
            proto.type = SCALAR_TYPES[field.type]
        else:
            proto.type_name, kind = self._resolve(field.type, scope, (Kind.MESSAGE, Kind.ENUM), place)
            proto.type = FieldProto.TYPE_ENUM if kind is Kind.ENUM else FieldProto.TYPE_MESSAGE
        for option in field.options:
            try:
                if option.name == ("default",):
                    proto.default_value = _default(field.type, option.value)
                elif option.name == ("json_name",):
                    proto.json_name = _default("string", option.value)
                else:
                    self._defer(proto, [option], scope)
            except (ValueError, OverflowError):
                raise InvalidSchema(f"the {option.name[0]} of {place} has the wrong type") from None

    def _enum(self, proto: EnumDescriptorProto, enum: Enum, scope: str) -> None:
        self._defer(proto, enum.options, scope)
        for value in enum.values:
            self._defer(proto.value.add(name=value.name, number=value.number), value.options, scope)
        for item in (item for statement in enum.reserved for item in statement):
            if isinstance(item, str):
                proto.reserved_name.append(item)
            else:
                proto.reserved_range.add(start=item.first, end=item.last)

    def _service(self, proto: Any, service: Service, scope: str) -> None:
        self._defer(proto, service.options, scope)
        for method in service.methods:
            added = proto.method.add(
                name=method.name,
                input_type=self._message_name(method.request, scope, f"method {method.name}"),
                output_type=self._message_name(method.response, scope, f"method {method.name}"),
                client_streaming=method.streams_requests or None,
                server_streaming=method.streams_responses or None,
            )
            self._defer(added, method.options, scope)

    def _defer(self, parent: Any, options: list[Option], scope: str) -> None:
        self.options += [PendingOption(parent, option, scope) for option in options]

    def _message_name(self, name: str, scope: str, place: str) -> str:
        return self._resolve(name, scope, (Kind.MESSAGE,), place)[0]

    def _resolve(self, name: str, scope: str, kinds: tuple[Kind, ...], place: str) -> tuple[str, Kind]:
        found = self._symbols.resolve(name, scope, kinds)
        if found is None:
            raise InvalidSchema(f"the type {name} of {place} is unknown: declare it, or import the file that does")
        return found


def _add_optional_oneofs(message: DescriptorProto) -> None:
    """Give each `optional` field of proto3 a oneof of its own, which is how a descriptor expresses presence."""
    taken = {each.name for each in message.field} | {each.name for each in message.oneof_decl}
    for field in message.field:
        if field.proto3_optional:
            name = field.name if field.name.startswith("_") else f"_{field.name}"
            while name in taken:
                name = f"X{name}"
            taken.add(name)
            field.oneof_index = len(message.oneof_decl)
            message.oneof_decl.add(name=name)


def _default(type_name: str, value: Value) -> str:
    """Return a value in the notation of `default_value`. Raises ValueError and OverflowError."""
    if not isinstance(value, Constant) or value.is_string != (type_name in ("string", "bytes")):
        raise ValueError("another type")
    if value.is_string:
        content = value.text.encode(errors="surrogateescape")
        return CEscape(content, False) if type_name == "bytes" else content.decode()
    if type_name in ("float", "double"):
        return repr(to_float(value.text)).removesuffix(".0")
    return str(to_integer(value.text)) if type_name in SCALAR_TYPES and type_name != "bool" else value.text
