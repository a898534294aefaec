"""Decides which records a search shows. No I/O."""

import json
import re
from dataclasses import dataclass
from typing import Final

from client.consumer.record_reader import ConsumerRecord
from node.console.decoding import NOT_DECODED, DecodedRecord, readable

#: An escaped backslash is matched too, so that a `u` after it does not start an escape.
_JSON_ESCAPES: Final = re.compile(rb"\\\\|(?:\\u[0-9a-fA-F]{4})+")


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

    def matches(self, record: ConsumerRecord, decoded: DecodedRecord = NOT_DECODED) -> bool:
        key, value = readable(record.key, decoded.key) or b"", readable(record.value, decoded.value) or b""
        name, _, part = self.header.partition("=")
        return (
            self._contains(key, self.key)
            and (self._contains(key, self.text) or self._contains(value, self.text))
            and (not name or any(n == name and self._contains(v or b"", part.encode()) for n, v in record.headers))
            and (not self.field or self._has_field(value))
        )

    def decoding_problem(self, decoded: DecodedRecord) -> str | None:
        """Return why the key or value that this filter searches could not be decoded."""
        searched = (decoded.value if self.text or self.field else None, decoded.key if self.key else None)
        return next((each for each in searched if isinstance(each, str)), None)

    def _contains(self, data: bytes, part: bytes) -> bool:
        if part in data:
            return True
        part = self._folded(part)
        return part in self._folded(data) or (b"\\u" in data and part in self._folded(_unescaped(data)))

    def _has_field(self, data: bytes) -> bool:
        path, has_value, expected = self.field.partition("=")
        try:
            # Numbers stay text, so that large ones are not rounded.
            found = json.loads(data, parse_int=str, parse_float=str)
            for step in path.split("."):
                if not isinstance(found, dict | list):
                    return False
                found = found[int(step)] if isinstance(found, list) else found[step]
            text = found if isinstance(found, str) else json.dumps(found)
        except (ValueError, LookupError, RecursionError):
            return False
        return not has_value or self._folded(text.encode(errors="replace")) == self._folded(expected.encode())

    def _folded(self, data: bytes) -> bytes:
        return data.decode(errors="replace").casefold().encode() if self.ignores_case else data


def _unescaped(data: bytes) -> bytes:
    return _JSON_ESCAPES.sub(lambda match: json.loads(b'"%s"' % match[0]).encode(errors="replace"), data)
