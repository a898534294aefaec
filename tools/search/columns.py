"""Reads the values at some paths of a record, and renders records as CSV. No I/O."""

import re
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any, Final

from client.consumer.record_reader import ConsumerRecord
from tools.reports.record_filter import field_at
from tools.search.content import MISSING, FilterError, as_text, content_of

_COLUMNS_MAX: Final = 200
_PLACE: Final = ("topic", "partition", "offset", "timestamp")
#: A spreadsheet runs a cell that begins like this, also with the full-width forms of the signs.
_FORMULA: Final = re.compile(r"[\t\r\n]|\s*[-+=@－＋＝＠]")
#: A spreadsheet drops the leading zeros of a number and keeps 15 digits, so other digits are quoted as text.
_WHOLE_NUMBER: Final = re.compile(r"0|[1-9][0-9]{0,14}")
_NEGATIVE_NUMBER: Final = re.compile(r"-[0-9]+(\.[0-9]+)?([eE][-+]?[0-9]+)?")


def split_paths(text: str) -> list[str]:
    """Split a list such as `id, user.city`."""
    return [path.strip() for path in text.split(",") if path.strip()]


class Columns:
    """A path is in the value, such as `items.0.sku`, or in the record, such as `@.key`. Raises FilterError."""

    def __init__(self, paths: Sequence[str]) -> None:
        if len(paths) > _COLUMNS_MAX:
            raise FilterError(f"there are more than {_COLUMNS_MAX} columns -> export JSON instead")
        self.paths = paths
        compiled = [_compile(path) for path in paths]
        #: The parts of a record that the paths read, such as `key` and `value`.
        self.parts = {part for part, _ in compiled}
        self._readers = [read for _, read in compiled]
        self._unseen = dict(enumerate(paths))
        self._has_records = False

    def cells(self, record: ConsumerRecord, null: str | None = "null") -> list[str | None]:
        """Return the text at each path, or None if the record lacks the path."""
        content = content_of(record, self.parts)
        found = [read(content) for read in self._readers]
        if self._unseen:
            self._unseen = {number: path for number, path in self._unseen.items() if found[number] is MISSING}
        self._has_records = True
        return [None if each is MISSING else null if each is None else as_text(each) for each in found]

    def notes(self) -> list[str]:
        unseen = self._unseen.values() if self._has_records else ()
        return [f"no matching record had {path} -> check the spelling" for path in unseen]


def _compile(path: str) -> tuple[str, Callable[[dict[str, Any]], Any]]:
    if not path.startswith(("@.", "@[", "$.", "$[")):
        return "value", partial(_in_value, path)
    from tools.search.where import compile_path

    return compile_path(path)


def _in_value(path: str, content: dict[str, Any]) -> Any:
    try:
        return field_at(content["value"], path)
    except (LookupError, ValueError):
        return MISSING


class CsvFormat:
    """A row has the record's place and key, and then `paths` or else the whole value. Raises FilterError."""

    def __init__(self, paths: Sequence[str] = ()) -> None:
        self.columns = Columns(paths)
        self.header = csv_row([*_PLACE, "key", *(paths or ["value"])])

    def render(self, record: ConsumerRecord) -> bytes:
        """The caller has decoded the key and the value."""
        cells = self.columns.cells(record, null=None) if self.columns.paths else [_stored_text(record.value)]
        return csv_row([*map(str, record[: len(_PLACE)]), _stored_text(record.key), *cells])


def _stored_text(data: bytes | None) -> str | None:
    return None if data is None else data.decode(errors="backslashreplace")


def csv_row(cells: Iterable[str | None]) -> bytes:
    """Text is quoted, and None is an empty cell. A text that a spreadsheet would run gets an apostrophe."""
    return ",".join(map(_csv_cell, cells)).encode(errors="backslashreplace") + b"\r\n"


def _csv_cell(text: str | None) -> str:
    if text is None:
        return ""
    if _WHOLE_NUMBER.fullmatch(text) or _NEGATIVE_NUMBER.fullmatch(text):
        return text
    return '"' + ("'" if _FORMULA.match(text) else "") + text.replace('"', '""') + '"'
