"""Passes the log lines of a client's loop to another thread.

A logging handler holds its lock while it calls a blocking client, and so while it waits for the loop. If the loop then
logged to that handler, each thread would wait for the other, and no timeout would fire.
"""

import inspect
import logging
import os
import threading
import traceback
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from client.network.problem_log import log

_LINES_MAX: Final = 10_000
#: How long `flush` waits for the relay's thread, which may be waiting for a lock of the caller.
_FLUSH_S: Final = 1.0


class LogRelay:
    """Has a thread only while lines are waiting."""

    def __init__(self) -> None:
        #: The threads whose lines are relayed.
        self.loop_threads: set[int] = set()
        #: The threads whose lines are dropped.
        self.muted_threads: set[int] = set()
        #: The thread that is passing lines to their handlers.
        self.writing_thread: int | None = None
        self._lines: deque[tuple[logging.Logger | logging.Handler, logging.LogRecord]] = deque(maxlen=_LINES_MAX)
        self._writing = threading.Lock()

    def put(self, target: logging.Logger | logging.Handler, line: logging.LogRecord) -> None:
        self._lines.append((target, line))
        if self._writing.acquire(blocking=False):
            try:
                threading.Thread(target=self._write, name="blumfeld log", daemon=True).start()
            except RuntimeError:
                # The interpreter is exiting, so the line is left to `flush`.
                self._writing.release()

    def flush(self) -> None:
        if self._writing.acquire(timeout=_FLUSH_S):
            self._write()

    def _write(self) -> None:
        """Write all lines, and release `_writing`."""
        while True:
            self.writing_thread = threading.get_ident()
            try:
                while self._lines:
                    target, line = self._lines.popleft()
                    target.handle(line)
            except Exception:
                traceback.print_exc()
            finally:
                self.writing_thread = None
                self._writing.release()
            if not (self._lines and self._writing.acquire(blocking=False)):
                return


_relays: Final[dict[int, LogRelay]] = {}


def relay() -> LogRelay:
    """Return the relay of this process."""
    return _relays.get(os.getpid()) or _relays.setdefault(os.getpid(), LogRelay())


def relay_client_loggers() -> None:
    """Relay what the client and asyncio log on a loop."""
    _add_filter(log)
    _add_filter(logging.getLogger("asyncio"))


@contextmanager
def muted() -> Iterator[None]:
    """Drop what asyncio logs while it creates a loop. A handler that sends that line would start another client."""
    relay().muted_threads.add(threading.get_ident())
    try:
        yield
    finally:
        relay().muted_threads.discard(threading.get_ident())


def relay_calling_handlers() -> None:
    """Relay all lines for the handlers inside which the caller runs, as the program's callbacks log on a loop too."""
    frame = inspect.currentframe()
    while frame is not None:
        if frame.f_code.co_name == "emit" and isinstance(handler := frame.f_locals.get("self"), logging.Handler):
            _add_filter(handler)
        frame = frame.f_back


class _RelayFilter:
    def __init__(self, target: logging.Logger | logging.Handler) -> None:
        self._target = target

    def filter(self, line: logging.LogRecord) -> bool:
        if threading.get_ident() in relay().muted_threads:
            return False
        if threading.get_ident() not in relay().loop_threads:
            return True
        relay().put(self._target, line)
        return False


def _add_filter(target: logging.Logger | logging.Handler) -> None:
    if not any(isinstance(each, _RelayFilter) for each in target.filters):
        # As the first filter, so that the program's filters see each line once.
        target.filters = [_RelayFilter(target), *target.filters]
