"""Copiers: programs that copy one topic to another, committing their consumer offsets in the same transactions.

    PROGRAM BOOTSTRAP SOURCE TARGET GROUP TRANSACTIONAL_ID RECORDS

A copier copies at most RECORDS records per transaction, each to the same partition number. It prints "ready" once its
transactional id is initialized, the record count after each commit, and "fenced" before it exits after being fenced.
"""

import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from tests.interop.jvm import JAVA
from tests.interop.programs import Java

_PYTHON: Final = (sys.executable, "-m", "tests.interop.python_copiers")
#: Client name -> the command that starts its copier.
COPIERS: Final[Mapping[str, Sequence[str]]] = {
    "java": (*JAVA, "Copier"),
    "confluent-kafka": (*_PYTHON, "confluent-kafka"),
    "aiokafka": (*_PYTHON, "aiokafka"),
    "blumfeld": (*_PYTHON, "blumfeld"),
}
#: Limits on concurrent copiers per group. aiokafka does not send its group membership with transactional offset commits
#: (KIP-447), so the coordinator cannot fence a member that has lost its partitions.
WORKERS: Final[Mapping[str, int]] = {"aiokafka": 1}


def missing(client: str) -> str | None:
    """Return the reason why the copier cannot run here, or None."""
    return Java().missing() if client == "java" else None


@dataclass
class Copier:
    """A copier process and its output so far."""

    process: subprocess.Popen[bytes]
    log: Path

    @property
    def lines(self) -> list[str]:
        return self.log.read_text().splitlines()

    @property
    def committed(self) -> int:
        """The number of records that the copier has reported as committed."""
        return sum(int(line) for line in self.lines if line.isdecimal())

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


@dataclass
class Copying:
    """A job that copies one topic to another with any number of copiers of the same client."""

    client: str
    bootstrap: str
    source: str
    target: str
    batch: int
    folder: Path
    copiers: list[Copier]

    def start(self, transactional_id: str) -> Copier:
        log = self.folder / f"{self.source}-{len(self.copiers)}.log"
        arguments = (self.bootstrap, self.source, self.target, f"{self.source}-readers", transactional_id)
        with log.open("wb") as out, log.with_suffix(".errors").open("wb") as errors:
            process = subprocess.Popen([*COPIERS[self.client], *arguments, str(self.batch)], stdout=out, stderr=errors)
        copier = Copier(process, log)
        self.copiers.append(copier)
        return copier


@contextmanager
def copying(client: str, bootstrap: str, source: str, target: str, batch: int, directory: Path) -> Iterator[Copying]:
    """Yield a copy job, and stop all its copiers on exit."""
    found = Copying(client, bootstrap, source, target, batch, directory, [])
    try:
        yield found
    finally:
        for copier in found.copiers:
            copier.kill()
