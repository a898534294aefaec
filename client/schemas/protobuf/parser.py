"""Parses `.proto` text into elements: proto2, proto3 and editions. It checks the syntax only."""

from collections.abc import Iterator
from typing import Final, Literal

from client.schemas.protobuf.elements import (
    ENUM_NUMBER_MAX,
    FIELD_NUMBER_MAX,
    NESTING_MAX,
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
    Value,
    entry_name,
)
from client.schemas.protobuf.tokens import Tokens

_LABELS: Final = ("optional", "required", "repeated")
_EDITIONS: Final = ("2023", "2024")
_NAME_PARTS_MAX: Final = 100


def parse_file(text: str) -> File:
    """Raises InvalidSchema, with the line and the column."""
    return _Parser(text).file()


def parse_value(text: str) -> Value:
    """Parse the value of an option. Raises InvalidSchema."""
    return parse_file(f"option value = {text};").options[0].value


class _Parser:
    """Each method is named for what it reads. One for a statement begins after the statement's keyword."""

    def __init__(self, text: str) -> None:
        self._tokens = Tokens(text)
        self._file = File()
        self._depth = 0
        #: That of the file or message which is being read.
        self._source_order = self._file.source_order

    def file(self) -> File:
        tokens, file = self._tokens, self._file
        if tokens.text in ("syntax", "edition"):
            file.syntax = self._syntax(tokens.take())
        while tokens.kind != "end":
            if tokens.text == "package":
                if file.package:
                    tokens.fail("a file has only one package")
                tokens.take()
                file.package = self._name("a package name")
                tokens.expect(";")
            elif tokens.accept("import"):
                file.imports.append(self._import())
            elif tokens.accept("service"):
                file.services.append(self._service())
            elif not tokens.accept(";") and not self._declaration(file):
                tokens.unexpected("message, enum, package, import, option, extend or service")
        return file

    def _syntax(self, keyword: str) -> str:
        self._tokens.expect("=")
        known = ("proto2", "proto3") if keyword == "syntax" else _EDITIONS
        syntax = self._tokens.string("a string")
        if syntax not in known:
            self._tokens.fail(f"the {keyword} must be {' or '.join(known)}")
        self._tokens.expect(";")
        return syntax

    def _import(self) -> Import:
        tokens = self._tokens
        kind: Literal["", "public", "weak"] = ""
        if tokens.text in ("public", "weak"):
            kind = "public" if tokens.take() == "public" else "weak"
        name = tokens.string("a file name in quotes")
        if not name.isprintable():
            tokens.fail("the file name has a control character, or is not UTF-8")
        tokens.expect(";")
        return Import(kind, name)

    def _declaration(self, parent: File | Message) -> bool:
        """Read a statement that both files and messages can have, if one follows."""
        if self._tokens.accept("message"):
            parent.messages.append(self._message(self._tokens.word("a message name")))
        elif self._tokens.accept("enum"):
            parent.enums.append(self._enum())
        elif self._tokens.accept("extend"):
            extendee = self._type()
            parent.extends.append(Extend(extendee=extendee, fields=[self._field() for _ in self._block()]))
        else:
            return self._option_statement(parent.options)
        return True

    def _block(self) -> Iterator[None]:
        """Yield before each statement between braces."""
        self._tokens.expect("{")
        self._descend()
        while not self._tokens.accept("}"):
            if self._tokens.kind == "end":
                self._tokens.unexpected("'}'")
            if not self._tokens.accept(";"):
                yield
        self._depth -= 1

    def _descend(self) -> None:
        self._depth += 1
        if self._depth > NESTING_MAX:
            self._tokens.fail(f"the schema is nested more than {NESTING_MAX} levels deep: declare types at the top")

    def _message(self, name: str) -> Message:
        tokens, message, outer_order = self._tokens, Message(name=name), self._source_order
        outer_order.append(name)
        self._source_order = message.source_order
        for _ in self._block():
            if tokens.accept("oneof"):
                message.oneofs.append(self._oneof())
            elif tokens.accept("reserved"):
                message.reserved.append(self._reserved(1, FIELD_NUMBER_MAX))
            elif tokens.accept("extensions"):
                ranges = [self._range(1, FIELD_NUMBER_MAX) for _ in self._commas()]
                message.extensions.append(Extensions(ranges=ranges, options=self._bracketed_options()))
                tokens.expect(";")
            elif not self._declaration(message):
                message.fields.append(self._field())
        self._source_order = outer_order
        return message

    def _oneof(self) -> Oneof:
        oneof = Oneof(name=self._tokens.word("a name for the oneof"))
        for _ in self._block():
            if not self._option_statement(oneof.options):
                oneof.fields.append(self._field(in_oneof=True))
        return oneof

    def _field(self, *, in_oneof: bool = False) -> Field:
        tokens = self._tokens
        label = self._label(in_oneof)
        key_type = None
        if tokens.text == "map" and tokens.peek() == "<":
            if label or in_oneof:
                tokens.fail("a map has no label, and cannot be a member of a oneof")
            tokens.take()
            tokens.take()
            key_type = tokens.word("the type of the keys")
            tokens.expect(",")
        type_name = self._type()
        if key_type:
            tokens.expect(">")
        name = tokens.word("a field name")
        tokens.expect("=")
        number = tokens.integer("a field number", 1, FIELD_NUMBER_MAX)
        field = Field(name=name, number=number, type=type_name, label=label, key_type=key_type)
        field.options = self._bracketed_options()
        if type_name == "group" and not key_type and tokens.text == "{":
            field.entry_index = tokens.entry_index()
            field.name, field.type, field.group = name.lower(), name, self._message(name)
        else:
            if key_type:
                field.entry_index = tokens.entry_index()
                self._source_order.append(entry_name(name))
            tokens.expect(";")
        return field

    def _label(self, in_oneof: bool) -> str | None:
        tokens = self._tokens
        if tokens.text not in _LABELS:
            return None
        if in_oneof:
            tokens.fail(f"a member of a oneof has no label: remove '{tokens.text}'")
        if tokens.text == "required" and self._file.syntax == "proto3":
            tokens.fail("proto3 has no required fields: remove 'required'")
        return tokens.take()

    def _enum(self) -> Enum:
        tokens = self._tokens
        enum = Enum(name=tokens.word("an enum name"))
        for _ in self._block():
            if tokens.accept("reserved"):
                enum.reserved.append(self._reserved(-ENUM_NUMBER_MAX - 1, ENUM_NUMBER_MAX))
            elif not self._option_statement(enum.options):
                name = tokens.word("the name of an enum value")
                tokens.expect("=")
                number = tokens.integer("an enum number", -ENUM_NUMBER_MAX - 1, ENUM_NUMBER_MAX)
                enum.values.append(EnumValue(name=name, number=number, options=self._bracketed_options()))
                tokens.expect(";")
        return enum

    def _reserved(self, lowest: int, highest: int) -> list[Range | str]:
        tokens = self._tokens
        items: list[Range | str] = []
        for _ in self._commas():
            if tokens.kind in ("string", "word"):
                name = tokens.take() if tokens.kind == "word" else tokens.string("a name")
                if not (name.isascii() and name.isidentifier()):
                    tokens.fail(f"the reserved name {name[:40]!r} is not an identifier")
                items.append(name)
            else:
                items.append(self._range(lowest, highest))
        tokens.expect(";")
        return items

    def _range(self, lowest: int, highest: int) -> Range:
        tokens = self._tokens
        first = last = tokens.integer("a number", lowest, highest)
        if tokens.accept("to"):
            last = highest if tokens.accept("max") else tokens.integer("the end of the range", first, highest)
        return Range(first, last)

    def _commas(self) -> Iterator[None]:
        """Yield before each item of a list with commas."""
        yield
        while self._tokens.accept(","):
            yield

    def _service(self) -> Service:
        service = Service(name=self._tokens.word("a service name"))
        for _ in self._block():
            if not self._option_statement(service.options):
                self._tokens.expect("rpc")
                service.methods.append(self._method())
        return service

    def _method(self) -> Method:
        tokens = self._tokens
        name = tokens.word("a method name")
        streams_requests, request = self._parameter()
        tokens.expect("returns")
        streams_responses, response = self._parameter()
        options: list[Option] = []
        if not tokens.accept(";"):
            for _ in self._block():
                if not self._option_statement(options):
                    tokens.unexpected("option")
        return Method(
            name=name,
            request=request,
            response=response,
            streams_requests=streams_requests,
            streams_responses=streams_responses,
            options=options,
        )

    def _parameter(self) -> tuple[bool, str]:
        self._tokens.expect("(")
        parameter = self._tokens.accept("stream"), self._type()
        self._tokens.expect(")")
        return parameter

    def _type(self) -> str:
        return ("." if self._tokens.accept(".") else "") + self._name("a type")

    def _name(self, what: str) -> str:
        parts = [self._tokens.word(what)]
        while self._tokens.accept("."):
            parts.append(self._tokens.word(what))
            if len(parts) > _NAME_PARTS_MAX:
                self._tokens.fail(f"a name has at most {_NAME_PARTS_MAX} parts")
        return ".".join(parts)

    def _option_statement(self, options: list[Option]) -> bool:
        if not self._tokens.accept("option"):
            return False
        options.append(self._option())
        self._tokens.expect(";")
        return True

    def _bracketed_options(self) -> list[Option]:
        if not self._tokens.accept("["):
            return []
        options = [self._option() for _ in self._commas()]
        self._tokens.expect("]")
        return options

    def _option(self) -> Option:
        tokens, parts, depth = self._tokens, list[str](), self._depth
        while not parts or tokens.accept("."):
            self._descend()
            if tokens.accept("("):
                parts.append(f"({self._type()})")
                tokens.expect(")")
            else:
                parts.append(tokens.word("an option name"))
        tokens.expect("=")
        option = Option(tuple(parts), self._value())
        self._depth = depth
        return option

    def _value(self) -> Value:
        tokens = self._tokens
        if tokens.kind == "string":
            return Constant(tokens.string("a string"), is_string=True)
        if tokens.text in ("{", "<", "["):
            self._descend()
            opening = tokens.take()
            value = self._list_value() if opening == "[" else self._message_value("}" if opening == "{" else ">")
            self._depth -= 1
            return value
        sign = tokens.take() if tokens.text in ("-", "+") else ""
        return Constant(sign + (tokens.take() if tokens.kind == "number" else self._name("a value")))

    def _list_value(self) -> Value:
        items = [] if self._tokens.text == "]" else [self._value() for _ in self._commas()]
        self._tokens.expect("]")
        return items

    def _message_value(self, closing: str) -> Value:
        """Read a message in the text format. The values of a repeated key become one list."""
        tokens = self._tokens
        values: dict[str, Value] = {}
        while not tokens.accept(closing):
            if tokens.accept("["):
                key = f"[{self._type()}{f'/{self._type()}' if tokens.accept('/') else ''}]"
                tokens.expect("]")
            else:
                key = tokens.word(f"a field name or '{closing}'")
            if tokens.text not in ("{", "<", "["):
                tokens.expect(":")
            value = self._value()
            if key in values:
                earlier = values[key]
                items: list[Value] = earlier if isinstance(earlier, list) else [earlier]
                values[key] = items
                items += value if isinstance(value, list) else [value]
            else:
                values[key] = value
            if tokens.text in (",", ";"):
                tokens.take()
        return values
