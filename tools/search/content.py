"""A record as the JSON object that conditions, counts and columns see. No I/O."""

import json
from collections.abc import Callable, Collection
from decimal import Decimal
from typing import Any, Final

from client.consumer.record_reader import ConsumerRecord

#: What a path yields if the record lacks it. Null is a value.
MISSING: Final = object()

#: A float would round amounts and long ids.
_decode: Final = json.JSONDecoder(parse_float=Decimal, parse_constant=str).decode
_encode: Final = json.JSONEncoder(ensure_ascii=False).encode


class FilterError(ValueError):
    """A filter or a path is not understood. The message names the cure."""


class NotJson(str):
    """A key or value that is not JSON, as text."""

    __slots__ = ()


def _text(data: bytes | None) -> str | None:
    return None if data is None else data.decode(errors="backslashreplace")


def _parsed(data: bytes | None) -> Any:
    if data is None:
        return None
    text = data.decode(errors="backslashreplace")
    try:
        return _decode(text.removeprefix("\ufeff"))
    except (ValueError, ArithmeticError, RecursionError):
        return NotJson(text)


_PARTS: Final[dict[str, Callable[[ConsumerRecord], Any]]] = {
    "topic": lambda record: record.topic,
    "partition": lambda record: record.partition,
    "offset": lambda record: record.offset,
    "timestamp": lambda record: record.timestamp,
    # A key such as `1e5` or `null` is a name.
    "key": lambda record: _parsed(record.key) if (record.key or b" ")[0] in b'{["' else _text(record.key),
    "value": lambda record: _parsed(record.value),
    "headers": lambda record: {name: _text(value) for name, value in record.headers},
}
PARTS: Final = tuple(_PARTS)


def content_of(record: ConsumerRecord, parts: Collection[str] = PARTS) -> dict[str, Any]:
    """Return the `parts` of a record, whose key and value the caller has decoded."""
    return {part: _PARTS[part](record) for part in parts}


def as_text(content: Any) -> str:
    """Return a string without quotation marks, and anything else as JSON. The result can be encoded in UTF-8."""
    try:
        text = content if isinstance(content, str) else _dump(content)
    except RecursionError:
        return "(nested too deeply)"
    return text.encode(errors="backslashreplace").decode()


def _dump(content: Any) -> str:
    if isinstance(content, dict):
        return "{" + ",".join(f"{_encode(name)}:{_dump(each)}" for name, each in content.items()) + "}"
    if isinstance(content, list):
        return "[" + ",".join(map(_dump, content)) + "]"
    return str(content) if isinstance(content, Decimal) else _encode(content)
