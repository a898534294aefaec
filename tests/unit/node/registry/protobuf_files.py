"""Protobuf files as each serializer sends them, and the records that it writes."""

import base64
import re
from typing import NamedTuple

from google.protobuf.descriptor_pb2 import FileDescriptorProto

from client.schemas.records.protobuf_codec import ProtobufCodec
from client.schemas.records.wire import write_path

ENTRY = "message {0}Entry {{ option map_entry = true; string key = 1; string value = 2; }}"


class Writer(NamedTuple):
    #: "source" is a person or a pipeline with the `.proto` file. Python and JavaScript send a descriptor, and Java its
    #: printed text.
    spelling: str
    normalize: bool

    @property
    def query(self):
        return "?normalize=true" * self.normalize

    @property
    def headers(self):
        has_header = self.spelling in ("python", "javascript")
        return [(b"confluent-client-version", f"{self.spelling}/1.0.0".encode())] * has_header

    def __str__(self):
        return self.spelling + " normalize" * self.normalize


WRITERS = [Writer(spelling, normalize) for spelling in ("source", "java", "python") for normalize in (False, True)]
SOURCE, JAVA, JAVA_NORMALIZING, PYTHON = WRITERS[0], *WRITERS[2:5]
SERIALIZERS = WRITERS[2:]
JAVASCRIPT = [Writer("javascript", normalize) for normalize in (False, True)]


class Box(NamedTuple):
    """A file whose message Box declares these members in this order. A name in lower case is a map."""

    members: tuple[str, ...] = ("tags", "Lid", "Base")
    package: str = "t"

    def request(self, writer):
        text = {"source": self._text, "java": self._printed}.get(writer.spelling, self._serialized)
        return {"schemaType": "PROTOBUF", "schema": text()}

    def indexes(self, writer):
        """Return the index that the writer's records have for each nested message."""
        declared = [each for each in self.members if not each.islower()]
        counted = declared if writer in (JAVA_NORMALIZING, *JAVASCRIPT) else self.members
        return {name: counted.index(name) for name in declared}

    def misread(self, writer, text):
        """Return the nested messages whose records a reader of `text` takes for another type."""
        codec, wrong = ProtobufCodec(text, {}, None), []
        for name, index in self.indexes(writer).items():
            try:
                read_as = codec.message_name(write_path((0, index)))
            except ValueError:
                read_as = None
            wrong += [name] * (read_as != f"{self.package}.Box.{name}")
        return wrong

    def descriptor(self):
        file = FileDescriptorProto(name="box.proto", package=self.package, syntax="proto3")
        box = file.message_type.add(name="Box")
        for name in self.members:
            nested = box.nested_type.add(name=f"{name.title()}Entry" if name.islower() else name)
            for number, field in enumerate(("key", "value") if name.islower() else (name.lower(),), 1):
                nested.field.add(name=field, number=number, type="TYPE_STRING", label="LABEL_OPTIONAL")
            if name.islower():
                nested.options.map_entry = True
                field = box.field.add(name=name, number=len(box.field) + 1, type="TYPE_MESSAGE", label="LABEL_REPEATED")
                field.type_name = f".{self.package}.Box.{nested.name}"
        return file

    def _text(self):
        numbers = {name: number for number, name in enumerate(filter(str.islower, self.members), 1)}
        members = (
            f"map<string, string> {name} = {numbers[name]};"
            if name in numbers
            else f"message {name} {{ string {name.lower()} = 1; }}"
            for name in self.members
        )
        return f'syntax = "proto3"; package {self.package}; message Box {{ {" ".join(members)} }}'

    def _printed(self):
        def spelled_out(match):
            name = match[1].title()
            return f"repeated .{self.package}.Box.{name}Entry {match[1]} = {match[2]}; {ENTRY.format(name)}"

        return re.sub(r"map<string, string> (\w+) = (\d+);", spelled_out, self._text())

    def _serialized(self):
        return base64.b64encode(self.descriptor().SerializeToString()).decode()


class UsedBox(Box):
    """The same, where each nested message is also the type of a field, as in most real files."""

    def descriptor(self):
        file = super().descriptor()
        for name, number in self._numbers().items():
            field = file.message_type[0].field.add(name=name.lower(), number=number, label="LABEL_OPTIONAL")
            field.type, field.type_name = field.TYPE_MESSAGE, f".{self.package}.Box.{name}"
        return file

    def _numbers(self):
        return {name: number for number, name in enumerate(self.members, 10) if not name.islower()}

    def _text(self):
        fields = (f".{self.package}.Box.{name} {name.lower()} = {number};" for name, number in self._numbers().items())
        return f"{super()._text().removesuffix('}')}{' '.join(fields)} }}"


class BoxWithGroups(Box):
    """The same in proto2, where every member but Lid and the maps is a group."""

    def descriptor(self):
        file = super().descriptor()
        file.ClearField("syntax")
        box, numbers = file.message_type[0], self._numbers()
        box.field[0].number = numbers["tags"]
        for name in numbers.keys() - {"tags"}:
            field = box.field.add(name=name.lower(), number=numbers[name], type="TYPE_GROUP", label="LABEL_OPTIONAL")
            field.type_name = f".{self.package}.Box.{name}"
        box.field.sort(key=lambda field: field.number)
        return file

    def _numbers(self):
        return {name: number for number, name in enumerate((each for each in self.members if each != "Lid"), 1)}

    def _text(self):
        def declared(name):
            body = f"{{ optional string {name.lower()} = 1; }}"
            if name == "Lid":
                return f"message Lid {body}"
            number = self._numbers()[name]
            return (
                f"map<string, string> tags = {number};"
                if name == "tags"
                else f"optional group {name} = {number} {body}"
            )

        return f'syntax = "proto2"; package {self.package}; message Box {{ {" ".join(map(declared, self.members))} }}'
