"""Writes the canonical text of an Avro schema, which is that of Java's `Schema.toString`.

This is not the specification's Parsing Canonical Form: docs, defaults and properties are part of the text.
"""

import math
import struct
from collections.abc import Callable, Container
from contextlib import suppress
from decimal import Decimal
from enum import IntEnum
from typing import Any, Final

from client.schemas.avro.types import NO_DEFAULT, PRIMITIVES, Field, Type
from client.schemas.json_text import write_json

_KINDS: Final = PRIMITIVES | {"record", "enum", "fixed", "array", "map", "union"}


class Form(IntEnum):
    """Each form also makes the changes of the earlier ones."""

    CANONICAL = 0
    #: Properties and aliases are sorted.
    SORTED = 1
    #: The values of properties and defaults are normalized, as in Confluent's registry.
    NORMALIZED = 2
    #: Without the defaults that Confluent's normalization loses. This changes the meaning, so it only serves a search.
    LOSSY = 3


def print_type(root: Type, imported: Container[str] = (), *, form: Form = Form.CANONICAL) -> str:
    """Return the text, in which the `imported` types appear by name."""
    return write_json(_Printer(imported.__contains__, form).type(root, ""), write_fraction=_java_double)


def print_definition(named: Type) -> str:
    """Return the text of a named type, in which all other named types appear by name."""
    return write_json(_Printer(named.name.__ne__, Form.SORTED).type(named, ""), write_fraction=_java_double)


class _Printer:
    def __init__(self, is_imported: Callable[[str], bool], form: Form) -> None:
        self._is_imported = is_imported
        self._is_sorted = form >= Form.SORTED
        self._sorts_values = form >= Form.NORMALIZED
        self._is_lossy = form >= Form.LOSSY
        self._defined: set[str] = set()

    def type(self, type: Type, namespace: str) -> Any:
        if type.name:
            if type.name in self._defined or self._is_imported(type.name):
                return _relative(type.name, namespace)
            self._defined.add(type.name)
            return self._definition(type, namespace)
        members = [self.type(member, namespace) for member in type.members]
        if type.kind == "union":
            return members
        node = {"type": type.kind}
        if members:
            node["items" if type.kind == "array" else "values"] = members[0]
        return node | self._ordered(type.properties) if members or type.properties else type.kind

    def _definition(self, named: Type, namespace: str) -> dict[str, Any]:
        node: dict[str, Any] = {"type": "error" if named.is_error else named.kind, "name": named.short_name}
        if named.namespace != namespace:
            node["namespace"] = named.namespace
        if named.doc or (named.doc is not None and not self._sorts_values):
            node["doc"] = named.doc
        if named.kind == "record":
            node["fields"] = [self._field(field, named.namespace) for field in named.fields.values()]
        elif named.kind == "fixed":
            node["size"] = named.size
        else:
            node["symbols"] = named.symbols
            if named.default_symbol is not None:
                node["default"] = named.default_symbol
        node |= self._ordered(named.properties)
        if named.aliases:
            aliases = sorted(named.aliases) if self._is_sorted else named.aliases
            # Without its dot, an alias that has no namespace would be read as one in the type's namespace.
            dot = "." if named.namespace else ""
            node["aliases"] = [_relative(each, named.namespace) if "." in each else dot + each for each in aliases]
        return node

    def _field(self, field: Field, namespace: str) -> dict[str, Any]:
        node = {"name": field.name, "type": self.type(field.type, namespace)}
        if field.doc is not None:
            node["doc"] = field.doc
        if field.default is not NO_DEFAULT and not (self._is_lossy and _is_of_later_branch(field)):
            node["default"] = _normalized(field.default, field.type) if self._sorts_values else field.default
        if field.order != "ascending":
            node["order"] = field.order
        if field.aliases:
            node["aliases"] = sorted(field.aliases) if self._is_sorted else field.aliases
        return node | self._ordered(field.properties)

    def _ordered(self, properties: dict[str, Any]) -> dict[str, Any]:
        if self._sorts_values:
            properties = {key: _normalized(value, None) for key, value in properties.items()}
        return {key: properties[key] for key in sorted(properties)} if self._is_sorted else properties


def _normalized(value: Any, of: Type | None) -> Any:
    """Sort the keys of objects, and spell each number of a `float` or a `double` as Java does."""
    if of is not None and of.kind == "union":
        of = next(iter(of.members), None)
    kind, member = (of.kind, next(iter(of.members), None)) if of else ("", None)
    if isinstance(value, list):
        return [_normalized(each, member) for each in value]
    if isinstance(value, dict):
        types = {name: field.type for name, field in of.fields.items()} if of else {}
        return {key: _normalized(value[key], types.get(key, member)) for key in sorted(value)}
    if kind not in ("float", "double") or type(value) not in (int, Decimal):
        return value
    return _shortest_single(Decimal(value)) if kind == "float" else Decimal(value)


def _shortest_single(number: Decimal) -> Decimal:
    """Return the number with the fewest digits that is the same 32-bit float."""
    with suppress(OverflowError):
        (single,) = struct.unpack("<f", packed := struct.pack("<f", float(number)))
        for digits in range(1, 10):
            if struct.pack("<f", float(text := f"{single:.{digits}g}")) == packed:
                return Decimal(text)
    return number


def _is_of_later_branch(field: Field) -> bool:
    """Return whether the default is a string or a number that the first branch of the field's union cannot hold."""
    if field.type.kind != "union" or not field.type.members:
        return False
    first = field.type.members[0].kind
    if isinstance(field.default, str):
        return first not in ("string", "enum", "bytes", "fixed")
    return type(field.default) in (int, Decimal) and first not in ("int", "long", "float", "double")


def _relative(name: str, namespace: str) -> str:
    own_namespace, _, short_name = name.rpartition(".")
    return short_name if own_namespace == namespace and short_name not in _KINDS else name


def _java_double(number: Decimal) -> str:
    """Return the text of Java's `Double.toString`, in quotes if JSON has no such number."""
    value = float(number)
    if not math.isfinite(value):
        return f'"{Decimal(value)}"'
    if value == 0 or 1e-3 <= abs(value) < 1e7:
        return repr(value)
    shortest = Decimal(repr(value))
    digits = "".join(map(str, shortest.as_tuple().digits)).rstrip("0")
    return f"{'-' if value < 0 else ''}{digits[0]}.{digits[1:] or '0'}E{shortest.adjusted()}"
