"""Guards of the group APIs, for members and for admin clients."""

from typing import Any, Final

from broker.api.guards.access import AccessControl
from broker.api.guards.common import map_response, map_response_in_steps, require_on_each, top_level_error
from broker.api.operations import GROUP_OPERATIONS
from broker.requests.registry import Handle
from broker.requests.responses import HandlerResult, RequestContext
from broker.security.authorizer import CLUSTER, Resource
from cluster.errors import ErrorCode
from cluster.metadata.image import MetadataImage
from cluster.security.acls import AclOperation, AclResourceType
from cluster.tasks.steps import Steps, collect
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
_FIRST_JOIN_VERSION_WITH_NULL_PROTOCOL: Final = 7
_FIRST_SYNC_VERSION_WITH_PROTOCOL: Final = 5
HIDDEN_TOPICS: Final = "The group has described topic(s) that the client is not authorized to describe."


def group(_image: MetadataImage, name: str) -> Resource:
    """Select the group that an item of a request names."""
    return AclResourceType.GROUP, name


# Requests from members.


def join_group(
    access: AccessControl, handle: Handle, request: JoinGroupRequest, context: RequestContext
) -> HandlerResult[Any]:
    if access.allows(context, AclOperation.READ, (AclResourceType.GROUP, request.group_id)):
        return handle(request, context)
    return JoinGroupResponse(
        error_code=ErrorCode.GROUP_AUTHORIZATION_FAILED,
        protocol_name=None if context.api_version >= _FIRST_JOIN_VERSION_WITH_NULL_PROTOCOL else "",
    )


def sync_group(
    access: AccessControl, handle: Handle, request: SyncGroupRequest, context: RequestContext
) -> HandlerResult[Any]:
    """As in Kafka, a request that lacks its protocol type or name skips authorization: the handler rejects it."""
    complete = context.api_version < _FIRST_SYNC_VERSION_WITH_PROTOCOL or None not in (
        request.protocol_type,
        request.protocol_name,
    )
    if complete and not access.allows(context, AclOperation.READ, (AclResourceType.GROUP, request.group_id)):
        return top_level_error(request, ErrorCode.GROUP_AUTHORIZATION_FAILED)
    return handle(request, context)


def check_subscription(
    access: AccessControl, handle: Handle, request: ConsumerGroupHeartbeatRequest, context: RequestContext
) -> HandlerResult[Any]:
    """A member may subscribe only to topics that it may describe. Regex matches are filtered by the coordinator."""
    if access.hidden_topics(context, request.subscribed_topic_names or ()):
        return top_level_error(request, ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    return handle(request, context)


# Admin requests.


def _describe_error(name: str, code: ErrorCode) -> DescribedGroup:
    return DescribedGroup(group_id=name, error_code=code)


describe_groups: Final = require_on_each(AclOperation.DESCRIBE, group, "groups", "groups", _describe_error)


def _consumer_group_error(name: str, code: ErrorCode) -> DescribedConsumerGroup:
    return DescribedConsumerGroup(group_id=name, error_code=code)


describe_consumer_groups: Final = require_on_each(
    AclOperation.DESCRIBE, group, "group_ids", "groups", _consumer_group_error
)


def add_authorized_operations(
    access: AccessControl,
    handle: Handle,
    request: DescribeGroupsRequest | ConsumerGroupDescribeRequest,
    context: RequestContext,
) -> HandlerResult[Any]:
    """Add the client's authorized operations to each group, if it requested them."""
    result = handle(request, context)
    if not request.include_authorized_operations:
        return result

    def add_operations(response: DescribeGroupsResponse | ConsumerGroupDescribeResponse) -> None:
        subject = access.subject(context)
        for described in response.groups:
            if not described.error_code:
                allowed = subject.operations((AclResourceType.GROUP, described.group_id))
                described.authorized_operations = allowed & GROUP_OPERATIONS

    return map_response(result, add_operations, request, context.api_version)


def hide_topics(
    access: AccessControl, handle: Handle, request: ConsumerGroupDescribeRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Describe a consumer group only if the client may describe every topic assigned to its members."""

    def hide(response: ConsumerGroupDescribeResponse) -> None:
        response.groups = [
            DescribedConsumerGroup(
                group_id=described.group_id,
                error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED,
                error_message=HIDDEN_TOPICS,
            )
            if access.hidden_topics(context, _assigned_topics(described))
            else described
            for described in response.groups
        ]

    return map_response(handle(request, context), hide, request, context.api_version)


def _assigned_topics(described: DescribedConsumerGroup) -> set[str]:
    return {
        partitions.topic_name
        for member in described.members
        for assignment in (member.assignment, member.target_assignment)
        for partitions in assignment.topic_partitions
    }


def list_groups(
    access: AccessControl, handle: Handle, request: ListGroupsRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Groups that the client may not describe are left out, unless it may describe the cluster."""
    result = handle(request, context)
    if access.subject(context).may(AclOperation.DESCRIBE, CLUSTER):
        return result

    def remove_hidden(response: ListGroupsResponse) -> Steps[None]:
        may = access.subject(context).may
        response.groups = yield from collect(
            item if may(AclOperation.DESCRIBE, (AclResourceType.GROUP, item.group_id)) else None
            for item in response.groups
        )

    return map_response_in_steps(result, remove_hidden, request, context.api_version)


def _delete_error(name: str, code: ErrorCode) -> DeletableGroupResult:
    return DeletableGroupResult(group_id=name, error_code=code)


def _remove_duplicates(
    access: AccessControl, handle: Handle, request: DeleteGroupsRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Remove duplicate group names, so that each group has one result."""
    request.groups_names = list(dict.fromkeys(request.groups_names))
    return handle(request, context)


delete_groups: Final = (
    _remove_duplicates,
    require_on_each(AclOperation.DELETE, group, "groups_names", "results", _delete_error),
)
