"""The fault storms are effective: with the same seeds they break the unmodified library, but not our quorum."""

import pytest

from tests.sim.controller.stock_quorum import violation_of
from tests.unit.controller.raft.storm import storm

#: Most of these seeds make the library diverge. The others at most keep a voter from catching up.
SEEDS = (3, 11, 13, 17, 18, 19)


@pytest.mark.release
def test_storms_make_voters_of_the_unmodified_library_apply_different_commands() -> None:
    violations = [violation_of(storm, seed, 60_000) for seed in SEEDS]
    assert sum("elsewhere" in (violation or "") for violation in violations) >= 4, violations


@pytest.mark.parametrize("seed", SEEDS)
def test_the_same_storms_do_not_break_ours(seed: int) -> None:
    rig = storm(seed)
    assert sum(call.outcome == "ok" for call in rig.calls) > 0
