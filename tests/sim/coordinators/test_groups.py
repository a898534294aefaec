"""Groups under the faults of a few seeds: each partition has one owner, and no commit is lost (S19, L5)."""

from contextlib import nullcontext

import pytest

from cluster.ids import TopicPartition
from tests.sim.coordinators.group_model import GroupModel
from tests.sim.run import run
from tests.sim.scenario import draw_with_groups
from tests.sim.simulator.loop import Violation

DURATION_S = 12.0
P0 = TopicPartition("orders", 0)


@pytest.mark.parametrize("seed", range(101, 105))
def test_groups_share_partitions_and_keep_commits_under_faults(seed: int) -> None:
    result = run(draw_with_groups(seed, DURATION_S))
    assert result.violation is None
    assert result.coverage["groups assignments"]
    assert result.coverage["groups commit NONE"]


def test_a_seed_with_groups_runs_the_same_way_twice() -> None:
    first, second = run(draw_with_groups(101, DURATION_S)), run(draw_with_groups(101, DURATION_S))
    assert (first.trace, first.steps, first.messages) == (second.trace, second.steps, second.messages)


# The model detects violations.


def _model(*, classic: bool = True) -> GroupModel:
    return GroupModel("billing", 4.0, 5.0, classic=classic)


def test_two_owners_in_one_generation_are_noticed() -> None:
    model = _model()
    one, two = model.enter("one", "one"), model.enter("two", "two")
    model.on_assignment(one, 3, [P0], 1.0, 1.1)
    model.on_release(one)
    with pytest.raises(Violation, match="of generation 3 to one and two"):
        model.on_assignment(two, 3, [P0], 20.0, 20.1)


def test_a_partition_that_is_taken_from_a_living_owner_is_noticed() -> None:
    model = _model()
    one, two = model.enter("one", "one"), model.enter("two", "two")
    model.on_assignment(one, 3, [P0], 1.0, 1.1)
    with pytest.raises(Violation, match="while one holds it"):
        model.on_assignment(two, 4, [P0], 2.0, 2.1)


@pytest.mark.parametrize("releases", [True, False])
def test_a_partition_may_move_after_its_owner_released_it_or_expired(releases: bool) -> None:
    model = _model()
    one, two = model.enter("one", "one"), model.enter("two", "two")
    model.on_assignment(one, 3, [P0], 1.0, 1.1)
    if releases:
        model.on_release(one)
    model.on_assignment(two, 4, [P0], 2.0 if releases else 5.0, 2.1 if releases else 5.1)
    assert two.held == {P0: 2.0 if releases else 5.0}


@pytest.mark.parametrize("asked_s", [4.9, 5.1])
def test_a_successful_heartbeat_proves_nothing_for_a_member_that_may_have_expired(asked_s: float) -> None:
    """A coordinator accepts every heartbeat while it loads its groups (seed 57, 15 s)."""
    model = _model()
    one, two = model.enter("one", "one"), model.enter("two", "two")
    model.on_assignment(one, 3, [P0], 1.0, 1.1)
    model.on_heartbeat_ok(one, asked_s)
    with pytest.raises(Violation, match="while one holds it") if asked_s < 5.0 else nullcontext():
        model.on_assignment(two, 4, [P0], 5.2, 5.3)


def test_a_restarted_static_member_replaces_its_previous_incarnation() -> None:
    model = _model()
    model.on_assignment(model.enter("one", "instance"), 3, [P0], 1.0, 1.1)
    again = model.enter("two", "instance")
    model.on_assignment(again, 3, [P0], 2.0, 2.1)
    assert again.held == {P0: 2.0}


def test_a_commit_of_an_earlier_generation_is_noticed() -> None:
    model = _model()
    one = model.enter("one", "one")
    model.on_assignment(one, 4, [P0], 1.0, 1.1)
    commit = model.begin_commits({P0: 7}, 2.0)[P0]
    with pytest.raises(Violation, match="of generation 3"):
        model.on_commit_acknowledged(commit, 3, model.floor(P0, "one"), 2.1)


def test_an_acknowledged_commit_must_be_read_until_it_is_superseded() -> None:
    model = _model()
    first = model.begin_commits({P0: 7}, 1.0)[P0]
    model.on_commit_acknowledged(first, 1, -1, 1.1)
    model.check_read(P0, 7, first.token, 2.0, 2.1)
    with pytest.raises(Violation, match="reads offset -1"):
        model.check_read(P0, -1, "", 2.0, 2.1)
    second = model.begin_commits({P0: 9}, 3.0)[P0]
    model.check_read(P0, 7, first.token, 3.1, 3.2)
    model.check_read(P0, 9, second.token, 3.1, 3.2)
    model.on_commit_acknowledged(second, 1, -1, 3.5)
    with pytest.raises(Violation, match="reads offset 7"):
        model.check_read(P0, 7, first.token, 4.0, 4.1)


def test_a_deposed_coordinator_may_return_a_superseded_commit_but_no_unknown_one() -> None:
    model = _model()
    first = model.begin_commits({P0: 7}, 1.0)[P0]
    model.on_commit_acknowledged(first, 1, -1, 1.1)
    second = model.begin_commits({P0: 9}, 3.0)[P0]
    model.on_commit_acknowledged(second, 1, -1, 3.5)
    assert model.check_read(P0, 9, second.token, 4.0, 4.1, of_deposed=True)
    assert not model.check_read(P0, 7, first.token, 4.0, 4.1, of_deposed=True)
    assert not model.check_read(P0, -1, "", 4.0, 4.1, of_deposed=True)
    with pytest.raises(Violation, match="reads offset 8"):
        model.check_read(P0, 8, first.token, 4.0, 4.1, of_deposed=True)


def test_a_refused_commit_is_never_read() -> None:
    model = _model()
    refused = model.begin_commits({P0: 7}, 1.0)[P0]
    model.refused(refused)
    with pytest.raises(Violation, match="reads offset 7"):
        model.check_read(P0, 7, refused.token, 2.0, 2.1)
