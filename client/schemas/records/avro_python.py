"""Avro values as Python's: dicts, lists and scalars, with `datetime`, `Decimal` and `UUID` for logical types. No I/O.

A program names a branch as for fastavro: `("shop.Cancelled", value)`, or with the key `-type` in a record. A reader
names a branch by a subclass of the value's type with the attribute `branch`, so the value equals the plain one.
"""

import struct
from collections.abc import Mapping
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import cache
from numbers import Integral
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
from client.schemas.records.codec import to_float

#: Months, days and milliseconds.
_DURATION: Final = struct.Struct("<3I")
_MONTH_DAYS: Final = 30


class PythonNotation(Notation):
    omits_null = True
    type_key = "-type"

    def to_bare(self, type: Type, value: Any) -> tuple[Any, Fit]:
        kind, logical = type.kind, logical_type(type)
        if kind in ("float", "double"):
            return _floating_point(kind, value)
        if logical:
            bare, fit = _from_logical(type, logical, value)
        else:
            try:
                return plain_scalar(type, value), Fit.EXACT
            except ValueError:
                bare, fit = value, Fit.EQUIVALENT
        if kind == "boolean" and bare in (True, False):
            return bool(bare), Fit.COERCED
        if not isinstance(bare, int) and isinstance(bare, Integral):
            bare = int(bare)
        return plain_scalar(type, bytes(bare) if isinstance(bare, bytearray | memoryview) else bare), fit

    def from_bare(self, type: Type, logical: str, bare: Any) -> Any:
        try:
            if logical in UNITS_NS:
                return to_time(logical, bare)
            if logical == "decimal":
                return to_decimal(type, bare)
            if logical == "duration":
                months, days, milliseconds = _DURATION.unpack(bare)
                span = timedelta(months * _MONTH_DAYS + days, milliseconds=milliseconds)
                return span if _from_logical(type, logical, span)[0] == bare else _marked(span, {"stored": bare})
            return UUID(bare) if logical == "uuid" else bare
        except (ValueError, ArithmeticError):
            return bare

    def named(self, label: str, value: Any) -> Any:
        if isinstance(value, _Marked):
            return _marked(value, vars(value) | {"branch": label})
        return _marked(value, {"branch": label}) if type(value) in _MARKED_TYPES else value

    def name_in(self, value: Any) -> tuple[str, Any] | None:
        if isinstance(value, tuple):
            return value if len(value) == 2 and isinstance(value[0], str) else None
        if isinstance(value, Mapping) and self.type_key in value:
            return value[self.type_key], value
        return (value.branch, value) if isinstance(value, _Marked) else None

    def may_be_plain(self, value: Any) -> bool:
        return False

    def preferred(self, branches: list[Type]) -> Type:
        """Python's floats are doubles."""
        return next((each for each in branches if (branches[0].kind, each.kind) == ("float", "double")), branches[0])


def _floating_point(kind: str, value: Any) -> tuple[float, Fit]:
    if isinstance(value, bool) or not (isinstance(value, str) or hasattr(value, "__float__")):
        raise ValueError
    number = value if isinstance(value, int | float | Decimal) else float(value)
    bare = to_float(number, is_single=kind == "float")
    if isinstance(value, str):
        return bare, Fit.COERCED
    return bare, Fit.ROUNDED if bare != number else Fit.EXACT if isinstance(value, float) else Fit.EQUIVALENT


def _from_logical(type: Type, logical: str, value: Any) -> tuple[Any, Fit]:
    """A value of the underlying type is returned as it is."""
    if logical in UNITS_NS and isinstance(value, date | time):
        units, is_whole = from_time(logical, value)
        if logical == "date" and isinstance(value, datetime):
            return units, Fit.COERCED
        return units, Fit.EXACT if is_whole else Fit.ROUNDED
    if logical == "date" and isinstance(value, str):
        return from_time(logical, date.fromisoformat(value))[0], Fit.EQUIVALENT
    if logical == "decimal" and isinstance(value, Decimal):
        return from_decimal(type, value), Fit.EXACT
    if logical == "uuid" and isinstance(value, UUID):
        return str(value), Fit.EXACT
    if logical == "duration" and isinstance(value, timedelta) and value.days >= 0:
        parts = *divmod(value.days, _MONTH_DAYS), value.seconds * 1000 + value.microseconds // 1000
        return getattr(value, "stored", _DURATION.pack(*parts)), Fit.EXACT
    return value, Fit.EQUIVALENT


#: The types whose values can fit several branches of one union.
_MARKED_TYPES: Final = (dict, str, bytes, int, float, Decimal, time, timedelta)


class _Marked:
    """A value that remembers its `branch`, or how it was `stored`. Its copies and pickles do so too."""

    branch = ""

    def __reduce_ex__(self, protocol: Any) -> Any:
        return _marked, (_as_type(type(self).__bases__[1], self), vars(self))

    def copy(self) -> Any:
        return _marked(self, vars(self))

    def __or__(self, other: Any) -> Any:
        return _marked(_as_type(type(self).__bases__[1], self) | other, vars(self))


def _marked(value: Any, marks: dict[str, Any]) -> Any:
    marked = _as_type(type(value) if isinstance(value, _Marked) else _marked_type(value.__class__), value)
    vars(marked).update(marks)
    return marked


@cache
def _marked_type(plain: type) -> type:
    return type(plain.__name__, (_Marked, plain), {})


def _as_type(kind: Any, value: Any) -> Any:
    return kind(*value.__reduce__()[1]) if isinstance(value, time | timedelta) else kind(value)
