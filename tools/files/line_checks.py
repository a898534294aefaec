"""Refuses the lines that do not fit the guess that an input has a record in each line. No I/O."""

import codecs
import json
from collections.abc import Sequence
from typing import Final

from client.wording import count
from tools.files.documents import BadLine, NotJsonNumber, NotText, check_encoding, is_text, refuse_constant
from tools.files.formats import MAY_BE_EXPORT, is_json_lines, may_be_export

_AS_THEY_ARE: Final = "to send the lines as they are, use --format lines"
#: So many lines have the names of an indented export.
_HEAD_LINES: Final = 1000

_decode: Final = json.JSONDecoder(parse_int=len, parse_float=len, parse_constant=refuse_constant).decode


class LineChecks:
    """Examines every line of a file whose format is guessed. Other input has no `file_name`, and may have any bytes.

    `has_keys` says that a line has a key before its value.
    """

    def __init__(
        self, file_name: str | None, *, is_guessed: bool = True, has_keys: bool = False, has_encoding: bool = False
    ) -> None:
        self.is_guessed = is_guessed
        self._is_file = is_guessed and file_name is not None
        self._is_text = self._is_file or has_encoding
        #: Whether each line must be a JSON document. A blank line is then no record.
        self.is_json = self._is_file and is_json_lines(file_name or "") and not has_keys
        self._first_blank = self._blanks = 0

    def check_start(self, lines: Sequence[bytes]) -> None:
        """Examine the first lines of the input. Raises BadLine."""
        if lines[0].startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
            raise NotText(1)
        if self.is_guessed and may_be_export(b"\n".join(lines[:_HEAD_LINES]).decode(errors="replace")):
            raise BadLine(1, MAY_BE_EXPORT)

    def passes_all(self, lines: Sequence[bytes]) -> bool:
        """Return True if `check` would find nothing in any of the lines. After False, each line needs `check`."""
        if not self._is_text:
            return True
        if self.is_json or not is_text(text := b"\n".join(lines).decode(errors="surrogateescape")):
            return False
        return not self._is_file or ("\r" not in text and all(map(bytes.strip, lines)))

    def check(self, number: int, line: bytes) -> None:
        """Examine a line that becomes a record. Raises BadLine."""
        if not self._is_text:
            return
        check_encoding(text := line.decode(errors="surrogateescape"), number)
        if not self._is_file:
            return
        if not line.strip():
            self._first_blank, self._blanks = self._first_blank or number, self._blanks + 1
        elif self.is_json:
            try:
                _decode(text)
            except NotJsonNumber as error:
                raise BadLine(number, str(error)) from None
            except (ValueError, RecursionError):
                advice = f"for documents over several lines, use --format json-values; {_AS_THEY_ARE}"
                raise BadLine(number, f"{text[:20]!r} is not a JSON document -> {advice}") from None
        elif "\r" in text:
            raise BadLine(number, f"a carriage return alone does not end a record -> {_AS_THEY_ARE}")

    def notes(self) -> list[str]:
        if not self._blanks:
            return []
        return [f"each blank line becomes a record: {count(self._blanks, 'line')}, from line {self._first_blank:,} on"]
