"""What `consume` does with the records that it reads: print them, count them, or keep the newest of each key."""

import codecs
import json
import os
import stat
import sys
from collections.abc import Callable, Sequence
from itertools import islice
from typing import Final

from cli.failures import CommandFailed
from cli.output import count, table
from cli.records.progress_line import ProgressLine
from cli.records.record_format import FilteredRender, RenderAll
from cli.terminal import echo
from client.consumer.record_reader import ConsumerRecord
from tools.search.columns import Columns, csv_row
from tools.search.counts import ValueCounts
from tools.search.latest import LatestTable, TableTooLarge

TABLE_BYTES_MAX = 512 * 2**20
_LINES_PER_WRITE: Final = 5000


def csv_start() -> bytes:
    """Return what precedes CSV output: in a new file, the byte-order mark without which Excel misreads UTF-8."""
    try:
        status = os.fstat(sys.stdout.fileno())
    except OSError:
        return b""
    return codecs.BOM_UTF8 if stat.S_ISREG(status.st_mode) and not status.st_size else b""


class Printer:
    """Prints `header` once the topics are found, and then each line."""

    def __init__(self, header: bytes = b"") -> None:
        self._header = header

    def write(self, lines: Sequence[bytes]) -> None:
        if lines or self._header:
            sys.stdout.buffer.write(self._header + b"".join(lines))
            sys.stdout.buffer.flush()
            self._header = b""

    def finish(self) -> None:
        self.write(())

    def notes(self) -> list[str]:
        return []


class CountPrinter(Printer):
    """Counts the results of its `render`, and prints the counts in the end. Raises FilterError."""

    def __init__(self, path: str, style: str) -> None:
        super().__init__(csv_start() if style == "csv" else b"")
        self.columns, self._style, self._counts = Columns([path]), style, ValueCounts()

    def render(self, record: ConsumerRecord) -> bytes:
        """Return the value after one byte, or nothing if the record lacks the path."""
        (cell,) = self.columns.cells(record)
        return b"" if cell is None else b"=" + cell.encode()

    def write(self, lines: Sequence[bytes]) -> None:
        for line in lines:
            self._counts.add(line[1:].decode() if line else None)

    def finish(self) -> None:
        rows, (path,) = self._counts.most_common(), self.columns.paths
        if self._style == "json":
            lines = [json.dumps({"value": value, "count": number}) + "\n" for value, number in rows]
        elif self._style == "csv":
            lines = [csv_row(row).decode() for row in ((path, "count"), *((value, str(n)) for value, n in rows))]
        else:
            lines = [table(("COUNT", path), ((str(n), "(missing)" if it is None else it) for it, n in rows)), "\n"]
        super().write(())
        echo("".join(lines), nl=False)

    def notes(self) -> list[str]:
        return self.columns.notes() + self._counts.notes()


class Results:
    """Passes the matches on to `printer`, with `latest` only in the end. `notes` return warnings.

    `render_all` is a shortcut for a `render` that leaves out no record, and whose lines are printed as they are.
    """

    def __init__(
        self,
        render: FilteredRender,
        printer: Printer | None = None,
        *,
        render_all: RenderAll | None = None,
        latest: bool = False,
        is_search: bool = False,
        notes: Sequence[Callable[[], list[str]]] = (),
    ) -> None:
        self._render, self._printer, self._notes = render, printer or Printer(), notes
        self._render_all = render_all
        self._table = LatestTable[bytes](TABLE_BYTES_MAX) if latest else None
        self.matches = 0
        #: Whether the output does not show how much was read, so that a summary must.
        self.is_search = is_search

    def take(self, records: Sequence[ConsumerRecord], limit: int | None, progress: ProgressLine) -> int:
        """Return how many of the records were examined until `matches` reached `limit`. Raises CommandFailed."""
        if self._table is not None:
            try:
                for record in records:
                    self._table.add(record, line := self._render(record), len(line or b""))
            except TableTooLarge as error:
                raise CommandFailed(str(error)) from None
            self.matches = len(self._table)
            return len(records)
        is_within_limit = limit is None or self.matches + len(records) <= limit
        if records and is_within_limit and self._render_all and (text := self._render_all(records)) is not None:
            self._print([text], len(records), progress)
            return len(records)
        lines, unexamined = [], iter(records)
        for line in map(self._render, unexamined):
            if line is not None:
                lines.append(line)
                if self.matches + len(lines) == limit:
                    break
        self._print(lines, len(lines), progress)
        return len(records) - len(list(unexamined))

    def _print(self, lines: Sequence[bytes], match_count: int, progress: ProgressLine) -> None:
        self.matches += match_count
        if lines and not isinstance(self._printer, CountPrinter) and sys.stdout.isatty():
            progress.clear()
        self._printer.write(lines)

    def finish(self) -> None:
        """Print what needs all records. The caller has read them all."""
        rows = iter(self._table.rows() if self._table is not None else ())
        while lines := list(islice(rows, _LINES_PER_WRITE)):
            self._printer.write(lines)
        self._printer.finish()

    def describe(self) -> str:
        return count(self.matches, "match", "matches") if self._table is None else self._table.describe()

    def warn(self) -> None:
        notes = [note for source in (*self._notes, self._printer.notes) for note in source()]
        for note in notes + (self._table.notes() if self._table is not None else []):
            echo(f"warning: {note}", err=True)
