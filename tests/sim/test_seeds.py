"""A few seeds of the simulation, on every run of the tests. `make sim SEED=n` runs others, or one of these alone."""

from dataclasses import replace

import pytest

from tests.sim.run import run
from tests.sim.scenario import draw
from tests.sim.schedule import parse_schedule

#: Simulated seconds with faults.
DURATION_S = 15.0


@pytest.mark.parametrize("seed", range(1, 11))
def test_nothing_acknowledged_is_lost_whatever_happens(seed: int) -> None:
    """Under the faults of a seed every invariant holds, and the cluster is whole again soon after them."""
    result = run(draw(seed, DURATION_S))
    assert result.violation is None, f"make sim SEED={seed} DURATION={DURATION_S}: {result.violation}"
    assert result.acknowledged > 0


def test_a_sync_that_fails_at_a_start_loses_only_what_was_never_acknowledged() -> None:
    faults = parse_schedule(
        "at 26.189 slow disk leader for 6.0 s\nat 27.546 kill all for 3.0 s\nat 28.307 sync error leader for 6.0 s\n"
    )
    result = run(replace(draw(15085, 40.0), faults=faults))
    assert result.violation is None
    assert result.coverage["tails lost to a failed sync"]


def test_a_seed_runs_the_same_way_twice() -> None:
    first, second = run(draw(3, DURATION_S)), run(draw(3, DURATION_S))
    assert (first.trace, first.steps, first.messages) == (second.trace, second.steps, second.messages)
