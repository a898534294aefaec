"""Avro values as the JSON that people read and type. No I/O.

`{"string": "a"}` names a branch, as in Avro's own JSON encoding. Times, decimals and UUIDs are strings; a time that has
no ISO form is its number. Bytes are a string with one character from U+0000 to U+00FF for each.
"""

import re
from datetime import UTC, date, datetime, time
from decimal import Decimal
from typing import Any, Final
from uuid import UUID

from client.schemas.avro.types import Type
from client.schemas.records.avro_scalars import (
    UNITS_NS,
    from_decimal,
    from_time,
    logical_type,
    plain_scalar,
    to_decimal,
    to_time,
)
from client.schemas.records.avro_writer import Fit, Notation
from client.schemas.records.codec import json_float, shortest_single

#: The digits of a second that `fromisoformat` drops.
_BELOW_MICROSECONDS: Final = re.compile(r"[.,]\d{6}(\d+)")
#: Python also takes spaces, underscores and leading zeros, which are more likely bytes of Avro's own JSON encoding.
_DECIMAL: Final = re.compile(r"[+-]?(0|[1-9][0-9]*)?(\.[0-9]+)?([eE][+-]?[0-9]+)?")


class JsonNotation(Notation):
    def to_bare(self, type: Type, value: Any) -> tuple[Any, Fit]:
        logical, is_text = logical_type(type), isinstance(value, str)
        if logical == "decimal":
            if is_text and not _DECIMAL.fullmatch(value):
                raise ValueError
            bare: Any = from_decimal(type, Decimal(str(value)))
        elif logical in UNITS_NS and is_text:
            bare = plain_scalar(type, _units(logical, value))
        elif logical == "uuid" and is_text and value:
            usual = str(UUID(value))
            bare = value if value.lower() == usual else usual
        else:
            bare, _ = super().to_bare(type, value)
        if isinstance(bare, float) and not is_text:
            if isinstance(value, int):
                return bare, Fit.EQUIVALENT if bare == value else Fit.ROUNDED
            return bare, Fit.EXACT if Decimal(repr(bare)) == Decimal(str(value)) else Fit.ROUNDED
        return bare, Fit.EQUIVALENT if logical and self.from_bare(type, logical, bare) != value else Fit.EXACT

    def from_bare(self, type: Type, logical: str, bare: Any) -> Any:
        try:
            if logical == "decimal":
                return f"{to_decimal(type, bare):f}"
            if logical in UNITS_NS:
                return to_time(logical, bare).isoformat()
        except (ValueError, ArithmeticError):
            pass
        if isinstance(bare, bytes):
            return bare.decode("latin-1")
        if type.kind == "float":
            bare = shortest_single(bare)
        return json_float(bare) if isinstance(bare, float) else bare

    def named(self, label: str, value: Any) -> Any:
        return {label: value}

    def must_fit_exactly(self, branch: Type, value: Any) -> bool:
        # In Avro's own JSON encoding, {"bytes": "19"} is two bytes and not nineteen.
        return logical_type(branch) == "decimal" and isinstance(value, str) and "." not in value

    def name_in(self, value: Any) -> tuple[str, Any] | None:
        return next(iter(value.items())) if isinstance(value, dict) and len(value) == 1 else None


class AvroEncodingNotation(JsonNotation):
    """Avro's own JSON encoding: each union names its branch, and a logical type is the type below it.

    A union's value may also be written without the name.
    """

    names_every_branch = True

    def to_bare(self, type: Type, value: Any) -> tuple[Any, Fit]:
        return Notation.to_bare(self, type, value) if logical_type(type) else super().to_bare(type, value)

    def from_bare(self, type: Type, logical: str, bare: Any) -> Any:
        return super().from_bare(type, "", bare)

    def must_fit_exactly(self, branch: Type, value: Any) -> bool:
        return False


def _units(logical: str, text: str) -> int:
    """Raises ValueError, also for a time with more digits than the type has, or with a zone that the type lacks."""
    value = (date if logical == "date" else time if logical.startswith("time-") else datetime).fromisoformat(text)
    if isinstance(value, datetime) and value.tzinfo is None:
        value = value.replace(tzinfo=UTC)
    digits = "".join(_BELOW_MICROSECONDS.findall(text)).rstrip("0")
    units, is_whole = from_time(logical, value, int(digits.ljust(3, "0")))
    if len(digits) > 3 or not is_whole:
        raise ValueError
    return units
