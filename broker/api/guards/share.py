"""Guards of the share group APIs. The topics of a share session are authorized by `ShareFetchApi`."""

from typing import Any, Final

from broker.api.guards.access import AccessControl
from broker.api.guards.common import (
    error_message_for,
    map_response,
    require,
    require_on_cluster,
    require_on_each,
    top_level_error,
    topic,
)
from broker.api.guards.groups import HIDDEN_TOPICS, group
from broker.api.share.state_responses import state_error
from broker.requests.registry import Handle
from broker.requests.responses import HandlerResult, RequestContext
from cluster.errors import ErrorCode
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.messages.share_fetch import ShareAcknowledgeRequest, ShareFetchRequest
from cluster.wire.messages.share_groups import (
    AlteredSharePartition,
    AlteredShareTopic,
    AlterShareOffsetsTopic,
    DeletedShareTopic,
    DeleteShareOffsetsTopic,
    DescribedShareGroup,
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsResponse,
    ShareGroupDescribeRequest,
    ShareGroupDescribeResponse,
    ShareOffsetsGroup,
    ShareOffsetsPartition,
    ShareOffsetsQuery,
    ShareOffsetsQueryTopic,
    ShareOffsetsTopic,
)
from cluster.wire.messages.share_state import NO_START_OFFSET

_TOPIC_DENIED: Final = ErrorCode.TOPIC_AUTHORIZATION_FAILED

state: Final = (require_on_cluster(AclOperation.CLUSTER_ACTION, state_error),)


def read_group(
    access: AccessControl, handle: Handle, request: ShareFetchRequest | ShareAcknowledgeRequest, context: RequestContext
) -> HandlerResult[Any]:
    """A request without a group id is left to the handler, which rejects it."""
    if request.group_id and not access.allows(context, AclOperation.READ, (AclResourceType.GROUP, request.group_id)):
        return top_level_error(request, ErrorCode.GROUP_AUTHORIZATION_FAILED)
    return handle(request, context)


def _hide_assigned_topics(
    access: AccessControl, handle: Handle, request: ShareGroupDescribeRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Describe a group only if the client may describe every topic assigned to its members."""

    def is_hidden(described: DescribedShareGroup) -> bool:
        names = {each.topic_name for member in described.members for each in member.assignment.topic_partitions}
        return bool(access.hidden_topics(context, names))

    def hide(response: ShareGroupDescribeResponse) -> None:
        response.groups = [
            DescribedShareGroup(group_id=each.group_id, error_code=_TOPIC_DENIED, error_message=HIDDEN_TOPICS)
            if is_hidden(each)
            else each
            for each in response.groups
        ]

    return map_response(handle(request, context), hide, request, context.api_version)


def _describe_error(name: str, code: ErrorCode) -> DescribedShareGroup:
    return DescribedShareGroup(group_id=name, error_code=code)


describe: Final = (
    require_on_each(AclOperation.DESCRIBE, group, "group_ids", "groups", _describe_error),
    _hide_assigned_topics,
)


def _hide_offsets(
    access: AccessControl, handle: Handle, request: DescribeShareGroupOffsetsRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Topics that the client may not describe get errors if it named them, and are left out otherwise."""

    denied: list[list[ShareOffsetsTopic]] = []
    for query in request.groups:
        hidden = access.hidden_topics(context, (each.topic_name for each in query.topics or ()))
        denied.append([_denied_offsets(each) for each in query.topics or () if each.topic_name in hidden])
        if query.topics is not None:
            query.topics = [each for each in query.topics if each.topic_name not in hidden]

    def hide(response: DescribeShareGroupOffsetsResponse) -> None:
        for described, errors in zip(response.groups, denied, strict=False):
            hidden = access.hidden_topics(context, (each.topic_name for each in described.topics))
            described.topics = [each for each in described.topics if each.topic_name not in hidden] + errors

    return map_response(handle(request, context), hide, request, context.api_version)


def _denied_offsets(query: ShareOffsetsQueryTopic) -> ShareOffsetsTopic:
    partitions = [
        ShareOffsetsPartition(
            partition_index=number,
            start_offset=NO_START_OFFSET,
            error_code=_TOPIC_DENIED,
            error_message=error_message_for(_TOPIC_DENIED),
        )
        for number in query.partitions
    ]
    return ShareOffsetsTopic(topic_name=query.topic_name, partitions=partitions)


def _offsets_error(query: ShareOffsetsQuery, code: ErrorCode) -> ShareOffsetsGroup:
    return ShareOffsetsGroup(group_id=query.group_id, error_code=code, error_message=error_message_for(code))


describe_offsets: Final = (
    require_on_each(
        AclOperation.DESCRIBE, lambda image, query: group(image, query.group_id), "groups", "groups", _offsets_error
    ),
    _hide_offsets,
)


def _alter_error(item: AlterShareOffsetsTopic, code: ErrorCode) -> AlteredShareTopic:
    partitions = [
        AlteredSharePartition(
            partition_index=each.partition_index, error_code=code, error_message=error_message_for(code)
        )
        for each in item.partitions
    ]
    return AlteredShareTopic(topic_name=item.topic_name, partitions=partitions)


alter_offsets: Final = (
    require(AclOperation.READ, AclResourceType.GROUP, "group_id"),
    require_on_each(AclOperation.READ, topic("topic_name"), "topics", "responses", _alter_error),
)


def _delete_error(item: DeleteShareOffsetsTopic, code: ErrorCode) -> DeletedShareTopic:
    return DeletedShareTopic(topic_name=item.topic_name, error_code=code, error_message=error_message_for(code))


delete_offsets: Final = (
    require(AclOperation.DELETE, AclResourceType.GROUP, "group_id"),
    require_on_each(AclOperation.READ, topic("topic_name"), "topics", "responses", _delete_error),
)
