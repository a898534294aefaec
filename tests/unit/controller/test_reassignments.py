"""Partitions move to other brokers (KIP-455, KIP-860)."""

from itertools import combinations

import pytest

from cluster.errors import ErrorCode
from cluster.metadata.commands import (
    AlterPartitionReassignments,
    BeginControlledShutdown,
    CreatePartitions,
    NewPartitions,
    PartitionReassignment,
)
from cluster.metadata.releases import V0_7
from cluster.metadata.results import PartitionsReassigned, ReassignedPartition
from tests.unit.controller.world import World


def world_of(*replicas: int, brokers: int = 4, min_insync_replicas: int = 1) -> World:
    """Return a world with `brokers` brokers, numbered from 0, and topic t with one partition on `replicas`."""
    world = World(min_insync_replicas=min_insync_replicas)
    world.start(*range(brokers))
    world.create("t", replicas)
    return world


def reassign_all(
    world: World, *items: PartitionReassignment, allow_change: bool = True
) -> tuple[ReassignedPartition, ...]:
    result = world.do(AlterPartitionReassignments(partitions=items, allow_replication_factor_change=allow_change))
    assert isinstance(result, PartitionsReassigned)
    return result.partitions


def reassign(world: World, *replicas: int, allow_change: bool = True) -> ErrorCode:
    item = PartitionReassignment(topic="t", partition=0, replicas=replicas)
    (response,) = reassign_all(world, item, allow_change=allow_change)
    return response.error_code


def cancel(world: World) -> ErrorCode:
    (response,) = reassign_all(world, PartitionReassignment(topic="t", partition=0, replicas=None))
    return response.error_code


def sets(world: World) -> tuple[tuple[int, ...], tuple[int, ...], tuple[int, ...], tuple[int, ...]]:
    """Return the replicas, the ISR, the adding replicas and the removing replicas."""
    partition = world.partition("t")
    return partition.replicas, partition.isr, partition.adding_replicas, partition.removing_replicas


def test_a_partition_moves_when_the_new_replicas_have_caught_up() -> None:
    world = world_of(0, 1)
    assert reassign(world, 2, 3) is ErrorCode.NONE
    assert sets(world) == ((2, 3, 0, 1), (0, 1), (2, 3), (0, 1))
    world.alter("t", (0, 1, 2))
    assert sets(world) == ((2, 3, 0, 1), (2, 0, 1), (2, 3), (0, 1))
    epoch = world.partition("t").leader_epoch
    world.alter("t", (0, 1, 2, 3))
    assert sets(world) == ((2, 3), (2, 3), (), ())
    assert (world.partition("t").leader, world.partition("t").leader_epoch) == (2, epoch + 1)


def test_completing_a_reassignment_bumps_the_leader_epoch() -> None:
    world = world_of(0, 1)
    reassign(world, 0, 2)
    epoch = world.partition("t").leader_epoch
    result = world.alter("t", (0, 1, 2))
    assert "NEW_LEADER_ELECTED" in repr(result)
    assert sets(world) == ((0, 2), (0, 2), (), ())
    assert (world.partition("t").leader, world.partition("t").leader_epoch) == (0, epoch + 1)


def test_a_pure_reordering_completes_immediately_and_keeps_the_leader() -> None:
    world = world_of(0, 1, 2)
    epoch = world.partition("t").leader_epoch
    assert reassign(world, 2, 1, 0) is ErrorCode.NONE
    assert sets(world) == ((2, 1, 0), (2, 1, 0), (), ())
    assert (world.partition("t").leader, world.partition("t").leader_epoch) == (0, epoch)


def test_a_pure_removal_completes_immediately() -> None:
    world = world_of(0, 1, 2)
    assert reassign(world, 1) is ErrorCode.NONE
    assert sets(world) == ((1,), (1,), (), ())
    assert world.partition("t").leader == 1


def test_reassigning_to_the_current_replicas_changes_nothing() -> None:
    world = world_of(0, 1)
    before = world.image
    assert reassign(world, 0, 1) is ErrorCode.NONE
    assert world.image is before


def test_a_reassignment_waits_for_a_fenced_target_replica() -> None:
    world = world_of(0, 1)
    world.fence(2)
    assert reassign(world, 1, 2) is ErrorCode.NONE
    assert sets(world) == ((1, 2, 0), (1, 0), (2,), (0,))
    world.unfence(2)
    world.alter("t", (0, 1, 2))
    assert sets(world) == ((1, 2), (1, 2), (), ())


def test_cancelling_restores_the_original_replicas() -> None:
    world = world_of(0, 1)
    reassign(world, 2, 3)
    world.alter("t", (0, 1, 2))
    assert cancel(world) is ErrorCode.NONE
    assert sets(world) == ((0, 1), (0, 1), (), ())
    assert cancel(world) is ErrorCode.NO_REASSIGNMENT_IN_PROGRESS


def test_a_new_reassignment_replaces_an_ongoing_one() -> None:
    world = world_of(0, 1)
    reassign(world, 2, 0)
    assert reassign(world, 3, 1) is ErrorCode.NONE
    assert sets(world) == ((3, 1, 0), (1, 0), (3,), (0,))
    assert cancel(world) is ErrorCode.NONE
    assert set(sets(world)[0]) == {0, 1}


def test_the_only_replica_with_all_acknowledged_records_is_not_dropped() -> None:
    world = world_of(0, 1)
    reassign(world, 2, 3)
    world.alter("t", (0, 1, 2))
    world.fence(0)
    world.fence(1)
    assert sets(world)[1] == (2,)
    before = world.image
    assert cancel(world) is ErrorCode.INVALID_REPLICA_ASSIGNMENT
    assert reassign(world, 3) is ErrorCode.INVALID_REPLICA_ASSIGNMENT
    assert world.image is before


def test_a_reassignment_to_a_stopping_broker_does_not_complete() -> None:
    world = world_of(0, 1)
    world.do(BeginControlledShutdown(broker_id=1, broker_epoch=world.epoch(1)))
    assert reassign(world, 1) is ErrorCode.NONE
    assert sets(world) == ((1, 0), (0,), (), (0,))
    assert world.partition("t").leader == 0


@pytest.mark.parametrize("replicas", [(), (1, 1), (1, -2), (1, 9)])
def test_an_impossible_assignment_is_refused(replicas: tuple[int, ...]) -> None:
    world = world_of(0, 1)
    assert reassign(world, *replicas) is ErrorCode.INVALID_REPLICA_ASSIGNMENT
    assert sets(world) == ((0, 1), (0, 1), (), ())


def test_the_replication_factor_changes_only_if_allowed() -> None:
    """KIP-860: replicas that an ongoing reassignment adds are not counted."""
    world = world_of(0, 1)
    assert reassign(world, 1, allow_change=False) is ErrorCode.INVALID_REPLICATION_FACTOR
    assert reassign(world, 2, 3, allow_change=False) is ErrorCode.NONE
    assert reassign(world, 2, 0, allow_change=False) is ErrorCode.NONE
    assert reassign(world, 2, 3, 0, allow_change=False) is ErrorCode.INVALID_REPLICATION_FACTOR


def test_partitions_are_decided_one_by_one_and_each_once() -> None:
    world = world_of(0, 1)
    wanted = (
        PartitionReassignment(topic="no", partition=0, replicas=(1,)),
        PartitionReassignment(topic="t", partition=7, replicas=(1,)),
        PartitionReassignment(topic="t", partition=0, replicas=(1, 0)),
        PartitionReassignment(topic="t", partition=0, replicas=(2,)),
    )
    assert [item.error_code for item in reassign_all(world, *wanted)] == [
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.NONE,
        ErrorCode.INVALID_REQUEST,
    ]
    assert sets(world)[0] == (1, 0)


def test_partitions_added_during_a_reassignment_get_the_target_replication_factor() -> None:
    world = world_of(0, 1)
    reassign(world, 2, 3)
    world.do(CreatePartitions(topics=(NewPartitions(name="t", count=2),)))
    assert len(world.partition("t", 1).replicas) == 2


def test_newly_added_replicas_do_not_enter_the_elr() -> None:
    """KIP-966."""
    world = world_of(0, min_insync_replicas=2)
    reassign(world, 0, 1, 2)
    partition = world.partition("t")
    assert (partition.isr, partition.elr, partition.leader) == ((0,), (), 0)


def test_the_change_record_names_the_reassignment_as_its_cause() -> None:
    world = world_of(0, 1)
    reassign(world, 2, 1)
    assert "a reassignment to brokers [2, 1]" in world.last_change().cause.event


def subsets(brokers):
    return [each for size in range(1, len(brokers) + 1) for each in combinations(brokers, size)]


@pytest.mark.long
@pytest.mark.parametrize("min_insync_replicas", [1, 2])
@pytest.mark.parametrize("down", [(2,), (1, 2), (2, 3)])
def test_no_reassignment_gives_up_an_in_sync_replica_for_one_that_is_down(down, min_insync_replicas) -> None:
    for target in subsets(range(4)):
        world = world_of(0, 1, 2, min_insync_replicas=min_insync_replicas)
        for broker_id in down:
            world.fence(broker_id)
        before = world.partition("t").isr
        reassign(world, *target)
        if 3 in target and 3 not in down:
            world.alter("t", (*world.partition("t").isr, 3))
        assert len(world.partition("t").isr) >= min(len(before), len(target)), target
        for broker_id in down:
            world.unfence(broker_id)
        partition = world.partition("t")
        if set(partition.isr) != set(partition.replicas):
            world.alter("t", partition.replicas)
        assert sets(world) == (target, target, (), ())


@pytest.mark.parametrize("is_clean", [True, False])
def test_a_waiting_reassignment_keeps_an_eligible_replica_through_its_restart(is_clean) -> None:
    world = world_of(0, 1, 2, min_insync_replicas=2)
    world.fence(2)
    reassign(world, 0, 2)
    world.fence(1)
    world.restart(1, 1, clean=is_clean)
    world.unfence(1)
    assert sets(world) == ((0, 2, 1), (0,), (), (1,))


def test_a_reassignment_of_earlier_rules_replays_as_it_was_decided() -> None:
    world = world_of(0, 1, 2)
    world.rules = V0_7.rules
    world.fence(2)
    reassign(world, 0, 2)
    assert sets(world) == ((0, 2), (0,), (), ())
