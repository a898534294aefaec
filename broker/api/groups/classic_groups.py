"""Groups: JoinGroup (11), Heartbeat (12), LeaveGroup (13), SyncGroup (14), DescribeGroups (15), ListGroups (16),
DeleteGroups (42).

- JoinGroup v0-9: v1 adds the rebalance timeout (KIP-62), v4 MEMBER_ID_REQUIRED (KIP-394), v5 group_instance_id
  (KIP-345), v7 the protocol type (KIP-559), v8 the reason (KIP-800), v9 skip_assignment (KIP-814). Up to v6 a missing
  protocol name is "".
- SyncGroup v0-5: v3 adds group_instance_id, v5 the protocol type and name.
- Heartbeat v0-4: v3 adds group_instance_id.
- LeaveGroup v0-5: v3 adds several members, each with its own error code, and v5 reasons.
- DescribeGroups v0-6: v3 adds authorized operations (KIP-430), v4 group_instance_id. An unknown group is "Dead",
  without an error before v6 (KIP-1043). From v5, a Blumfeld-specific tagged field requests the rebalance history.
- ListGroups v0-5: lists only the groups that this broker coordinates. v4 adds a filter by state (KIP-518), v5 by type
  (KIP-848).
- DeleteGroups v0-3.

Heartbeats succeed while the coordinator is loading its groups, so that loading does not make members rejoin.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Final

from broker.api.groups.group_description import describe_each, with_requested_fields
from broker.api.pending_response import PartCollector, PendingResponse, caller_of, list_shards
from broker.coordinator.effects import Effects, Now, Waiter
from broker.coordinator.groups.coordinator import GroupCoordinator, GroupEvent
from broker.coordinator.groups.shard import GroupShard
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from cluster.errors import ErrorCode
from cluster.wire.messages.groups import (
    DELETE_GROUPS,
    DESCRIBE_GROUPS,
    HEARTBEAT,
    JOIN_GROUP,
    LEAVE_GROUP,
    LIST_GROUPS,
    SYNC_GROUP,
    DeletableGroupResult,
    DeleteGroupsRequest,
    DeleteGroupsResponse,
    DescribedGroup,
    DescribeGroupsRequest,
    DescribeGroupsResponse,
    HeartbeatRequest,
    HeartbeatResponse,
    JoinGroupRequest,
    JoinGroupResponse,
    LeaveGroupRequest,
    LeaveGroupResponse,
    ListedGroup,
    ListGroupsRequest,
    ListGroupsResponse,
    SyncGroupRequest,
    SyncGroupResponse,
)

#: From this version of JoinGroup on, the protocol name is nullable.
_FIRST_VERSION_WITH_NULL_PROTOCOL: Final = 7
#: From this version of SyncGroup on, protocol type and name are required.
_FIRST_SYNC_VERSION_WITH_PROTOCOL: Final = 5
_FIRST_BATCHED_LEAVE_VERSION: Final = 3
_FIRST_DESCRIBE_VERSION_WITH_NOT_FOUND: Final = 6

ListedPart = ErrorCode | Sequence[ListedGroup]


class GroupsApi:
    """`delete_share_group` deletes a group that has state in the share coordinator, and responds to the waiter."""

    def __init__(
        self, *, groups: GroupCoordinator, delete_share_group: Callable[[str, Waiter], None] | None = None
    ) -> None:
        self._groups = groups
        self._delete_share_group = delete_share_group

    # Requests from members.

    @serves(JOIN_GROUP, "0-9")
    def join_group(self, request: JoinGroupRequest, context: RequestContext) -> HandlerResult[JoinGroupResponse]:
        caller = caller_of(context)
        waiter = _PendingJoin(request.member_id, context.api_version)
        self._submit(
            request.group_id, lambda shard, now: shard.classic.join_group(now, caller, request, waiter), waiter
        )
        return waiter.result

    @serves(SYNC_GROUP, "0-5")
    def sync_group(self, request: SyncGroupRequest, context: RequestContext) -> HandlerResult[SyncGroupResponse]:
        caller = caller_of(context)
        waiter = PendingResponse(_sync_error)
        has_protocol = request.protocol_type is not None and request.protocol_name is not None
        if context.api_version >= _FIRST_SYNC_VERSION_WITH_PROTOCOL and not has_protocol:
            waiter.fail(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
            return waiter.result
        self._submit(
            request.group_id, lambda shard, now: shard.classic.sync_group(now, caller, request, waiter), waiter
        )
        return waiter.result

    @serves(HEARTBEAT, "0-4")
    def heartbeat(self, request: HeartbeatRequest, context: RequestContext) -> HandlerResult[HeartbeatResponse]:
        caller = caller_of(context)
        waiter = PendingResponse(_heartbeat_error)
        self._submit(request.group_id, lambda shard, now: shard.classic.heartbeat(now, caller, request, waiter), waiter)
        return waiter.result

    @serves(LEAVE_GROUP, "0-5")
    def leave_group(self, request: LeaveGroupRequest, context: RequestContext) -> HandlerResult[LeaveGroupResponse]:
        caller = caller_of(context)
        waiter = _PendingLeave(context.api_version)
        self._submit(
            request.group_id, lambda shard, now: shard.classic.leave_group(now, caller, request, waiter), waiter
        )
        return waiter.result

    def _submit(self, group_id: str, event: GroupEvent, waiter: Waiter) -> None:
        """Submit a member's event. A group with members needs a non-empty id."""
        if group_id:
            self._groups.submit(group_id, event, waiter)
        else:
            waiter.fail(ErrorCode.INVALID_GROUP_ID)

    # Admin requests.

    @serves(DESCRIBE_GROUPS, "0-6")
    def describe_groups(
        self, request: DescribeGroupsRequest, context: RequestContext
    ) -> HandlerResult[DescribeGroupsResponse]:
        def assemble(groups: Sequence[DescribedGroup]) -> DescribeGroupsResponse:
            if context.api_version < _FIRST_DESCRIBE_VERSION_WITH_NOT_FOUND:
                for group in groups:
                    if group.error_code == ErrorCode.GROUP_ID_NOT_FOUND:
                        group.error_code = ErrorCode.NONE
            return DescribeGroupsResponse(groups=with_requested_fields(groups, request))

        return describe_each(request.groups, self._describe, _describe_error, assemble)

    def _describe(self, group_id: str, waiter: Waiter) -> None:
        self._groups.query(group_id, lambda shard: shard.classic.describe_group(group_id, waiter), waiter)

    @serves(LIST_GROUPS, "0-5")
    def list_groups(self, request: ListGroupsRequest, context: RequestContext) -> HandlerResult[ListGroupsResponse]:
        states = {state.lower() for state in request.states_filter}
        kinds = {kind.lower() for kind in request.types_filter}
        return list_shards(
            self._groups.query_partition,
            self._groups.partitions,
            lambda shard, waiter: shard.list_groups(waiter, states, kinds),
            lambda shard: shard.group_count,
            _merge_listings,
        )

    @serves(DELETE_GROUPS, "0-3")
    def delete_groups(
        self, request: DeleteGroupsRequest, context: RequestContext
    ) -> HandlerResult[DeleteGroupsResponse]:
        names = list(dict.fromkeys(request.groups_names))
        pending = PendingResponse[DeleteGroupsResponse]()
        collector = PartCollector[DeletableGroupResult, DeleteGroupsResponse](
            len(names), pending, lambda results: DeleteGroupsResponse(results=results)
        )
        for index, group_id in enumerate(names):
            self._delete(group_id, collector.part(index, partial(_delete_error, group_id)))
        return pending.result

    def _delete(self, group_id: str, waiter: Waiter) -> None:
        def delete(shard: GroupShard, _now: Now) -> Iterator[Effects]:
            if self._delete_share_group is not None and shard.share.has_state(group_id):
                self._delete_share_group(group_id, waiter)
            else:
                yield from shard.delete_group(group_id, waiter)

        self._groups.submit(group_id, delete, waiter)


class _PendingJoin(PendingResponse[JoinGroupResponse]):
    """Sets the protocol name of an error response to null, or to "" in versions where it is not nullable."""

    __slots__ = ("_missing_protocol_name",)

    def __init__(self, member_id: str, version: int) -> None:
        super().__init__(lambda code: JoinGroupResponse(error_code=code, member_id=member_id))
        self._missing_protocol_name = None if version >= _FIRST_VERSION_WITH_NULL_PROTOCOL else ""

    def respond(self, response: JoinGroupResponse) -> None:
        if response.error_code:
            response.protocol_name = self._missing_protocol_name
        super().respond(response)


class _PendingLeave(PendingResponse[LeaveGroupResponse]):
    """Before version 3 a request names one member, whose error code becomes that of the response."""

    __slots__ = ("_version",)

    def __init__(self, version: int) -> None:
        super().__init__(lambda code: LeaveGroupResponse(error_code=code))
        self._version = version

    def respond(self, response: LeaveGroupResponse) -> None:
        if self._version < _FIRST_BATCHED_LEAVE_VERSION and response.members:
            response.error_code = response.members[0].error_code
        super().respond(response)


def _sync_error(code: ErrorCode) -> SyncGroupResponse:
    return SyncGroupResponse(error_code=code)


def _heartbeat_error(code: ErrorCode) -> HeartbeatResponse:
    return HeartbeatResponse(error_code=ErrorCode.NONE if code is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS else code)


def _describe_error(group_id: str, code: ErrorCode) -> DescribedGroup:
    return DescribedGroup(group_id=group_id, error_code=code)


def _delete_error(group_id: str, code: ErrorCode) -> DeletableGroupResult:
    return DeletableGroupResult(group_id=group_id, error_code=code)


def _merge_listings(parts: Sequence[ListedPart]) -> ListGroupsResponse:
    """Return all groups, or the first error, because a client would take a partial list to be complete."""
    groups: list[ListedGroup] = []
    for part in parts:
        if isinstance(part, ErrorCode):
            return ListGroupsResponse(error_code=part)
        groups += part
    return ListGroupsResponse(groups=groups)
