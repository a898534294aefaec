"""Guards of the APIs that write, read and locate records."""

from typing import Any, Final

from broker.api.guards.access import AccessControl
from broker.api.guards.common import (
    error_message_for,
    guarded,
    require_on_each,
    require_on_each_topic,
    top_level_error,
    topic,
)
from broker.requests.registry import Handle
from broker.requests.responses import CloseConnection, HandlerResult, RequestContext
from broker.security.authorizer import CLUSTER, Resource, Subject
from cluster.errors import ErrorCode
from cluster.ids import Uuid
from cluster.metadata.image import MetadataImage
from cluster.metadata.topic_names import is_legal_name
from cluster.records.batch import FLAGS_AT, TRANSACTIONAL_BIT
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.codec import records_view
from cluster.wire.messages.backup import RestoreBatchesRequest, RestoreRemoteLogRequest
from cluster.wire.messages.fetch import FetchableTopicResponse, FetchRequest, FetchResponse, FetchTopic, PartitionData
from cluster.wire.messages.list_offsets import (
    EpochEndOffset,
    ListOffsetsPartitionResponse,
    ListOffsetsTopic,
    ListOffsetsTopicResponse,
    OffsetForLeaderEpochRequest,
    OffsetForLeaderTopic,
    OffsetForLeaderTopicResult,
)
from cluster.wire.messages.produce import (
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
    TopicProduceResponse,
)
from cluster.wire.messages.topics import DeleteRecordsPartitionResult, DeleteRecordsTopic, DeleteRecordsTopicResult
from cluster.wire.messages.transactions import (
    DescribeProducersPartitionResponse,
    DescribeProducersTopic,
    DescribeProducersTopicResponse,
)
from cluster.wire.schema import Records


def _authorize_and_cache(
    access: AccessControl, subject: Subject, operation: AclOperation, topics: set[str | Uuid], topic: str | Uuid
) -> bool:
    """Return whether `operation` is allowed on a topic that is not in the cache `topics`, and cache it if so."""
    found = topic if isinstance(topic, str) else access.image.topics.get(topic)
    if found is None:
        return False
    name = found if isinstance(found, str) else found.name
    if not subject.may(operation, (AclResourceType.TOPIC, name)):
        return False
    if is_legal_name(name):
        subject.cache_topic(topics, topic)
    return True


# Produce.


def produce(
    access: AccessControl, handle: Handle, request: ProduceRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Authorize Produce, with a fast path for non-transactional writes to permitted topics.

    The handler rejects transactional batches in a request without a transactional id.
    """
    if request.transactional_id is None and request.acks:
        subject = access.subjects.get((context.principal, context.host)) or access.subject(context)
        writable = subject.writable
        for item in request.topic_data:
            topic = item.name or item.topic_id
            if topic not in writable and not _authorize_and_cache(access, subject, AclOperation.WRITE, writable, topic):
                break
        else:
            return handle(request, context)
    return _produce_slow_path(access, handle, request, context)


def _produce_slow_path(
    access: AccessControl, handle: Handle, request: ProduceRequest, context: RequestContext
) -> HandlerResult[Any]:
    return guarded(access, (_close_if_acks_zero, _check_transactional_id, _check_topics_writable), handle)(
        request, context
    )


def _close_if_acks_zero(
    access: AccessControl, handle: Handle, request: ProduceRequest, context: RequestContext
) -> HandlerResult[Any]:
    """With acks=0, write the permitted batches and close the connection, which is all that the client can notice."""
    result = handle(request, context)
    if result is not None and request.acks == 0:
        raise CloseConnection("a Produce request with acks=0 was not authorized")
    return result


def _check_transactional_id(
    access: AccessControl, handle: Handle, request: ProduceRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Transactional batches require WRITE on the transactional id, and are denied if there is no id."""
    if not any(_is_transactional(data.records) for item in request.topic_data for data in item.partition_data):
        return handle(request, context)
    name = request.transactional_id
    if name is not None and access.allows(context, AclOperation.WRITE, (AclResourceType.TRANSACTIONAL_ID, name)):
        return handle(request, context)
    code = ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
    return ProduceResponse(responses=[_produce_error(topic, code) for topic in request.topic_data])


def _is_transactional(records: Records | None) -> bool:
    view = records_view(records)
    return view is not None and len(view) > FLAGS_AT and view[FLAGS_AT] & TRANSACTIONAL_BIT != 0


def _produce_error(item: TopicProduceData, code: ErrorCode) -> TopicProduceResponse:
    return TopicProduceResponse(
        name=item.name,
        topic_id=item.topic_id,
        partition_responses=[
            PartitionProduceResponse(index=data.index, error_code=code, base_offset=-1) for data in item.partition_data
        ],
    )


_check_topics_writable: Final = require_on_each_topic(
    AclOperation.WRITE, topic(), "topic_data", "responses", _produce_error, first_version_by_id=13
)


# Fetch.


def fetch(access: AccessControl, handle: Handle, request: FetchRequest, context: RequestContext) -> HandlerResult[Any]:
    """Authorize Fetch, with a fast path for consumers that read permitted topics."""
    if request.replica_id < 0 and request.replica_state is None:
        subject = access.subjects.get((context.principal, context.host)) or access.subject(context)
        readable = subject.readable
        for item in request.topics:
            topic = item.topic or item.topic_id
            if topic not in readable and not _authorize_and_cache(access, subject, AclOperation.READ, readable, topic):
                break
        else:
            return handle(request, context)
    return _fetch_slow_path(access, handle, request, context)


def _fetch_slow_path(
    access: AccessControl, handle: Handle, request: FetchRequest, context: RequestContext
) -> HandlerResult[Any]:
    return guarded(access, (_check_follower, _check_topics_readable), handle)(request, context)


def _check_follower(
    access: AccessControl, handle: Handle, request: FetchRequest, context: RequestContext
) -> HandlerResult[Any]:
    """A request with a replica id requires CLUSTER_ACTION."""
    state = request.replica_state
    is_follower = request.replica_id >= 0 or (state is not None and state.replica_id >= 0)
    if is_follower and not access.allows(context, AclOperation.CLUSTER_ACTION, CLUSTER):
        code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
        return FetchResponse(responses=[_fetch_error(item, code) for item in request.topics])
    return handle(request, context)


def _fetch_error(item: FetchTopic, code: ErrorCode) -> FetchableTopicResponse:
    return FetchableTopicResponse(
        topic=item.topic,
        topic_id=item.topic_id,
        partitions=[
            PartitionData(
                partition_index=partition.partition, error_code=code, high_watermark=-1, aborted_transactions=()
            )
            for partition in item.partitions
        ],
    )


_check_topics_readable: Final = require_on_each_topic(
    AclOperation.READ, topic("topic"), "topics", "responses", _fetch_error, first_version_by_id=13
)


# Offset lookups.


def _list_error(item: ListOffsetsTopic, code: ErrorCode) -> ListOffsetsTopicResponse:
    return ListOffsetsTopicResponse(
        name=item.name,
        partitions=[
            ListOffsetsPartitionResponse(partition_index=partition.partition_index, error_code=code)
            for partition in item.partitions
        ],
    )


list_offsets: Final = require_on_each(AclOperation.DESCRIBE, topic(), "topics", "topics", _list_error)


def _epoch_error(item: OffsetForLeaderTopic, code: ErrorCode) -> OffsetForLeaderTopicResult:
    return OffsetForLeaderTopicResult(
        topic=item.topic,
        partitions=[EpochEndOffset(error_code=code, partition=partition.partition) for partition in item.partitions],
    )


_check_epoch_topics: Final = require_on_each(AclOperation.DESCRIBE, topic("topic"), "topics", "topics", _epoch_error)


def offset_for_leader_epoch(
    access: AccessControl, handle: Handle, request: OffsetForLeaderEpochRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Clients with CLUSTER_ACTION need no permission on the topics."""
    if access.subject(context).may(AclOperation.CLUSTER_ACTION, CLUSTER):
        return handle(request, context)
    return _check_epoch_topics(access, handle, request, context)


# Deleting records and describing producers.


def _delete_error(item: DeleteRecordsTopic, code: ErrorCode) -> DeleteRecordsTopicResult:
    return DeleteRecordsTopicResult(
        name=item.name,
        partitions=[
            DeleteRecordsPartitionResult(partition_index=partition.partition_index, low_watermark=-1, error_code=code)
            for partition in item.partitions
        ],
    )


delete_records: Final = require_on_each(AclOperation.DELETE, topic(), "topics", "topics", _delete_error)


def _describe_producers_error(item: DescribeProducersTopic, code: ErrorCode) -> DescribeProducersTopicResponse:
    return DescribeProducersTopicResponse(
        name=item.name,
        partitions=[
            DescribeProducersPartitionResponse(
                partition_index=number, error_code=code, error_message=error_message_for(code)
            )
            for number in item.partition_indexes
        ],
    )


def _legal_topic(image: MetadataImage, item: DescribeProducersTopic) -> Resource | None:
    return (AclResourceType.TOPIC, item.name) if is_legal_name(item.name) else None


describe_producers: Final = require_on_each(
    AclOperation.READ, _legal_topic, "topics", "topics", _describe_producers_error
)


def restore_remote_log(
    access: AccessControl, handle: Handle, request: RestoreRemoteLogRequest, context: RequestContext
) -> HandlerResult[Any]:
    return handle(request, context) if request.validate_only else restore_batches(access, handle, request, context)


def restore_batches(
    access: AccessControl,
    handle: Handle,
    request: RestoreBatchesRequest | RestoreRemoteLogRequest,
    context: RequestContext,
) -> HandlerResult[Any]:
    """The request appends records and moves the log start offset, so it requires WRITE and DELETE on the topic."""
    found = access.image.topics.get(request.topic_id)
    if found is None:
        return top_level_error(request, ErrorCode.UNKNOWN_TOPIC_ID)
    for operation in (AclOperation.WRITE, AclOperation.DELETE):
        if not access.allows(context, operation, (AclResourceType.TOPIC, found.name)):
            return top_level_error(request, ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    return handle(request, context)
