"""Avro's numbers, times and decimals as bare values. Source: Avro's specification 1.12, "Logical Types". No I/O.

Conversions raise ValueError or ArithmeticError.
"""

from datetime import UTC, date, datetime, time, timedelta
from decimal import MAX_PREC, Context, Decimal
from typing import Any, Final

from client.schemas.avro.types import Type

#: The logical types of times -> the nanoseconds in their unit.
UNITS_NS: Final = {"date": 86_400 * 10**9, "time-millis": 10**6, "time-micros": 10**3} | {
    f"{local}timestamp-{unit}": size
    for local in ("", "local-")
    for unit, size in (("millis", 10**6), ("micros", 10**3), ("nanos", 1))
}
_KINDS: Final = {name: "int" if name in ("date", "time-millis") else "long" for name in UNITS_NS} | {"uuid": "string"}
_EPOCH: Final = datetime(1970, 1, 1)
_UTC_EPOCH: Final = _EPOCH.replace(tzinfo=UTC)
_MICROSECOND: Final = timedelta(microseconds=1)
#: The time to convert a number grows with the square of its length.
_DIGITS_MAX: Final = 20_000
_EXACT: Final = Context(prec=MAX_PREC)


def logical_type(avro: Type) -> str:
    """Return "" also for a logical type that is unknown or invalid, which the specification says to ignore."""
    if not avro.properties:
        return ""
    name = str(avro.properties.get("logicalType"))
    if name == "decimal" and avro.kind in ("bytes", "fixed"):
        precision, scale = avro.properties.get("precision"), avro.properties.get("scale", 0)
        is_valid = type(precision) is type(scale) is int and precision and 0 <= scale <= min(precision, _DIGITS_MAX)
        return name if is_valid else ""
    return name if _KINDS.get(name) == avro.kind or (name, avro.size) == ("duration", 12) else ""


def describe(type: Type) -> str:
    """Return what a message says was expected."""
    logical = logical_type(type)
    if logical == "decimal":
        return f"a decimal of {type.properties['precision']} digits, {type.properties.get('scale', 0)} after the point"
    if type.kind == "union":
        return " or ".join(each.name or describe(each) for each in type.members)
    return f"one of {', '.join(type.symbols)}" if type.kind == "enum" else logical or type.label


def plain_scalar(type: Type, value: Any) -> Any:
    """Return the bare value of None, a bool, an int, a str or bytes, if that is the type's own kind of value."""
    kind = type.kind
    if isinstance(value, str):
        if kind != "string":
            return type.symbols.index(value)
        value.encode()  # Refuses half of a surrogate pair.
        return value
    if value is None or isinstance(value, bool):
        fits = kind == ("null" if value is None else "boolean")
    elif isinstance(value, int):
        fits = (kind == "long" and -(2**63) <= value < 2**63) or (kind == "int" and -(2**31) <= value < 2**31)
    else:
        fits = isinstance(value, bytes) and (kind == "bytes" or (kind == "fixed" and len(value) == type.size))
    if not fits:
        raise ValueError
    return value


def to_decimal(type: Type, data: bytes) -> Decimal:
    if 2 * len(data) > _DIGITS_MAX:
        raise OverflowError
    return Decimal(int.from_bytes(data, signed=True)).scaleb(-type.properties.get("scale", 0), _EXACT)


def from_decimal(type: Type, number: Decimal) -> bytes:
    """Refuses a number that would have to be rounded."""
    scaled = number.scaleb(type.properties.get("scale", 0), _EXACT)
    if scaled and scaled.adjusted() >= min(type.properties["precision"], _DIGITS_MAX):
        raise OverflowError
    if (unscaled := int(scaled)) != scaled:
        raise ValueError
    return unscaled.to_bytes(type.size if type.kind == "fixed" else unscaled.bit_length() // 8 + 1, signed=True)


def to_time(logical: str, units: int) -> date | time:
    """Refuses nanoseconds, which Python's times do not have."""
    if UNITS_NS[logical] == 1:
        raise ValueError
    passed = _MICROSECOND * (units * UNITS_NS[logical] // 1000)
    if logical.startswith("timestamp"):
        return _UTC_EPOCH + passed
    if not logical.startswith("time-"):
        return (_EPOCH + passed).date() if logical == "date" else _EPOCH + passed
    if passed.days:
        raise OverflowError
    return (_EPOCH + passed).time()


def from_time(logical: str, value: date | time, nanoseconds: int = 0) -> tuple[int, bool]:
    """Return the units, and whether they hold all of the value. A timestamp without a zone is in the local zone."""
    if logical.startswith("time-") and isinstance(value, time):
        moment = datetime.combine(_EPOCH, value)
    elif not logical.startswith("time-") and isinstance(value, datetime):
        moment = value
    elif logical == "date" and isinstance(value, date):
        moment = datetime.combine(value, time())
    else:
        raise ValueError
    if logical.startswith("timestamp"):
        passed, loses_zone = (moment if moment.tzinfo else moment.astimezone()) - _UTC_EPOCH, False
    else:
        passed, loses_zone = moment.replace(tzinfo=None) - _EPOCH, bool(moment.utcoffset())
    units, rest = divmod(passed // _MICROSECOND * 1000 + nanoseconds, UNITS_NS[logical])
    return units, not (rest or loses_zone)
