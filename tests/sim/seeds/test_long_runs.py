"""The table of long runs: the content of a line, and when it is extended."""

import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from tests.sim.run import Result
from tests.sim.seeds import long_runs

_RESULT = Result(1, None, 0, 0, 7200.0, 1.0, 0, 50, 60, {"fault cut": 3, "recoveries": 1})


def _run(path: Path, commit: str, count: int, violation: str | None = None) -> None:
    line = long_runs.resume(path, commit)
    for _ in range(count):
        line.add(replace(_RESULT, seed=line.next_seed, violation=violation))
        long_runs.write(line, path)


def _rows(path: Path) -> list[list[str]]:
    return [line.split("\t")[1:] for line in path.read_text().splitlines()]


def test_a_line_grows_until_the_code_changes(tmp_path: Path) -> None:
    path = tmp_path / "long_runs.tsv"
    _run(path, "abc", 1)
    _run(path, "abc", 2)
    _run(path, "def", 1)
    assert _rows(path) == [
        [
            "commit",
            "seeds",
            "simulated hours",
            "faults",
            "acknowledged writes",
            "violations",
            "fixed in",
            "fix changed",
        ],
        ["abc", "1-3", "6.00", "9", "150", "0", "-", "-"],
        ["def", "4-4", "2.00", "3", "50", "0", "-", "-"],
    ]


def test_a_line_is_not_extended_after_a_violation_or_for_uncommitted_code(tmp_path: Path) -> None:
    path = tmp_path / "long_runs.tsv"
    _run(path, "abc", 1, violation="S1: lost")
    _run(path, "abc", 1)
    _run(path, "abc+", 1)
    _run(path, "abc+", 1)
    assert [(commit, seeds) for commit, seeds, *_ in _rows(path)[1:]] == [
        ("abc", "1-1"),
        ("abc", "2-2"),
        ("abc+", "3-3"),
        ("abc+", "4-4"),
    ]


def test_seeds_with_lasting_faults_have_a_sequence_of_their_own(tmp_path: Path) -> None:
    path = tmp_path / "long_runs.tsv"
    for variant in ("", long_runs.LASTING, "DIFFERING=1", long_runs.LASTING):
        line = long_runs.resume(path, "abc", variant)
        line.add(replace(_RESULT, seed=line.next_seed))
        long_runs.write(line, path)
    assert [seeds for _, seeds, *_ in _rows(path)[1:]] == ["1-1", "2-2", "100001-100002"]


def test_the_fix_of_a_violation_is_kept_by_later_runs(tmp_path: Path) -> None:
    path = tmp_path / "long_runs.tsv"
    _run(path, "abc", 1, violation="S1: lost")
    path.write_text(path.read_text().replace("\t-\t-\n", "\tdef\tcheck\n"))
    _run(path, "def", 1)
    assert [row[-2:] for row in _rows(path)[1:]] == [["def", "check"], ["-", "-"]]


def test_each_fix_says_whether_it_changed_the_product_or_the_check() -> None:
    for *_, fix, changed in _rows(long_runs.PATH)[1:]:
        assert changed in (("-",) if fix == "-" else ("product", "check")), fix


def test_a_line_names_a_commit_that_has_the_same_code(tmp_path: Path) -> None:
    commit = long_runs.resume(tmp_path / "long_runs.tsv").commit.rstrip("+")
    if commit == "unknown":
        pytest.skip("this is no repository")
    code = (":/broker", ":/client", ":/cluster", ":/controller", ":/tools", ":/tests/sim")
    not_run = [
        f":(top,exclude){path}" for path in ("tools/console", "tests/sim/*/test_*", "tests/sim/seeds/long_runs.tsv")
    ]
    command = ["git", "diff", "--name-only", commit, "HEAD", "--", *code, *not_run]
    assert subprocess.run(command, cwd=Path(__file__).parent, capture_output=True, text=True, check=True).stdout == ""
