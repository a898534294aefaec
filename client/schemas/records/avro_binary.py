"""Avro's binary encoding of *bare* values, by fastavro.

fastavro does not say which branch of a union it has read, and fails on a whole record for one time out of range. So it
gets another schema with the same encoding. In a bare value, logical types are their underlying types, and an enum is
its index. A union with a choice is None or `{"INDEX": value}`; any other union is its value.
"""

from io import BytesIO
from itertools import count
from typing import Any, Final

import fastavro
from fastavro import _read_py

from client.schemas.avro.types import Type
from client.schemas.format import InvalidSchema

#: The values that a record without any bytes may contain.
_EMPTY_VALUES_MAX: Final = 1_000


class Binary:
    def __init__(self, root: Type) -> None:
        """Raises InvalidSchema and RecursionError."""
        # The compiled reader does not check its depth, so a deeply nested value would end the process.
        self._read: Any = _read_py.schemaless_reader if _Shape(root).is_recursive else fastavro.schemaless_reader
        self._schema = fastavro.parse_schema(_bare_schema(root))

    def write(self, bare: Any) -> bytes:
        out = BytesIO()
        fastavro.schemaless_writer(out, self._schema, bare)
        return out.getvalue()

    def read(self, data: bytes, unicode_errors: str) -> Any:
        """Raises ValueError."""
        source = BytesIO(data)
        try:
            bare = self._read(source, self._schema, None, handle_unicode_errors=unicode_errors)
        except Exception as error:
            # fastavro has no exception class of its own for damaged bytes.
            raise ValueError(str(error) or "they end too early") from None
        if source.tell() < len(data):
            raise ValueError("extra bytes follow the value")
        return bare


def has_choice(union: Type) -> bool:
    """Return whether a union has several branches besides null."""
    members = union.members
    return len(members) > 2 or (len(members) == 2 and "null" not in (members[0].kind, members[1].kind))


def _bare_schema(root: Type) -> Any:
    names: dict[Type, str] = {}
    unused_names = (f"T{number}" for number in count())

    def record(name: str, fields: dict[str, Type]) -> dict[str, Any]:
        return {"type": "record", "name": name, "fields": [{"name": key, "type": bare(fields[key])} for key in fields]}

    def bare(type: Type) -> Any:
        if type in names:
            return names[type]
        match type.kind:
            case "record":
                names[type] = next(unused_names)
                return record(names[type], {name: field.type for name, field in type.fields.items()})
            case "fixed":
                return {"type": "fixed", "name": next(unused_names), "size": type.size}
            case "array" | "map":
                return {"type": type.kind, "items" if type.kind == "array" else "values": bare(type.members[0])}
            case "union" if has_choice(type):
                return [
                    "null" if branch.kind == "null" else record(next(unused_names), {str(index): branch})
                    for index, branch in enumerate(type.members)
                ]
            case "union":
                return [bare(branch) for branch in type.members]
        return "int" if type.kind == "enum" else type.kind

    return bare(root)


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
