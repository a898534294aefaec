"""Splits JSON and CSV text, which arrives in pieces, into JSON documents. Only an unfinished one is kept. No I/O."""

import csv
import io
import json
import re
from collections.abc import Collection, Iterator
from typing import Any, Final, NamedTuple, NoReturn

_SPACE: Final = re.compile("[ \t\r\n\ufeff]*")
_LINE_BREAK: Final = re.compile(r"[\r\n][ \t\r\n]*")
_REST_OF_NUMBER: Final = re.compile(r"[0-9.eE+-]*\Z")
#: What `surrogateescape` makes of undecodable bytes, and what UTF-16 without a byte-order mark is full of.
_NOT_TEXT: Final = re.compile("[\0\udc80-\udcff]")
_QUOTED: Final = re.compile('"[^"]*"')
_EXCEL_DELIMITER: Final = re.compile(r"sep=(.)[\r\n]*")
_DELIMITERS: Final = "\t;,|"
_HEADER_ADVICE: Final = "the first row must name the columns; see --skip-lines and --delimiter"


class BadLine(Exception):
    def __init__(self, line: int, problem: str) -> None:
        super().__init__(f"line {line}: {problem}")


class Number(str):
    """A JSON number as it was written. A float would round it."""

    __slots__ = ()


class Document(NamedTuple):
    line: int
    text: str
    content: Any


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not JSON -> write null or a string")


_DECODER: Final = json.JSONDecoder(parse_int=Number, parse_float=Number, parse_constant=_refuse_constant)
_ENCODER: Final = json.JSONEncoder(ensure_ascii=False)


def dump(content: Any) -> str:
    """Return the JSON text of a document's content, or of a part of it."""
    if isinstance(content, dict):
        return "{" + ",".join(f"{dump(name)}:{dump(each)}" for name, each in content.items()) + "}"
    if isinstance(content, list):
        return "[" + ",".join(map(dump, content)) + "]"
    return content if isinstance(content, Number) else _ENCODER.encode(content)


def _check_encoding(text: str, line: int) -> None:
    if _NOT_TEXT.search(text):
        raise BadLine(line, "the text has another encoding -> name it, such as --encoding cp1252 or utf-16-le")


class JsonSplitter:
    """Reads documents that follow each other, as in JSON Lines, or the elements of one array."""

    def __init__(self) -> None:
        #: The unfinished text, and the line in which it starts.
        self.rest, self.line = "", 1
        self._is_array: bool | None = None
        #: In an array, the last punctuation mark. It is empty after an element.
        self._mark = ""

    def feed(self, text: str, *, is_last: bool) -> Iterator[Document]:
        """Raises BadLine."""
        text, start = self.rest + text, 0
        while True:
            space = _SPACE.match(text, start)
            assert space is not None
            start, self.line = space.end(), self.line + space[0].count("\n")
            if start == len(text):
                break
            if self._take_mark(text[start]):
                start += 1
                continue
            if (parsed := self._parse(text, start, is_last)) is None:
                break
            content, end = parsed
            written = text[start:end]
            _check_encoding(written, self.line)
            yield Document(self.line, _LINE_BREAK.sub("", written), content)
            start, self.line, self._mark = end, self.line + written.count("\n"), ""
        self.rest = text[start:]
        if is_last and self._is_array and self._mark != "]":
            raise BadLine(self.line, "the input ends inside the array")

    def _take_mark(self, character: str) -> bool:
        if self._is_array is None:
            self._is_array = is_mark = character == "["
        elif self._mark == "]":
            raise BadLine(self.line, "text follows the array -> to send each line as it is, omit --format")
        else:
            is_mark = self._is_array and (character == "]" or not self._mark)
            if is_mark and character not in ",]":
                raise BadLine(self.line, "a comma is missing between two elements of the array")
        if is_mark:
            self._mark = character
        return is_mark

    def _parse(self, text: str, start: int, is_last: bool) -> tuple[Any, int] | None:
        """Return the content and its end, or None if more text may complete it."""
        try:
            content, end = _DECODER.raw_decode(text, start)
        except json.JSONDecodeError as error:
            # No token spans lines, so an error before a line break is certain.
            if not is_last and text.find("\n", error.pos) < 0:
                return None
            _check_encoding(text[start : error.pos + 1], self.line)
            below = text.count("\n", start, error.pos)
            place = repr(text[error.pos : error.pos + 20].partition("\n")[0]) if text[error.pos :] else "the end"
            place += f" in line {self.line + below}" if below else ""
            raise BadLine(self.line, f"invalid JSON at {place}: {error.msg.removesuffix(' at')}") from None
        except (ValueError, RecursionError) as error:
            raise BadLine(self.line, str(error)) from None
        if isinstance(content, Number):
            if not is_last and _REST_OF_NUMBER.match(text, end):
                return None
            if text[end : end + 1] not in " \t\r\n,]":
                raise BadLine(self.line, f"invalid JSON at {text[start : end + 1]!r}: not a number")
        return content, end


class CsvSplitter:
    """Reads each row as an object with the header's names. Cells are strings, except in `json_columns`."""

    def __init__(self, delimiter: str | None = None, skip_lines: int = 0, json_columns: Collection[str] = ()) -> None:
        #: The unfinished text, and the line in which it starts.
        self.rest, self.line = "", 1
        self._delimiter = delimiter
        self._skip_lines = skip_lines
        self._json_columns = json_columns
        self._names: list[str] = []
        #: Whether the header has a space after each delimiter. Such spaces are then not part of the cells.
        self._is_spaced = False
        # The caller limits `rest` instead.
        csv.field_size_limit(2**31 - 1)

    def feed(self, text: str, *, is_last: bool) -> Iterator[Document]:
        """Raises BadLine."""
        lines = io.StringIO(self.rest + text, newline="").readlines()
        unfinished = lines.pop() if lines and not is_last and not lines[-1].endswith("\n") else ""
        first = 0
        while not self._names and first < len(lines) and self._precedes_header(lines[first]):
            first, self.line = first + 1, self.line + 1
        lines, taken = lines[first:], 0
        if not self._names and (header := _unquoted_row(lines)):
            likely = max(_DELIMITERS, key=header.count)
            self._delimiter = delimiter = self._delimiter or (likely if likely in header else ",")
            self._is_spaced = 0 < header.count(delimiter) == header.count(f"{delimiter} ")
        rows = csv.reader(lines, delimiter=self._delimiter or ",", strict=True, skipinitialspace=self._is_spaced)
        try:
            for cells in rows if self._delimiter or is_last else ():
                if (content := self._content(cells)) is not None:
                    yield Document(self.line, dump(content), content)
                taken, self.line = rows.line_num, self.line + rows.line_num - taken
        except csv.Error as error:
            if is_last or rows.line_num < len(lines):
                raise BadLine(self.line, f"a quotation mark is not closed, or not doubled ({error})") from None
        self.rest = "".join(lines[taken:]) + unfinished

    def _precedes_header(self, line: str) -> bool:
        if named := _EXCEL_DELIMITER.fullmatch(line):
            self._delimiter = self._delimiter or named[1]
        return bool(named) or self.line <= self._skip_lines or not line.strip()

    def _content(self, cells: list[str]) -> dict[str, Any] | None:
        """Return None for the header and for an empty row."""
        if not (text := "".join(cells)).strip():
            return None
        _check_encoding(text, self.line)
        if not self._names:
            self._read_header(cells)
            return None
        width = len(self._names)
        if len(cells) < width or any(cells[width:]):
            raise BadLine(self.line, f"the header has {width} columns and this row {len(cells)} -> {_HEADER_ADVICE}")
        content: dict[str, Any] = dict(zip(self._names, cells, strict=False))
        for name in self._json_columns:
            try:
                content[name] = _DECODER.decode(content[name].strip() or "null")
            except (ValueError, RecursionError):
                raise BadLine(self.line, f"{name} is {content[name][:40]!r}, not JSON such as 1.5 or true") from None
        return content

    def _read_header(self, cells: list[str]) -> None:
        self._names = names = [cell.strip() for cell in cells]
        while not names[-1]:
            names.pop()
        if len(set(names)) < len(names):
            raise BadLine(self.line, f"two columns have the same name, or none -> {_HEADER_ADVICE}")
        for name in self._json_columns:
            if name not in names:
                raise BadLine(self.line, f"there is no column {name}; the columns are {', '.join(names[:20])}")


def _unquoted_row(lines: list[str]) -> str:
    """Return the first row without its quoted parts, or nothing if a quoted cell is still open."""
    row = _LINE_BREAK.split(_QUOTED.sub("_", "".join(lines)), maxsplit=1)[0]
    return "" if re.search(f'(^|[{_DELIMITERS}])_*"', row) else row
