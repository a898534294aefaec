"""The persistent state of one consumer group.

The state changes only by applying records, both live and in replay, so the two always agree. `rebalance` decides what
to write. Source: KIP-848 (records), KIP-1101 (metadata hash).
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final, assert_never

from broker.coordinator.effects import Record
from broker.coordinator.groups.consumer.assignments import NO_PARTITIONS, Assignment, assignment_of, union
from broker.coordinator.groups.consumer.reconciliation import CurrentAssignment, MemberState, assignment_epochs_of
from broker.coordinator.groups.group import EMPTY
from cluster.ids import Uuid
from cluster.wire.codec import decode_versioned, encode_versioned
from cluster.wire.messages.internal_records import (
    AssignedTopicPartitions,
    ConsumerGroupCurrentMemberAssignmentKey,
    ConsumerGroupCurrentMemberAssignmentValue,
    ConsumerGroupKey,
    ConsumerGroupMemberMetadataKey,
    ConsumerGroupMemberMetadataValue,
    ConsumerGroupMetadataKey,
    ConsumerGroupMetadataValue,
    ConsumerGroupPartitionMetadataKey,
    ConsumerGroupRegularExpressionKey,
    ConsumerGroupRegularExpressionValue,
    ConsumerGroupTargetAssignmentMemberKey,
    ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupTargetAssignmentMetadataKey,
    ConsumerGroupTargetAssignmentMetadataValue,
    OwnedTopicPartitions,
)

ASSIGNING: Final = "Assigning"
RECONCILING: Final = "Reconciling"
STABLE: Final = "Stable"

ConsumerGroupValue = (
    ConsumerGroupMetadataValue
    | ConsumerGroupMemberMetadataValue
    | ConsumerGroupTargetAssignmentMetadataValue
    | ConsumerGroupTargetAssignmentMemberValue
    | ConsumerGroupCurrentMemberAssignmentValue
    | ConsumerGroupRegularExpressionValue
)

_VALUES: Final[Mapping[type, type[ConsumerGroupValue]]] = {
    ConsumerGroupMetadataKey: ConsumerGroupMetadataValue,
    ConsumerGroupMemberMetadataKey: ConsumerGroupMemberMetadataValue,
    ConsumerGroupTargetAssignmentMetadataKey: ConsumerGroupTargetAssignmentMetadataValue,
    ConsumerGroupTargetAssignmentMemberKey: ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupCurrentMemberAssignmentKey: ConsumerGroupCurrentMemberAssignmentValue,
    ConsumerGroupRegularExpressionKey: ConsumerGroupRegularExpressionValue,
}

UNASSIGNED: Final = CurrentAssignment()


class ConsumerGroupState:
    """The state of one group. Only `apply` modifies the fields."""

    def __init__(self, group_id: str) -> None:
        self.group_id: Final = group_id
        #: The group epoch, bumped whenever a new assignment is needed. 0 before the first member.
        self.epoch = 0
        #: The wall time at which that epoch began, or 0 if it is unknown.
        self.epoch_timestamp = 0
        #: The epoch that `targets` were computed for. It is at most `epoch`.
        self.target_epoch = 0
        #: The hash of the subscribed topics' metadata when it was last checked.
        self.metadata_hash = 0
        #: The metadata that each member sent.
        self.members: dict[str, ConsumerGroupMemberMetadataValue] = {}
        #: Each member's current assignment. Members without one may be missing.
        self.ownerships: dict[str, CurrentAssignment] = {}
        #: Each member's target assignment. Members with an empty one may be missing.
        self.targets: dict[str, Assignment] = {}
        #: The topics of each pattern that members subscribe to.
        self.patterns: dict[str, tuple[str, ...]] = {}
        #: Members by instance id.
        self.static_ids: dict[str, str] = {}
        #: The member that may read each partition, including partitions that it is revoking.
        self._owners: dict[Uuid, dict[int, str]] = {}
        #: The number of members that subscribe to each topic by name.
        self._subscribed_by_name: Counter[str] = Counter()
        self._subscribed_by_pattern: Counter[str] = Counter()

    # Derived values.

    def ownership(self, member_id: str) -> CurrentAssignment:
        return self.ownerships.get(member_id, UNASSIGNED)

    def target(self, member_id: str) -> Assignment:
        return self.targets.get(member_id, NO_PARTITIONS)

    def owner(self, topic_id: Uuid, partition: int) -> str | None:
        """The member that may read a partition now."""
        owners = self._owners.get(topic_id)
        return None if owners is None else owners.get(partition)

    def subscribed_topics(self) -> set[str]:
        """Return the names of all subscribed topics, whether they exist or not."""
        names = set(self._subscribed_by_name)
        for pattern in self._subscribed_by_pattern:
            names.update(self.patterns.get(pattern, ()))
        return names

    def patterns_in_use(self) -> Iterable[str]:
        return self._subscribed_by_pattern.keys()

    def is_subscribed(self, topic: str) -> bool:
        if topic in self._subscribed_by_name:
            return True
        return any(topic in self.patterns.get(pattern, ()) for pattern in self._subscribed_by_pattern)

    def unreconciled(self) -> list[str]:
        """Return the members that have not reached their target, sorted."""
        return [
            member_id
            for member_id in sorted(self.members)
            if not self.ownership(member_id).is_reconciled_to(self.target_epoch)
        ]

    @property
    def name(self) -> str:
        """The name of the state, as reported to clients."""
        if not self.members:
            return EMPTY
        if self.epoch > self.target_epoch:
            return ASSIGNING
        for member_id in self.members:
            if not self.ownership(member_id).is_reconciled_to(self.target_epoch):
                return RECONCILING
        return STABLE

    # Records.

    def replay(self, key: ConsumerGroupKey, value: bytes | None) -> None:
        """Apply a record from the log. Raises DecodeError."""
        cls = _VALUES.get(type(key))
        self.apply(key, None if value is None or cls is None else decode_versioned(cls, value))

    def apply(self, key: ConsumerGroupKey, value: ConsumerGroupValue | None) -> None:
        """Apply one record. None is a tombstone, which is ignored if its key is unknown."""
        match key:
            case ConsumerGroupMetadataKey():
                assert isinstance(value, ConsumerGroupMetadataValue | None)
                self.epoch = 0 if value is None else value.epoch
                self.epoch_timestamp = 0 if value is None else value.epoch_timestamp
                self.metadata_hash = 0 if value is None else value.metadata_hash
            case ConsumerGroupMemberMetadataKey(member_id=member_id):
                assert isinstance(value, ConsumerGroupMemberMetadataValue | None)
                self._apply_member(member_id, value)
            case ConsumerGroupTargetAssignmentMetadataKey():
                assert isinstance(value, ConsumerGroupTargetAssignmentMetadataValue | None)
                self.target_epoch = 0 if value is None else value.assignment_epoch
            case ConsumerGroupTargetAssignmentMemberKey(member_id=member_id):
                assert isinstance(value, ConsumerGroupTargetAssignmentMemberValue | None)
                self.targets.pop(member_id, None)
                if value is not None and value.topic_partitions:
                    self.targets[member_id] = assignment_of(value.topic_partitions)
            case ConsumerGroupCurrentMemberAssignmentKey(member_id=member_id):
                assert isinstance(value, ConsumerGroupCurrentMemberAssignmentValue | None)
                self._apply_ownership(member_id, value)
            case ConsumerGroupRegularExpressionKey(regular_expression=pattern):
                assert isinstance(value, ConsumerGroupRegularExpressionValue | None)
                self.patterns.pop(pattern, None)
                if value is not None:
                    self.patterns[pattern] = tuple(value.topics)
            case ConsumerGroupPartitionMetadataKey():
                # A record of an earlier format, which the metadata hash replaced.
                pass
            case _:
                assert_never(key)

    def _apply_member(self, member_id: str, value: ConsumerGroupMemberMetadataValue | None) -> None:
        before = self.members.pop(member_id, None)
        if before is not None:
            self._count(before, -1)
            if before.instance_id is not None and self.static_ids.get(before.instance_id) == member_id:
                del self.static_ids[before.instance_id]
        if value is not None:
            self.members[member_id] = value
            self._count(value, 1)
            if value.instance_id is not None:
                self.static_ids[value.instance_id] = member_id

    def _count(self, member: ConsumerGroupMemberMetadataValue, step: int) -> None:
        for topic in member.subscribed_topic_names:
            _add(self._subscribed_by_name, topic, step)
        if member.subscribed_topic_regex:
            _add(self._subscribed_by_pattern, member.subscribed_topic_regex, step)

    def _apply_ownership(self, member_id: str, value: ConsumerGroupCurrentMemberAssignmentValue | None) -> None:
        before = self.ownerships.pop(member_id, None)
        if before is not None:
            for assignment in (before.assigned, before.revoking):
                self._release(member_id, assignment)
        if value is None:
            return
        ownership = self.ownerships[member_id] = _ownership_of(value)
        for assignment in (ownership.assigned, ownership.revoking):
            for topic_id, partitions in assignment.items():
                self._owners.setdefault(topic_id, {}).update(dict.fromkeys(partitions, member_id))

    def _release(self, member_id: str, assignment: Assignment) -> None:
        for topic_id, partitions in assignment.items():
            owners = self._owners[topic_id]
            for partition in partitions:
                if owners.get(partition) == member_id:
                    del owners[partition]
            if not owners:
                del self._owners[topic_id]


def record_of(key: ConsumerGroupKey, value: ConsumerGroupValue | None) -> Record:
    """Encode a record for the log."""
    (key_version,) = key.versions
    return Record(encode_versioned(key, key_version), None if value is None else encode_versioned(value, 0))


def rows_of(assignment: Assignment) -> list[AssignedTopicPartitions]:
    return [
        AssignedTopicPartitions(topic_id=topic_id, partitions=assignment[topic_id]) for topic_id in sorted(assignment)
    ]


def _ownership_of(value: ConsumerGroupCurrentMemberAssignmentValue) -> CurrentAssignment:
    assigned = assignment_of(value.assigned_partitions)
    revoking = assignment_of(value.partitions_pending_revocation)
    known: dict[Uuid, dict[int, int]] = {}
    for row in (*value.assigned_partitions, *value.partitions_pending_revocation):
        if len(row.assignment_epochs) == len(row.partitions):
            known.setdefault(row.topic_id, {}).update(zip(row.partitions, row.assignment_epochs, strict=True))
    return CurrentAssignment(
        epoch=value.member_epoch,
        previous_epoch=value.previous_member_epoch,
        state=_state_of(value.state),
        assigned=assigned,
        revoking=revoking,
        since=assignment_epochs_of(union(assigned, revoking), value.member_epoch, known),
    )


def ownership_value(ownership: CurrentAssignment) -> ConsumerGroupCurrentMemberAssignmentValue:
    return ConsumerGroupCurrentMemberAssignmentValue(
        member_epoch=ownership.epoch,
        previous_member_epoch=ownership.previous_epoch,
        state=ownership.state,
        assigned_partitions=_owned_rows(ownership, ownership.assigned),
        partitions_pending_revocation=_owned_rows(ownership, ownership.revoking),
    )


def _owned_rows(ownership: CurrentAssignment, part: Assignment) -> list[OwnedTopicPartitions]:
    return [
        OwnedTopicPartitions(
            topic_id=topic_id,
            partitions=part[topic_id],
            assignment_epochs=[
                ownership.since.get(topic_id, {}).get(partition, ownership.epoch) for partition in part[topic_id]
            ],
        )
        for topic_id in sorted(part)
    ]


def tombstone_keys(state: ConsumerGroupState) -> list[ConsumerGroupKey]:
    """Return the keys of all records of a group, with the group's own key last."""
    group_id = state.group_id
    keys: list[ConsumerGroupKey] = []
    for member_id in sorted({*state.members, *state.ownerships, *state.targets}):
        keys += member_keys(group_id, member_id)
    keys.append(ConsumerGroupTargetAssignmentMetadataKey(group_id=group_id))
    keys += [
        ConsumerGroupRegularExpressionKey(group_id=group_id, regular_expression=pattern)
        for pattern in sorted(state.patterns)
    ]
    keys.append(ConsumerGroupMetadataKey(group_id=group_id))
    return keys


def member_keys(group_id: str, member_id: str) -> tuple[ConsumerGroupKey, ...]:
    """Return the keys of all records that a member may have."""
    return (
        ConsumerGroupCurrentMemberAssignmentKey(group_id=group_id, member_id=member_id),
        ConsumerGroupTargetAssignmentMemberKey(group_id=group_id, member_id=member_id),
        ConsumerGroupMemberMetadataKey(group_id=group_id, member_id=member_id),
    )


def _state_of(number: int) -> MemberState:
    try:
        return MemberState(number)
    except ValueError:
        return MemberState.UNKNOWN


def _add(counts: Counter[str], key: str, step: int) -> None:
    counts[key] += step
    if not counts[key]:
        del counts[key]
