"""ShareGroupHeartbeat (76), ShareGroupDescribe (77), and the deletion of share groups. Version 1 (KIP-932).

Differs from Kafka: a heartbeat that subscribes to new partitions waits until the share coordinator has initialized
them. The member then gets them at once, and not a heartbeat interval later.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from broker.api.groups.group_description import describe_each
from broker.api.groups.protocols import GroupProtocols
from broker.api.operations import GROUP_OPERATIONS
from broker.api.pending_response import caller_of
from broker.api.share.state_sync import ShareStateSync
from broker.coordinator.effects import Waiter
from broker.coordinator.groups.coordinator import GroupCoordinator
from broker.coordinator.groups.group import SHARE
from broker.coordinator.groups.member_epochs import JOIN_EPOCH, LEAVE_EPOCH
from broker.coordinator.groups.share.requests import HeartbeatResult
from broker.metadata.cluster_view import Images
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.seams import Spawner
from cluster.wire.messages.share_groups import (
    SHARE_GROUP_DESCRIBE,
    SHARE_GROUP_HEARTBEAT,
    DescribedShareGroup,
    ShareGroupDescribeRequest,
    ShareGroupDescribeResponse,
    ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse,
)

#: The maximum encoded size of a name that becomes part of a record.
NAME_BYTES_MAX: Final = 8192


class ShareGroupsApi:
    def __init__(self, *, groups: GroupCoordinator, sync: ShareStateSync, images: Images, spawner: Spawner) -> None:
        self._groups = groups
        self._sync = sync
        self._protocols = GroupProtocols(images)
        self._spawner = spawner

    @serves(SHARE_GROUP_HEARTBEAT, "1")
    async def heartbeat(
        self, request: ShareGroupHeartbeatRequest, context: RequestContext
    ) -> ShareGroupHeartbeatResponse:
        if not self._protocols.is_enabled(SHARE):
            return ShareGroupHeartbeatResponse(error_code=ErrorCode.UNSUPPORTED_VERSION)
        try:
            _check_heartbeat(request)
            response, is_unsettled, needs_comparison = await self._submit_heartbeat(request, context)
        except KafkaError as error:
            return ShareGroupHeartbeatResponse(error_code=error.code, error_message=error.message or None)
        if needs_comparison:
            self._sync.compare_soon(request.group_id)
        if is_unsettled:
            # If this fails, the first response is still valid, and the next heartbeat tries again.
            with suppress(KafkaError):
                await self._sync.settle(request.group_id)
                response = (await self._submit_heartbeat(request, context)).response
        return response

    async def _submit_heartbeat(self, request: ShareGroupHeartbeatRequest, context: RequestContext) -> HeartbeatResult:
        caller = caller_of(context)
        result: HeartbeatResult = await self._sync.submit(
            request.group_id, lambda shard, now, waiter: shard.share.heartbeat(now, caller, request, waiter)
        )
        return result

    @serves(SHARE_GROUP_DESCRIBE, "1")
    def describe(
        self, request: ShareGroupDescribeRequest, context: RequestContext
    ) -> HandlerResult[ShareGroupDescribeResponse]:
        def assemble(groups: Sequence[DescribedShareGroup]) -> ShareGroupDescribeResponse:
            for group in groups:
                if request.include_authorized_operations and not group.error_code:
                    group.authorized_operations = GROUP_OPERATIONS
            return ShareGroupDescribeResponse(groups=groups)

        return describe_each(request.group_ids, self._describe, _describe_error, assemble)

    def _describe(self, group_id: str, waiter: Waiter) -> None:
        if not self._protocols.is_enabled(SHARE):
            waiter.fail(ErrorCode.UNSUPPORTED_VERSION)
        elif group_id:
            self._groups.query(group_id, lambda shard: shard.share.describe(group_id, waiter), waiter)
        else:
            waiter.fail(ErrorCode.INVALID_GROUP_ID)

    def delete_group(self, group_id: str, waiter: Waiter) -> None:
        """Delete a share group's state in the share coordinator, and then the group, for DeleteGroups."""
        self._spawner.spawn(self._delete_group(group_id, waiter), "deletion of a share group")

    async def _delete_group(self, group_id: str, waiter: Waiter) -> None:
        try:
            await self._sync.delete_topics(group_id, None)
        except KafkaError as error:
            waiter.fail(error.code)
        else:
            self._groups.submit(group_id, lambda shard, now: shard.delete_group(group_id, waiter), waiter)


def _check_heartbeat(request: ShareGroupHeartbeatRequest) -> None:
    """Validate the fields of a request. Raises INVALID_REQUEST."""
    if not request.member_id.strip():
        problem = "MemberId can't be empty."
    elif not request.group_id.strip():
        problem = "GroupId can't be empty."
    elif request.rack_id is not None and not request.rack_id.strip():
        problem = "RackId can't be empty."
    elif any(
        len(name.encode()) > NAME_BYTES_MAX for name in (request.group_id, request.member_id, request.rack_id or "")
    ):
        problem = f"Ids must not be longer than {NAME_BYTES_MAX} bytes."
    elif request.member_epoch == JOIN_EPOCH and not request.subscribed_topic_names:
        problem = "SubscribedTopicNames must be set in first request."
    elif request.member_epoch < LEAVE_EPOCH:
        problem = "MemberEpoch is invalid."
    else:
        return
    raise KafkaError(ErrorCode.INVALID_REQUEST, problem)


def _describe_error(group_id: str, code: ErrorCode) -> DescribedShareGroup:
    message = f"Share group {group_id} not found." if code is ErrorCode.GROUP_ID_NOT_FOUND else None
    return DescribedShareGroup(group_id=group_id, error_code=code, error_message=message)
