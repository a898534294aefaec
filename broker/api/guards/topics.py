"""Guards of the APIs that create, change and delete topics."""

from collections import Counter
from typing import Any, Final

from broker.api.guards.forms import changed, error_message_for, on_each, topic
from broker.api.guards.gate import Gate
from broker.requests.registry import Handle
from broker.requests.responses import Answer, RequestContext
from broker.security.authorizer import CLUSTER
from cluster.errors import ErrorCode
from cluster.ids import ZERO_UUID, Uuid
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.messages.topics import (
    CreatableTopic,
    CreatableTopicResult,
    CreatePartitionsTopic,
    CreatePartitionsTopicResult,
    CreateTopicsRequest,
    CreateTopicsResponse,
    DeletableTopicResult,
    DeleteTopicsRequest,
    DeleteTopicsResponse,
    DeleteTopicState,
)

_FIRST_DELETE_VERSION_BY_ID: Final = 6


# Creating.


def _not_created(item: CreatableTopic, code: ErrorCode) -> CreatableTopicResult:
    return CreatableTopicResult(name=item.name, error_code=code, error_message="Authorization failed.")


_each_created: Final = on_each(AclOperation.CREATE, topic(), "topics", "topics", _not_created, repeated_pass=True)


def created(gate: Gate, handle: Handle, request: CreateTopicsRequest, context: RequestContext) -> Answer[Any]:
    """Require CREATE on the cluster or on each topic."""
    if gate.subject(context).may(AclOperation.CREATE, CLUSTER):
        return handle(request, context)
    return _each_created(gate, handle, request, context)


def with_known_configs(
    gate: Gate, handle: Handle, request: CreateTopicsRequest, context: RequestContext
) -> Answer[Any]:
    """Return a new topic's configs only to clients that may describe them."""

    def hide(response: CreateTopicsResponse) -> None:
        may = gate.subject(context).may
        for item in response.topics:
            if not item.error_code and not may(AclOperation.DESCRIBE_CONFIGS, (AclResourceType.TOPIC, item.name)):
                item.topic_config_error_code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
                item.num_partitions = item.replication_factor = -1
                item.configs = ()

    return changed(handle(request, context), hide, request, context.api_version)


# Changing.


def _not_extended(item: CreatePartitionsTopic, code: ErrorCode) -> CreatePartitionsTopicResult:
    return CreatePartitionsTopicResult(name=item.name, error_code=code)


extended: Final = on_each(AclOperation.ALTER, topic(), "topics", "results", _not_extended, repeated_pass=True)


# Deleting.


def deleted(gate: Gate, handle: Handle, request: DeleteTopicsRequest, context: RequestContext) -> Answer[Any]:
    """Require DELETE on the cluster or on each topic.

    A client that may describe a topic but not delete it learns whether the topic exists. If deletion is disabled, or a
    topic is named twice or ambiguously, the handler rejects it without looking it up.
    """
    if not gate.deletes_topics or gate.subject(context).may(AclOperation.DELETE, CLUSTER):
        return handle(request, context)
    by_id = context.api_version >= _FIRST_DELETE_VERSION_BY_ID
    asked = request.topics if by_id else [DeleteTopicState(name=name) for name in request.topic_names]
    mentions = Counter((item.name, item.topic_id) for item in asked)
    allowed, refused = [], []
    for item in asked:
        is_clear = mentions[item.name, item.topic_id] == 1 and (item.name is None) != (item.topic_id == ZERO_UUID)
        refusal = _refusal(gate, context, item.name, item.topic_id) if is_clear else None
        if refusal is None:
            allowed.append(item)
        else:
            refused.append(refusal)
    if not allowed:
        return DeleteTopicsResponse(responses=refused)
    request.topics = allowed
    request.topic_names = [] if by_id else [item.name or "" for item in allowed]

    def add(response: DeleteTopicsResponse) -> None:
        response.responses = [*response.responses, *refused]

    return changed(handle(request, context), add, request, context.api_version)


def _refusal(gate: Gate, context: RequestContext, name: str | None, topic_id: Uuid) -> DeletableTopicResult | None:
    """Return the error result for a topic that the client may not delete, or None if it may."""
    image = gate.image
    if name is None:
        if topic_id not in image.topics:
            return None
        wanted = AclResourceType.TOPIC, image.topics[topic_id].name
    else:
        wanted = AclResourceType.TOPIC, name
    may_describe = gate.subject(context).may(AclOperation.DESCRIBE, wanted)
    code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
    if name is not None and may_describe and name not in image.topic_ids:
        code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    elif gate.allows(context, AclOperation.DELETE, wanted) and (may_describe or name is None):
        return None
    return DeletableTopicResult(
        name=wanted[1] if name is not None or may_describe else None,
        topic_id=topic_id,
        error_code=code,
        error_message=error_message_for(code) if code is ErrorCode.TOPIC_AUTHORIZATION_FAILED else None,
    )
