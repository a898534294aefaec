"""The durable state of a Streams group. No I/O.

Every change goes through `write`, which applies the record that it returns, so the state equals a replay of the log.
Compaction may remove any superseded record, so no record depends on an earlier one.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final

from broker.coordinator.effects import Record
from broker.coordinator.groups.streams.reconciliation import CurrentAssignment, MemberState
from broker.coordinator.groups.streams.tasks import Task, Tasks, tasks_from_wire, tasks_to_wire
from broker.coordinator.groups.streams.topology import inputs_of
from cluster.wire.codec import decode_versioned, encode_versioned
from cluster.wire.messages.streams_groups import (
    AssignedTaskIds,
    StreamsGroupCurrentMemberAssignmentKey,
    StreamsGroupCurrentMemberAssignmentValue,
    StreamsGroupKey,
    StreamsGroupMemberMetadataKey,
    StreamsGroupMemberMetadataValue,
    StreamsGroupMetadataKey,
    StreamsGroupMetadataValue,
    StreamsGroupTargetAssignmentMemberKey,
    StreamsGroupTargetAssignmentMemberValue,
    StreamsGroupTargetAssignmentMetadataKey,
    StreamsGroupTargetAssignmentMetadataValue,
    StreamsGroupTopologyKey,
    StreamsGroupTopologyValue,
)
from cluster.wire.schema import Data

#: The epoch of a group and of its empty target before the first member joins. A member epoch of 0 would mean "join".
FIRST_EPOCH: Final = 1

_VALUE_TYPES: Final[Mapping[type, type[Data]]] = {
    StreamsGroupMetadataKey: StreamsGroupMetadataValue,
    StreamsGroupMemberMetadataKey: StreamsGroupMemberMetadataValue,
    StreamsGroupTargetAssignmentMetadataKey: StreamsGroupTargetAssignmentMetadataValue,
    StreamsGroupTargetAssignmentMemberKey: StreamsGroupTargetAssignmentMemberValue,
    StreamsGroupCurrentMemberAssignmentKey: StreamsGroupCurrentMemberAssignmentValue,
    StreamsGroupTopologyKey: StreamsGroupTopologyValue,
}


class StreamsGroupState:
    """The topology, the members, the target assignment and the members' current assignments."""

    def __init__(self, group_id: str) -> None:
        self.group_id = group_id
        self.metadata = StreamsGroupMetadataValue(epoch=FIRST_EPOCH)
        self.topology: StreamsGroupTopologyValue | None = None
        #: Input topic -> the id of the subtopology that reads it.
        self.readers: dict[str, str] = {}
        self.members: dict[str, StreamsGroupMemberMetadataValue] = {}
        self.target_epoch = FIRST_EPOCH
        #: The wall time of the latest assignment.
        self.assigned_ms = 0
        self.targets: dict[str, Tasks] = {}
        self.current: dict[str, CurrentAssignment] = {}
        #: Increases whenever a member or its current assignment changes.
        self.version = 0
        #: For each task, the members that hold it, each with whether it holds the task as active.
        self._holders: dict[Task, set[tuple[str, bool]]] = {}

    def assignment_of(self, member_id: str) -> CurrentAssignment:
        return self.current.get(member_id, CurrentAssignment())

    def available_to(self, member_id: str, tasks: Tasks) -> Tasks:
        """Return those of `tasks` that the member may get: each is active only once, and in each process only once."""
        process_id = self.members[member_id].process_id

        def is_free(task: Task, as_active: bool) -> bool:
            return not any(
                (as_active and is_active) or (holder in self.members and self.members[holder].process_id == process_id)
                for holder, is_active in self._holders.get(task, ())
                if holder != member_id
            )

        return Tasks(
            frozenset(task for task in tasks.active if is_free(task, True)),
            frozenset(task for task in tasks.standby if is_free(task, False)),
        )

    # Changes. Each returns its records.

    def write(self, key: StreamsGroupKey, value: Data | None) -> Record:
        self._apply(key, value)
        return encode_record(key, value)

    def write_target(self, member_id: str, target: Tasks) -> Record:
        value = StreamsGroupTargetAssignmentMemberValue(
            active_tasks=tasks_to_wire(target.active), standby_tasks=tasks_to_wire(target.standby)
        )
        return self.write(StreamsGroupTargetAssignmentMemberKey(group_id=self.group_id, member_id=member_id), value)

    def write_current(self, member_id: str, current: CurrentAssignment) -> Record:
        value = StreamsGroupCurrentMemberAssignmentValue(
            member_epoch=current.epoch,
            previous_member_epoch=current.previous_epoch,
            state=current.state,
            active_tasks=_rows(current.assigned.active, current.assigned_epochs),
            standby_tasks=_rows(current.assigned.standby, None),
            active_tasks_pending_revocation=_rows(current.revoking.active, current.assigned_epochs),
            standby_tasks_pending_revocation=_rows(current.revoking.standby, None),
        )
        return self.write(StreamsGroupCurrentMemberAssignmentKey(group_id=self.group_id, member_id=member_id), value)

    def remove_member(self, member_id: str) -> list[Record]:
        keys: tuple[StreamsGroupKey, ...] = (
            StreamsGroupCurrentMemberAssignmentKey(group_id=self.group_id, member_id=member_id),
            StreamsGroupTargetAssignmentMemberKey(group_id=self.group_id, member_id=member_id),
            StreamsGroupMemberMetadataKey(group_id=self.group_id, member_id=member_id),
        )
        return [self.write(key, None) for key in keys]

    def tombstones(self) -> list[Record]:
        """Return the tombstones of an empty group. That of the metadata comes last, because it removes the group."""
        keys = (StreamsGroupTargetAssignmentMetadataKey, StreamsGroupTopologyKey, StreamsGroupMetadataKey)
        return [encode_record(key(group_id=self.group_id), None) for key in keys]

    def replay(self, key: StreamsGroupKey, value: bytes | None) -> None:
        """Raises DecodeError."""
        self._apply(key, None if value is None else decode_versioned(_VALUE_TYPES[type(key)], value))

    def _apply(self, key: StreamsGroupKey, value: Any) -> None:
        match key:
            case StreamsGroupMetadataKey():
                self.metadata = value
            case StreamsGroupTopologyKey():
                self.topology = value
                subtopologies = () if value is None else value.subtopologies
                self.readers = {topic: each.subtopology_id for each in subtopologies for topic in inputs_of(each)}
            case StreamsGroupTargetAssignmentMetadataKey():
                self.target_epoch = FIRST_EPOCH if value is None else value.assignment_epoch
                self.assigned_ms = 0 if value is None else value.assignment_timestamp
            case StreamsGroupMemberMetadataKey() if value is None:
                self.members.pop(key.member_id, None)
                self.version += 1
            case StreamsGroupMemberMetadataKey():
                self.members[key.member_id] = value
                self.version += 1
            case StreamsGroupTargetAssignmentMemberKey() if value is None:
                self.targets.pop(key.member_id, None)
            case StreamsGroupTargetAssignmentMemberKey():
                target = Tasks(tasks_from_wire(value.active_tasks), tasks_from_wire(value.standby_tasks))
                self.targets[key.member_id] = target
            case StreamsGroupCurrentMemberAssignmentKey():
                self._set_current(key.member_id, None if value is None else _current_assignment(value))

    def _set_current(self, member_id: str, current: CurrentAssignment | None) -> None:
        self.version += 1
        for task, is_active in _held(self.current.pop(member_id, CurrentAssignment())):
            self._holders[task].remove((member_id, is_active))
            if not self._holders[task]:
                del self._holders[task]
        if current is not None:
            self.current[member_id] = current
            for task, is_active in _held(current):
                self._holders.setdefault(task, set()).add((member_id, is_active))


def encode_record(key: StreamsGroupKey, value: Data | None) -> Record:
    return Record(encode_versioned(key, key.versions[0]), None if value is None else encode_versioned(value, 0))


def _held(current: CurrentAssignment) -> set[tuple[Task, bool]]:
    """Return each task that a member holds, with whether it is active."""
    active = {(task, True) for task in current.assigned.active | current.revoking.active}
    return active | {(task, False) for task in current.assigned.standby | current.revoking.standby}


def _rows(tasks: Iterable[Task], epochs: Mapping[Task, int] | None) -> list[AssignedTaskIds]:
    return [
        AssignedTaskIds(
            subtopology_id=row.subtopology_id,
            partitions=row.partitions,
            assignment_epochs=None if epochs is None else [epochs[Task(row.subtopology_id, n)] for n in row.partitions],
        )
        for row in tasks_to_wire(tasks)
    ]


def _current_assignment(value: StreamsGroupCurrentMemberAssignmentValue) -> CurrentAssignment:
    epochs = {
        Task(row.subtopology_id, partition): epoch
        for row in (*value.active_tasks, *value.active_tasks_pending_revocation)
        for partition, epoch in zip(
            row.partitions, row.assignment_epochs or [value.member_epoch] * len(row.partitions), strict=True
        )
    }
    return CurrentAssignment(
        MemberState(value.state),
        value.member_epoch,
        value.previous_member_epoch,
        Tasks(tasks_from_wire(value.active_tasks), tasks_from_wire(value.standby_tasks)),
        Tasks(
            tasks_from_wire(value.active_tasks_pending_revocation),
            tasks_from_wire(value.standby_tasks_pending_revocation),
        ),
        epochs,
    )
