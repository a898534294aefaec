"""Keeps the file named by `blumfeld.readiness.file` up to date for readiness probes.

A probe cannot rely on a listener, which may require a certificate or login and permission to see all topics.
"""

import asyncio
import logging
import os
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final

log = logging.getLogger(__name__)

READY: Final = "ready"
INTERVAL_S: Final = 1.0
_AGE_MAX_S: Final = 3 * INTERVAL_S


async def report_readiness(path: str, why_not_ready: Callable[[], str | None]) -> None:
    """Periodically write READY or the reason for not being ready. A recent modification time shows the broker is
    alive.
    """
    has_warned = False
    try:
        while True:
            try:
                _replace(path, f"{why_not_ready() or READY}\n")
            except OSError as error:
                if not has_warned:
                    log.warning("blumfeld.readiness.file=%s cannot be written: %s", path, error.strerror)
                has_warned = True
            await asyncio.sleep(INTERVAL_S)
    finally:
        with suppress(OSError):
            os.remove(path)


def why_others_not_ready(files: Mapping[int, str]) -> str | None:
    """Return the first reason in the readiness files of the node's further brokers, or None if all are ready."""
    for broker_id, path in files.items():
        state = "it does not report"
        with suppress(OSError), open(path) as file:
            if time.time() - os.fstat(file.fileno()).st_mtime < _AGE_MAX_S:
                state = file.read().strip()
        if state != READY:
            return f"broker {broker_id}: {state}"
    return None


def _replace(path: str, text: str) -> None:
    with open(f"{path}.new", "w") as file:
        file.write(text)
    os.replace(f"{path}.new", path)
