"""Every test belongs to a level, and the gate has the tests that the manual and the mutants rest on."""

import ast
import json
import re
import subprocess
import sys

import pytest

from tests import run_levels
from tests.levels import ALL, BACKGROUND, GATE, PIECES, QUICK, Piece, piece_of
from tests.run_levels import ROOT

FILES = {str(path.relative_to(ROOT)): path for path in (ROOT / "tests").rglob("test_*.py")}


def run_pytest(directory, *options):
    command = [sys.executable, "-m", "pytest", "-p", "tests.conftest", f"--rootdir={directory}", directory, *options]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True)


def test_every_file_has_a_piece_for_its_unmarked_tests():
    """`conftest.py` checks each collected test with its marks, but no piece would collect a new directory."""
    assert [name for name in FILES if piece_of(name) is None] == []


def test_the_pieces_name_tests_that_exist():
    for path, _, function in (each.partition("::") for piece in PIECES for each in piece.tests):
        assert (ROOT / path).exists()
        assert not function or f"def {function.partition('[')[0]}(" in FILES[path].read_text()


def test_the_gate_has_every_test_that_the_guarantees_cite():
    cited, in_gate = set(re.findall(r"`(test_\w+)`", (ROOT / "docs/guarantees.md").read_text())), set()
    for name, path in FILES.items():
        if cited.intersection(re.findall(r"def (\w+)", text := path.read_text())):
            for function in (each for each in ast.parse(text).body if getattr(each, "name", "") in cited):
                marks = [ast.unparse(each).removeprefix("pytest.mark.") for each in function.decorator_list]
                if piece_of(f"{name}::{function.name}", marks).level != ALL:
                    in_gate.add(function.name)
    assert cited
    assert in_gate == cited


@pytest.mark.long
def test_a_collected_test_without_a_piece_fails_the_run(tmp_path):
    (tmp_path / "tests").mkdir()
    (tmp_path / "tests/test_new.py").write_text("def test_it(): ...")
    done = run_pytest(tmp_path)
    assert done.returncode != 0
    assert "tests/test_new.py::test_it belongs to no level" in done.stderr


@pytest.mark.long
@pytest.mark.parametrize(("ci", "exit_code"), [("true", 1), ("", 0)])
def test_a_skipped_row_of_the_guarantees_fails_the_gate(tmp_path, monkeypatch, ci, exit_code):
    (tmp_path / "tests/e2e/releases").mkdir(parents=True)
    (tmp_path / "tests/e2e/releases/test_upgrade.py").write_text(
        "import pytest\ndef test_it(): pytest.skip('no history')"
    )
    monkeypatch.setenv("CI", ci)
    done = run_pytest(tmp_path, "--piece=main-e2e")
    assert done.returncode == exit_code
    assert ("may be skipped: Skipped: no history" in done.stdout) == bool(ci)


@pytest.mark.parametrize("lane", ["main", "other", BACKGROUND])
def test_a_failed_piece_in_any_lane_fails_the_run_and_stops_no_other(lane, monkeypatch, capfd):
    pieces = (
        Piece("first", GATE, "true"),
        Piece("broken", GATE, "echo the cause && false", lane=lane),
        Piece("next", GATE, "echo level $BLUMFELD_TEST_LEVEL"),
        Piece("nightly", ALL, "true"),
    )
    monkeypatch.setattr(run_levels, "PIECES", pieces)
    assert run_levels.main([GATE]) == 1
    output = capfd.readouterr().out
    assert all(text in output for text in ("the cause", "level gate", "PICK='broken'"))
    assert "nightly" not in output


def test_the_workflow_gets_every_piece_that_make_test_lacks(capsys):
    run_levels.main(["--json", GATE, ALL])
    listed = [each["name"] for each in json.loads(capsys.readouterr().out)]
    assert sorted(listed) == sorted({piece.name for piece in PIECES if piece.level != QUICK})
