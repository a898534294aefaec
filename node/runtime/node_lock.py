"""The lock file that gives a running node exclusive use of its directory and records its pid."""

import os
import time
from contextlib import suppress
from pathlib import Path

# `blumfeld.testing` imports this module on Windows too, where it can only use an external cluster.
with suppress(ImportError):
    import fcntl

LOCK_FILE = "node.lock"

#: Locking is retried, because a call of `owner` holds the lock briefly.
_ATTEMPTS = 20
_RETRY_BACKOFF_S = 0.01


class NodeRunning(Exception):
    """Another process is running a node in this directory."""


def take(directory: Path) -> int:
    """Lock `directory` until this process and all its children exit. Return the descriptor, which must stay open.

    Raises NodeRunning.
    """
    descriptor = os.open(directory / LOCK_FILE, os.O_RDWR | os.O_CREAT, 0o644)
    for _ in range(_ATTEMPTS):
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            break
        except BlockingIOError:
            time.sleep(_RETRY_BACKOFF_S)
    else:
        os.close(descriptor)
        raise NodeRunning(f"a node is already running in {directory} (pid {owner(directory)})")
    try:
        os.ftruncate(descriptor, 0)
        os.pwrite(descriptor, b"%d\n" % os.getpid(), 0)
    except OSError:
        os.close(descriptor)
        raise
    return descriptor


def owner(directory: Path) -> int | None:
    """Return the pid (also the process group id) of the node running in `directory`, or None if there is none."""
    try:
        descriptor = os.open(directory / LOCK_FILE, os.O_RDWR)
    except FileNotFoundError:
        return None
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        text = os.pread(descriptor, 20, 0).strip()
        return int(text) if text.isdigit() else None
    finally:
        os.close(descriptor)
    return None
