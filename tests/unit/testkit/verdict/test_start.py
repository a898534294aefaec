"""A program that hangs between joining its group and its first fetch gets a new start."""

import asyncio
from unittest.mock import AsyncMock, MagicMock

import pytest

from cluster.ids import TopicPartition
from testkit.verdict.findings import Undecided
from testkit.verdict.trial import Profile, Trial

PARTITIONS = [TopicPartition("orders", n) for n in range(2)]


@pytest.mark.parametrize(
    ("has_run", "fetched_counts", "starts_reading"),
    [
        (True, [2], True),
        (True, [0, 0, 2], True),
        (True, [0, 0, 0], False),
        (True, [1], False),
        (False, [0, 2], True),
        (False, [0, 0], False),
    ],
)
def test_only_a_start_without_any_fetch_is_repeated(has_run, fetched_counts, starts_reading):
    stage = MagicMock(records=[], plan=MagicMock(timeout_ms=1))
    trial = Trial(stage, Profile(start_s=1 if has_run else None), None)
    trial.ends = dict.fromkeys(PARTITIONS, 0)
    counts = list(fetched_counts)

    def start_program():
        trial.traffic.current_start.join = object()
        trial.traffic.current_start.last_fetch = dict.fromkeys(PARTITIONS[: counts.pop(0)], 0)
        return MagicMock(is_running=True)

    stage.start_program = start_program
    trial.stop = AsyncMock(side_effect=lambda: setattr(trial, "_program", None))
    if starts_reading:
        asyncio.run(trial.start())
    else:
        with pytest.raises(Undecided, match="the program has not"):
            asyncio.run(trial.start())
    assert not counts
