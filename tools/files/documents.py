"""Splits JSON and CSV text, which arrives in pieces, into JSON documents. Only an unfinished one is kept. No I/O."""

import csv
import io
import json
import re
from collections.abc import Callable, Collection, Iterable, Iterator
from itertools import chain, repeat
from json.encoder import encode_basestring
from typing import Any, Final, NamedTuple, NoReturn

_SPACE: Final = re.compile("[ \t\r\n\ufeff]*")
_LINE_BREAK: Final = re.compile(r"[\r\n][ \t\r\n]*")
_REST_OF_NUMBER: Final = re.compile(r"[0-9.eE+-]*\Z")
#: What `surrogateescape` makes of undecodable bytes, and what UTF-16 without a byte-order mark is full of.
_NOT_TEXT: Final = re.compile("[\0\udc80-\udcff]")
_QUOTED: Final = re.compile('"[^"]*"')
_EXCEL_DELIMITER: Final = re.compile(r"sep=(.)[\r\n]*")
_MEMBER_NAME: Final = re.compile(r'("(?:[^"\\]|\\.)*+")[ \t\r\n]*+:[ \t\r\n]*+(?=.)')
_UNFINISHED_NAME: Final = re.compile(r'"(?:[^"\\\n]|\\.)*+(?:\\|"[ \t\r\n]*+:?[ \t\r\n]*+)?\Z')
#: The name of the first array of a document.
_WRAPPED_ARRAY: Final = re.compile(r'\{[^\[\]]*?"([^"\\]{1,80})"\s*:\s*\[')
_WRAPPER_CHARS_MAX: Final = 4096
_ESCAPED_BYTES: Final = bytes(range(0x20)) + b'"\\'
_DELIMITERS: Final = "\t;,|"
#: How people and spreadsheets label a row of totals.
_TOTAL: Final = re.compile(
    r"((grand|sub)[ -]?)?total[es]?|total g[eé]n[eé]ral|totaal|sum(me|m?a)?|"
    r"gesamt(summe|ergebnis)?|ergebnis|итого?|合[计計]",
    re.IGNORECASE,
)
#: A number, a date, a time or an email address.
_DATA: Final = re.compile(r"[-+$€£]?[0-9][-0-9.,:/ TZ+]*%?|[^@\s]+@[^@\s.]+\.[^@\s]+")
_EXPORT_COLUMNS: Final = ["topic", "partition", "offset", "timestamp", "key"]
_HEADER_ADVICE: Final = "the first row must name the columns; see --skip-lines and --delimiter"


class BadLine(Exception):
    def __init__(self, line: int, problem: str) -> None:
        super().__init__(f"line {line}: {problem}")


class NotText(BadLine):
    """The input is not in the encoding with which it is read."""

    def __init__(self, line: int) -> None:
        super().__init__(line, "the text has another encoding -> name it, such as --encoding cp1252 or utf-16")


class Number(str):
    """A JSON number as it was written. A float would round it."""

    __slots__ = ()


class Document(NamedTuple):
    line: int
    text: str
    content: Any


class NotJsonNumber(ValueError):
    """Python writes NaN and Infinity, which JSON lacks."""


def refuse_constant(name: str) -> NoReturn:
    raise NotJsonNumber(f"{name} is not JSON -> write null or a string")


_DECODER: Final = json.JSONDecoder(parse_int=Number, parse_float=Number, parse_constant=refuse_constant)
#: Keeps nothing of what it reads, so it finds quickly that a long document is still unfinished.
_PROBE: Final = json.JSONDecoder(parse_int=len, parse_float=len, object_pairs_hook=len)
_ENCODER: Final = json.JSONEncoder(ensure_ascii=False)


def parse_cell(text: str) -> Any:
    """Raises ValueError and RecursionError."""
    return _DECODER.decode(text)


def dump(content: Any) -> str:
    """Return the JSON text of a document's content, or of a part of it."""
    if type(content) is str:
        return encode_basestring(content)
    if isinstance(content, dict):
        return "{" + ",".join([f"{encode_basestring(name)}:{dump(each)}" for name, each in content.items()]) + "}"
    if isinstance(content, list):
        return "[" + ",".join(map(dump, content)) + "]"
    return content if isinstance(content, Number) else _ENCODER.encode(content)


def is_text(text: str) -> bool:
    """Return False if `TextDecoder` has met bytes that are not text."""
    try:
        # This is much faster than the search, and fails for any surrogate.
        return b"\0" not in text.encode()
    except UnicodeEncodeError:
        return not _NOT_TEXT.search(text)


def check_encoding(text: str, line: int) -> None:
    if not is_text(text):
        raise NotText(line)


class JsonSplitter:
    """Reads documents that follow each other, as in JSON Lines, or the elements of one array.

    With `array_path`, such as `hits.hits`, each document is an object, and the elements of its array there are read.
    """

    def __init__(self, array_path: str | None = None) -> None:
        #: The unfinished text, and the line in which it starts.
        self.rest, self.line = "", 1
        self._is_array: bool | None = None
        #: In an array, the last punctuation mark. It is empty after an element.
        self._mark = ""
        self._path = [] if array_path is None else array_path.split(".")
        #: How many objects around the array are open, and whether the outermost has had its array.
        self._depth, self._has_array = 0, False

    def advice(self) -> str:
        """Return how an unfinished document that is too large could be loaded, or nothing."""
        if self._path or self._is_array or not (found := _WRAPPED_ARRAY.match(self.rest[:_WRAPPER_CHARS_MAX])):
            return ""
        return f" -> to send each element of an array in it, name the array's path, such as --array {found[1]}"

    def warnings(self) -> list[str]:
        """JSON has no document that is probably not meant as a record."""
        return []

    def feed(self, text: str, *, is_last: bool) -> Iterator[Document]:
        """Raises BadLine."""
        is_retry, text, start = bool(self.rest), self.rest + text, 0
        while True:
            space = _SPACE.match(text, start)
            assert space is not None
            start, self.line = space.end(), self.line + space[0].count("\n")
            if start == len(text):
                break
            if is_retry and not is_last and text[start] in "{[" and _is_unfinished(text, start):
                break
            is_retry = False
            if self._path and not self._is_array:
                if (end := self._read_wrapper(text, start, is_last)) is None:
                    break
                start, self.line = end, self.line + text.count("\n", start, end)
                continue
            if self._take_mark(text[start]):
                if self._path and self._mark == "]":
                    self._is_array = False
                start += 1
                continue
            if (parsed := self._parse(text, start, is_last)) is None:
                break
            content, end = parsed
            written = text[start:end]
            check_encoding(written, self.line)
            yield Document(self.line, _LINE_BREAK.sub("", written), content)
            start, self.line, self._mark = end, self.line + written.count("\n"), ""
        self.rest = text[start:]
        if is_last and self._is_array and self._mark != "]":
            raise BadLine(self.line, "the input ends inside the array")
        if is_last and self._depth:
            raise BadLine(self.line, "the input ends inside the object around the array")

    def _read_wrapper(self, text: str, start: int, is_last: bool) -> int | None:
        """Pass a mark or a member of the objects around the array. Return its end, or None if it is unfinished."""
        path, character = ".".join(self._path), text[start]
        if not self._depth:
            if character != "{":
                raise BadLine(self.line, f"this is not an object with the array {path} -> omit --array")
            self._depth, self._has_array = 1, False
            return start + 1
        if character in ",}":
            self._depth -= character == "}"
            if not self._depth and not self._has_array:
                raise BadLine(self.line, f"the object has no array {path} -> check the path of --array")
            return start + 1
        if (member := _MEMBER_NAME.match(text, start)) is None:
            if not is_last and _UNFINISHED_NAME.match(text, start):
                return None
            raise BadLine(self.line, f"invalid JSON at {text[start : start + 20]!r}: expecting a name and a value")
        name, is_innermost = self._parse(member[1], 0, True), self._depth == len(self._path)
        if name and name[0] == self._path[self._depth - 1] and text[member.end()] == ("[" if is_innermost else "{"):
            if is_innermost:
                self._is_array, self._has_array, self._mark = True, True, "["
            else:
                self._depth += 1
            return member.end() + 1
        skipped = self._parse(text, member.end(), is_last, ends=",}")
        return None if skipped is None else skipped[1]

    def _take_mark(self, character: str) -> bool:
        if self._is_array is None:
            self._is_array = is_mark = character == "["
        elif self._mark == "]":
            raise BadLine(self.line, "text follows the array -> to send each line as it is, use --format lines")
        else:
            is_mark = self._is_array and (character == "]" or not self._mark)
            if is_mark and character not in ",]":
                raise BadLine(self.line, "a comma is missing between two elements of the array")
        if is_mark:
            self._mark = character
        return is_mark

    def _parse(self, text: str, start: int, is_last: bool, ends: str = ",]") -> tuple[Any, int] | None:
        """Return the content and its end, or None if more text may complete it."""
        try:
            content, end = _DECODER.raw_decode(text, start)
        except json.JSONDecodeError as error:
            # No token spans lines, so an error before a line break is certain.
            if not is_last and text.find("\n", error.pos) < 0:
                return None
            check_encoding(text[start : error.pos + 1], self.line)
            below = text.count("\n", start, error.pos)
            place = repr(text[error.pos : error.pos + 20].partition("\n")[0]) if text[error.pos :] else "the end"
            place += f" in line {self.line + below}" if below else ""
            raise BadLine(self.line, f"invalid JSON at {place}: {error.msg.removesuffix(' at')}") from None
        except (ValueError, RecursionError) as error:
            raise BadLine(self.line, str(error)) from None
        if isinstance(content, Number):
            if not is_last and _REST_OF_NUMBER.match(text, end):
                return None
            if text[end : end + 1] not in f" \t\r\n{ends}":
                raise BadLine(self.line, f"invalid JSON at {text[start : end + 1]!r}: not a number")
        return content, end


def _is_unfinished(text: str, start: int) -> bool:
    try:
        _PROBE.raw_decode(text, start)
    except json.JSONDecodeError as error:
        return text.find("\n", error.pos) < 0
    except RecursionError:
        pass
    return False


class Table(NamedTuple):
    """CSV rows that have one line each. `cells` has the cells of one row after another."""

    first_line: int
    names: list[str]
    cells: list[str]

    def column(self, name: str) -> list[str]:
        return self.cells[self.names.index(name) :: len(self.names)]

    def documents(self) -> list[bytes]:
        """Return the `dump` of each row as an object."""
        data = "".join(self.cells).encode()
        needs_escapes = any(byte in data for byte in _ESCAPED_BYTES)
        slot, cells = ("%s", map(encode_basestring, self.cells)) if needs_escapes else ('"%s"', self.cells)
        row = ",".join(f"{dump(name).replace('%', '%%')}:{slot}" for name in self.names)
        rows = "\n".join([f"{{{row}}}"] * (len(self.cells) // len(self.names)))
        return (rows % tuple(cells)).encode().split(b"\n")


class CsvSplitter:
    """Reads each row as an object with the header's names. Cells are strings, except in `json_columns`.

    Without `skip_lines`, which says where the header is, a first row that looks like data is refused.
    `set_types` gets each row with the names of its other columns, and may replace their cells. Raises ValueError.
    """

    def __init__(
        self,
        delimiter: str | None = None,
        skip_lines: int | None = None,
        json_columns: Collection[str] = (),
        set_types: Callable[[dict[str, Any], Iterable[str]], None] | None = None,
    ) -> None:
        if delimiter is not None and (len(delimiter) != 1 or delimiter in '"\r\n'):
            raise ValueError("the delimiter must be one character, other than a quotation mark or a line break")
        #: The unfinished text, and the line in which it starts.
        self.rest, self.line = "", 1
        self._delimiter = delimiter
        #: Whether the header has no delimiter and nothing names one. The header may then be a title.
        self._may_be_title = False
        self._skip_lines = skip_lines
        self._json_columns = json_columns
        self._set_types = set_types
        #: Empty until the header is read.
        self.names: list[str] = []
        #: Whether the header has a space after each delimiter. Such spaces are then not part of the cells.
        self._is_spaced = False
        #: The number of rows below the header, and the line and the cells of the latest.
        self._rows = 0
        self._last_row: tuple[int, list[str]] = (0, [])
        # The caller limits `rest` instead.
        csv.field_size_limit(2**31 - 1)

    def feed(self, text: str, *, is_last: bool) -> Iterator[Document]:
        """Raises BadLine."""
        lines = _lines_of(self.rest + text)
        unfinished = lines.pop() if lines and not is_last and not lines[-1].endswith("\n") else ""
        first = 0
        while not self.names and first < len(lines) and self._precedes_header(lines[first]):
            first, self.line = first + 1, self.line + 1
        lines, taken = lines[first:], 0
        if not self.names and lines:
            check_encoding(lines[0], self.line)
        if not self.names and (header := _unquoted_row(lines)):
            likely = max(_DELIMITERS, key=header.count)
            self._may_be_title |= self._delimiter is None and likely not in header
            self._delimiter = delimiter = self._delimiter or (likely if likely in header else ",")
            self._is_spaced = 0 < header.count(delimiter) == header.count(f"{delimiter} ")
        rows = self._reader(lines)
        try:
            if self._delimiter or is_last:
                for cells in rows:
                    if (content := self._content(cells)) is not None:
                        if self._may_be_title and set(_unquoted_row(lines[taken : rows.line_num])) & set(_DELIMITERS):
                            problem = "the header has one column, and this row has delimiters"
                            raise BadLine(self.line, f"{problem} -> {_HEADER_ADVICE}")
                        yield Document(self.line, dump(content), content)
                    taken, self.line = rows.line_num, self.line + rows.line_num - taken
        except csv.Error as error:
            if is_last or rows.line_num < len(lines):
                raise BadLine(self.line, f"a quotation mark is not closed, or not doubled ({error})") from None
        self.rest = "".join(lines[taken:]) + unfinished

    def feed_plain(self, text: str) -> Table | None:
        """Like `feed`, but much faster, if each completed line is a valid row of strings. Otherwise return None.

        After None nothing has changed, and `feed` must read the text. The last piece always needs `feed`.
        """
        if not self.names or self._may_be_title or self._json_columns or self._set_types is not None:
            return None
        whole, line_break, rest = (self.rest + text).rpartition("\n")
        if not line_break or not is_text(whole) or (cells := self._cells_of(whole + line_break)) is None:
            return None
        table, width = Table(self.line, self.names, cells), len(self.names)
        # An empty row is no record.
        if not any(all(map(str.strip, table.column(name))) for name in self.names):
            return None
        if "\ufeff" in whole or self.names[-1] in map(str.strip, table.column(self.names[-1])):
            return None
        row_count = len(cells) // width
        self.rest, self.line, self._rows = rest, self.line + row_count, self._rows + row_count
        self._last_row = self.line - 1, cells[-width:]
        return table

    def _cells_of(self, text: str) -> list[str] | None:
        """Return the cells of whole lines, if each line is a row as wide as the header."""
        delimiter, width = self._delimiter or ",", len(self.names)
        unix_text = text.replace("\r\n", "\n") if "\r" in text else text
        if not (self._is_spaced or '"' in text or "\r" in unix_text):
            lines = unix_text.split("\n")[:-1]
            is_even = set(map(str.count, lines, repeat(delimiter))) == {width - 1}
            return delimiter.join(lines).split(delimiter) if is_even else None
        try:
            rows = list(self._reader(lines := _lines_of(text)))
        except csv.Error:
            return None
        return list(chain.from_iterable(rows)) if len(rows) == len(lines) and set(map(len, rows)) == {width} else None

    def _reader(self, lines: list[str]) -> Any:
        return csv.reader(lines, delimiter=self._delimiter or ",", strict=True, skipinitialspace=self._is_spaced)

    def advice(self) -> str:
        """Return the likely cure for an unfinished row that is too large, or nothing."""
        return " -> close its quotation mark" if '"' in self.rest else ""

    def warnings(self) -> list[str]:
        """After the last piece, name a row that is probably not meant as a record."""
        if self.names[: len(_EXPORT_COLUMNS)] == _EXPORT_COLUMNS:
            return ["each row of this export became a JSON value -> to load the records themselves, export JSON"]
        line, cells = self._last_row
        label = next(filter(None, map(str.strip, cells)), "")
        if self._rows < 2 or not _TOTAL.fullmatch(label.rstrip(": ")):
            return []
        return [f"line {line:,} begins with {label[:40]!r}, and is a record too -> if the row holds totals, remove it"]

    def _precedes_header(self, line: str) -> bool:
        if named := _EXCEL_DELIMITER.fullmatch(line):
            self._delimiter = self._delimiter or named[1]
        return bool(named) or self.line <= (self._skip_lines or 0) or not line.strip()

    def _content(self, cells: list[str]) -> dict[str, Any] | None:
        """Return None for the header and for an empty row."""
        if not (text := "".join(cells)).strip():
            return None
        check_encoding(text, self.line)
        if not self.names:
            self._read_header(cells)
            return None
        width = len(self.names)
        if len(cells) < width or any(cells[width:]):
            raise BadLine(self.line, f"the header has {width} columns and this row {len(cells)} -> {_HEADER_ADVICE}")
        if cells[width - 1].strip('\ufeff" ') == self.names[-1] and self._repeats_header(cells):
            raise BadLine(self.line, "the row repeats the header, as in joined files -> remove it, or load each file")
        self._rows, self._last_row = self._rows + 1, (self.line, cells)
        content: dict[str, Any] = dict(zip(self.names, cells, strict=False))
        for name in self._json_columns:
            try:
                content[name] = _DECODER.decode(content[name].strip() or "null")
            except (ValueError, RecursionError):
                raise BadLine(self.line, f"{name} is {content[name][:40]!r}, not JSON such as 1.5 or true") from None
        if self._set_types is not None:
            self._set_types(content, (name for name in self.names if name not in self._json_columns))
        return content

    def _repeats_header(self, cells: list[str]) -> bool:
        """A joined file may have its own byte-order mark, after which a quotation mark is part of the cell."""
        return [each.strip('\ufeff" ') for each in cells[: len(self.names)]] == self.names

    def _read_header(self, cells: list[str]) -> None:
        self.names = names = [cell.strip() for cell in cells]
        while not names[-1]:
            names.pop()
        if self._skip_lines is None and (data := next(filter(_DATA.fullmatch, names), None)):
            advice = "add a header that names the columns; if this row is the header, set --skip-lines to 0"
            raise BadLine(self.line, f"the first row has {data[:40]!r}, which looks like data -> {advice}")
        if len(set(names)) < len(names):
            raise BadLine(self.line, f"two columns have the same name, or none -> {_HEADER_ADVICE}")
        for name in self._json_columns:
            if name not in names:
                raise BadLine(self.line, f"there is no column {name}; the columns are {', '.join(names[:20])}")


def _lines_of(text: str) -> list[str]:
    return io.StringIO(text, newline="").readlines()


def _unquoted_row(lines: list[str]) -> str:
    """Return the first row without its quoted parts, or nothing if a quoted cell is still open."""
    row = _LINE_BREAK.split(_QUOTED.sub("_", "".join(lines)), maxsplit=1)[0]
    return "" if re.search(f'(^|[{_DELIMITERS}])_*"', row) else row
