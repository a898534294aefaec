"""Tells the image's health check what the container waits for."""

import os
from contextlib import suppress
from typing import Final

#: The container is not healthy while this file exists. Its text is the reason.
WAITING_FILE: Final = "/dev/shm/blumfeld-node-waiting"


def report_waiting(reason: str | None) -> None:
    """None ends the waiting. Raises OSError."""
    if reason is None:
        with suppress(FileNotFoundError):
            os.remove(WAITING_FILE)
        return
    with open(f"{WAITING_FILE}.new", "w") as file:
        file.write(f"{reason}\n")
    os.replace(f"{WAITING_FILE}.new", WAITING_FILE)
