"""Converts bytes, which arrive in pieces, to UTF-8, and splits them into lines. No I/O."""

import codecs
from typing import Final

_MARKS: Final = (codecs.BOM_UTF8, codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)


class Utf8Converter:
    """Strips a byte-order mark, which Windows programs often write, and converts UTF-16 to UTF-8."""

    def __init__(self) -> None:
        #: The first bytes, or None once it is known whether they are a mark.
        self._head: bytes | None = b""
        self._decoder: codecs.IncrementalDecoder | None = None

    def feed(self, chunk: bytes, *, is_last: bool) -> bytes:
        """Raises ValueError."""
        if self._head is not None:
            self._head = head = self._head + chunk
            if not is_last and any(mark != head and mark.startswith(head) for mark in _MARKS):
                return b""
            self._head, chunk = None, head.removeprefix(codecs.BOM_UTF8)
            if head.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
                self._decoder = codecs.getincrementaldecoder("utf-16")()
        try:
            return chunk if self._decoder is None else self._decoder.decode(chunk).encode()
        except UnicodeError:
            raise ValueError("the input starts with a UTF-16 byte-order mark but is not valid UTF-16") from None


class LineSplitter:
    """Removes the delimiters, and unless `exact` is set, trailing carriage returns. The last line needs none."""

    def __init__(self, delimiter: bytes = b"\n", *, exact: bool = False) -> None:
        #: The unfinished line. The caller limits its length.
        self.rest = b""
        self._delimiter = delimiter
        self._suffix = b"" if exact else b"\r"

    def feed(self, chunk: bytes, *, is_last: bool) -> list[bytes]:
        lines = (self.rest + chunk).split(self._delimiter)
        self.rest = b"" if is_last and lines[-1] else lines.pop()
        return [line.removesuffix(self._suffix) for line in lines]
