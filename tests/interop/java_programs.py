"""Runs a Java program in the background."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.interop.jvm import JAVA

WAIT_TIMEOUT_S = 180.0


@contextmanager
def program(directory: Path, name: str, *arguments: str) -> Iterator[subprocess.Popen[bytes]]:
    """Run a Java program until the block ends or kills it."""
    with (directory / f"{name}.log").open("ab") as log:
        process = subprocess.Popen([*JAVA, *arguments], stdout=log, stderr=log, cwd=directory)
    try:
        yield process
    finally:
        process.kill()
        process.wait()
