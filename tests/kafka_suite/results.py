"""The file `results.tsv`, to which TestWorker.java appends a line for each test: name, status, seconds, message."""

from collections.abc import Collection
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path


class Status(StrEnum):
    PASSED = "passed"
    FAILED = "failed"
    #: The test needs something inside Kafka's JVM.
    NOT_APPLICABLE = "not-applicable"
    #: A process of a node exited by itself or logged a traceback, whatever the test concluded. This is never expected.
    NODE_CRASHED = "node-crashed"


@dataclass(frozen=True)
class Result:
    status: Status
    seconds: float = 0
    #: The adapter's notes in brackets, and the failure.
    message: str = ""


def read_results(file: Path) -> dict[str, Result]:
    rows = (line.split("\t", 3) for line in _complete_lines(file))
    return {test: Result(Status(status), float(seconds), message) for test, status, seconds, message in rows}


def discard_results(file: Path, tests: Collection[str]) -> None:
    kept = [f"{line}\n" for line in _complete_lines(file) if line.partition("\t")[0] not in tests]
    temporary = file.with_suffix(".new")
    temporary.write_text("".join(kept))
    temporary.replace(file)


def _complete_lines(file: Path) -> list[str]:
    """Leave out a last line that a worker is still writing, or did not finish."""
    return file.read_text(errors="replace").split("\n")[:-1] if file.exists() else []
