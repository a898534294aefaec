"""Guards for Streams groups: a client needs Describe on every topic of a topology that it sends or reads."""

from typing import Any, Final

from broker.api.guards.access import AccessControl
from broker.api.guards.common import map_response, require_on_each
from broker.api.guards.groups import group
from broker.coordinator.groups.streams.topology import topics_of
from broker.requests.registry import Handle
from broker.requests.responses import HandlerResult, RequestContext
from cluster.errors import ErrorCode
from cluster.security.acls import AclOperation
from cluster.wire.messages.streams_groups import (
    DescribedStreamsGroup,
    StreamsGroupDescribeRequest,
    StreamsGroupDescribeResponse,
    StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
)


def check_topology(
    access: AccessControl, handle: Handle, request: StreamsGroupHeartbeatRequest, context: RequestContext
) -> HandlerResult[Any]:
    if request.topology is not None and access.hidden_topics(context, topics_of(request.topology.subtopologies)):
        return StreamsGroupHeartbeatResponse(error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    return handle(request, context)


def _describe_error(name: str, code: ErrorCode) -> DescribedStreamsGroup:
    return DescribedStreamsGroup(group_id=name, error_code=code)


describe_groups: Final = require_on_each(AclOperation.DESCRIBE, group, "group_ids", "groups", _describe_error)


def hide_topics(
    access: AccessControl, handle: Handle, request: StreamsGroupDescribeRequest, context: RequestContext
) -> HandlerResult[Any]:
    def hide(response: StreamsGroupDescribeResponse) -> None:
        response.groups = [
            DescribedStreamsGroup(
                group_id=each.group_id,
                error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED,
                error_message="The described group uses topics that the client is not authorized to describe.",
            )
            if each.topology and access.hidden_topics(context, topics_of(each.topology.subtopologies or ()))
            else each
            for each in response.groups
        ]

    return map_response(handle(request, context), hide, request, context.api_version)
