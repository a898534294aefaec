"""Decides whether one Protobuf schema can read the data of another, with the verdicts of Confluent's registry.

Messages are matched by name, and fields by number. Any change of an enum is compatible.
"""

from collections import deque
from collections.abc import Iterator, Mapping
from itertools import islice
from typing import Final, NamedTuple

from google.protobuf.descriptor_pb2 import DescriptorProto, FileDescriptorProto
from google.protobuf.descriptor_pb2 import FieldDescriptorProto as FieldProto

from client.schemas.format import INCOMPATIBILITIES_MAX, Incompatibility
from client.schemas.protobuf.from_descriptor import oneof_index, type_of, written_label
from client.schemas.protobuf.indexes import is_placeholder
from client.schemas.protobuf.linker import ROOT

#: The scalar types that can read each other's encoding. Any other scalar type reads only its own.
_GROUPS: Final = {
    name: group[0]
    for group in (
        ("int32", "int64", "uint32", "uint64", "bool", "enum"),
        ("sint32", "sint64"),
        ("string", "bytes"),
        ("fixed32", "sfixed32"),
        ("fixed64", "sfixed64"),
    )
    for name in group
}
_NEW_NUMBER: Final = "Keep the type, or declare the changed field with a new number"

Descriptors = Mapping[str, FileDescriptorProto]


def incompatibilities(reader: Descriptors, writer: Descriptors) -> list[Incompatibility]:
    return list(islice(_Comparison(reader, writer).run(), INCOMPATIBILITIES_MAX))


class _Message(NamedTuple):
    #: The name without the package.
    name: str
    proto: DescriptorProto
    file: FileDescriptorProto

    @property
    def full_name(self) -> str:
        return f".{self.file.package}.{self.name}" if self.file.package else f".{self.name}"

    def nested(self) -> list["_Message"]:
        return [_Message(f"{self.name}.{each.name}", each, self.file) for each in self.proto.nested_type]

    def oneof_of(self, field: FieldProto) -> str | None:
        index = oneof_index(field)
        return None if index is None else self.proto.oneof_decl[index].name


def _top_messages(file: FileDescriptorProto) -> list[_Message]:
    return [_Message(each.name, each, file) for each in file.message_type]


def _by_full_name(descriptors: Descriptors) -> dict[str, _Message]:
    messages = [message for file in descriptors.values() for message in _top_messages(file)]
    for message in messages:
        messages += message.nested()
    return {message.full_name: message for message in messages}


def _problem(error_type: str, description: str, cure: str) -> Incompatibility:
    return Incompatibility(error_type=error_type, description=description, cure=cure)


class _Comparison:
    def __init__(self, reader: Descriptors, writer: Descriptors) -> None:
        self._reader_file, self._writer_file = reader[ROOT], writer[ROOT]
        self._readers, self._writers = _by_full_name(reader), _by_full_name(writer)
        self._waiting: deque[tuple[_Message, _Message]] = deque()
        self._seen: set[tuple[str, str]] = set()

    def run(self) -> Iterator[Incompatibility]:
        reader, writer = self._reader_file, self._writer_file
        if reader.package != writer.package:
            yield _problem(
                "PACKAGE_CHANGED",
                f"The package is {reader.package or 'absent'} in the {{reader}} schema, "
                f"but {writer.package or 'absent'} in the {{writer}} schema",
                "Keep the package",
            )
        yield from self._match(_top_messages(reader), _top_messages(writer))
        while self._waiting:
            read, written = self._waiting.popleft()
            yield from _compare_oneofs(read, written)
            yield from self._compare_fields(read, written)
            yield from self._match(read.nested(), written.nested())

    def _match(self, readers: list[_Message], writers: list[_Message]) -> Iterator[Incompatibility]:
        by_name = {each.name: each for each in readers}
        for written in writers:
            if written.proto.options.map_entry or is_placeholder(written.proto):
                continue
            if written.name in by_name:
                self._compare_later(by_name[written.name], written)
            else:
                yield _problem(
                    "MESSAGE_REMOVED",
                    f"The message {written.name} of the {{writer}} schema is missing in the {{reader}} schema",
                    "Keep the message in both schemas, even if it is no longer used",
                )

    def _compare_later(self, read: _Message, written: _Message) -> None:
        if (read.full_name, written.full_name) not in self._seen:
            self._seen.add((read.full_name, written.full_name))
            self._waiting.append((read, written))

    def _compare_fields(self, read: _Message, written: _Message) -> Iterator[Incompatibility]:
        readers, writers = ({each.number: each for each in message.proto.field} for message in (read, written))
        for number in sorted(readers.keys() | writers.keys()):
            field = readers[number] if number in readers else writers[number]
            place = f"field {read.name}.{field.name} (number {number})"
            if number in readers and number in writers:
                labels = written_label(field, read.file.syntax), written_label(writers[number], written.file.syntax)
                yield from self._compare_types(place, field, writers[number], labels)
            elif field.label == FieldProto.LABEL_REQUIRED:
                change, side = ("ADDED", "{reader}") if number in readers else ("REMOVED", "{writer}")
                yield _problem(
                    f"REQUIRED_FIELD_{change}",
                    f"The required {place} is only in the {side} schema",
                    "Add only optional fields, and keep the required ones",
                )

    def _compare_types(
        self, place: str, read: FieldProto, written: FieldProto, labels: tuple[str | None, str | None] | None
    ) -> Iterator[Incompatibility]:
        """`labels` is None for the key or value of a map."""
        reader, writer = self._readers.get(read.type_name), self._writers.get(written.type_name)
        kinds = [
            "scalar" if each is None else "map" if each.proto.options.map_entry and labels else "message"
            for each in (reader, writer)
        ]
        names = [
            "a map" if kind == "map" else type_of(field).lstrip(".")
            for kind, field in zip(kinds, (read, written), strict=True)
        ]
        changed = f"The type of {place} is {names[0]} in the {{reader}} schema, but {names[1]} in the {{writer}} schema"
        if kinds[0] != kinds[1]:
            yield _problem("FIELD_KIND_CHANGED", changed, _NEW_NUMBER)
        elif reader is None or writer is None:
            if _group_of(read) != _group_of(written):
                yield _problem("FIELD_SCALAR_KIND_CHANGED", changed, _NEW_NUMBER)
            elif labels and all(labels) and labels[0] != labels[1] and _group_of(read) != "string":
                yield _problem(
                    "FIELD_NUMERIC_LABEL_CHANGED",
                    f"The {place} is {labels[0]} in the {{reader}} schema, but {labels[1]} in the {{writer}} schema",
                    "Keep the label, or declare the changed field with a new number",
                )
        elif kinds[0] == "map":
            for part, other in zip(reader.proto.field, writer.proto.field, strict=False):
                yield from self._compare_types(f"the {part.name}s of {place}", part, other, None)
        elif reader.name != writer.name:
            yield _problem("FIELD_NAMED_TYPE_CHANGED", changed, _NEW_NUMBER)
        else:
            self._compare_later(reader, writer)


def _group_of(field: FieldProto) -> str:
    name = "enum" if field.type_name else type_of(field)
    return _GROUPS.get(name, name)


def _compare_oneofs(read: _Message, written: _Message) -> Iterator[Incompatibility]:
    writers = {each.number: each for each in written.proto.field}
    # The reader's oneof -> one field from each of the writer's groups of fields that exclude each other.
    origins: dict[str, dict[str | int, FieldProto]] = {}
    for field in read.proto.field:
        if (oneof := read.oneof_of(field)) is not None:
            members = origins.setdefault(oneof, {})
            if field.number in writers:
                members[written.oneof_of(writers[field.number]) or field.number] = field
    for oneof, members in origins.items():
        if len(members) > 1:
            were_plain = sum(isinstance(origin, int) for origin in members)
            first, second = islice(members.values(), 2)
            yield _problem(
                "MULTIPLE_FIELDS_MOVED_TO_ONEOF" if were_plain > 1 else "FIELD_MOVED_TO_EXISTING_ONEOF",
                f"The fields {first.name} and {second.name} are in the oneof {read.name}.{oneof} of the {{reader}} "
                "schema, but can be set together in the {writer} schema",
                "Move at most one existing field into a oneof, and only into a new one",
            )
    numbers = {each.number for each in read.proto.field}
    remaining = set(origins) | {written.oneof_of(field) for number, field in writers.items() if number in numbers}
    for number, field in writers.items():
        if number not in numbers and (oneof := written.oneof_of(field)) is not None and oneof in remaining:
            yield _problem(
                "ONEOF_FIELD_REMOVED",
                f"The field {field.name} (number {number}) of the oneof {written.name}.{oneof} is only in the "
                "{writer} schema",
                "Keep the same members of the oneof in both schemas, or remove the whole oneof",
            )
