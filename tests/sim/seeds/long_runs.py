"""The table of long runs: how long each version of the code was simulated, and the result.

A line is extended until the code changes. An interrupted run resumes with the next seed, unless it found a violation.
"""

import datetime
import subprocess
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final, Self

from tests.sim.run import Result

PATH: Final = Path(__file__).resolve().with_name("long_runs.tsv")
_HEADER: Final = "date\tcommit\tseeds\tsimulated hours\tfaults\tacknowledged writes\tviolations\tfixed in\tfix changed"
_ROOT: Final = PATH.parents[3]
#: What no seed runs: the console, the simulator's own tests, and the table of long runs.
_NOT_RUN: Final = ("tools/console", "tests/sim/*/test_*", PATH.relative_to(_ROOT))
#: The simulated code and the simulator, as Git pathspecs.
_CODE: Final = ("broker", "client", "cluster", "controller", "tools", "tests/sim", *(f":!{path}" for path in _NOT_RUN))
#: The suffix for a commit with uncommitted changes. Such code cannot be identified later.
_CHANGED: Final = "+"
#: The variant whose seeds have a sequence of their own, so that it can run beside the others.
LASTING: Final = "LASTING=1"
_FIRST_LASTING_SEED: Final = 100_001


@dataclass(slots=True)
class Line:
    """The results of the seeds from `first_seed` up to `next_seed`. `commit` is the last one that changed the code."""

    date: str
    commit: str
    first_seed: int
    next_seed: int
    simulated_h: float = 0.0
    faults: int = 0
    acknowledged: int = 0
    violations: int = 0
    #: The commit that fixed the violation, entered by hand; "-" if there is none.
    fix: str = "-"
    #: What was wrong, and was changed by that commit: "product" or "check".
    changed: str = "-"

    @classmethod
    def parse(cls, text: str) -> Self:
        date, commit, seeds, simulated_h, faults, acknowledged, violations, fix, changed = text.split("\t")
        first, last = map(int, seeds.split("-"))
        counts = int(faults), int(acknowledged), int(violations)
        return cls(date, commit, first, last + 1, float(simulated_h), *counts, fix, changed)

    def __str__(self) -> str:
        seeds = f"{self.first_seed}-{self.next_seed - 1}"
        rest = (self.faults, self.acknowledged, self.violations, self.fix, self.changed)
        return "\t".join((self.date, self.commit, seeds, f"{self.simulated_h:.2f}", *map(str, rest)))

    def add(self, result: Result) -> None:
        """Add the result of `next_seed`."""
        assert result.seed == self.next_seed
        self.next_seed += 1
        self.simulated_h += result.simulated_s / 3600
        self.faults += result.faults
        self.acknowledged += result.acknowledged
        self.violations += result.violation is not None


def resume(path: Path = PATH, commit: str | None = None, variant: str = "") -> Line:
    """Return the line to extend for `commit` (by default the current one): the last line, or a new one.

    `variant` is the argument of `make sim` that changes every seed, if any. It is written before the commit.
    """
    today = datetime.datetime.now(datetime.UTC).date().isoformat()
    commit = f"{variant} {commit or _commit()}".strip()
    is_lasting = variant == LASTING
    lines = [each for each in _lines(path) if each.commit.startswith(LASTING) == is_lasting]
    if not lines:
        first_seed = _FIRST_LASTING_SEED if is_lasting else 1
        return Line(today, commit, first_seed, first_seed)
    last = lines[-1]
    if last.commit == commit and not last.violations and not commit.endswith(_CHANGED):
        return replace(last, date=today)
    return Line(today, commit, last.next_seed, last.next_seed)


def write(line: Line, path: Path = PATH) -> None:
    """Replace the stored line for the same seeds with `line`, or append it."""
    known = [each for each in _lines(path) if _start_of(each) != _start_of(line)]
    path.write_text("".join(f"{each}\n" for each in (_HEADER, *known, line)))


def _start_of(line: Line) -> tuple[bool, int]:
    return line.commit.startswith(LASTING), line.first_seed


def _lines(path: Path) -> list[Line]:
    return [Line.parse(text) for text in path.read_text().splitlines()[1:]] if path.exists() else []


def _commit() -> str:
    def git(*arguments: str) -> str:
        return subprocess.run(["git", *arguments, "--", *_CODE], cwd=_ROOT, capture_output=True, text=True).stdout

    return (git("log", "-1", "--format=%h").strip() or "unknown") + (_CHANGED if git("status", "--porcelain") else "")
