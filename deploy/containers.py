"""Runs Docker's commands for the tests of `make job NAME=containers`, and waits for containers."""

import json
import subprocess
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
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


class Project:
    """The containers of one compose file in `directory`. `compose` is the command that runs it."""

    def __init__(self, name: str, compose: Sequence[str], directory: Path) -> None:
        self._name, self._file = f"blumfeld-{name}", directory / "docker-compose.yml"
        self._compose = [*compose, "-p", self._name, "-f", str(self._file)]

    def write(self, services: Mapping[str, object], volumes: Iterable[str]) -> None:
        # JSON is valid YAML.
        self._file.write_text(json.dumps({"version": "2.4", "services": services, "volumes": dict.fromkeys(volumes)}))

    def compose(self, *arguments: str) -> str:
        return run_command(*self._compose, *arguments)

    def container(self, service: str) -> str:
        """Ask Docker, which starts much faster than docker-compose."""
        label = "--filter=label=com.docker.compose"
        return docker("ps", "-aq", f"{label}.project={self._name}", f"{label}.service={service}")
