"""Guards of the group APIs, for members and for admin clients."""

from typing import Any, Final

from broker.api.guards.forms import changed, on_each, top_level_error
from broker.api.guards.gate import Gate
from broker.api.operations import GROUP_OPERATIONS
from broker.requests.registry import Handle
from broker.requests.responses import Answer, RequestContext
from broker.security.authorizer import CLUSTER, Resource
from cluster.errors import ErrorCode
from cluster.metadata.image import MetadataImage
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.messages.consumer_groups import (
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
    ConsumerGroupHeartbeatRequest,
    DescribedConsumerGroup,
)
from cluster.wire.messages.groups import (
    DeletableGroupResult,
    DeleteGroupsRequest,
    DescribedGroup,
    DescribeGroupsRequest,
    DescribeGroupsResponse,
    JoinGroupRequest,
    JoinGroupResponse,
    ListGroupsRequest,
    ListGroupsResponse,
    SyncGroupRequest,
)

#: From these versions on, the protocol name is nullable in JoinGroup responses and required in SyncGroup requests.
_FIRST_JOIN_VERSION_WITHOUT_NAME: Final = 7
_FIRST_SYNC_VERSION_WITH_PROTOCOL: Final = 5


def group(_image: MetadataImage, name: str) -> Resource:
    """Select the group that an item of a request names."""
    return AclResourceType.GROUP, name


# Requests from members.


def joining(gate: Gate, handle: Handle, request: JoinGroupRequest, context: RequestContext) -> Answer[Any]:
    if gate.allows(context, AclOperation.READ, (AclResourceType.GROUP, request.group_id)):
        return handle(request, context)
    return JoinGroupResponse(
        error_code=ErrorCode.GROUP_AUTHORIZATION_FAILED,
        protocol_name=None if context.api_version >= _FIRST_JOIN_VERSION_WITHOUT_NAME else "",
    )


def syncing(gate: Gate, handle: Handle, request: SyncGroupRequest, context: RequestContext) -> Answer[Any]:
    """As in Kafka, an incomplete request is rejected as such before it is authorized."""
    complete = context.api_version < _FIRST_SYNC_VERSION_WITH_PROTOCOL or None not in (
        request.protocol_type,
        request.protocol_name,
    )
    if complete and not gate.allows(context, AclOperation.READ, (AclResourceType.GROUP, request.group_id)):
        return top_level_error(request, ErrorCode.GROUP_AUTHORIZATION_FAILED)
    return handle(request, context)


def subscribing(
    gate: Gate, handle: Handle, request: ConsumerGroupHeartbeatRequest, context: RequestContext
) -> Answer[Any]:
    """A member may subscribe only to topics that it may describe. Regex matches are filtered by the coordinator."""
    if gate.hidden(context, request.subscribed_topic_names or ()):
        return top_level_error(request, ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    return handle(request, context)


# Admin requests.


def _not_described(name: str, code: ErrorCode) -> DescribedGroup:
    return DescribedGroup(group_id=name, error_code=code)


described: Final = on_each(AclOperation.DESCRIBE, group, "groups", "groups", _not_described)


def _consumer_group_not_described(name: str, code: ErrorCode) -> DescribedConsumerGroup:
    return DescribedConsumerGroup(group_id=name, error_code=code)


consumer_groups_described: Final = on_each(
    AclOperation.DESCRIBE, group, "group_ids", "groups", _consumer_group_not_described
)


def with_operations(
    gate: Gate, handle: Handle, request: DescribeGroupsRequest | ConsumerGroupDescribeRequest, context: RequestContext
) -> Answer[Any]:
    """Add the client's authorized operations to each group, if it requested them."""
    answer = handle(request, context)
    if not request.include_authorized_operations:
        return answer

    def tell(response: DescribeGroupsResponse | ConsumerGroupDescribeResponse) -> None:
        subject = gate.subject(context)
        for described in response.groups:
            if not described.error_code:
                allowed = subject.operations((AclResourceType.GROUP, described.group_id))
                described.authorized_operations = allowed & GROUP_OPERATIONS

    return changed(answer, tell, request, context.api_version)


def with_known_topics(
    gate: Gate, handle: Handle, request: ConsumerGroupDescribeRequest, context: RequestContext
) -> Answer[Any]:
    """Describe a consumer group only if the client may describe every topic assigned to its members."""

    def hide(response: ConsumerGroupDescribeResponse) -> None:
        response.groups = [
            DescribedConsumerGroup(
                group_id=described.group_id,
                error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED,
                error_message="The group has described topic(s) that the client is not authorized to describe.",
            )
            if gate.hidden(context, _read(described))
            else described
            for described in response.groups
        ]

    return changed(handle(request, context), hide, request, context.api_version)


def _read(described: DescribedConsumerGroup) -> set[str]:
    return {
        partitions.topic_name
        for member in described.members
        for assignment in (member.assignment, member.target_assignment)
        for partitions in assignment.topic_partitions
    }


def listed(gate: Gate, handle: Handle, request: ListGroupsRequest, context: RequestContext) -> Answer[Any]:
    """Groups that the client may not describe are left out, unless it may describe the cluster."""
    answer = handle(request, context)
    if gate.subject(context).may(AclOperation.DESCRIBE, CLUSTER):
        return answer

    def leave_out(response: ListGroupsResponse) -> None:
        may = gate.subject(context).may
        response.groups = [
            item for item in response.groups if may(AclOperation.DESCRIBE, (AclResourceType.GROUP, item.group_id))
        ]

    return changed(answer, leave_out, request, context.api_version)


def _not_deleted(name: str, code: ErrorCode) -> DeletableGroupResult:
    return DeletableGroupResult(group_id=name, error_code=code)


def _once(gate: Gate, handle: Handle, request: DeleteGroupsRequest, context: RequestContext) -> Answer[Any]:
    """Remove duplicate group names, so that each group has one result."""
    request.groups_names = list(dict.fromkeys(request.groups_names))
    return handle(request, context)


deleted: Final = (_once, on_each(AclOperation.DELETE, group, "groups_names", "results", _not_deleted))
