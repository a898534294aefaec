"""Reads the logs of a local cluster's nodes as one log, in the order of their times."""

import heapq
import re
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from operator import itemgetter
from pathlib import Path
from typing import Final

from node.runtime.log_files import previous_file
from node.runtime.logs import as_text_line

_POLL_S: Final = 0.2
_TIME: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}")


class _LogFile:
    """One node's log, and how much of it has been read."""

    def __init__(self, path: Path) -> None:
        self._path = path
        #: None until the first read.
        self._position: int | None = None

    def new_lines(self) -> Iterator[str]:
        """Yield the complete lines that were added since the last call."""
        with suppress(FileNotFoundError):
            if self._position is None or self._path.stat().st_size < self._position:
                # A full log has moved to the previous file.
                yield from self._read(previous_file(self._path))
                self._position = 0
            yield from self._read(self._path)

    def _read(self, path: Path) -> Iterator[str]:
        with suppress(FileNotFoundError), path.open("rb") as file:
            file.seek(self._position or 0)
            for line in file:
                if not line.endswith(b"\n"):
                    return
                self._position = file.tell()
                yield line[:-1].decode(errors="replace")


def read_logs(paths: Callable[[], Iterable[Path]], *, follow: bool, tail: int | None = None) -> Iterator[str]:
    """Yield the lines of the files that `paths` returns, or the last `tail` of them.

    With `follow`, wait for more lines and more files for ever.
    """
    files: dict[Path, _LogFile] = {}
    while True:
        logs = [_with_times(files.setdefault(path, _LogFile(path)).new_lines()) for path in paths()]
        lines = map(itemgetter(1), heapq.merge(*logs, key=itemgetter(0)))
        yield from lines if tail is None else deque(lines, tail)
        tail = None
        if not follow:
            return
        time.sleep(_POLL_S)


def _with_times(lines: Iterable[str]) -> Iterator[tuple[str, str]]:
    """A line without a time, as in a traceback, gets that of the line before it."""
    latest = ""
    for line in lines:
        if found := _TIME.match(as_text_line(line) if line.startswith("{") else line):
            latest = found[0]
        yield latest, line
