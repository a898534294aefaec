"""Every test belongs to a level, and pre-merge CI has the tests that the manual and the mutants rest on."""

import json
import re
import subprocess
import sys

import pytest

from tests import run_jobs
from tests.declared_levels import declared_level
from tests.e2e.manual.pages import part
from tests.levels import ALL, BACKGROUND, JOBS, PRE_MERGE, QUICK, Job, job_of, level_of
from tests.run_jobs import ROOT

FILES = {str(path.relative_to(ROOT)): path for path in (ROOT / "tests").rglob("test_*.py")}


def run_pytest(directory, *options):
    command = [sys.executable, "-m", "pytest", "-p", "tests.conftest", f"--rootdir={directory}", directory, *options]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True)


@pytest.mark.parametrize("marks", [(), ("long",), ("hypothesis",), ("release",), ("release", "smoke"), ("promise",)])
def test_no_two_jobs_share_a_test(marks):
    for name in FILES:
        assert sum(job.has(name, level_of(name, marks)) for job in JOBS) <= 1, name


def test_every_file_has_a_job():
    """`conftest.py` checks each collected test, but a job collects only its own directories."""
    levels = {name: declared_level(name) for name in FILES}
    assert [name for name, level in levels.items() if not any(job.has(name, level) for job in JOBS)] == []


@pytest.mark.parametrize("directory", ["", "unit/", "e2e/new/", "sim/new/", "chaos/", "interop/", "package/", "new/"])
def test_a_new_test_runs_before_a_merge(directory):
    assert job_of(f"tests/{directory}test_new.py::test_it", ()).level != ALL


def test_the_jobs_name_paths_that_exist():
    assert [path for job in JOBS for path in (*job.tests, *job.excluded) if not (ROOT / path).exists()] == []


def test_pre_merge_ci_has_every_test_that_the_guarantees_cite():
    cited = set(re.findall(r"`(test_\w+)`", part("guarantees.md", end="Known issues")))
    before_a_merge = {
        function
        for name, path in FILES.items()
        for function in cited.intersection(re.findall(r"def (\w+)", path.read_text()))
        if declared_level(f"{name}::{function}") != ALL
    }
    assert cited
    assert before_a_merge == cited


def test_no_test_imports_from_a_test_module():
    """A shared helper belongs in a module without the prefix `test_`."""
    imports = re.compile(r"^ *from tests[\w.]*(\.test_\w+ import| import test_)", re.MULTILINE)
    assert [path for path in (ROOT / "tests").rglob("*.py") if imports.search(path.read_text())] == []


@pytest.mark.long
def test_a_collected_test_without_a_job_fails_the_run(tmp_path):
    (tmp_path / "tests").mkdir()
    (tmp_path / "tests/test_new.py").write_text("import pytest\n@pytest.mark.release\ndef test_it(): ...")
    done = run_pytest(tmp_path)
    assert done.returncode != 0
    assert "tests/test_new.py::test_it belongs to no job" in done.stderr


@pytest.mark.long
@pytest.mark.parametrize(("ci", "exit_code"), [("true", 1), ("", 0)])
def test_a_skipped_row_of_the_guarantees_fails_pre_merge_ci(tmp_path, monkeypatch, ci, exit_code):
    (tmp_path / "tests/e2e/releases").mkdir(parents=True)
    (tmp_path / "tests/e2e/releases/test_upgrade.py").write_text(
        "import pytest\ndef test_it(): pytest.skip('no history')"
    )
    monkeypatch.setenv("CI", ci)
    done = run_pytest(tmp_path, "--job=e2e")
    assert done.returncode == exit_code
    assert ("may be skipped: Skipped: no history" in done.stdout) == bool(ci)


@pytest.mark.parametrize("lane", ["main", "other", BACKGROUND])
def test_a_failed_job_in_any_lane_fails_the_run_and_stops_no_other(lane, monkeypatch, capfd):
    jobs = (
        Job("first", PRE_MERGE, "true"),
        Job("broken", PRE_MERGE, "echo the cause && false", lane=lane),
        Job("next", PRE_MERGE, "echo level $BLUMFELD_TEST_LEVEL"),
        Job("nightly", ALL, "true"),
    )
    monkeypatch.setattr(run_jobs, "JOBS", jobs)
    assert run_jobs.main([PRE_MERGE]) == 1
    output = capfd.readouterr().out
    assert all(text in output for text in ("the cause", "level pre-merge", "NAME='broken'"))
    assert "nightly" not in output


def test_the_workflow_gets_every_job_that_make_test_lacks(capsys):
    run_jobs.main(["--json", PRE_MERGE, ALL])
    listed = [each["name"] for each in json.loads(capsys.readouterr().out)]
    assert sorted(listed) == sorted({job.name for job in JOBS if job.level != QUICK})
