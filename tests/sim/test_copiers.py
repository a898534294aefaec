"""Transactions under the faults of a few seeds: what is copied is there once, in order (T1 to T3)."""

import pytest

from tests.sim.run import run
from tests.sim.scenario import draw_with_copiers

DURATION_S = 12.0


@pytest.mark.parametrize("seed", range(201, 205))
def test_copies_are_there_once_whatever_happens(seed: int) -> None:
    result = run(draw_with_copiers(seed, DURATION_S))
    assert result.violation is None
    assert result.coverage["copier commits"]
