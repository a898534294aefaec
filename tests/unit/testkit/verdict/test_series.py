"""A scenario in which the program stalled is tried again."""

import asyncio
from contextlib import nullcontext
from unittest.mock import AsyncMock, MagicMock

import pytest

from testkit.verdict import run
from testkit.verdict.judge import Finding, Reference, Verdict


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
    series.reference = Reference([], {}, 0)
    assert asyncio.run(series.run("backlog")).finding.verdict == verdicts[-1]
    assert finish.await_count == len(verdicts)
