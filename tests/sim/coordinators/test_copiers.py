"""Transactional copies are exactly-once and in order under the faults of a few seeds (T1 to T3)."""

import pytest

from tests.sim.run import run
from tests.sim.scenario import draw_with_copiers

DURATION_S = 12.0


@pytest.mark.parametrize("seed", range(201, 205))
def test_records_are_copied_exactly_once_under_faults(seed: int) -> None:
    result = run(draw_with_copiers(seed, DURATION_S))
    assert result.violation is None
    assert result.coverage["copier commits"]
