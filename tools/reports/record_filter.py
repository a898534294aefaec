"""Decides which records `consume` or a search in the console shows. No I/O."""

import json
import re
from dataclasses import dataclass
from typing import Any, Final

from client.consumer.record_reader import ConsumerRecord

_BACKSLASH: Final = ord("\\")
#: An escaped backslash is matched too, so that a `u` after it does not start an escape.
_JSON_ESCAPES: Final = re.compile(rb"\\\\|(?:\\u[0-9a-fA-F]{4})+")
#: Numbers stay text, so that large ones are not rounded.
_decode: Final = json.JSONDecoder(parse_int=str, parse_float=str).decode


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

    @property
    def is_empty(self) -> bool:
        return not (self.key or self.header or self.text or self.field)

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
        return part in self._folded(data) or (b"\\u" in data and part in self._folded(_unescaped(data)))

    def _has_field(self, data: bytes) -> bool:
        path, has_value, expected = self.field.partition("=")
        try:
            found = field_at(_decode(data.decode(json.detect_encoding(data), "surrogatepass")), path)
            text = found if isinstance(found, str) else json.dumps(found)
        except (ValueError, LookupError, RecursionError):
            return False
        return not has_value or self._folded(text.encode(errors="replace")) == self._folded(expected.encode())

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


def _unescaped(data: bytes) -> bytes:
    return _JSON_ESCAPES.sub(lambda match: json.loads(b'"%s"' % match[0]).encode(errors="replace"), data)
