"""Decides which records `consume` or a search in the console shows. No I/O."""

import json
import re
from dataclasses import dataclass
from decimal import Decimal
from functools import lru_cache
from typing import Any, Final

from client.consumer.record_reader import ConsumerRecord
from tools.reports.json_equality import are_equal

_BACKSLASH: Final = ord("\\")
_JSON_ESCAPES: Final = re.compile(rb'\\["\\/bfnrt]|(?:\\u[0-9a-fA-F]{4})+')
#: A float would round amounts and long ids.
_decode: Final = json.JSONDecoder(parse_int=Decimal, parse_float=Decimal, parse_constant=str).decode


@dataclass(frozen=True, slots=True, kw_only=True)
class RecordFilter:
    """Selects records by substrings of their decoded text or their bytes. An empty field matches every record."""

    key: bytes = b""
    #: A header's name, or `name=part of its value`.
    header: str = ""
    #: A part of the key or the value.
    text: bytes = b""
    #: A path in a JSON value, such as `customer.city` or `items.0`, or `path=the whole value there`.
    field: str = ""
    ignores_case: bool = False

    def matches(self, record: ConsumerRecord) -> bool:
        """The caller has decoded the key and the value."""
        key, value, text = record.key or b"", record.value or b"", self.text
        return (
            (not self.key or self._contains(key, self.key))
            and (not text or self._contains(key, text) or self._contains(value, text))
            and (not self.header or self._has_header(record))
            and (not self.field or self._has_field(value))
        )

    def _has_header(self, record: ConsumerRecord) -> bool:
        name, _, part = self.header.partition("=")
        return not name or any(n == name and self._contains(v or b"", part.encode()) for n, v in record.headers)

    def _contains(self, data: bytes, part: bytes) -> bool:
        # `in` first tries to read the bytes as a number, which takes longer than the search.
        if data.find(part) >= 0:
            return True
        if not self.ignores_case and _BACKSLASH not in data:
            return False
        part = self._folded(part)
        return part in self._folded(data) or (_BACKSLASH in data and part in self._folded(unescaped(data)))

    def _has_field(self, data: bytes) -> bool:
        path, has_value, expected = self.field.partition("=")
        try:
            found = field_at(_decode(data.decode(json.detect_encoding(data), "surrogatepass")), path)
            return not has_value or self._is_equal(found, expected)
        except (ValueError, LookupError, ArithmeticError, RecursionError):
            return False

    def _is_equal(self, found: Any, expected: str) -> bool:
        if self.ignores_case:
            found, expected = _folded_content(found), expected.casefold()
        # A string is compared as text, because the versions 1.1 and 1.10 differ.
        return found == expected if isinstance(found, str) else are_equal(found, _parsed(expected))

    def _folded(self, data: bytes) -> bytes:
        return data.decode(errors="replace").casefold().encode() if self.ignores_case else data


def field_at(content: Any, path: str) -> Any:
    """Return the part of a JSON value at a path such as `items.0`. Raises LookupError."""
    if isinstance(content, dict) and path in content:
        return content[path]
    for step in path.split("."):
        if isinstance(content, list) and step.removeprefix("-").isdecimal():
            content = content[int(step)]
        elif isinstance(content, dict):
            content = content[step]
        else:
            raise LookupError(path)
    return content


@lru_cache(maxsize=64)
def _parsed(text: str) -> Any:
    return _decode(text)


def _folded_content(content: Any) -> Any:
    if isinstance(content, dict):
        return {name.casefold(): _folded_content(each) for name, each in content.items()}
    if isinstance(content, list):
        return list(map(_folded_content, content))
    return content.casefold() if isinstance(content, str) else content


def unescaped(data: bytes) -> bytes:
    """Replace each of JSON's escapes by its character."""
    return _JSON_ESCAPES.sub(lambda match: json.loads(b'"%s"' % match[0]).encode(errors="replace"), data)
