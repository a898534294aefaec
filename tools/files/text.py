"""Decodes bytes, which arrive in pieces, and splits them into lines. No I/O."""

import codecs


class TextDecoder:
    """Decodes `encoding`, by default UTF-8, and drops a byte-order mark. Raises ValueError.

    Undecodable bytes become surrogates, so that an error can name their line.
    """

    def __init__(self, encoding: str | None) -> None:
        try:
            # This also refuses codecs such as base64, which are no encodings of text.
            "a".encode(encoding or "utf-8")
        except (LookupError, ValueError):
            raise ValueError(f"{encoding!r} is not an encoding such as cp1252 or utf-16") from None
        self._encoding = encoding or "utf-8-sig"
        self._decoder = codecs.getincrementaldecoder(self._encoding)("surrogateescape")
        # A codec such as utf-16-le keeps the mark.
        self._mark = "\ufeff" if encoding else ""
        self._is_default, self._has_begun = not encoding, False

    def feed(self, chunk: bytes, *, is_last: bool) -> str:
        try:
            text = self._decoder.decode(chunk, is_last)
        except UnicodeError:
            raise ValueError(f"the input is not valid {self._encoding} -> name its encoding with --encoding") from None
        if text:
            text, self._mark, self._has_begun = text.removeprefix(self._mark), "", True
        return text

    def feed_for_utf8(self, chunk: bytes, *, is_last: bool) -> bytes:
        """Like `utf8_of` after `feed`, but a piece may end within a character. UTF-8 is only passed on."""
        if not (self._is_default and self._has_begun):
            return utf8_of(self.feed(chunk, is_last=is_last))
        unfinished, state = self._decoder.getstate()
        self._decoder.setstate((b"", state))
        return unfinished + chunk


def utf8_of(text: str) -> bytes:
    """Return the text as UTF-8, with the bytes that `TextDecoder` could not decode as they were."""
    return text.encode(errors="surrogateescape")


class LineSplitter:
    """Removes the delimiters, and unless `exact` is set, trailing carriage returns. The last line needs none."""

    def __init__(self, delimiter: bytes = b"\n", *, exact: bool = False) -> None:
        #: The unfinished line. The caller limits its length.
        self.rest = b""
        self._delimiter = delimiter
        self._suffix = b"" if exact else b"\r"

    def feed(self, chunk: bytes, *, is_last: bool) -> list[bytes]:
        lines = (data := self.rest + chunk).split(self._delimiter)
        self.rest = b"" if is_last and lines[-1] else lines.pop()
        return [line.removesuffix(self._suffix) for line in lines] if self._suffix and self._suffix in data else lines
