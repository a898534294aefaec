"""A value of a schema as JSON, for a person to fill in. It has the schema's shape, but may break its bounds. No I/O."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from client.schemas.avro.parser import Parser
from client.schemas.avro.types import Type
from client.schemas.format import parse
from client.schemas.json_schema.constraints import Constraint, Loader
from client.schemas.json_text import read_json, write_json
from client.schemas.records.codec_factory import codec_of
from client.schemas.registry import SchemaText

_VALUES_MAX: Final = 10_000
_AVRO_SIZES: Final = {"null": 0, "float": 4, "double": 8}
_JSON_VALUES: Final = {"string": "", "number": 0, "boolean": False, "array": []}


def sample(schema: SchemaText, imports: Mapping[str, str]) -> str:
    """Raises ValueError."""
    budget = iter(range(_VALUES_MAX))
    try:
        if schema.schema_type == "JSON":
            loader = Loader({name: read_json(text) for name, text in imports.items()}, strict=False)
            return write_json(_json_value(loader.load(read_json(schema.text)), (), budget))
        data = b"\0"
        if schema.schema_type == "AVRO":
            resolved = parse("AVRO", schema.text, imports, strict=False).formatted("resolved")
            data = _avro_zero(Parser().parse(resolved, strict=False), budget)
        return codec_of(schema, imports).decode_json(data)
    except (RecursionError, StopIteration):
        raise ValueError("the schema is too large or too deep for a sample") from None


def _avro_zero(type: Type, budget: Iterator[int]) -> bytes:
    """Return the encoding of zeros and empty values. A union has null, if that is its second branch, or its first."""
    next(budget)
    if type.kind == "record":
        return b"".join([_avro_zero(field.type, budget) for field in type.fields.values()])
    if type.kind == "union" and type.members:
        is_optional = [each.kind for each in type.members[1:2]] == ["null"]
        return b"\2" if is_optional else b"\0" + _avro_zero(type.members[0], budget)
    return bytes(min(type.size, _VALUES_MAX) if type.kind == "fixed" else _AVRO_SIZES.get(type.kind, 1))


def _json_value(schema: Constraint, outer: tuple[Constraint, ...], budget: Iterator[int]) -> Any:
    next(budget)
    if schema in outer:
        return None
    given = [schema.keywords[name] for name in ("const", "default") if name in schema.keywords]
    if given := given or schema.keywords.get("enum", []):
        return given[0]
    if schema.kind == "object":
        return {name: _json_value(each, (*outer, schema), budget) for name, each in schema.named.items()}
    if schema.members and schema.kind != "not":
        return _json_value(schema.members[0], (*outer, schema), budget)
    return _JSON_VALUES.get(schema.kind)
