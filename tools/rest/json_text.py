"""Reads and writes the JSON of requests so that no number changes on its way into a record. No I/O."""

import json
from collections.abc import Iterator
from typing import Any, Final, NoReturn

from tools.rest.errors import Code, RestError

_WHITESPACE: Final = " \t\r\n"


class _Number:
    """A number that a float would round or spell differently."""

    __slots__ = ("text",)

    def __init__(self, text: str) -> None:
        self.text = text


def _fraction(text: str) -> float | _Number:
    number = float(text)
    return number if repr(number) == text else _Number(text)


def _refuse_constant(text: str) -> NoReturn:
    raise ValueError(f"{text} is not a JSON number")


_DECODER: Final = json.JSONDecoder(parse_float=_fraction, parse_constant=_refuse_constant)
_encode: Final = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), check_circular=False).encode


def load(data: bytes) -> Any:
    """Return the one value in `data`. Raises ValueError."""
    try:
        return _DECODER.decode(data.decode("utf-8-sig"))
    except RecursionError:
        raise ValueError("the values are nested too deeply") from None


def load_all(data: bytes) -> Iterator[Any]:
    """Yield the values that follow each other in `data`. Raises ValueError."""
    text, position = data.decode("utf-8-sig"), 0
    while True:
        while position < len(text) and text[position] in _WHITESPACE:
            position += 1
        if position == len(text):
            return
        try:
            value, position = _DECODER.raw_decode(text, position)
        except RecursionError:
            raise ValueError("the values are nested too deeply") from None
        yield value


def dump(value: Any) -> bytes:
    """Return one line. Half of a surrogate pair is escaped. Raises RestError."""
    try:
        try:
            text = _encode(value)
        except TypeError:
            text = _with_numbers(value)
    except RecursionError:
        raise RestError(Code.INVALID_PAYLOAD, "the values are nested too deeply") from None
    return text.encode(errors="backslashreplace")


def _with_numbers(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ",".join(f"{_encode(name)}:{_with_numbers(each)}" for name, each in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(_with_numbers, value)) + "]"
    return value.text if isinstance(value, _Number) else _encode(value)
