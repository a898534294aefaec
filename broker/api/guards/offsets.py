"""Guards of the APIs for committed offsets."""

from collections.abc import Sequence
from typing import Any, Final, TypeVar

from broker.api.groups.committed_offsets import commit_error, single_group_response
from broker.api.guards.access import AccessControl
from broker.api.guards.common import map_response, require, require_on_each, require_on_each_topic, topic
from broker.requests.registry import Handle
from broker.requests.responses import HandlerResult, RequestContext
from cluster.errors import ErrorCode
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.messages.offsets import (
    OffsetCommitRequestTopic,
    OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
    OffsetDeleteRequestTopic,
    OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
    OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
)

_FIRST_FETCH_VERSION_WITH_GROUPS: Final = 8

TopicT = TypeVar("TopicT", OffsetFetchResponseTopic, OffsetFetchResponseTopics)


# Committing.


commit_group: Final = require(AclOperation.READ, AclResourceType.GROUP, "group_id", commit_error)


def _commit_error(item: OffsetCommitRequestTopic, code: ErrorCode) -> OffsetCommitResponseTopic:
    return OffsetCommitResponseTopic(
        name=item.name,
        topic_id=item.topic_id,
        partitions=[
            OffsetCommitResponsePartition(partition_index=partition.partition_index, error_code=code)
            for partition in item.partitions
        ],
    )


commit_topics: Final = require_on_each_topic(
    AclOperation.READ, topic(), "topics", "topics", _commit_error, first_version_by_id=10
)


# Fetching.


def _fetch_error(item: OffsetFetchRequestGroup, code: ErrorCode) -> OffsetFetchResponseGroup:
    return OffsetFetchResponseGroup(group_id=item.group_id, error_code=code)


_check_each_group: Final = require_on_each(
    AclOperation.DESCRIBE, lambda image, item: (AclResourceType.GROUP, item.group_id), "groups", "groups", _fetch_error
)


def fetch_group(
    access: AccessControl, handle: Handle, request: OffsetFetchRequest, context: RequestContext
) -> HandlerResult[Any]:
    if context.api_version >= _FIRST_FETCH_VERSION_WITH_GROUPS:
        return _check_each_group(access, handle, request, context)
    if access.allows(context, AclOperation.DESCRIBE, (AclResourceType.GROUP, request.group_id)):
        return handle(request, context)
    denied = OffsetFetchResponseGroup(group_id=request.group_id, error_code=ErrorCode.GROUP_AUTHORIZATION_FAILED)
    return single_group_response(request, [denied], context.api_version)


def fetch_topics(
    access: AccessControl, handle: Handle, request: OffsetFetchRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Replace the offsets of topics that the client may not describe with an error.

    If the client requested all offsets, omit those topics instead.
    """
    unfiltered_groups = {item.group_id for item in request.groups if item.topics is None}

    def hide(response: OffsetFetchResponse) -> None:
        response.topics = _filter_topics(access, context, response.topics, explicit=request.topics is not None)
        for entry in response.groups:
            entry.topics = _filter_topics(
                access, context, entry.topics, explicit=entry.group_id not in unfiltered_groups
            )

    return map_response(handle(request, context), hide, request, context.api_version)


def _filter_topics(
    access: AccessControl, context: RequestContext, topics: Sequence[TopicT], *, explicit: bool
) -> list[TopicT]:
    shown = []
    for item in topics:
        # An item without a name has an unknown topic id.
        if item.name and not access.allows(context, AclOperation.DESCRIBE, (AclResourceType.TOPIC, item.name)):
            if not explicit:
                continue
            item.partitions = [
                type(partition)(
                    partition_index=partition.partition_index,
                    committed_offset=-1,
                    error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED,
                )
                for partition in item.partitions
            ]
        shown.append(item)
    return shown


# Deleting.


def _delete_error(item: OffsetDeleteRequestTopic, code: ErrorCode) -> OffsetDeleteResponseTopic:
    return OffsetDeleteResponseTopic(
        name=item.name,
        partitions=[
            OffsetDeleteResponsePartition(partition_index=partition.partition_index, error_code=code)
            for partition in item.partitions
        ],
    )


delete_group: Final = require(AclOperation.DELETE, AclResourceType.GROUP, "group_id")
delete_topics: Final = require_on_each(
    AclOperation.READ, topic(), "topics", "topics", _delete_error, always_call_handler=True
)
