"""Splits a record into the named fields by which it is compared and traced. No I/O."""

import json
import re
from collections.abc import Collection, Iterator, Mapping
from functools import lru_cache
from typing import Any, Final, NamedTuple

#: The fields for a record's whole key and value. The other fields are JSON paths, headers, or `@1`, `@2` for words.
KEY: Final = "@key"
VALUE: Final = "@value"
HEADER_PREFIX: Final = "@header."
#: Stands for the topic in a line of the check command.
CHECK: Final = "--check"
_WORD: Final = re.compile(rb"[^\s,;|:=@]+")
_TIME: Final = re.compile(
    rb"""[\[("']?(\d{4}[-/]\d\d[-/]\d\d[T ])?\d\d:\d\d:\d\d([.,]\d+)?(Z|[+-]\d\d:?\d\d)?[\])"']?"""
)


class Output(NamedTuple):
    """A committed record, or a line of the user's command. Data that has a schema is JSON here."""

    topic: str
    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[str, bytes | None], ...] = ()


@lru_cache(maxsize=2**16)
def fields_of(record: Output) -> Mapping[str, Any]:
    fields: dict[str, Any] = {KEY: record.key, VALUE: record.value}
    fields |= {HEADER_PREFIX + name: value for name, value in record.headers}
    fields |= _json_fields(record.key or b"", KEY) or {}
    if (content := _json_fields(record.value or b"", "")) is not None:
        return content | fields
    return fields | {f"@{number}": word for number, word in enumerate(_WORD.findall(record.value or b""), 1)}


def overlaps(name: str, paths: Collection[str]) -> bool:
    """Return whether a field is at one of these paths, lies inside one, or contains one."""
    return any(
        f"{name}.".startswith(f"{path}.")
        or path.startswith(f"{name}.")
        or (name == VALUE and not path.startswith((KEY, HEADER_PREFIX)))
        for path in paths
    )


def time_words(fields: Mapping[str, Any]) -> list[frozenset[str]]:
    """Return the names of the words of each time in a record's text. `12:30:05` consists of three words."""
    if "@1" not in fields:
        return []
    text = fields[VALUE] or b""
    words = {f"@{number}": word.span() for number, word in enumerate(_WORD.finditer(text), 1)}
    return [
        frozenset(name for name, (start, end) in words.items() if time.start() <= start and end <= time.end())
        for time in _TIME.finditer(text)
    ]


def _json_fields(text: bytes | str, path: str) -> dict[str, Any] | None:
    """Return the fields of a JSON object or array, with those of JSON in its strings. Return None for other text."""
    try:
        content = json.loads(text)
        if isinstance(content, str):
            # A value that was serialized twice.
            return _json_fields(content, path)
        if not isinstance(content, dict | list):
            return None
        fields = dict(leaves(content, path))
        for name, value in list(fields.items()):
            if isinstance(value, str) and value.startswith(("{", "[")):
                fields |= _json_fields(value, name) or {}
    except (ValueError, RecursionError):
        return None
    return fields


def leaves(content: Any, path: str) -> Iterator[tuple[str, Any]]:
    """Yield the path and the value of everything in parsed JSON that is neither an object nor an array."""
    if isinstance(content, dict | list):
        for name, each in content.items() if isinstance(content, dict) else enumerate(content):
            yield from leaves(each, f"{path}.{name}" if path else str(name))
    else:
        yield path, content
