"""Runs Docker's commands for the tests of `make compose`, and waits for containers."""

import subprocess
import time
from collections.abc import Callable
from typing import TypeVar

from tests.e2e.harness import wait_for

T = TypeVar("T")

#: This limit only ends a test that hangs. A busy machine stays far below it.
TIMEOUT_S = 300.0
#: Most probes start a program, which takes processor time from the containers.
_PAUSE_S = 0.5


def run_command(*command: str) -> str:
    """Return the output of a command that must succeed."""
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=TIMEOUT_S)
    assert done.returncode == 0, f"{' '.join(command)}: {done.stdout[-2000:]}{done.stderr[-2000:]}"
    return done.stdout.strip()


def docker(*arguments: str) -> str:
    return run_command("docker", *arguments)


def wait_until(probe: Callable[[], T], what: str) -> T:
    """Return the first result of `probe` that is true."""

    def probe_slowly() -> T | None:
        if found := probe():
            return found
        time.sleep(_PAUSE_S)
        return None

    return wait_for(probe_slowly, what, TIMEOUT_S)
