"""What the codecs of the three formats have in common."""

import json
import logging
import math
import struct
from collections import Counter
from contextlib import suppress
from decimal import Decimal
from typing import Any, Final, NoReturn, Protocol

from client.schemas.json_text import shown

log_warning: Final = logging.getLogger("blumfeld.client").warning

_NOT_FINITE: Final = {"nan": "NaN", "inf": "Infinity", "-inf": "-Infinity"}
_SINGLE: Final = struct.Struct("<f")
#: Exact arithmetic takes too long beyond this many digits, or with such an exponent.
_DIGITS_MAX: Final = 20_000
_SHOWN_CHARS_MAX: Final = 80
_encode_json: Final = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), allow_nan=False).encode


class Codec(Protocol):
    """Converts the values of one schema to and from the bytes after the id. All methods raise ValueError."""

    def encode(self, value: Any) -> bytes: ...

    def decode(self, data: bytes) -> Any: ...

    def encode_json(self, text: bytes) -> bytes: ...

    def decode_json(self, data: bytes) -> str:
        """Return one line of JSON, which `encode_json` accepts."""

    def ambiguity(self, data: bytes) -> str | None:
        """Return a warning if the writer of `data` may have meant another value than the decoded one."""

    def message_name(self, data: bytes) -> str | None:
        """Return the full name of the Protobuf message that `data` is."""


class Misfit(ValueError):
    """A part of a value does not fit its type. `path` leads to that part, such as `.items[0]`."""

    def __init__(self, cause: str, path: str = "") -> None:
        self.cause = cause
        self.path = path

    @staticmethod
    def expected(expected: str, value: Any) -> "Misfit":
        if isinstance(value, dict | list):
            return Misfit(f"expected {expected}, not {'an array' if isinstance(value, list) else 'this object'}")
        text = shown(value) if isinstance(value, str | bool | None) else repr(value)[:_SHOWN_CHARS_MAX]
        return Misfit(f"expected {expected}, not {text}")

    def below(self, step: str | int) -> "Misfit":
        return Misfit(self.cause, (f"[{step}]" if isinstance(step, int) else f".{step}") + self.path)

    def __str__(self) -> str:
        return f"${self.path}: {self.cause}"


def load_json(text: bytes, **hooks: Any) -> Any:
    """`hooks` are those of `json.loads`. Raises ValueError."""
    try:
        return json.loads(text, parse_constant=_refuse_constant, **hooks)
    except (ValueError, ArithmeticError, RecursionError) as error:
        raise ValueError(f"the text is not JSON: {error}") from None


def load_exact_json(text: bytes) -> Any:
    """Read fractions as `Decimal`, and refuse a key that an object repeats. Raises ValueError."""
    return load_json(text, parse_float=exact_fraction, object_pairs_hook=_without_repetition)


def exact_fraction(text: str) -> Decimal:
    number = _Fraction(text)
    if max(len(text), abs(number.adjusted())) > _DIGITS_MAX:
        raise ValueError(f"a number has more than {_DIGITS_MAX:,} digits")
    return number


def dump_json(value: Any) -> str:
    """Return one line that can be encoded in UTF-8. Raises ValueError and TypeError."""
    return _encode_json(value).encode(errors="backslashreplace").decode()


def shortest_single(value: float) -> float:
    """Return the number with the fewest digits that is stored as this 32-bit float."""
    for digits in range(6, 10):
        # Rounding the largest float up overflows.
        with suppress(ValueError, ArithmeticError):
            if to_float(shorter := float(f"{value:.{digits}g}"), is_single=True) == value:
                return shorter
    return value


def json_float(number: float) -> float | str:
    return number if math.isfinite(number) else _NOT_FINITE[str(number)]


def to_float(value: Any, *, is_single: bool) -> float:
    """Round a number, or a result of `json_float`, to 32 or 64 bits. Raises ValueError and OverflowError."""
    if isinstance(value, bool) or not (isinstance(value, int | float | Decimal) or value in _NOT_FINITE.values()):
        raise ValueError
    number = float(value)
    if math.isinf(number) and Decimal(value).is_finite():
        raise OverflowError
    return _SINGLE.unpack(_SINGLE.pack(number))[0] if is_single else number


class _Fraction(Decimal):
    """Messages show it as JSON does."""

    def __repr__(self) -> str:
        return str(self)


def _without_repetition(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    content = dict(pairs)
    if len(content) < len(pairs):
        raise ValueError(f"the key {shown(Counter(key for key, _ in pairs).most_common(1)[0][0])} is repeated")
    return content


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not a JSON value")
