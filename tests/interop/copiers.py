"""Copiers: programs that read a topic and write it to another, in transactions with the offsets that they have read.

    PROGRAM BOOTSTRAP SOURCE TARGET GROUP TRANSACTIONAL_ID RECORDS

copies at most so many records in a transaction, each to the partition that it came from. It prints "ready" when it has
its transactional id, the number of records after each commit, and "fenced" before it ends because another has its id.
"""

import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from tests.interop.machine import JAVA
from tests.interop.programs import Java

_PYTHON: Final = (sys.executable, "-m", "tests.interop.python_copiers")
#: By client.
COPIERS: Final[Mapping[str, Sequence[str]]] = {
    "java": (*JAVA, "Copier"),
    "confluent-kafka": (*_PYTHON, "confluent-kafka"),
    "aiokafka": (*_PYTHON, "aiokafka"),
    "blumfeld": (*_PYTHON, "blumfeld"),
}
#: Copiers that may share the work of a group. aiokafka does not tell the coordinator which member of the group commits
#: offsets (KIP-447), so one that has lost its partitions meanwhile cannot be refused.
WORKERS: Final[Mapping[str, int]] = {"aiokafka": 1}


def missing(client: str) -> str | None:
    """Why the copier cannot be run here."""
    return Java().missing() if client == "java" else None


@dataclass
class Copier:
    """A process, and what it printed so far."""

    process: subprocess.Popen[bytes]
    log: Path

    @property
    def lines(self) -> list[str]:
        return self.log.read_text().splitlines()

    @property
    def committed(self) -> int:
        """Records, as far as it told."""
        return sum(int(line) for line in self.lines if line.isdecimal())

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


@dataclass
class Copying:
    """One topic copied to another by any number of copiers of one kind."""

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
def copying(client: str, bootstrap: str, source: str, target: str, batch: int, folder: Path) -> Iterator[Copying]:
    """No copier outlives it."""
    found = Copying(client, bootstrap, source, target, batch, folder, [])
    try:
        yield found
    finally:
        for copier in found.copiers:
            copier.kill()
