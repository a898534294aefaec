"""Doubt about a scenario leads to further runs."""

import asyncio
from contextlib import nullcontext
from unittest.mock import AsyncMock, MagicMock

import pytest

from testkit.verdict import run
from testkit.verdict.control import Controls
from testkit.verdict.judge import Finding, Output, Reference, Verdict, compare, make_reference
from testkit.verdict.tracked_input import in_place


@pytest.mark.parametrize(
    ("has_stalled", "verdicts"),
    [(False, ["right"]), (True, ["right", "lost"]), (True, ["doubled"]), (True, ["right"] * 3)],
)
def test_a_pass_after_a_stall_is_not_taken_at_once(monkeypatch, has_stalled, verdicts):
    def new_trial_of(kind, stage, profile):
        trial = kind(stage, profile, None)
        trial.retry_reason = "it stalled" if has_stalled else ""
        return nullcontext(trial)

    finish = AsyncMock(side_effect=[Finding(Verdict(each)) for each in verdicts])
    monkeypatch.setattr(run, "new_trial_of", new_trial_of)
    monkeypatch.setattr(run, "finish", finish)
    series = run._Series(MagicMock(records=[], plan=MagicMock(exactly_once=True, drive=None)))
    series.controls = Controls(None, series.profile, Reference([], {}, 0))
    series.profile.tracked = in_place([], 0)
    assert asyncio.run(series.run("backlog")).finding.verdict == verdicts[-1]
    assert finish.await_count == len(verdicts)


@pytest.mark.parametrize(("later_minute", "verdict"), [(2, "right"), (1, "undecided")])
def test_a_changed_field_is_excused_only_by_a_further_run_without_faults(monkeypatch, later_minute, verdict):
    def bills(minute):
        return [Output("bills", None, b'{"id": %d, "minute": %d}' % (n, minute)) for n in range(5)]

    async def finish(trial, reference):
        trial.outputs = bills(2)
        return compare(reference, trial.outputs)

    run_again = AsyncMock(return_value=bills(later_minute))
    monkeypatch.setattr(run, "new_trial_of", lambda kind, stage, profile: nullcontext(kind(stage, profile, None)))
    monkeypatch.setattr(run, "finish", finish)
    monkeypatch.setattr(run, "run_again", run_again)
    series = run._Series(MagicMock(records=[], plan=MagicMock(exactly_once=False, drive=None)))
    series.controls = Controls(None, series.profile, make_reference(bills(1), bills(1), 5))
    series.profile.tracked = in_place([], 0)
    assert [asyncio.run(series.run("backlog")).finding.verdict for _ in range(2)] == [verdict] * 2
    assert run_again.await_count == 1
