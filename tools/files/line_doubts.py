"""Counts the lines that are probably not meant as records. Any bytes are a valid line, so none is an error. No I/O."""

import json
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final

from client.wording import count
from tools.files.formats import is_export, is_json_lines

_EXPORT: Final = (
    "the input looks like an export, and each line became a value -> for its keys, values and tombstones, "
    "choose the format json"
)


def _refuse(name: str) -> None:
    raise ValueError(name)


_decode: Final = json.JSONDecoder(parse_int=len, parse_float=len, parse_constant=_refuse).decode


class LineDoubts:
    """Examines every line of a file. Without a `file_name`, it checks only whether the input is an export."""

    def __init__(self, file_name: str | None, *, has_keys: bool = False) -> None:
        self._is_file, self._is_json = file_name is not None, is_json_lines(file_name or "") and not has_keys
        self._is_export = False
        #: For each doubt, the first such line and their number.
        self._first: dict[str, int] = {}
        self._counts: Counter[str] = Counter()

    def add(self, first_number: int, lines: Sequence[bytes], is_skipped: Callable[[bytes], bool]) -> None:
        if first_number == 1 and lines:
            self._is_export = is_export(lines[0])
        for number, line in enumerate(lines if self._is_file else (), first_number):
            if (doubt := self._doubt_about(line)) and not is_skipped(line):
                self._first.setdefault(doubt, number)
                self._counts[doubt] += 1

    def notes(self) -> list[str]:
        notes = [f"{it}: {count(self._counts[it], 'line')}, from line {line:,} on" for it, line in self._first.items()]
        return [_EXPORT, *notes] if self._is_export else notes

    def _doubt_about(self, line: bytes) -> str | None:
        if not line.strip():
            return "each blank line becomes a record"
        try:
            text = line.decode()
        except UnicodeDecodeError:
            text = "\0"
        if "\0" in text:
            return "bytes that are not UTF-8 text are sent as they are"
        if "\r" in text:
            return "a carriage return alone does not end a record"
        try:
            if self._is_json:
                _decode(text)
        except (ValueError, RecursionError):
            return "lines that are not JSON are sent as they are"
        return None
