"""Avro's binary encoding, by fastavro."""

import json
from collections.abc import Mapping
from io import BytesIO
from typing import Any, Final

import fastavro
from fastavro import _read_py
from fastavro.schema import SchemaParseException

from client.schemas.avro.parser import Parser
from client.schemas.avro.types import Type
from client.schemas.format import InvalidSchema, parse
from client.schemas.records.avro_json import from_json, to_json
from client.schemas.records.avro_values import check_value
from client.schemas.records.codec import dump_json, load_json

#: The values that a record without any bytes may contain.
_EMPTY_VALUES_MAX: Final = 1_000


class AvroCodec:
    """See `Codec`. Values are dicts, lists and scalars; logical types are `datetime`, `Decimal` and `UUID`."""

    def __init__(self, text: str, imports: Mapping[str, str]) -> None:
        resolved = parse("AVRO", text, imports, strict=False).formatted("resolved")
        self._root = Parser().parse(resolved, strict=False)
        try:
            shape = _Shape(self._root)
            self._schema = fastavro.parse_schema(json.loads(resolved), _ignore_default_error=True)
        except (SchemaParseException, RecursionError) as error:
            raise InvalidSchema(f"the Avro schema cannot be used: {error}") from None
        # The compiled reader does not check its depth, so a deeply nested value would end the process.
        self._read: Any = _read_py.schemaless_reader if shape.is_recursive else fastavro.schemaless_reader

    def encode(self, value: Any) -> bytes:
        out = BytesIO()
        try:
            check_value(self._root, value)
            fastavro.schemaless_writer(out, self._schema, value)
        except Exception as error:
            # fastavro has no exception class of its own for a value that does not fit.
            raise ValueError(f"the value does not fit the Avro schema: {error}") from None
        return out.getvalue()

    def decode(self, data: bytes, reader: "AvroCodec | None" = None) -> Any:
        """With `reader`, return the value as that schema sees it: with its defaults, and without unknown fields."""
        source = BytesIO(data)
        try:
            value = self._read(source, self._schema, None if reader is None else reader._schema)
        except Exception as error:
            raise ValueError(f"the bytes do not fit the Avro schema: {str(error) or 'they end too early'}") from None
        if source.tell() < len(data):
            raise ValueError("the bytes do not fit the Avro schema: extra bytes follow the value")
        return value

    def encode_json(self, text: bytes) -> bytes:
        try:
            return self.encode(from_json(self._root, load_json(text)))
        except RecursionError:
            raise ValueError("the value is nested too deeply") from None

    def decode_json(self, data: bytes) -> str:
        try:
            return dump_json(to_json(self.decode(data)))
        except RecursionError:
            raise ValueError("the value is nested too deeply") from None


class _Shape:
    """Finds recursion, and refuses types with which a few bytes can stand for any number of values."""

    def __init__(self, root: Type) -> None:
        self.is_recursive = False
        #: None while a type's members are being visited.
        self._counts: dict[Type, int | None] = {}
        self._empty_values(root)

    def _empty_values(self, type: Type) -> int:
        """Return how many values `type` has if it takes no bytes, and else 0. Raises InvalidSchema."""
        if type in self._counts:
            self.is_recursive |= self._counts[type] is None
            return self._counts[type] or 0
        self._counts[type] = None
        inner = [self._empty_values(each) for each in (*type.members, *(each.type for each in type.fields.values()))]
        is_empty = type.kind == "null" or (type.kind == "fixed" and not type.size)
        count = 1 + sum(inner) if is_empty or (type.kind == "record" and all(inner)) else 0
        if count > _EMPTY_VALUES_MAX or (type.kind == "array" and inner[0]):
            raise InvalidSchema("the Avro schema repeats a type that takes no bytes, so a value's size has no bound")
        self._counts[type] = count
        return count
