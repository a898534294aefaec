"""Fails the exit of a program whose producer has lost records, if no call is left that could raise the failure.

An exit handler cannot set the exit code, and `os._exit` would skip other handlers and the buffers of open files. But
Python exits with 120 if it cannot flush a standard stream at the very end. Source: the documentation of `sys.exit`.
"""

import os
import sys
from contextlib import suppress
from typing import Any, Final

LOST_RECORDS_CODE: Final = 120
_MESSAGE: Final = (
    "the exit code is 120, because records could not be sent -> close each producer, which raises its failures"
)

#: The processes that have lost records. A forked child does not answer for its parent.
_process_ids: Final[set[int]] = set()
#: False where the exit code reports something else, such as the result of tests.
is_enabled = True


class _UnflushableStream:
    """Passes everything to `stream`, but fails the interpreter's last flush."""

    closed = False

    def __init__(self, stream: Any) -> None:
        self._stream = stream

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)

    def flush(self) -> None:
        self._stream.flush()
        if sys.is_finalizing():
            raise OSError(_MESSAGE)


def uncaught_exception() -> BaseException | None:
    """Return the exception that has ended the program, during its exit handlers."""
    return getattr(sys, "last_value", None)


def note_lost_records() -> None:
    _process_ids.add(os.getpid())


def has_lost_records() -> bool:
    return is_enabled and os.getpid() in _process_ids


def fail_if_records_are_lost() -> None:
    """Called by an exit handler. An uncaught exception keeps its own exit code."""
    if has_lost_records() and uncaught_exception() is None:
        sys.stderr = _UnflushableStream(sys.stderr)
        # The program may have closed the stream, or have none.
        with suppress(AttributeError, OSError, ValueError):
            print(_MESSAGE, file=sys.stderr)
