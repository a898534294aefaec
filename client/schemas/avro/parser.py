"""Parses and validates the text of an Avro schema. Source: Avro's specification 1.12, "Schema Declaration"."""

import re
from decimal import Decimal
from typing import Any, Final

from client.schemas.avro.printer import print_definition
from client.schemas.avro.types import NO_DEFAULT, PRIMITIVES, Field, Type
from client.schemas.format import InvalidSchema
from client.schemas.json_text import read_json, shown

_RESERVED: Final = {"type", "name", "namespace", "doc", "aliases", "fields", "symbols", "size", "items", "values"}
_RESERVED_IN_FIELD: Final = {"name", "type", "doc", "default", "order", "aliases"}
_ORDERS: Final = ("ascending", "descending", "ignore")
_INTEGER_BITS: Final = {"int": 32, "long": 64}
_NAME: Final = re.compile(r"[^\W\d]\w*")
#: Each alternative also matches to the end of the text, so that an unclosed string or comment is scanned only once.
_STRING_OR_COMMENT: Final = re.compile(r'("(?:[^"\\]++|\\.?)*+"?)|//[^\n]*|/\*.*?(\*/|\Z)', re.DOTALL)
#: Checking a default against nested unions of records can take exponential time.
_DEFAULT_STEPS_MAX: Final = 1_000_000


class Parser:
    """Parses texts one after the other. Each may use the named types of the earlier ones."""

    def __init__(self) -> None:
        #: The named types by full name.
        self.named: dict[str, Type] = {}
        self._imported: set[str] = set()
        self._is_strict = True
        self._unions: list[Type] = []
        self._defaults: list[tuple[Type, Field]] = []
        self._default_steps = 0

    def parse(self, text: str, *, strict: bool) -> Type:
        """Raises InvalidSchema. Without `strict`, names and defaults are not checked."""
        root = self.declare(text, strict=strict)
        for name, named in self.named.items():
            if not named.kind:
                raise InvalidSchema(f"the type {shown(name)} is not defined: define it, or add a reference to it")
        for union in self._unions:
            _check_unique([branch.label for branch in union.members], "a union has the type")
        for record, field in self._defaults:
            if not self._is_value_of(field.type, field.default):
                raise InvalidSchema(
                    f"the default {shown(field.default)} of the field {record.name}.{field.name} is not a value of "
                    f"its type, {field.type.label}"
                )
        return root

    def declare(self, text: str, *, strict: bool) -> Type:
        """Add the text's types to `named`. One that is used but not defined has no kind. Raises InvalidSchema."""
        self._is_strict, self._unions, self._defaults = strict, [], []
        self._imported.update(self.named)
        if "//" in text or "/*" in text:
            text = _STRING_OR_COMMENT.sub(lambda match: match[1] or ("/*" if match[2] == "" else " "), text)
        return self._type(read_json(text), "", "the schema")

    def _type(self, node: Any, namespace: str, place: str) -> Type:
        if isinstance(node, str):
            return Type(node) if node in PRIMITIVES else self._use(node, namespace)
        if isinstance(node, list):
            union = Type("union", members=[self._type(branch, namespace, place) for branch in node])
            if any(branch.kind == "union" for branch in union.members):
                raise InvalidSchema(f"{place} has a union directly inside a union: merge the two")
            self._unions.append(union)
            return union
        if not isinstance(node, dict):
            raise InvalidSchema(f"{place} has {shown(node)} as a type: expected a name, an object or an array")
        kind = _required(node, "type", str, place)
        if kind in PRIMITIVES:
            return Type(kind, properties=_properties(node, _RESERVED))
        if kind in ("array", "map"):
            member = _required(node, "items" if kind == "array" else "values", object, f"the {kind} in {place}")
            return Type(kind, members=[self._type(member, namespace, place)], properties=_properties(node, _RESERVED))
        if kind in ("record", "error", "enum", "fixed"):
            return self._define(node, kind, namespace, place)
        if self.named.keys() & {kind, _full_name(kind, namespace)}:
            # The specification lacks this form, but Confluent's registry accepts it.
            return self._use(kind, namespace)
        raise InvalidSchema(
            f'{place} has "type": {shown(kind)}: expected a primitive type, record, enum, fixed, array, map, '
            "or the name of a type that is already defined"
        )

    def _use(self, name: str, namespace: str) -> Type:
        full_name = _full_name(name, namespace)
        for candidate in (full_name, name):
            if candidate in self.named and self.named[candidate].kind:
                return self.named[candidate]
        return self.named.setdefault(full_name, Type("", full_name))

    def _define(self, node: dict[str, Any], kind: str, namespace: str, place: str) -> Type:
        own_namespace = _optional_text(node, "namespace")
        name = _required(node, "name", str, f"the {kind} in {place}")
        name = _full_name(name, namespace if own_namespace is None else own_namespace)
        if name in PRIMITIVES or not name:
            raise InvalidSchema(f"a {kind} cannot have the name {shown(name)}: choose another name")
        for part in name.split("."):
            self._check_name(part, f"the name of the {kind} {shown(name)}")
        earlier = self.named.setdefault(name, Type("", name))
        named = Type("", name) if earlier.kind else earlier
        named.kind, named.is_error = "record" if kind == "error" else kind, kind == "error"
        named.doc = _optional_text(node, "doc")
        named.aliases = list(dict.fromkeys(_full_name(alias, named.namespace) for alias in _aliases(node, name)))
        named.properties = _properties(node, _RESERVED | {"default"} if kind == "enum" else _RESERVED)
        if kind == "enum":
            self._read_symbols(named, node)
        elif kind == "fixed":
            named.size = _required(node, "size", int, name)
            if isinstance(named.size, bool) or not 0 <= named.size < 2**31 - 8:
                raise InvalidSchema(f"the size of {name} is {shown(named.size)}: expected a number of bytes")
        else:
            fields = [self._field(each, named) for each in _required(node, "fields", list, name)]
            _check_unique([field.name for field in fields], f"the record {name} has the field")
            named.fields = {field.name: field for field in fields}
        if named is not earlier:
            self._check_repetition(named, earlier)
        return earlier

    def _check_repetition(self, named: Type, earlier: Type) -> None:
        """Two texts may both define a type that they share, if they agree."""
        if named.name not in self._imported or print_definition(named) != print_definition(earlier):
            raise InvalidSchema(f"the type {named.name} is defined twice: after its definition, use only its name")

    def _read_symbols(self, enum: Type, node: dict[str, Any]) -> None:
        enum.symbols = _required(node, "symbols", list, enum.name)
        for symbol in enum.symbols:
            if not isinstance(symbol, str):
                raise InvalidSchema(f"the enum {enum.name} has the symbol {shown(symbol)}: expected a string")
            self._check_name(symbol, f"a symbol of {enum.name}")
        _check_unique(enum.symbols, f"the enum {enum.name} has the symbol")
        enum.default_symbol = _optional_text(node, "default")
        if enum.default_symbol is not None and enum.default_symbol not in enum.symbols:
            raise InvalidSchema(f"the default {shown(enum.default_symbol)} of {enum.name} is not one of its symbols")

    def _field(self, node: Any, record: Type) -> Field:
        if not isinstance(node, dict):
            raise InvalidSchema(f"the record {record.name} has the field {shown(node)}: expected an object")
        name = _required(node, "name", str, f"a field of {record.name}")
        self._check_name(name, f"a field of {record.name}")
        place = f"the field {record.name}.{name}"
        order = node.get("order", _ORDERS[0])
        if not isinstance(order, str) or order.lower() not in _ORDERS:
            raise InvalidSchema(f"{place} has the order {shown(order)}: expected {', '.join(_ORDERS)}")
        field = Field(
            name=name,
            type=self._type(_required(node, "type", object, place), record.namespace, place),
            doc=_optional_text(node, "doc"),
            default=node.get("default", NO_DEFAULT),
            order=order.lower(),
            aliases=_aliases(node, place),
            properties=_properties(node, _RESERVED_IN_FIELD),
        )
        if field.type.kind in ("float", "double") and isinstance(field.default, str):
            # JSON has no other way to write NaN and Infinity.
            try:
                field.default = Decimal(float(field.default))
            except ValueError:
                pass
        if self._is_strict and field.default is not NO_DEFAULT:
            self._defaults.append((record, field))
        return field

    def _check_name(self, name: str, place: str) -> None:
        if self._is_strict and not _NAME.fullmatch(name):
            raise InvalidSchema(
                f"{shown(name)} is not allowed as {place}: use letters, digits and _, and do not start with a digit"
            )

    def _is_value_of(self, expected: Type, value: Any) -> bool:
        self._default_steps += 1
        if self._default_steps > _DEFAULT_STEPS_MAX:
            raise InvalidSchema("the defaults are too complex to check: use smaller defaults")
        match expected.kind:
            case "null":
                return value is None
            case "boolean":
                return isinstance(value, bool)
            case "int" | "long":
                limit = 1 << _INTEGER_BITS[expected.kind] - 1
                return type(value) is int and -limit <= value < limit
            case "float" | "double":
                return type(value) in (int, Decimal)
            case "union":
                return any(self._is_value_of(branch, value) for branch in expected.members)
            case "array":
                return isinstance(value, list) and all(self._is_value_of(expected.members[0], each) for each in value)
            case "map":
                member = expected.members[0]
                return isinstance(value, dict) and all(self._is_value_of(member, each) for each in value.values())
            case "record":
                return isinstance(value, dict) and all(
                    self._is_value_of(field.type, value.get(name, field.default))
                    for name, field in expected.fields.items()
                )
        return isinstance(value, str)


def _full_name(name: str, namespace: str) -> str:
    return name.removeprefix(".") if "." in name or not namespace else f"{namespace}.{name}"


def _required(node: dict[str, Any], key: str, expected: type, place: str) -> Any:
    if key not in node:
        raise InvalidSchema(f'{place} has no "{key}"')
    if not isinstance(node[key], expected):
        noun = {str: "a string", list: "an array", int: "an integer"}[expected]
        raise InvalidSchema(f'{place} has "{key}": {shown(node[key])}: expected {noun}')
    return node[key]


def _optional_text(node: dict[str, Any], key: str) -> str | None:
    value = node.get(key)
    return value if isinstance(value, str) else None


def _aliases(node: dict[str, Any], place: str) -> list[str]:
    aliases = node.get("aliases", [])
    if not isinstance(aliases, list) or not all(isinstance(alias, str) for alias in aliases):
        raise InvalidSchema(f'{place} has "aliases": {shown(aliases)}: expected an array of strings')
    return list(dict.fromkeys(aliases))


def _properties(node: dict[str, Any], reserved: set[str]) -> dict[str, Any]:
    return {key: value for key, value in node.items() if key not in reserved}


def _check_unique(names: list[str], sentence_start: str) -> None:
    seen = set()
    for name in names:
        if name in seen:
            raise InvalidSchema(f"{sentence_start} {shown(name)} twice: remove or rename one")
        seen.add(name)
