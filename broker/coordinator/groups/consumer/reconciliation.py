"""Reconciliation: how one member of a consumer group moves from its current assignment to its target. No I/O.

A member first revokes partitions, and confirms that by no longer reporting them as owned. Only then does it get the
target epoch and the partitions that are free. So a partition has one owner at a time, and the group never stops as a
whole. Source: KIP-848 (reconciliation).
"""

from collections.abc import Callable, Mapping
from dataclasses import field
from enum import IntEnum

from broker.coordinator.groups.consumer.assignments import (
    NO_PARTITIONS,
    Assignment,
    intersection,
    overlap,
    union,
    without,
)
from cluster.ids import Uuid
from cluster.structures.value_class import value_class


class MemberState(IntEnum):
    """The values are those stored in records."""

    #: The member has the target assignment of its epoch.
    STABLE = 0
    #: The member was asked to revoke partitions, and has not confirmed it.
    UNREVOKED_PARTITIONS = 1
    #: The member has the target epoch, and waits for partitions that others have not released.
    UNRELEASED_PARTITIONS = 2
    #: Written by a later release.
    UNKNOWN = 127


#: By topic id and partition.
AssignmentEpochs = Mapping[Uuid, Mapping[int, int]]


@value_class(frozen=True, slots=True, kw_only=True)
class CurrentAssignment:
    """A member's current assignment, as the coordinator sent it."""

    #: 0 before its first assignment, LEFT_EPOCH while a static member is away, and otherwise at most the target epoch.
    epoch: int = 0
    #: The previous epoch, which is still accepted in case a response was lost.
    previous_epoch: int = 0
    state: MemberState = MemberState.STABLE
    #: The partitions that it may read.
    assigned: Assignment = field(default_factory=dict)
    #: The partitions that it must revoke and may still read. Disjoint from `assigned`, and empty in other states.
    revoking: Assignment = field(default_factory=dict)
    #: The epoch in which each assigned or revoking partition was given to it.
    since: AssignmentEpochs = field(default_factory=dict)

    def assigned_epoch(self, topic_id: Uuid, partition: int) -> int | None:
        """Return the epoch in which the member was given the partition, or None if it does not own it."""
        return self.since.get(topic_id, {}).get(partition)

    def is_reconciled_to(self, target_epoch: int) -> bool:
        return self.state is MemberState.STABLE and self.epoch == target_epoch


def next_ownership(
    current: CurrentAssignment,
    *,
    target_epoch: int,
    target: Assignment,
    owned: Assignment | None,
    is_free: Callable[[Uuid, int], bool],
) -> CurrentAssignment:
    """Take one step toward `target`. `owned` is what the member reports as owned, or None if it reports nothing.

    `is_free` says whether no other member owns a partition. The result equals `current` if the member must wait.
    """
    match current.state:
        case MemberState.STABLE:
            if current.epoch == target_epoch:
                return current
            epoch = current.epoch
        case MemberState.UNREVOKED_PARTITIONS:
            if owned is None or overlap(owned, current.revoking):
                return current
            epoch = current.epoch + 1
        case MemberState.UNRELEASED_PARTITIONS:
            epoch = current.epoch
        case MemberState.UNKNOWN:
            epoch = target_epoch
    kept = intersection(current.assigned, target)
    revoking = without(current.assigned, kept)
    if revoking and (owned is None or overlap(owned, revoking)):
        return _transition(current, epoch, MemberState.UNREVOKED_PARTITIONS, kept, revoking)
    missing = without(target, kept)
    free = _free_of(missing, is_free)
    state = MemberState.STABLE if free == missing else MemberState.UNRELEASED_PARTITIONS
    return _transition(current, target_epoch, state, union(kept, free), NO_PARTITIONS)


def _free_of(missing: Assignment, is_free: Callable[[Uuid, int], bool]) -> Assignment:
    found = {}
    for topic_id, partitions in missing.items():
        free = tuple(partition for partition in partitions if is_free(topic_id, partition))
        if free:
            found[topic_id] = free
    return found


def _transition(
    current: CurrentAssignment, epoch: int, state: MemberState, assigned: Assignment, revoking: Assignment
) -> CurrentAssignment:
    if (epoch, state) == (current.epoch, current.state) and assigned == current.assigned:
        return current
    return CurrentAssignment(
        epoch=epoch,
        previous_epoch=current.epoch,
        state=state,
        assigned=assigned,
        revoking=revoking,
        since=assignment_epochs_of(union(assigned, revoking), epoch, current.since),
    )


def assignment_epochs_of(held: Assignment, epoch: int, previous: AssignmentEpochs) -> AssignmentEpochs:
    """Return the assignment epoch of each partition in `held`: the one in `previous`, or else `epoch`."""
    return {
        topic_id: {partition: previous.get(topic_id, {}).get(partition, epoch) for partition in partitions}
        for topic_id, partitions in held.items()
    }
