"""Avro values as the JSON that people read and type. No I/O.

A union is its plain value; `{"string": "a"}`, as in Avro's own JSON encoding, is accepted too. Times, decimals and
UUIDs are strings. Bytes are a string with one character from U+0000 to U+00FF for each.
"""

import math
from contextlib import suppress
from datetime import UTC, date, datetime, time
from decimal import Decimal
from typing import Any, Final
from uuid import UUID

from client.schemas.avro.types import NO_DEFAULT, Type
from client.schemas.json_text import shown
from client.schemas.records.avro_values import INTEGER_BITS

_NOT_FINITE: Final = {"nan": "NaN", "inf": "Infinity", "-inf": "-Infinity"}
_EXPONENT_MAX: Final = 1_000


def to_json(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: to_json(each) for key, each in value.items()}
    if isinstance(value, list):
        return [to_json(each) for each in value]
    if isinstance(value, bytes):
        return value.decode("latin-1")
    if isinstance(value, date | time):
        return value.isoformat()
    if isinstance(value, Decimal | UUID):
        return str(value)
    return _NOT_FINITE[str(value)] if isinstance(value, float) and not math.isfinite(value) else value


def from_json(type: Type, value: Any, path: str = "$", *, is_default: bool = False) -> Any:
    """Return the value for fastavro. Raises ValueError, which names the place. A default ignores logical types."""
    kind = type.kind
    if kind == "union":
        return _union(type, value, path, is_default)
    if kind == "record" and isinstance(value, dict):
        return _record(type, value, path, is_default)
    if kind == "array" and isinstance(value, list):
        items = enumerate(value)
        return [from_json(type.members[0], each, f"{path}[{at}]", is_default=is_default) for at, each in items]
    if kind == "map" and isinstance(value, dict):
        return {key: from_json(type.members[0], value[key], f"{path}.{key}", is_default=is_default) for key in value}
    logical = "" if is_default else str(type.properties.get("logicalType", ""))
    with suppress(ValueError, ArithmeticError):
        return _scalar(type, logical, value)
    expected = f"one of {', '.join(type.symbols)}" if kind == "enum" else logical or type.label
    raise ValueError(f"{path}: expected {expected}, not {shown(value)}")


def _record(type: Type, value: dict[str, Any], path: str, is_default: bool) -> dict[str, Any]:
    if unknown := value.keys() - type.fields.keys():
        raise ValueError(f"{path}: {type.name} has no field {shown(min(unknown))}")
    record = {}
    for name, field in type.fields.items():
        if name in value:
            record[name] = from_json(field.type, value[name], f"{path}.{name}", is_default=is_default)
        elif field.default is NO_DEFAULT:
            raise ValueError(f"{path}: the field {name} is missing, and has no default")
        else:
            record[name] = from_json(field.type, field.default, f"{path}.{name}", is_default=True)
    return record


def _union(type: Type, value: Any, path: str, is_default: bool) -> Any:
    attempts = [(branch, value) for branch in type.members]
    if isinstance(value, dict) and len(value) == 1:
        attempts += [(branch, value[branch.label]) for branch in type.members if branch.label in value]
    errors = []
    for branch, candidate in attempts:
        try:
            converted = from_json(branch, candidate, path, is_default=is_default)
        except ValueError as error:
            errors += [error] if branch.kind != "null" else []
        else:
            return (branch.name, converted) if branch.name else converted
    if len(errors) == 1:
        raise errors[0]
    raise ValueError(f"{path}: expected {' or '.join(each.label for each in type.members)}, not {shown(value)}")


def _scalar(type: Type, logical: str, value: Any) -> Any:
    """Raises ValueError or ArithmeticError."""
    kind, is_text = type.kind, isinstance(value, str)
    is_number = isinstance(value, int | float | Decimal) and not isinstance(value, bool)
    if kind in ("bytes", "fixed") and logical == "decimal":
        number = Decimal(str(value))
        if number.is_finite() and abs(number.adjusted()) <= _EXPONENT_MAX:
            return number
    elif kind in ("bytes", "fixed"):
        if is_text and (kind == "bytes" or len(value) == type.size):
            return value.encode("latin-1")
    elif kind in INTEGER_BITS:
        if is_text:
            return _time(logical, value)
        limit = 1 << INTEGER_BITS[kind] - 1
        if is_number and isinstance(value, int) and -limit <= value < limit:
            return value
    elif kind in ("float", "double"):
        if is_number or value in _NOT_FINITE.values():
            return float(value)
    elif kind == "string":
        if is_text:
            return str(UUID(value)) if logical == "uuid" else value
    elif value in type.symbols or (kind, value) == ("null", None) or (kind == "boolean" and isinstance(value, bool)):
        return value
    raise ValueError


def _time(logical: str, text: str) -> date | time:
    if logical == "date":
        return date.fromisoformat(text)
    if logical in ("time-millis", "time-micros"):
        return time.fromisoformat(text)
    if logical.removeprefix("local-") not in ("timestamp-millis", "timestamp-micros"):
        raise ValueError
    moment = datetime.fromisoformat(text)
    return moment if moment.tzinfo or logical.startswith("local-") else moment.replace(tzinfo=UTC)
