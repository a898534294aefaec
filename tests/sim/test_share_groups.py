"""Share groups under the faults of a few seeds (Q1 to Q6)."""

import pytest

from tests.sim.run import run
from tests.sim.scenario import draw_with_share_group

DURATION_S = 12.0


@pytest.mark.parametrize("seed", range(301, 304))
def test_every_record_is_accepted_or_given_up_whatever_happens(seed):
    scenario = draw_with_share_group(seed, DURATION_S)
    result = run(scenario)
    assert result.violation is None
    assert result.coverage["share accept"]
    # With a long retry delay, a short run may give up no record.
    if "share reject" in result.coverage:
        assert ("share dead letters" in result.coverage) == scenario.sharing.has_dead_letters
