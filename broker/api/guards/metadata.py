"""Guards of the metadata APIs. They hide the topics that a client may not describe."""

from bisect import bisect_left
from collections.abc import Coroutine, Iterable, Sequence
from typing import Any, Final

from broker.api.discovery.metadata import absent_name, requested_topic
from broker.api.guards.access import AccessControl
from broker.api.guards.common import in_steps, map_response, map_response_in_steps
from broker.api.operations import CLUSTER_OPERATIONS, OPERATIONS_NOT_REQUESTED, TOPIC_OPERATIONS
from broker.requests.registry import Handle
from broker.requests.responses import HandlerResult, RequestContext
from broker.requests.turns import as_future
from broker.security.authorizer import CLUSTER, Subject
from cluster.errors import ErrorCode
from cluster.metadata.image import MetadataImage
from cluster.metadata.topic_names import INTERNAL_TOPICS
from cluster.security.acls import AclOperation, AclResourceType
from cluster.tasks.steps import Budget, Steps, collect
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


def _visible_topics(names: Iterable[str], subject: Subject) -> Steps[list[str]]:
    """Return the topics that the client may describe."""
    return collect(name if subject.may(AclOperation.DESCRIBE, (_TOPIC, name)) else None for name in names)


def _cluster_operations(access: AccessControl, context: RequestContext) -> int:
    if not access.allows(context, AclOperation.DESCRIBE, CLUSTER):
        return 0
    return access.subject(context).operations(CLUSTER) & CLUSTER_OPERATIONS


# Metadata.


@in_steps
def topics(
    access: AccessControl, handle: Handle, request: MetadataRequest, context: RequestContext
) -> Steps[HandlerResult[Any]]:
    """Look up only topics that the client may describe, and auto-create only those that it may create."""
    version, checked = context.api_version, access.image
    denied: list[MetadataResponseTopic] = []
    if request.topics is None or (version < _FIRST_VERSION_WITH_NULL_TOPICS and not request.topics):
        names = yield from _visible_topics(checked.topic_ids, access.subject(context))
        if len(names) == len(checked.topic_ids):
            return _without_hidden_topics(access, checked, handle(request, context), request, context)
        request.topics = yield from collect(MetadataRequestTopic(name=name) for name in sorted(names))
        request.allow_auto_topic_creation = False
    else:
        allowed, budget = [], Budget()
        for item in request.topics:
            denial = _error_for(access, context, request, item)
            if denial is None:
                allowed.append(item)
            else:
                denied.append(denial)
            if budget.spend():
                yield
        request.topics = allowed
        if access.image.topic_ids is not checked.topic_ids:
            # A topic that was deleted during a pause has not been checked for creation. The client asks again.
            request.allow_auto_topic_creation = False
    if not request.topics and version < _FIRST_VERSION_WITH_NULL_TOPICS:
        # Use version 1, in which an empty list means no topics. The response is otherwise the same.
        version = _FIRST_VERSION_WITH_NULL_TOPICS
    result = handle(request, context._replace(api_version=version))
    if not denied and version == context.api_version:
        return result

    def add(response: MetadataResponse) -> Steps[None]:
        response.topics = [*response.topics, *(yield from collect(denied))]

    return map_response_in_steps(result, add, request, version)


def _without_hidden_topics(
    access: AccessControl,
    checked: MetadataImage,
    result: HandlerResult[Any],
    request: MetadataRequest,
    context: RequestContext,
) -> HandlerResult[Any]:
    """Filter a response for all topics if topics or ACLs have changed since the image that was `checked`."""

    def hide(response: MetadataResponse) -> Steps[None]:
        may = access.subject(context).may
        response.topics = yield from collect(
            topic if may(AclOperation.DESCRIBE, (_TOPIC, topic.name or "")) else None for topic in response.topics
        )

    async def when_ready(response: Coroutine[Any, Any, Any]) -> Any:
        return await as_future(_without_hidden_topics(access, checked, await response, request, context))

    if isinstance(result, Coroutine):
        return when_ready(result)
    if access.image.topic_ids is checked.topic_ids and access.image.acls is checked.acls:
        return result
    return map_response_in_steps(result, hide, request, context.api_version)


def _error_for(
    access: AccessControl, context: RequestContext, request: MetadataRequest, item: MetadataRequestTopic
) -> MetadataResponseTopic | None:
    """Return the error entry for a topic that the client may not describe or create, or None if it is allowed."""
    image = access.image
    requested_name, topic_id = requested_topic(item, context.api_version)
    if requested_name is None and topic_id not in image.topics:
        return None
    name = image.topics[topic_id].name if requested_name is None else requested_name
    code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
    if not access.allows(context, AclOperation.DESCRIBE, (_TOPIC, name)):
        shown = absent_name(context) if requested_name is None else requested_name
        return MetadataResponseTopic(name=shown, topic_id=topic_id, error_code=code)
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

    def add_operations(response: MetadataResponse) -> Steps[None]:
        if request.include_cluster_authorized_operations:
            response.cluster_authorized_operations = _cluster_operations(access, context)
        if request.include_topic_authorized_operations:
            yield from _add_topic_operations(access.subject(context), response.topics)

    return map_response_in_steps(result, add_operations, request, context.api_version)


def _add_topic_operations(
    subject: Subject, entry: Sequence[MetadataResponseTopic | DescribeTopicPartitionsResponseTopic]
) -> Steps[None]:
    budget = Budget()
    for item in entry:
        if budget.spend():
            yield
        if item.name is None or item.error_code in (ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.UNKNOWN_TOPIC_ID):
            item.topic_authorized_operations = OPERATIONS_NOT_REQUESTED
        else:
            item.topic_authorized_operations = subject.operations((_TOPIC, item.name)) & TOPIC_OPERATIONS


# DescribeTopicPartitions.


@in_steps
def partitions(
    access: AccessControl, handle: Handle, request: DescribeTopicPartitionsRequest, context: RequestContext
) -> Steps[HandlerResult[Any]]:
    """Filter the topics of a page. The cursor may point to a topic that the client may no longer describe."""
    subject, cursor = access.subject(context), request.cursor
    requested = set((yield from collect(item.name for item in request.topics)))
    if cursor is not None and (cursor.partition_index < 0 or (requested and cursor.topic_name not in requested)):
        # The handler rejects this cursor as invalid.
        return handle(request, context)
    denied: list[DescribeTopicPartitionsResponseTopic] = []
    if requested:
        hidden = yield from collect(
            None if access.allows(context, AclOperation.DESCRIBE, (_TOPIC, name)) else name
            for name in sorted(requested)
        )
        denied = yield from collect(
            DescribeTopicPartitionsResponseTopic(name=name, error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED)
            for name in hidden
        )
        names = sorted(requested.difference(hidden))
    else:
        names = sorted((yield from _visible_topics(access.image.topic_ids, subject)))
    if cursor is not None:
        names = names[bisect_left(names, cursor.topic_name) :]
        if names[:1] != [cursor.topic_name]:
            request.cursor = None
    if not names:
        return DescribeTopicPartitionsResponse(topics=denied)
    request.topics = yield from collect(TopicRequest(name=name) for name in names)

    def add_operations(response: DescribeTopicPartitionsResponse) -> Steps[None]:
        yield from _add_topic_operations(subject, response.topics)
        response.topics = [*response.topics, *denied]

    return map_response_in_steps(handle(request, context), add_operations, request, context.api_version)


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
