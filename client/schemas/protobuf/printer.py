"""Prints elements as `.proto` text, in the layout of Confluent's registry, on which a schema's GUID depends."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Final, TypeVar

from client.schemas.format import TEXT_BYTES_MAX, InvalidSchema
from client.schemas.protobuf.elements import (
    ENUM_NUMBER_MAX,
    FIELD_NUMBER_MAX,
    Constant,
    Enum,
    Extend,
    Field,
    File,
    Message,
    Oneof,
    Option,
    Range,
    Service,
    Value,
    nested_messages,
)
from client.schemas.protobuf.indexes import has_placeholders, in_index_order
from client.schemas.protobuf.tokens import ENTRY_COMMENT, quote

T = TypeVar("T")

#: The order of these options among those of a field, after all others.
_LAST_OPTIONS: Final[dict[tuple[str, ...], int]] = {("default",): 1, ("json_name",): 2}


def print_file(
    file: File, *, with_extensions: bool = True, with_custom_options: bool = True, size_bytes_max: int = TEXT_BYTES_MAX
) -> str:
    """Raises InvalidSchema if the text is too long.

    Custom options need `with_extensions` too. Those of Confluent, which hold the tags for rules, are always printed.
    """
    kind = _IndexOrderPrinter if has_placeholders(file) else _Printer
    printer = kind(file, with_extensions, with_extensions and with_custom_options, size_bytes_max)
    printer.file(file)
    return "".join(printer.parts)


def print_value(value: Value) -> str:
    printer = _Printer(File(), True, True, TEXT_BYTES_MAX)
    printer.value(value)
    return "".join(printer.parts)


class _Printer:
    def __init__(self, file: File, with_extensions: bool, with_custom_options: bool, size_bytes_max: int) -> None:
        self._size_bytes_max = size_bytes_max
        self.parts: list[str] = []
        self._quotes_reserved_names = not file.is_edition
        self._with_extensions = with_extensions
        self._with_custom_options = with_custom_options
        self._depth = self._size_bytes = 0

    def file(self, file: File) -> None:
        if file.syntax:
            self._write(f'{"edition" if file.is_edition else "syntax"} = "{file.syntax}";\n')
        if file.package:
            self._write(f"package {file.package};\n")
        for kind, name in self._section(sorted(file.imports, key=lambda each: each.kind)):
            self._write(f"import {kind and kind + ' '}{quote(name)};\n")
        self._option_statements(self._section(self._shown(file.options)))
        self._types(file)
        self._extends(file.extends)
        for service in self._section(file.services):
            self._service(service)

    def value(self, value: Value) -> None:
        if isinstance(value, Constant):
            self._write(quote(value.text) if value.is_string else value.text)
        elif isinstance(value, list):
            self._items("[]", [("", each) for each in value])
        else:
            self._items("{}", [(f"{key}: ", each) for key, each in value.items()])

    def _write(self, text: str) -> None:
        if self.parts and self.parts[-1].endswith("\n"):
            # Confluent indents an empty line as far as the line that opened its block.
            text = "  " * (self._depth - (text == "\n")) + text
        self.parts.append(text)
        self._size_bytes += len(text.encode())
        if self._size_bytes > self._size_bytes_max:
            raise InvalidSchema(
                f"the printed schema is larger than {self._size_bytes_max:,} bytes: move types into referenced schemas"
            )

    @contextmanager
    def _block(self, head: str, end: str = "}\n") -> Iterator[None]:
        self._write(f"{head} {{")
        self._depth += 1
        yield
        self._depth -= 1
        self._write(end)

    def _section(self, items: list[T]) -> list[T]:
        """Begin a new line if there are items, which is an empty line unless a block has just been opened."""
        if items:
            self._write("\n")
        return items

    def _types(self, parent: File | Message) -> None:
        types: list[Message | Enum] = [*parent.messages, *parent.enums]
        for each in self._section(types):
            if isinstance(each, Enum):
                self._enum(each)
            else:
                with self._block(f"message {each.name}"):
                    self._message_body(each)

    def _message_body(self, message: Message) -> None:
        self._reserved(message.reserved, FIELD_NUMBER_MAX)
        self._option_statements(self._section(self._shown(message.options)))
        self._fields([each for each in message.fields if not each.group])
        for oneof in self._section(message.oneofs):
            with self._block(f"oneof {oneof.name}"):
                self._option_statements(self._section(self._shown(oneof.options)))
                self._fields(oneof.fields)
        self._fields([each for each in message.fields if each.group])
        if self._with_extensions:
            for extensions in self._section(message.extensions):
                self._write(f"extensions {', '.join(_range(each, FIELD_NUMBER_MAX) for each in extensions.ranges)}")
                self._bracketed_options(extensions.options)
                self._write(";\n")
        self._extends(message.extends)
        self._types(message)

    def _fields(self, fields: list[Field]) -> None:
        for field in self._section(fields):
            label = f"{field.label} " if field.label else ""
            type_name = f"map<{field.key_type}, {field.type}>" if field.key_type else field.type
            declared = f"group {field.group.name}" if field.group else f"{type_name} {field.name}"
            self._write(f"{label}{declared} = {field.number}")
            self._bracketed_options(sorted(field.options, key=lambda option: _LAST_OPTIONS.get(option.name, 0)))
            comment = "" if field.entry_index is None else f" {ENTRY_COMMENT}{field.entry_index}"
            if field.group:
                with self._block(""):
                    if comment:
                        self._write(f"{comment}\n")
                    self._message_body(field.group)
            else:
                self._write(f";{comment}\n")

    def _extends(self, extends: list[Extend]) -> None:
        if self._with_extensions:
            for extend in self._section(extends):
                with self._block(f"extend {extend.extendee}"):
                    self._fields(extend.fields)

    def _enum(self, enum: Enum) -> None:
        with self._block(f"enum {enum.name}"):
            self._reserved(enum.reserved, ENUM_NUMBER_MAX)
            if not enum.reserved and (enum.options or enum.values):
                self._write("\n")
            self._option_statements(self._shown(enum.options))
            for value in enum.values:
                self._write(f"{value.name} = {value.number}")
                self._bracketed_options(value.options)
                self._write(";\n")

    def _reserved(self, statements: list[list[Range | str]], highest: int) -> None:
        name = quote if self._quotes_reserved_names else str
        for items in self._section(statements):
            texts = (name(each) if isinstance(each, str) else _range(each, highest) for each in items)
            self._write(f"reserved {', '.join(texts)};\n")

    def _service(self, service: Service) -> None:
        with self._block(f"service {service.name}"):
            self._option_statements(self._section(self._shown(service.options)))
            for method in self._section(service.methods):
                request = f"stream {method.request}" if method.streams_requests else method.request
                response = f"stream {method.response}" if method.streams_responses else method.response
                head = f"rpc {method.name} ({request}) returns ({response})"
                if options := self._shown(method.options):
                    with self._block(head, "};\n"):
                        self._option_statements(self._section(options))
                else:
                    self._write(f"{head};\n")

    def _shown(self, options: list[Option]) -> list[Option]:
        if self._with_custom_options:
            return options
        return [
            each for each in options if each.name[0][0] != "(" or each.name[0].lstrip("(.").startswith("confluent.")
        ]

    def _option_statements(self, options: Iterable[Option]) -> None:
        for option in options:
            self._write(f"option {'.'.join(option.name)} = ")
            self.value(option.value)
            self._write(";\n")

    def _bracketed_options(self, options: list[Option]) -> None:
        items = [(f"{'.'.join(option.name)} = ", option.value) for option in self._shown(options)]
        if len(items) == 1:
            self._write(f" [{items[0][0]}")
            self.value(items[0][1])
            self._write("]")
        elif items:
            self._write(" ")
            self._items("[]", items)

    def _items(self, brackets: str, items: list[tuple[str, Value]]) -> None:
        """Print each value on a line of its own, after its prefix."""
        self._write(f"{brackets[0]}\n")
        self._depth += 1
        for number, (prefix, value) in enumerate(items, 1):
            if prefix:
                self._write(prefix)
            self.value(value)
            self._write(",\n" if number < len(items) else "\n")
        self._depth -= 1
        self._write(brackets[1])


class _IndexOrderPrinter(_Printer):
    """Declares messages and groups in the order of their indexes and before all maps, as protoc counts them."""

    def _message_body(self, message: Message) -> None:
        indexes = {each.name: index for index, each in enumerate(in_index_order(message))}
        part = partial(Message, name=message.name)
        parts = [
            *(part(fields=[each]) for each in message.fields if each.group),
            *(part(oneofs=[each]) for each in message.oneofs if _has_group(each)),
            *(part(extends=[replace(extend, fields=[each])]) for extend in message.extends for each in extend.fields),
            *(part(messages=[each]) for each in message.messages),
        ]
        for each in sorted(parts, key=lambda it: min((indexes[x.name] for x in nested_messages(it)), default=-1)):
            super()._message_body(each)
        fields = [each for each in message.fields if not each.group]
        oneofs = [each for each in message.oneofs if not _has_group(each)]
        super()._message_body(replace(message, fields=fields, oneofs=oneofs, extends=[], messages=[]))


def _has_group(oneof: Oneof) -> bool:
    return any(each.group for each in oneof.fields)


def _range(numbers: Range, highest: int) -> str:
    first, last = numbers
    return str(first) if first == last else f"{first} to {'max' if last == highest else last}"
