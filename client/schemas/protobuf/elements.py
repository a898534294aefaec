"""The syntax tree of a `.proto` file. Names are kept as they were written; comments are not kept."""

from dataclasses import dataclass, field
from typing import Final, Literal, NamedTuple

FIELD_NUMBER_MAX: Final = 2**29 - 1
ENUM_NUMBER_MAX: Final = 2**31 - 1
#: Levels of messages and option values. protoc allows 31 levels of messages, and protobuf cannot read 100.
NESTING_MAX: Final = 64


class Constant(NamedTuple):
    """A number or an identifier as written, or the content of a string, whose non-UTF-8 bytes are surrogates."""

    text: str
    is_string: bool = False


#: An option's value. A key of a message value is a field's name, or an extension's name in square brackets.
Value = Constant | list["Value"] | dict[str, "Value"]


class Option(NamedTuple):
    #: The parts between the dots. An extension's name is one part, with its parentheses.
    name: tuple[str, ...]
    value: Value


class Range(NamedTuple):
    """Both ends are inclusive."""

    first: int
    last: int


@dataclass(slots=True, kw_only=True)
class Field:
    name: str
    number: int
    #: For a map, the type of the values.
    type: str
    label: str | None = None
    key_type: str | None = None
    #: The index of a group's body among the nested messages, unless it follows the declared ones. In texts that
    #: releases up to 0.5.4 have stored, a map may have the index of its entry message here.
    entry_index: int | None = None
    #: The body of a proto2 group.
    group: "Message | None" = None
    options: list[Option] = field(default_factory=list)


@dataclass(slots=True, kw_only=True)
class Oneof:
    name: str
    fields: list[Field] = field(default_factory=list)
    options: list[Option] = field(default_factory=list)


@dataclass(slots=True, kw_only=True)
class Extend:
    extendee: str
    fields: list[Field] = field(default_factory=list)


@dataclass(slots=True, kw_only=True)
class Extensions:
    ranges: list[Range]
    options: list[Option]


@dataclass(slots=True, kw_only=True)
class EnumValue:
    name: str
    number: int
    options: list[Option]


@dataclass(slots=True, kw_only=True)
class Enum:
    name: str
    values: list[EnumValue] = field(default_factory=list)
    #: One list for each `reserved` statement.
    reserved: list[list[Range | str]] = field(default_factory=list)
    options: list[Option] = field(default_factory=list)


@dataclass(slots=True, kw_only=True)
class Message:
    name: str
    fields: list[Field] = field(default_factory=list)
    oneofs: list[Oneof] = field(default_factory=list)
    messages: list["Message"] = field(default_factory=list)
    enums: list[Enum] = field(default_factory=list)
    extends: list[Extend] = field(default_factory=list)
    extensions: list[Extensions] = field(default_factory=list)
    reserved: list[list[Range | str]] = field(default_factory=list)
    options: list[Option] = field(default_factory=list)
    #: The names of the nested messages, groups and map entries in the order of the source. Printing loses it.
    source_order: list[str] = field(default_factory=list, compare=False)

    def all_fields(self) -> list[Field]:
        return [*self.fields, *(each for oneof in self.oneofs for each in oneof.fields)]


@dataclass(slots=True, kw_only=True)
class Method:
    name: str
    request: str
    response: str
    streams_requests: bool
    streams_responses: bool
    options: list[Option] = field(default_factory=list)


@dataclass(slots=True, kw_only=True)
class Service:
    name: str
    methods: list[Method] = field(default_factory=list)
    options: list[Option] = field(default_factory=list)


class Import(NamedTuple):
    kind: Literal["", "public", "weak"]
    name: str


@dataclass(slots=True, kw_only=True)
class File:
    #: "proto2", "proto3", an edition such as "2023", or None if the file does not say, which means proto2.
    syntax: str | None = None
    package: str = ""
    imports: list[Import] = field(default_factory=list)
    messages: list[Message] = field(default_factory=list)
    enums: list[Enum] = field(default_factory=list)
    extends: list[Extend] = field(default_factory=list)
    services: list[Service] = field(default_factory=list)
    options: list[Option] = field(default_factory=list)
    #: As in `Message`.
    source_order: list[str] = field(default_factory=list, compare=False)

    @property
    def is_edition(self) -> bool:
        return self.syntax not in (None, "proto2", "proto3")


def declared_fields(parent: File | Message) -> list[Field]:
    """Return the fields and the extensions that are declared directly in `parent`."""
    fields = parent.all_fields() if isinstance(parent, Message) else []
    return [*fields, *(each for extend in parent.extends for each in extend.fields)]


def nested_messages(parent: File | Message) -> list[Message]:
    """Return the messages that are declared directly in `parent`, followed by the bodies of its groups."""
    return [*parent.messages, *(each.group for each in declared_fields(parent) if each.group)]


def camel_case(name: str) -> str:
    """Return a field's default name in JSON."""
    first, *others = name.split("_")
    return first + "".join(part[:1].upper() + part[1:] for part in others)


def entry_name(field_name: str) -> str:
    """Return the name of the message that stands for the entries of a map field."""
    return f"{camel_case(f'_{field_name}')}Entry"
