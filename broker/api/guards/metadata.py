"""Guards of the metadata APIs. They hide the topics that a client may not describe."""

from collections.abc import Coroutine, Sequence
from typing import Any, Final

from broker.api.discovery.metadata import FIRST_VERSION_BY_ID
from broker.api.guards.forms import changed
from broker.api.guards.gate import Gate
from broker.api.operations import CLUSTER_OPERATIONS, NOT_ASKED, TOPIC_OPERATIONS
from broker.requests.registry import Handle
from broker.requests.responses import Answer, RequestContext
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
_FIRST_VERSION_WITH_NONE: Final = 1


def _visible(gate: Gate, subject: Subject) -> list[str]:
    """Return the topics that the client may describe."""
    return [name for name in gate.image.topic_ids if subject.may(AclOperation.DESCRIBE, (_TOPIC, name))]


def _cluster_operations(gate: Gate, context: RequestContext) -> int:
    if not gate.allows(context, AclOperation.DESCRIBE, CLUSTER):
        return 0
    return gate.subject(context).operations(CLUSTER) & CLUSTER_OPERATIONS


# Metadata.


def topics(gate: Gate, handle: Handle, request: MetadataRequest, context: RequestContext) -> Answer[Any]:
    """Look up only topics that the client may describe, and auto-create only those that it may create."""
    version = context.api_version
    refused: list[MetadataResponseTopic] = []
    if request.topics is None or (version < _FIRST_VERSION_WITH_NONE and not request.topics):
        names = _visible(gate, gate.subject(context))
        if len(names) == len(gate.image.topic_ids):
            answer = handle(request, context)
            return _without_hidden_topics(gate, answer, request, context) if isinstance(answer, Coroutine) else answer
        request.topics = [MetadataRequestTopic(name=name) for name in sorted(names)]
        request.allow_auto_topic_creation = False
    else:
        allowed = []
        for item in request.topics:
            refusal = _refusal(gate, context, request, item)
            if refusal is None:
                allowed.append(item)
            else:
                refused.append(refusal)
        request.topics = allowed
    if not request.topics and version < _FIRST_VERSION_WITH_NONE:
        # Use version 1, in which an empty list means no topics. The response is otherwise the same.
        version = _FIRST_VERSION_WITH_NONE
    answer = handle(request, context._replace(api_version=version))
    if not refused and version == context.api_version:
        return answer

    def add(response: MetadataResponse) -> None:
        response.topics = [*response.topics, *refused]

    return changed(answer, add, request, version)


async def _without_hidden_topics(
    gate: Gate, answer: Coroutine[Any, Any, Any], request: MetadataRequest, context: RequestContext
) -> Any:
    """Filter a delayed response for all topics, which may include hidden topics that were created meanwhile."""
    response = await answer
    visible = set(_visible(gate, gate.subject(context)))
    if len(visible) == len(gate.image.topic_ids):
        return response

    def hide(response: MetadataResponse) -> None:
        response.topics = [topic for topic in response.topics if topic.name in visible]

    return changed(response, hide, request, context.api_version)


def _refusal(
    gate: Gate, context: RequestContext, request: MetadataRequest, item: MetadataRequestTopic
) -> MetadataResponseTopic | None:
    """Return the error entry for a topic that the client may not describe or create, or None if it is allowed."""
    image, name = gate.image, item.name
    if name is None:
        if context.api_version < FIRST_VERSION_BY_ID or item.topic_id not in image.topics:
            return None
        name = image.topics[item.topic_id].name
    code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
    if not gate.allows(context, AclOperation.DESCRIBE, (_TOPIC, name)):
        return MetadataResponseTopic(name=item.name, topic_id=item.topic_id, error_code=code)
    if (
        gate.creates_topics
        and request.allow_auto_topic_creation
        and name not in image.topic_ids
        and not gate.subject(context).may(AclOperation.CREATE, CLUSTER)
        and not gate.allows(context, AclOperation.CREATE, (_TOPIC, name))
    ):
        return MetadataResponseTopic(name=name, is_internal=name in INTERNAL_TOPICS, error_code=code)
    return None


def with_operations(gate: Gate, handle: Handle, request: MetadataRequest, context: RequestContext) -> Answer[Any]:
    """Add the client's authorized operations, if it requested them."""
    answer = handle(request, context)
    if not (request.include_topic_authorized_operations or request.include_cluster_authorized_operations):
        return answer

    def add_operations(response: MetadataResponse) -> None:
        if request.include_cluster_authorized_operations:
            response.cluster_authorized_operations = _cluster_operations(gate, context)
        if request.include_topic_authorized_operations:
            _add_topic_operations(gate.subject(context), response.topics)

    return changed(answer, add_operations, request, context.api_version)


def _add_topic_operations(
    subject: Subject, answered: Sequence[MetadataResponseTopic | DescribeTopicPartitionsResponseTopic]
) -> None:
    for item in answered:
        if item.name is None or item.error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED:
            item.topic_authorized_operations = NOT_ASKED
        else:
            item.topic_authorized_operations = subject.operations((_TOPIC, item.name)) & TOPIC_OPERATIONS


# DescribeTopicPartitions.


def partitions(
    gate: Gate, handle: Handle, request: DescribeTopicPartitionsRequest, context: RequestContext
) -> Answer[Any]:
    """Filter the topics of a page. The cursor may point to a topic that the client may no longer describe."""
    subject, cursor = gate.subject(context), request.cursor
    named = {item.name for item in request.topics}
    if cursor is not None and (cursor.partition_index < 0 or (named and cursor.topic_name not in named)):
        # The handler rejects this cursor as invalid.
        return handle(request, context)
    refused: list[DescribeTopicPartitionsResponseTopic] = []
    if named:
        hidden = gate.hidden(context, named)
        refused = [
            DescribeTopicPartitionsResponseTopic(name=name, error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED)
            for name in sorted(hidden)
        ]
        names = sorted(named - hidden)
    else:
        names = sorted(_visible(gate, subject))
    if cursor is not None:
        names = [name for name in names if name >= cursor.topic_name]
        if names[:1] != [cursor.topic_name]:
            request.cursor = None
    if not names:
        return DescribeTopicPartitionsResponse(topics=refused)
    request.topics = [TopicRequest(name=name) for name in names]

    def add_operations(response: DescribeTopicPartitionsResponse) -> None:
        _add_topic_operations(subject, response.topics)
        response.topics = [*response.topics, *refused]

    return changed(handle(request, context), add_operations, request, context.api_version)


# DescribeCluster.


def cluster(gate: Gate, handle: Handle, request: DescribeClusterRequest, context: RequestContext) -> Answer[Any]:
    """Any client may list the brokers."""
    answer = handle(request, context)
    if not request.include_cluster_authorized_operations:
        return answer

    def add_operations(response: DescribeClusterResponse) -> None:
        if not response.error_code:
            response.cluster_authorized_operations = _cluster_operations(gate, context)

    return changed(answer, add_operations, request, context.api_version)
