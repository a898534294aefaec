"""Flushes the blocking producers at two ends of a process that run no exit handler, although the program has succeeded.

A runner that forks for each job, such as RQ, ends the child with `os._exit(0)`. Leaving a `with Pool()` block sends
SIGTERM to the workers, whose last records may still linger. Both would drop records without a word, and Python has no
hook for either. So this module wraps `os._exit`, and handles SIGTERM in a child of multiprocessing. Both ends are meant
to be quick, so the flush takes at most five seconds. After a failure, the exit code tells the runner. A program that
ends its own first process with `os._exit(0)` keeps that code.
"""

import os
import signal
import sys
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Final

from client.producer.exit_code import LOST_RECORDS_CODE, has_lost_records
from client.signals import BeforeDefault
from client.sync.facade import flush_open_clients

_FLUSH_MS: Final = 5000
_IMPORTING_PROCESS_ID: Final = os.getpid()
#: PF_FORKNOEXEC, among the flags in Linux's /proc/PID/stat.
_FORKED_FLAG: Final = 0x40


@cache
def flush_at_abrupt_exits(process_id: int) -> None:
    """Install both hooks, once for each process."""
    exit_now = os._exit

    def flush_and_exit(status: int) -> None:
        try:
            if status == 0 and os.getpid() == process_id:
                _flush()
                status = LOST_RECORDS_CODE if has_lost_records() and _is_forked() else 0
        finally:
            exit_now(status)

    os._exit = flush_and_exit  # type: ignore[assignment]
    if _is_child_of_multiprocessing() and signal.getsignal(signal.SIGTERM) is signal.SIG_DFL:
        # Only the main thread may set a handler.
        with suppress(ValueError):
            signal.signal(signal.SIGTERM, BeforeDefault(_flush))


def _is_child_of_multiprocessing() -> bool:
    if (multiprocessing := sys.modules.get("multiprocessing")) is None:
        return False
    # A child that is not forked imports the program before it knows its parent. Only this attribute tells it then.
    return multiprocessing.parent_process() is not None or hasattr(multiprocessing.current_process(), "_inheriting")


def _flush() -> None:
    flush_open_clients(_FLUSH_MS)


def _is_forked() -> bool:
    if os.getpid() != _IMPORTING_PROCESS_ID:
        return True
    # A runner may import the job only in the child.
    with suppress(OSError):
        return bool(int(Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()[6]) & _FORKED_FLAG)
    return False
