"""What a run of `make bench` measures, and what it keeps."""

from contextlib import nullcontext

import compare
import pages
import plan
import pytest
import results
import tools
from compare import OURS, THEIRS


@pytest.fixture(autouse=True)
def _no_machine(monkeypatch, tmp_path):
    monkeypatch.setattr(compare, "RESULTS", tmp_path / "results.json")
    monkeypatch.setattr(compare, "describe_run", lambda: ("releases", "today"))
    monkeypatch.setattr(compare.clusters, "servers", lambda *_, **__: nullcontext())


def test_the_main_workloads_run_first_and_every_workload_has_a_table():
    assert compare.parse(["--pick=main"]).picked == list(plan.MAIN) == compare.parse([]).picked[: len(plan.MAIN)]
    assert sorted(plan.ORDER) == sorted(compare.descriptions(60))
    assert all(pages.begin(name) in (tools.ROOT / "docs/performance.md").read_text() for name in plan.TABLES)
    assert pages.begin(pages.SUMMARY) in (tools.ROOT / "README.md").read_text()


def test_an_interrupted_run_keeps_its_complete_workloads_and_their_failures(monkeypatch):
    outcomes = [RuntimeError("slow"), 1, SystemExit()]

    def rounds(*_):
        if isinstance(outcome := outcomes.pop(0), BaseException):
            raise outcome
        return {OURS: [{"mb_s": outcome}]}

    monkeypatch.setattr(compare.Session, "_rounds", rounds)
    options = compare.parse(["--pick=app-2"])
    with pytest.raises(SystemExit):
        compare.Session(options, compare.first_results(options)).run()
    saved = compare.first_results(compare.parse(["--add"]))
    assert saved.rounds == {"app-200b": {OURS: [{"mb_s": 1}]}}
    assert saved.failures == ["app-200b, attempt 1: slow"]


def test_nothing_is_added_to_the_results_of_another_setup():
    results.save(results.Results((OURS, THEIRS), releases="releases", setup="yesterday"), compare.RESULTS)
    with pytest.raises(SystemExit, match="cannot add"):
        compare.first_results(compare.parse(["--add"]))
