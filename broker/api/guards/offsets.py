"""Guards of the APIs for committed offsets."""

from collections.abc import Sequence
from typing import Any, Final, TypeVar

from broker.api.groups.committed_offsets import commit_refused, single_group_response
from broker.api.guards.forms import changed, on, on_each, topic, topic_or_id
from broker.api.guards.gate import Gate
from broker.requests.registry import Handle
from broker.requests.responses import Answer, RequestContext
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


committing: Final = on(AclOperation.READ, AclResourceType.GROUP, "group_id", commit_refused)


def _not_committed(item: OffsetCommitRequestTopic, code: ErrorCode) -> OffsetCommitResponseTopic:
    return OffsetCommitResponseTopic(
        name=item.name,
        topic_id=item.topic_id,
        partitions=[
            OffsetCommitResponsePartition(partition_index=partition.partition_index, error_code=code)
            for partition in item.partitions
        ],
    )


committed: Final = on_each(AclOperation.READ, topic_or_id(), "topics", "topics", _not_committed)


# Fetching.


def _not_fetched(item: OffsetFetchRequestGroup, code: ErrorCode) -> OffsetFetchResponseGroup:
    return OffsetFetchResponseGroup(group_id=item.group_id, error_code=code)


_fetched_groups: Final = on_each(
    AclOperation.DESCRIBE, lambda image, item: (AclResourceType.GROUP, item.group_id), "groups", "groups", _not_fetched
)


def fetching(gate: Gate, handle: Handle, request: OffsetFetchRequest, context: RequestContext) -> Answer[Any]:
    if context.api_version >= _FIRST_FETCH_VERSION_WITH_GROUPS:
        return _fetched_groups(gate, handle, request, context)
    if gate.allows(context, AclOperation.DESCRIBE, (AclResourceType.GROUP, request.group_id)):
        return handle(request, context)
    refused = OffsetFetchResponseGroup(group_id=request.group_id, error_code=ErrorCode.GROUP_AUTHORIZATION_FAILED)
    return single_group_response(request, [refused], context.api_version)


def fetched(gate: Gate, handle: Handle, request: OffsetFetchRequest, context: RequestContext) -> Answer[Any]:
    """Replace the offsets of topics that the client may not describe with an error.

    If the client requested all offsets, omit those topics instead.
    """
    for_all = {item.group_id for item in request.groups if item.topics is None}

    def hide(response: OffsetFetchResponse) -> None:
        response.topics = _shown(gate, context, response.topics, named=request.topics is not None)
        for answered in response.groups:
            answered.topics = _shown(gate, context, answered.topics, named=answered.group_id not in for_all)

    return changed(handle(request, context), hide, request, context.api_version)


def _shown(gate: Gate, context: RequestContext, topics: Sequence[TopicT], *, named: bool) -> list[TopicT]:
    shown = []
    for item in topics:
        # An item without a name has an unknown topic id.
        if item.name and not gate.allows(context, AclOperation.DESCRIBE, (AclResourceType.TOPIC, item.name)):
            if not named:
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


def _not_deleted(item: OffsetDeleteRequestTopic, code: ErrorCode) -> OffsetDeleteResponseTopic:
    return OffsetDeleteResponseTopic(
        name=item.name,
        partitions=[
            OffsetDeleteResponsePartition(partition_index=partition.partition_index, error_code=code)
            for partition in item.partitions
        ],
    )


deleting: Final = on(AclOperation.DELETE, AclResourceType.GROUP, "group_id")
deleted: Final = on_each(AclOperation.READ, topic(), "topics", "topics", _not_deleted, ask_for_none=True)
