"""Guards of the metadata APIs. They hide the topics that a client may not describe."""

from collections.abc import Coroutine, Sequence
from typing import Any, Final

from broker.api.discovery.metadata import FIRST_VERSION_BY_ID
from broker.api.guards.access import AccessControl
from broker.api.guards.common import map_response
from broker.api.operations import CLUSTER_OPERATIONS, OPERATIONS_NOT_REQUESTED, TOPIC_OPERATIONS
from broker.requests.registry import Handle
from broker.requests.responses import HandlerResult, RequestContext
from broker.security.authorizer import CLUSTER, Subject
from cluster.errors import ErrorCode
from cluster.security.acls import AclOperation, AclResourceType
from cluster.topic_names import INTERNAL_TOPICS
from cluster.wire.messages.cluster_admin import DescribeClusterRequest, DescribeClusterResponse
from cluster.wire.messages.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
    MetadataResponseTopic,
)
from cluster.wire.messages.topic_partitions import (
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse,
    DescribeTopicPartitionsResponseTopic,
    TopicRequest,
)

_TOPIC: Final = AclResourceType.TOPIC
#: Before this version of Metadata, an empty topic list meant all topics.
_FIRST_VERSION_WITH_NULL_TOPICS: Final = 1


def _visible_topics(access: AccessControl, subject: Subject) -> list[str]:
    """Return the topics that the client may describe."""
    return [name for name in access.image.topic_ids if subject.may(AclOperation.DESCRIBE, (_TOPIC, name))]


def _cluster_operations(access: AccessControl, context: RequestContext) -> int:
    if not access.allows(context, AclOperation.DESCRIBE, CLUSTER):
        return 0
    return access.subject(context).operations(CLUSTER) & CLUSTER_OPERATIONS


# Metadata.


def topics(
    access: AccessControl, handle: Handle, request: MetadataRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Look up only topics that the client may describe, and auto-create only those that it may create."""
    version = context.api_version
    denied: list[MetadataResponseTopic] = []
    if request.topics is None or (version < _FIRST_VERSION_WITH_NULL_TOPICS and not request.topics):
        names = _visible_topics(access, access.subject(context))
        if len(names) == len(access.image.topic_ids):
            result = handle(request, context)
            return _without_hidden_topics(access, result, request, context) if isinstance(result, Coroutine) else result
        request.topics = [MetadataRequestTopic(name=name) for name in sorted(names)]
        request.allow_auto_topic_creation = False
    else:
        allowed = []
        for item in request.topics:
            denial = _error_for(access, context, request, item)
            if denial is None:
                allowed.append(item)
            else:
                denied.append(denial)
        request.topics = allowed
    if not request.topics and version < _FIRST_VERSION_WITH_NULL_TOPICS:
        # Use version 1, in which an empty list means no topics. The response is otherwise the same.
        version = _FIRST_VERSION_WITH_NULL_TOPICS
    result = handle(request, context._replace(api_version=version))
    if not denied and version == context.api_version:
        return result

    def add(response: MetadataResponse) -> None:
        response.topics = [*response.topics, *denied]

    return map_response(result, add, request, version)


async def _without_hidden_topics(
    access: AccessControl, result: Coroutine[Any, Any, Any], request: MetadataRequest, context: RequestContext
) -> Any:
    """Filter a delayed response for all topics, which may include hidden topics that were created meanwhile."""
    response = await result
    visible = set(_visible_topics(access, access.subject(context)))
    if len(visible) == len(access.image.topic_ids):
        return response

    def hide(response: MetadataResponse) -> None:
        response.topics = [topic for topic in response.topics if topic.name in visible]

    return map_response(response, hide, request, context.api_version)


def _error_for(
    access: AccessControl, context: RequestContext, request: MetadataRequest, item: MetadataRequestTopic
) -> MetadataResponseTopic | None:
    """Return the error entry for a topic that the client may not describe or create, or None if it is allowed."""
    image, name = access.image, item.name
    if name is None:
        if context.api_version < FIRST_VERSION_BY_ID or item.topic_id not in image.topics:
            return None
        name = image.topics[item.topic_id].name
    code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
    if not access.allows(context, AclOperation.DESCRIBE, (_TOPIC, name)):
        return MetadataResponseTopic(name=item.name, topic_id=item.topic_id, error_code=code)
    if (
        access.creates_topics
        and request.allow_auto_topic_creation
        and name not in image.topic_ids
        and not access.subject(context).may(AclOperation.CREATE, CLUSTER)
        and not access.allows(context, AclOperation.CREATE, (_TOPIC, name))
    ):
        return MetadataResponseTopic(name=name, is_internal=name in INTERNAL_TOPICS, error_code=code)
    return None


def add_authorized_operations(
    access: AccessControl, handle: Handle, request: MetadataRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Add the client's authorized operations, if it requested them."""
    result = handle(request, context)
    if not (request.include_topic_authorized_operations or request.include_cluster_authorized_operations):
        return result

    def add_operations(response: MetadataResponse) -> None:
        if request.include_cluster_authorized_operations:
            response.cluster_authorized_operations = _cluster_operations(access, context)
        if request.include_topic_authorized_operations:
            _add_topic_operations(access.subject(context), response.topics)

    return map_response(result, add_operations, request, context.api_version)


def _add_topic_operations(
    subject: Subject, entry: Sequence[MetadataResponseTopic | DescribeTopicPartitionsResponseTopic]
) -> None:
    for item in entry:
        if item.name is None or item.error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED:
            item.topic_authorized_operations = OPERATIONS_NOT_REQUESTED
        else:
            item.topic_authorized_operations = subject.operations((_TOPIC, item.name)) & TOPIC_OPERATIONS


# DescribeTopicPartitions.


def partitions(
    access: AccessControl, handle: Handle, request: DescribeTopicPartitionsRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Filter the topics of a page. The cursor may point to a topic that the client may no longer describe."""
    subject, cursor = access.subject(context), request.cursor
    requested = {item.name for item in request.topics}
    if cursor is not None and (cursor.partition_index < 0 or (requested and cursor.topic_name not in requested)):
        # The handler rejects this cursor as invalid.
        return handle(request, context)
    denied: list[DescribeTopicPartitionsResponseTopic] = []
    if requested:
        hidden = access.hidden_topics(context, requested)
        denied = [
            DescribeTopicPartitionsResponseTopic(name=name, error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED)
            for name in sorted(hidden)
        ]
        names = sorted(requested - hidden)
    else:
        names = sorted(_visible_topics(access, subject))
    if cursor is not None:
        names = [name for name in names if name >= cursor.topic_name]
        if names[:1] != [cursor.topic_name]:
            request.cursor = None
    if not names:
        return DescribeTopicPartitionsResponse(topics=denied)
    request.topics = [TopicRequest(name=name) for name in names]

    def add_operations(response: DescribeTopicPartitionsResponse) -> None:
        _add_topic_operations(subject, response.topics)
        response.topics = [*response.topics, *denied]

    return map_response(handle(request, context), add_operations, request, context.api_version)


# DescribeCluster.


def cluster(
    access: AccessControl, handle: Handle, request: DescribeClusterRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Any client may list the brokers."""
    result = handle(request, context)
    if not request.include_cluster_authorized_operations:
        return result

    def add_operations(response: DescribeClusterResponse) -> None:
        if not response.error_code:
            response.cluster_authorized_operations = _cluster_operations(access, context)

    return map_response(result, add_operations, request, context.api_version)
