"""Reads the JSON text of a schema within the limits, and writes it as Java's Jackson does.

A schema's GUID is a hash of its text, so the spelling of numbers and escapes matters. Fractions are read as `Decimal`.
"""

import json
import re
from collections.abc import Callable
from decimal import Decimal
from typing import Any, Final, NoReturn

from client.schemas.format import DEPTH_MAX, InvalidSchema

_NUMBER_CHARS_MAX: Final = 1_000
_SHOWN_CHARS_MAX: Final = 80
_TOO_DEEP: Final = f"the schema is nested more than {DEPTH_MAX} levels deep: name the inner types and refer to them"
_ESCAPE: Final = re.compile(r"\\(?:u00(..)|.)")
_SURROGATE: Final = re.compile("[\ud800-\udfff]")
_quote: Final = json.JSONEncoder(ensure_ascii=False).encode


def read_json(text: str) -> Any:
    """Parse `text`. Raises InvalidSchema."""
    try:
        value = json.loads(text, parse_float=_read_fraction, parse_constant=_refuse_constant)
    except RecursionError:
        raise InvalidSchema(_TOO_DEEP) from None
    except (ValueError, ArithmeticError) as error:
        raise InvalidSchema(f"the schema is not valid JSON: {error}") from None
    level = [value]
    for _ in range(DEPTH_MAX + 1):
        containers = [each.values() if type(each) is dict else each for each in level if type(each) in (dict, list)]
        if not containers:
            return value
        level = [item for each in containers for item in each]
    raise InvalidSchema(_TOO_DEEP)


def write_json(value: Any, *, sort_keys: bool = False, write_fraction: Callable[[Decimal], str] = str) -> str:
    """Return `value` without spaces. Raises InvalidSchema."""

    def write(value: Any, depth: int) -> str:
        if isinstance(value, str):
            return _write_string(value)
        if isinstance(value, Decimal):
            return write_fraction(value)
        if not isinstance(value, dict | list):
            return _quote(value)
        if depth == DEPTH_MAX:
            raise InvalidSchema(_TOO_DEEP)
        if isinstance(value, list):
            return f"[{','.join([write(each, depth + 1) for each in value])}]"
        keys = sorted(value) if sort_keys else value
        return "{" + ",".join([f"{_write_string(key)}:{write(value[key], depth + 1)}" for key in keys]) + "}"

    text = write(value, 0)
    if _SURROGATE.search(text):
        raise InvalidSchema("the schema has half of a UTF-16 surrogate pair: write the whole character")
    return text


def shown(value: Any) -> str:
    """Return the beginning of a JSON value, for a message."""
    text = json.dumps(value, default=float)
    return text if len(text) <= _SHOWN_CHARS_MAX else f"{text[:_SHOWN_CHARS_MAX]}..."


def _write_string(value: str) -> str:
    text = _quote(value)
    if "\\u00" not in text:
        return text
    return _ESCAPE.sub(lambda match: f"\\u00{match[1].upper()}" if match[1] else match[0], text)


def _read_fraction(text: str) -> Decimal:
    if len(text) > _NUMBER_CHARS_MAX:
        raise ValueError(f"a number has more than {_NUMBER_CHARS_MAX} digits")
    return Decimal(text)


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not a JSON value")
