"""Moves one member toward its target assignment. No I/O.

A member first revokes the tasks that it must give up. Only then does it move to the target's epoch, and it gets each
new task once no other member's hold on that task conflicts with it.
"""

from collections.abc import Callable, Mapping
from enum import IntEnum
from types import MappingProxyType
from typing import NamedTuple

from broker.coordinator.groups.streams.tasks import Task, Tasks


class MemberState(IntEnum):
    """The values are those of Kafka's records."""

    STABLE = 1
    #: The member must revoke tasks before it can move to the target's epoch.
    UNREVOKED_TASKS = 2
    #: The member is at the target's epoch, but other members still hold some of its tasks.
    UNRELEASED_TASKS = 3


class CurrentAssignment(NamedTuple):
    """The tasks that a member may have. It holds those in `revoking` until it confirms that it has stopped them."""

    state: MemberState = MemberState.STABLE
    epoch: int = 0
    previous_epoch: int = -1
    assigned: Tasks = Tasks()
    revoking: Tasks = Tasks()
    #: The member epoch at which each active task in `assigned` and `revoking` was assigned.
    assigned_epochs: Mapping[Task, int] = MappingProxyType({})


def reconcile(
    current: CurrentAssignment,
    target_epoch: int,
    target: Tasks,
    owned: Tasks | None,
    available: Callable[[Tasks], Tasks],
) -> CurrentAssignment:
    """Return the member's next assignment, or `current` itself if nothing changes.

    `owned` is what the member reports to run, or None if it did not report. `available` returns those of the given
    tasks that the member may get now.
    """
    if current.state is MemberState.STABLE and current.epoch == target_epoch:
        return current
    if current.state is MemberState.UNREVOKED_TASKS and (owned is None or owned.overlaps(current.revoking)):
        return current
    revoking = current.assigned.without(target)
    kept = current.assigned.without(revoking)
    if revoking != Tasks() and (owned is None or owned.overlaps(revoking)):
        epochs = {task: current.assigned_epochs[task] for task in current.assigned.active}
        return CurrentAssignment(MemberState.UNREVOKED_TASKS, current.epoch, current.epoch, kept, revoking, epochs)
    gained = available(target.without(kept))
    assigned = Tasks(kept.active | gained.active, kept.standby | gained.standby)
    state = MemberState.STABLE if assigned == target else MemberState.UNRELEASED_TASKS
    if (state, target_epoch, assigned) == (current.state, current.epoch, current.assigned):
        return current
    epochs = {task: current.assigned_epochs[task] for task in kept.active} | dict.fromkeys(gained.active, target_epoch)
    # Within one epoch, keep the previous epoch: the member may not have received the current one yet.
    previous_epoch = current.previous_epoch if current.epoch == target_epoch else current.epoch
    return CurrentAssignment(state, target_epoch, previous_epoch, assigned, Tasks(), epochs)
