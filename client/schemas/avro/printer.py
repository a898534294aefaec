"""Writes the canonical text of an Avro schema, which is that of Java's `Schema.toString`.

This is not the specification's Parsing Canonical Form: docs, defaults and properties are part of the text.
"""

import math
from collections.abc import Callable, Container
from decimal import Decimal
from typing import Any, Final

from client.schemas.avro.types import NO_DEFAULT, PRIMITIVES, Field, Type
from client.schemas.json_text import write_json

_KINDS: Final = PRIMITIVES | {"record", "enum", "fixed", "array", "map", "union"}


def print_type(root: Type, imported: Container[str] = (), *, is_sorted: bool = False) -> str:
    """Return the text, in which the `imported` types appear by name. `is_sorted` sorts properties and aliases."""
    return write_json(_Printer(imported.__contains__, is_sorted).type(root, ""), write_fraction=_java_double)


def print_definition(named: Type) -> str:
    """Return the text of a named type, in which all other named types appear by name."""
    return write_json(_Printer(named.name.__ne__, True).type(named, ""), write_fraction=_java_double)


class _Printer:
    def __init__(self, is_imported: Callable[[str], bool], is_sorted: bool) -> None:
        self._is_imported = is_imported
        self._is_sorted = is_sorted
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
        if named.doc is not None:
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
        if field.default is not NO_DEFAULT:
            node["default"] = field.default
        if field.order != "ascending":
            node["order"] = field.order
        if field.aliases:
            node["aliases"] = sorted(field.aliases) if self._is_sorted else field.aliases
        return node | self._ordered(field.properties)

    def _ordered(self, properties: dict[str, Any]) -> dict[str, Any]:
        return {key: properties[key] for key in sorted(properties)} if self._is_sorted else properties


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
