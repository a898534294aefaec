"""Guards of the APIs that create, change and delete topics."""

from typing import Any, Final

from broker.api.admin.topics import split_ambiguous, topics_to_delete
from broker.api.guards.access import AccessControl
from broker.api.guards.common import error_message_for, map_response, require_on_each, topic
from broker.requests.registry import Handle
from broker.requests.responses import HandlerResult, RequestContext
from broker.security.authorizer import CLUSTER
from cluster.errors import ErrorCode
from cluster.ids import Uuid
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

# Creating.


def _create_error(item: CreatableTopic, code: ErrorCode) -> CreatableTopicResult:
    return CreatableTopicResult(name=item.name, error_code=code, error_message="Authorization failed.")


_check_each_topic: Final = require_on_each(
    AclOperation.CREATE, topic(), "topics", "topics", _create_error, pass_duplicates=True
)


def create_topics(
    access: AccessControl, handle: Handle, request: CreateTopicsRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Require CREATE on the cluster or on each topic."""
    if access.subject(context).may(AclOperation.CREATE, CLUSTER):
        return handle(request, context)
    return _check_each_topic(access, handle, request, context)


def hide_configs(
    access: AccessControl, handle: Handle, request: CreateTopicsRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Return a new topic's configs only to clients that may describe them."""

    def hide(response: CreateTopicsResponse) -> None:
        may = access.subject(context).may
        for item in response.topics:
            if not item.error_code and not may(AclOperation.DESCRIBE_CONFIGS, (AclResourceType.TOPIC, item.name)):
                item.topic_config_error_code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
                item.num_partitions = item.replication_factor = -1
                item.configs = ()

    return map_response(handle(request, context), hide, request, context.api_version)


# Changing.


def _add_partitions_error(item: CreatePartitionsTopic, code: ErrorCode) -> CreatePartitionsTopicResult:
    return CreatePartitionsTopicResult(name=item.name, error_code=code)


create_partitions: Final = require_on_each(
    AclOperation.ALTER, topic(), "topics", "results", _add_partitions_error, pass_duplicates=True
)


# Deleting.


def delete_topics(
    access: AccessControl, handle: Handle, request: DeleteTopicsRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Require DELETE on the cluster or on each topic.

    A client that may describe a topic but not delete it learns whether the topic exists. If deletion is disabled, or a
    topic is named twice or ambiguously, the handler rejects it without looking it up.
    """
    if not access.deletes_topics or access.subject(context).may(AclOperation.DELETE, CLUSTER):
        return handle(request, context)
    requested = topics_to_delete(request)
    unambiguous, _ = split_ambiguous(requested)
    denied = {each: denial for each in unambiguous if (denial := _error_for(access, context, *each)) is not None}
    request.topics = [DeleteTopicState(name=each[0], topic_id=each[1]) for each in requested if each not in denied]
    request.topic_names = []
    if not request.topics:
        return DeleteTopicsResponse(responses=list(denied.values()))

    def add(response: DeleteTopicsResponse) -> None:
        response.responses = [*response.responses, *denied.values()]

    return map_response(handle(request, context), add, request, context.api_version)


def _error_for(
    access: AccessControl, context: RequestContext, name: str | None, topic_id: Uuid
) -> DeletableTopicResult | None:
    """Return the error result for a topic that the client may not delete, or None if it may."""
    image = access.image
    if name is None:
        if topic_id not in image.topics:
            return None
        resource = AclResourceType.TOPIC, image.topics[topic_id].name
    else:
        resource = AclResourceType.TOPIC, name
    may_describe = access.subject(context).may(AclOperation.DESCRIBE, resource)
    code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
    if name is not None and may_describe and name not in image.topic_ids:
        code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    elif access.allows(context, AclOperation.DELETE, resource) and (may_describe or name is None):
        return None
    return DeletableTopicResult(
        name=resource[1] if name is not None or may_describe else None,
        topic_id=topic_id,
        error_code=code,
        error_message=error_message_for(code) if code is ErrorCode.TOPIC_AUTHORIZATION_FAILED else None,
    )
