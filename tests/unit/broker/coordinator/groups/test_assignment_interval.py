"""The assignment interval delays moves between members, and leaves no partition of a small group unread."""

import pytest

from cluster.errors import ErrorCode
from tests.unit.broker.coordinator.groups.consumer_rig import Rig, assigned, holding


def group_of_one(partitions=2, **options):
    rig = Rig({"a": partitions, "b": 1}, interval_ms=1000)
    return rig, rig.join("first", "a", **options).member_epoch


def test_a_move_waits_for_the_interval_and_the_owner_is_told_to_return_after_it():
    rig, epoch = group_of_one()
    assert rig.join("second", "a").member_epoch == epoch
    rig.pass_ms(300)
    response = rig.beat("first", epoch)
    assert (response.assignment, response.heartbeat_interval_ms) == (None, 1000)
    rig.pass_ms(700)
    response = rig.beat("first", epoch)
    assert (assigned(response), response.heartbeat_interval_ms) == (holding(a=[0]), 5000)


def test_partitions_without_an_owner_are_assigned_at_once():
    rig, _ = group_of_one()
    rig.beat("first", -1)
    epoch = rig.join("second", "a").member_epoch
    assert assigned(rig.join("third", "b")) == holding(b=[0])
    rig.set_topics({"a": 3, "b": 1})
    assert assigned(rig.beat("second", epoch)) == holding(a=[0, 1, 2])


def test_a_topic_that_its_owner_unsubscribes_from_is_revoked_at_once():
    rig, epoch = group_of_one()
    rig.join("second", "a")
    assert assigned(rig.beat("first", epoch, topics=[])) == {}


@pytest.mark.parametrize("partitions", [2, 2000])
def test_a_classic_member_does_not_rejoin_in_a_loop_while_the_target_is_delayed(partitions):
    rig, epoch = group_of_one(partitions)
    rig.join_classic("old", "a")
    assert rig.sync_classic("old", epoch) == {}
    assert rig.beat_classic("old", epoch) is ErrorCode.NONE
    rig.pass_ms(1000)
    assert rig.beat_classic("old", epoch) is ErrorCode.REBALANCE_IN_PROGRESS


@pytest.mark.parametrize("pause_ms", [0, 1000])
def test_a_downgrade_in_the_middle_of_a_rebalance_starts_a_classic_rebalance(pause_ms):
    """Otherwise the partitions that were on their way to another member would have no owner."""
    rig, _ = group_of_one(instance_id="one")
    rig.pass_ms(pause_ms)
    rig.join_classic("old", "a")
    rig.join_classic("", "a", group_instance_id="one")
    assert rig.group().state == "PreparingRebalance"


def test_a_pattern_starts_an_epoch_only_when_it_matches_other_topics():
    rig = Rig({})
    assert rig.join("m", pattern="a.*").member_epoch == 1
    rig.set_topics({"a": 1})
    assert rig.beat("m", 1).member_epoch == rig.beat("m", 2, pattern="[ab]").member_epoch == 2
    rig.set_topics({"a": 1, "b": 1})
    assert assigned(rig.beat("m", 2)) == holding(a=[0], b=[0])
