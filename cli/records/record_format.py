"""Renders a consumed record with a kcat-style format string or as a line of JSON. No I/O.

    %t topic      %p partition   %o offset    %T timestamp in ms    %h headers as name=value,name=value
    %k key        %K its length  %s value     %S its length         %% a percent sign
    \\n \\t \\r \\0 \\\\ \\x7c (any byte)
    %R the length of the value in 4 bytes, big-endian

On a terminal, control characters in the record are escaped.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from typing import Final

from cli.terminal import printable_bytes
from client.consumer.record_reader import ConsumerRecord
from tools.reports.record_filter import RecordFilter
from tools.reports.records import render_json as render_json
from tools.reports.records import render_kcat_json as render_kcat_json
from tools.search.selection import Selection

Render = Callable[[ConsumerRecord], bytes]
#: Returns None for a record that a filter leaves out.
FilteredRender = Callable[[ConsumerRecord], bytes | None]
#: Renders all the records of a poll at once, or returns None if each of them needs its own `FilteredRender`.
RenderAll = Callable[[Sequence[ConsumerRecord]], bytes | None]

_ESCAPES: Final = {"n": b"\n", "t": b"\t", "r": b"\r", "0": b"\0", "\\": b"\\"}
_BYTE: Final = re.compile(r"\\x([0-9A-Fa-f]{2})")
_NULL_LENGTH: Final = -1


class FormatError(ValueError):
    """An invalid format string. The message gives the position of the error."""


def _headers(record: ConsumerRecord) -> bytes:
    return b",".join(name.encode() + b"=" + (b"NULL" if value is None else value) for name, value in record.headers)


def _size(data: bytes | None) -> bytes:
    return b"%d" % (_NULL_LENGTH if data is None else len(data))


_TOKENS: Final[dict[str, Render]] = {
    "t": lambda record: record.topic.encode(),
    "p": lambda record: b"%d" % record.partition,
    "o": lambda record: b"%d" % record.offset,
    "T": lambda record: b"%d" % record.timestamp,
    "k": lambda record: record.key or b"",
    "K": lambda record: _size(record.key),
    "s": lambda record: record.value or b"",
    "S": lambda record: _size(record.value),
    "R": lambda record: (-1 if record.value is None else len(record.value)).to_bytes(4, "big", signed=True),
    "h": _headers,
    "%": lambda record: b"%",
}


def filtered(render: Render, wanted: RecordFilter | Selection | None) -> FilteredRender:
    if wanted is None:
        return render
    return lambda record: render(record) if wanted.matches(record) else None


def unless(render_all: RenderAll | None, is_special: Callable[[ConsumerRecord], bool]) -> RenderAll | None:
    """Return a `render_all` that declines the polls with a special record."""
    return render_all and (lambda records: None if any(map(is_special, records)) else render_all(records))


def unescape(text: str) -> bytes:
    """Return `text` as bytes with its backslash escapes resolved. Raises FormatError."""
    return _unescaped(text, 0, len(text))


def _unescaped(text: str, position: int, end: int) -> bytes:
    out = bytearray()
    while position < end:
        byte = _BYTE.match(text, position)
        if byte is not None:
            out.append(int(byte[1], 16))
            position = byte.end()
        elif text[position] == "\\":
            next_char = text[position + 1 : position + 2]
            if next_char not in _ESCAPES:
                allowed = " ".join("\\" + each for each in (*_ESCAPES, "x7c"))
                escape = text[position : position + 2]
                raise FormatError(f"{escape!r} at position {position} is not a valid escape; choose from {allowed}")
            out += _ESCAPES[next_char]
            position += 2
        else:
            out += text[position].encode("utf-8", "surrogateescape")
            position += 1
    return bytes(out)


class Template:
    """A compiled format string. It is a `Render`."""

    def __init__(self, pieces: list[bytes | Render]) -> None:
        self._pieces = pieces

    def __call__(self, record: ConsumerRecord) -> bytes:
        return b"".join([piece if isinstance(piece, bytes) else piece(record) for piece in self._pieces])

    def render_all(self, records: Sequence[ConsumerRecord]) -> bytes:
        match self._pieces:
            case [field, bytes(end)] if not isinstance(field, bytes):
                return end.join([*_column(field, records), b""])
        width = len(self._pieces)
        parts = [b""] * (width * len(records))
        for index, piece in enumerate(self._pieces):
            parts[index::width] = [piece] * len(records) if isinstance(piece, bytes) else _column(piece, records)
        return b"".join(parts)


def _column(field: Render, records: Sequence[ConsumerRecord]) -> Iterable[bytes]:
    """Render one field of all records. The most common fields are spared a call for each record."""
    if field is _TOKENS["s"]:
        return [record.value or b"" for record in records]
    if field is _TOKENS["k"]:
        return [record.key or b"" for record in records]
    return map(field, records)


def compile_format(text: str, *, for_terminal: bool = False, null: bytes = b"") -> Template:
    """Compile a format string into a render function. `null` replaces keys and values that are null or empty.

    Raises FormatError.
    """
    tokens = dict(_TOKENS)
    if null:
        tokens |= {"k": lambda record: record.key or null, "s": lambda record: record.value or null}
    pieces: list[bytes | Render] = []
    position = 0
    while position < len(text):
        percent_at = text.find("%", position)
        percent_at = len(text) if percent_at < 0 else percent_at
        pieces.append(_unescaped(text, position, percent_at))
        if percent_at < len(text):
            next_char = text[percent_at + 1 : percent_at + 2]
            if next_char not in tokens:
                allowed = " ".join("%" + each for each in tokens)
                raise FormatError(
                    f"{'%' + next_char!r} at position {percent_at} is not a valid placeholder; choose from {allowed}"
                )
            pieces.append(tokens[next_char])
        position = percent_at + 2
    if for_terminal:
        pieces = [piece if isinstance(piece, bytes) else _escaped_for_terminal(piece) for piece in pieces]
    return Template([piece for piece in _merged(pieces) if piece])


def _escaped_for_terminal(render: Render) -> Render:
    return lambda record: printable_bytes(render(record))


def _merged(pieces: list[bytes | Render]) -> list[bytes | Render]:
    """Merge adjacent literal pieces."""
    merged: list[bytes | Render] = []
    for piece in pieces:
        if merged and isinstance(piece, bytes) and isinstance(merged[-1], bytes):
            merged[-1] += piece
        else:
            merged.append(piece)
    return merged
