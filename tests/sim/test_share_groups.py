"""Share groups under the faults of a few seeds (Q1 to Q4)."""

import pytest

from tests.sim.run import run
from tests.sim.scenario import draw_with_share_group

DURATION_S = 12.0


@pytest.mark.parametrize("seed", range(301, 304))
def test_every_record_is_accepted_or_given_up_whatever_happens(seed):
    result = run(draw_with_share_group(seed, DURATION_S))
    assert result.violation is None
    assert result.coverage["share accept"]
