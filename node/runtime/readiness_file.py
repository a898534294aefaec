"""Keeps the file named by `blumfeld.readiness.file` up to date for readiness probes.

A probe cannot rely on a listener, which may require a certificate or login and permission to see all topics.
"""

import asyncio
import logging
import os
from collections.abc import Callable
from contextlib import suppress
from typing import Final

log = logging.getLogger(__name__)

READY: Final = "ready"
INTERVAL_S: Final = 1.0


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


def _replace(path: str, text: str) -> None:
    with open(f"{path}.new", "w") as file:
        file.write(text)
    os.replace(f"{path}.new", path)
