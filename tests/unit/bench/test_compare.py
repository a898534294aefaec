"""What a run of `make -C bench` measures, and what it keeps."""

from contextlib import nullcontext
from types import SimpleNamespace

import compare
import pages
import plan
import pytest
import results
import toolchain
from compare import OURS, THEIRS


@pytest.fixture(autouse=True)
def _no_machine(monkeypatch, tmp_path):
    monkeypatch.setattr(compare, "RESULTS", tmp_path / "results.json")
    monkeypatch.setattr(compare, "describe_run", lambda: ("releases", "today, tuned build"))
    monkeypatch.setattr(compare.clusters, "servers", lambda *_, **__: nullcontext())
    monkeypatch.setattr(compare.clusters, "in_memory", nullcontext)


def test_the_main_workloads_run_first_and_the_pages_have_their_marks():
    assert compare.parse(["--pick=main"]).picked == list(plan.MAIN) == compare.parse([]).picked[: len(plan.MAIN)]
    for table in plan.TABLES:
        assert compare.parse([f"--pick={table.name}"]).picked == list(table.workloads)
        assert pages.BEGIN.format(table.name) in (toolchain.ROOT / "docs/performance.md").read_text()


def test_an_interrupted_run_keeps_its_complete_workloads_and_their_failures(monkeypatch):
    outcomes = [RuntimeError("slow"), 1, SystemExit()]

    def rounds(*_):
        if isinstance(outcome := outcomes.pop(0), BaseException):
            raise outcome
        return {THEIRS: [{"mb_s": outcome}], OURS: [{"mb_s": outcome + 1}]}

    monkeypatch.setattr(compare.Session, "_rounds", rounds)
    options = compare.parse(["--pick=app-2"])
    with pytest.raises(SystemExit):
        compare.Session(options, compare.first_results(options)).run()
    saved = compare.first_results(compare.parse(["--add"]))
    assert saved.rounds == {"app-200b": {THEIRS: [{"mb_s": 1}], OURS: [{"mb_s": 2}]}}
    assert saved.failures == ["app-200b, attempt 1: slow"]


def test_nothing_is_added_to_the_results_of_another_setup():
    results.save(results.Results((OURS, THEIRS), releases="releases", setup="yesterday"), compare.RESULTS)
    with pytest.raises(SystemExit, match="cannot add"):
        compare.first_results(compare.parse(["--add"]))


def test_new_clusters_of_an_earlier_release_take_turns_for_at_least_nine_rounds(monkeypatch):
    commands = []
    monkeypatch.setattr(compare, "_release_and_build", lambda _: ("Blumfeld 0.1", "tuned build"))
    monkeypatch.setattr(compare, "_run_and_report", lambda _, run: run())
    monkeypatch.setattr(compare, "OPENERS", {OURS: lambda: commands.append("new")})
    monkeypatch.setattr(compare.clusters, "blumfeld", commands.extend)
    monkeypatch.setattr(compare, "START", SimpleNamespace(name="start", run=lambda start: start() or {}))
    options = compare.parse(["--pick=start", "--rounds=3", "--only=blumfeld", "--beside=old"])
    compare.Session(options, compare.first_results(options)).run()
    assert commands == ["new", "old", "old", "new"] * 4 + ["new", "old"]
    with pytest.raises(SystemExit, match=r"beside Blumfeld 0\.1"):
        compare.first_results(compare.parse(["--add"]))


def test_an_earlier_release_with_another_build_is_refused(monkeypatch):
    monkeypatch.setattr(compare, "_release_and_build", lambda _: ("Blumfeld 0.1", "plain Python build"))
    with pytest.raises(SystemExit, match="cannot compare"):
        compare.first_results(compare.parse(["--beside=old"]))


def test_a_failed_run_names_its_cluster(monkeypatch):
    def fail(cluster, seconds):
        raise RuntimeError("7 records failed")

    monkeypatch.setattr(compare.clusters, "wait_in_sync", lambda _: None)
    monkeypatch.setattr(compare.clusters, "wait_for_removals", lambda _: None)
    monkeypatch.setattr(compare.usage, "machine_ticks", lambda: None)
    monkeypatch.setattr(plan, "PLAINTEXT", [SimpleNamespace(name="app-2kb", run=fail)])
    options = compare.parse(["--pick=app-2kb"])
    found = compare.first_results(options)
    compare.Session(options, found).run()
    assert [THEIRS in each and "7 records failed" in each for each in found.failures] == [True, True]


def test_a_run_waits_for_the_directories_of_deleted_topics_only(tmp_path):
    cluster = SimpleNamespace(name=OURS, folder=tmp_path)
    (tmp_path / "node-1" / "orders-0").mkdir(parents=True)
    compare.clusters.wait_for_removals(cluster, timeout_s=-1)
    (tmp_path / "node-1" / "orders-1.5f3a-delete").mkdir()
    with pytest.raises(RuntimeError, match="not removed"):
        compare.clusters.wait_for_removals(cluster, timeout_s=-1)
