"""Bounds a file to which several processes append their output."""

import os
import shutil
from contextlib import suppress
from pathlib import Path
from typing import Final

SIZE_BYTES_MAX: Final = 10 * 2**20


def previous_file(file: Path) -> Path:
    return file.with_suffix(".previous.log")


def rotate_if_full(file: Path) -> None:
    """Move the content of a full `NAME.log` to `NAME.previous.log`. The writers must have opened it for appending.

    The file is copied and truncated, because its writers would follow a rename. A line that is written between those
    two steps is lost, and so is whatever a full disk has no space to copy.
    """
    with suppress(OSError):
        if file.stat().st_size < SIZE_BYTES_MAX:
            return
        mode = file.stat().st_mode & 0o777
        with file.open("r+b") as source:
            try:
                previous = os.open(previous_file(file), os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode)
                with open(previous, "wb") as target:
                    shutil.copyfileobj(source, target)
            finally:
                source.truncate(0)
