"""Routes the requests and records of the classic protocol to the groups of one shard. No I/O."""

from typing import Final

from broker.coordinator.effects import Caller, Effects, Now, Reply, Waiter
from broker.coordinator.groups.classic.group import ClassicGroup
from broker.coordinator.groups.consumer.group import ConsumerGroup
from broker.coordinator.groups.directory import GroupDirectory, is_replaceable
from broker.coordinator.groups.group import OffsetsOnlyGroup
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.codec import decode_versioned
from cluster.wire.messages.groups import (
    DescribedGroup,
    HeartbeatRequest,
    JoinGroupRequest,
    LeaveGroupRequest,
    SyncGroupRequest,
)
from cluster.wire.messages.internal_records import (
    GroupMetadataKey,
    GroupMetadataValue,
)

#: The state of a group that does not exist.
DEAD: Final = "Dead"


class ClassicRequests:
    """Serves members of the classic protocol, whose group may be a classic group or a consumer group."""

    record_types: Final = frozenset(GroupMetadataKey.versions)

    def __init__(self, groups: GroupDirectory) -> None:
        self._groups = groups
        self._context = groups.context

    def replay(self, key: bytes, value: bytes | None) -> None:
        group_id = decode_versioned(GroupMetadataKey, key).group
        if value is not None:
            group = ClassicGroup(group_id, self._context)
            group.replay(decode_versioned(GroupMetadataValue, value))
            self._groups.put(group)
        elif isinstance(self._groups.get(group_id), ClassicGroup | OffsetsOnlyGroup):
            self._groups.remove(group_id)

    def join_group(self, now: Now, caller: Caller, request: JoinGroupRequest, waiter: Waiter) -> Effects:
        group = self._groups.get(request.group_id)
        if isinstance(group, ClassicGroup) or (isinstance(group, ConsumerGroup) and not group.is_empty):
            return self._groups.finish_event(group, group.join_group(now, caller, request, waiter))
        if group is None:
            self._groups.check_limit(request.group_id)
        elif not is_replaceable(group):
            raise KafkaError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, f"group {group.group_id} is a {group.kind} group")
        new_group = ClassicGroup(request.group_id, self._context)
        return self._groups.replace_if_used(group, new_group, new_group.join_group(now, caller, request, waiter))

    def sync_group(self, now: Now, caller: Caller, request: SyncGroupRequest, waiter: Waiter) -> Effects:
        group = self._group_for_member(request.group_id)
        return self._groups.finish_event(group, group.sync_group(now, caller, request, waiter))

    def heartbeat(self, now: Now, caller: Caller, request: HeartbeatRequest, waiter: Waiter) -> Effects:
        group = self._group_for_member(request.group_id)
        return self._groups.finish_event(group, group.heartbeat(now, caller, request, waiter))

    def leave_group(self, now: Now, caller: Caller, request: LeaveGroupRequest, waiter: Waiter) -> Effects:
        group = self._group_for_member(request.group_id)
        return self._groups.finish_event(group, group.leave_group(now, caller, request, waiter))

    def _group_for_member(self, group_id: str) -> ClassicGroup | ConsumerGroup:
        """Return the group that a member's request names."""
        group = self._groups.get(group_id)
        if not isinstance(group, ClassicGroup | ConsumerGroup):
            # An empty classic group gives the right error responses.
            return ClassicGroup(group_id, self._context)
        return group

    def describe_group(self, group_id: str, waiter: Waiter) -> Effects:
        """Reply with a DescribedGroup. If no classic group has this id, the reply has an error and the state Dead."""
        group = self._groups.get(group_id)
        try:
            if group is None:
                raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {group_id} not found.")
            described = group.describe()
        except KafkaError as error:
            described = DescribedGroup(
                group_id=group_id, error_code=error.code, error_message=error.message, group_state=DEAD
            )
        return Effects(replies=[Reply(waiter, described)])
