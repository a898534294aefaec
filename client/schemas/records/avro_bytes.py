"""The payload of a record whose whole Avro schema is `bytes`, also as a decimal.

In Confluent's wire format the payload is the value: the *plain* form, which is the default. Releases up to 0.5.4 put
Avro's length before the value: the *prefixed* form. A payload that begins with its own remaining length can be either.
The form *mixed* is for topics with both: it reads such a payload as prefixed, and writes no plain payload that way.
"""

import os
from collections.abc import Callable
from io import BytesIO
from typing import Final

import fastavro

_VARIABLE: Final = "BLUMFELD_AVRO_BYTES"
_LENGTH_BYTES_MAX: Final = 5
_AMBIGUOUS: Final = (
    f"a value of the Avro schema bytes begins with its own length, and %s -> set {_VARIABLE} for writers and readers: "
    "plain for Confluent's format, or prefixed for that of Blumfeld 0.5"
)
_READ_WARNING: Final = _AMBIGUOUS % "is read without that length, which is wrong if one of Confluent's clients wrote it"
_WRITE_WARNING: Final = _AMBIGUOUS % "is written with another length before it, which Confluent's clients take for data"


class WholeBytes:
    """Takes the place of `Binary`. All methods raise ValueError."""

    def __init__(self, warn: Callable[[str], None], *, is_decimal: bool) -> None:
        self._form = os.environ.get(_VARIABLE) or "plain"
        if self._form not in ("plain", "prefixed", "mixed"):
            raise ValueError(f"{_VARIABLE} is {self._form[:40]!r} -> set it to plain, prefixed or mixed, or unset it")
        self._is_decimal = is_decimal
        self._warn = warn
        self._warned: set[str] = set()

    def write(self, bare: bytes) -> bytes:
        if self._form != "prefixed":
            if self._form == "plain" or self._after_length(bare) is None:
                return bare
            if self._is_decimal:
                # One more sign byte leaves the number as it is for every reader, and is not the payload's length.
                return (b"\xff" if bare[0] & 0x80 else b"\0") + bare
            self._warn_once(_WRITE_WARNING)
        return _length(len(bare)) + bare

    def read(self, data: bytes, unicode_errors: str) -> bytes:
        value = None if self._form == "plain" else self._after_length(data)
        if value is None:
            if self._form == "prefixed":
                raise ValueError(f"they do not begin with their length -> set {_VARIABLE}=mixed to read both forms")
            return data
        if self._form == "mixed":
            self._warn_once(_READ_WARNING)
        return value

    def ambiguity(self, data: bytes) -> str | None:
        return None if self._form != "mixed" or self._after_length(data) is None else _READ_WARNING

    def _after_length(self, data: bytes) -> bytes | None:
        """Return the value of `data` in the prefixed form, or None if it cannot have that form."""
        value_bytes_min = 1 if self._is_decimal else 0
        for size in range(1, min(_LENGTH_BYTES_MAX, len(data) - value_bytes_min) + 1):
            if data[size - 1] < 0x80:
                return data[size:] if data[:size] == _length(len(data) - size) else None
        return None

    def _warn_once(self, warning: str) -> None:
        if warning not in self._warned:
            self._warned.add(warning)
            self._warn(warning)


def _length(size_bytes: int) -> bytes:
    out = BytesIO()
    fastavro.schemaless_writer(out, "long", size_bytes)
    return out.getvalue()
