"""Guards of the APIs for transactions and producer ids."""

from collections.abc import Callable, Sequence
from typing import Any, Final

from broker.api.guards.access import AccessControl
from broker.api.guards.common import (
    map_response,
    map_response_in_steps,
    require,
    require_on_each,
    require_on_each_topic,
    top_level_error,
    topic,
)
from broker.requests.registry import Handle
from broker.requests.responses import HandlerResult, RequestContext
from broker.security.authorizer import CLUSTER, Resource
from cluster.errors import ErrorCode
from cluster.metadata.image import MetadataImage
from cluster.metadata.topic_names import INTERNAL_TOPICS
from cluster.records.batch import NO_PRODUCER_EPOCH, NO_PRODUCER_ID
from cluster.security.acls import AclOperation, AclResourceType
from cluster.tasks.steps import Steps, collect
from cluster.wire.messages.transactions import (
    AddPartitionsToTxnPartitionResult,
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTopicResult,
    DescribedTransaction,
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
    InitProducerIdRequest,
    InitProducerIdResponse,
    ListTransactionsRequest,
    ListTransactionsResponse,
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestTopic,
    TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition,
    TxnOffsetCommitResponseTopic,
    WritableTxnMarkerPartitionResult,
    WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)

#: From this version on only brokers send AddPartitionsToTxn.
_FIRST_BROKER_ONLY_VERSION: Final = 4


def producer_id(
    access: AccessControl, handle: Handle, request: InitProducerIdRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Require WRITE on the transactional id.

    A producer without one needs WRITE on any topic, or the older IDEMPOTENT_WRITE on the cluster (KIP-679).
    """
    name = request.transactional_id
    if name is not None:
        resource = AclResourceType.TRANSACTIONAL_ID, name
        code = ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        allowed = access.allows(context, AclOperation.WRITE, resource)
    else:
        code = ErrorCode.CLUSTER_AUTHORIZATION_FAILED
        allowed = access.subject(context).may_on_any_resource(
            AclOperation.WRITE, AclResourceType.TOPIC
        ) or access.allows(context, AclOperation.IDEMPOTENT_WRITE, CLUSTER)
    if allowed:
        return handle(request, context)
    return InitProducerIdResponse(error_code=code, producer_id=NO_PRODUCER_ID, producer_epoch=NO_PRODUCER_EPOCH)


# Adding partitions to a transaction.


def add_partitions(
    access: AccessControl, handle: Handle, request: AddPartitionsToTxnRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Add all partitions or, if any is denied, none."""
    if context.api_version >= _FIRST_BROKER_ONLY_VERSION:
        if access.allows(context, AclOperation.CLUSTER_ACTION, CLUSTER):
            return handle(request, context)
        return top_level_error(request, ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
    topics = request.v3_and_below_topics
    resource = AclResourceType.TRANSACTIONAL_ID, request.v3_and_below_transactional_id
    if not access.allows(context, AclOperation.WRITE, resource):
        return _add_partitions_error(topics, lambda name, number: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
    denied = {
        item.name
        for item in topics
        if item.name in INTERNAL_TOPICS
        or not access.allows(context, AclOperation.WRITE, (AclResourceType.TOPIC, item.name))
    }
    if not denied:
        return handle(request, context)

    def code(name: str, number: int) -> ErrorCode:
        if name in denied:
            return ErrorCode.TOPIC_AUTHORIZATION_FAILED
        found = access.image.topic(name)
        exists = found is not None and 0 <= number < len(found.partitions)
        return ErrorCode.OPERATION_NOT_ATTEMPTED if exists else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION

    return _add_partitions_error(topics, code)


def _add_partitions_error(
    topics: Sequence[AddPartitionsToTxnTopic], code: Callable[[str, int], ErrorCode]
) -> AddPartitionsToTxnResponse:
    return AddPartitionsToTxnResponse(
        results_by_topic_v3_and_below=[
            AddPartitionsToTxnTopicResult(
                name=item.name,
                results_by_partition=[
                    AddPartitionsToTxnPartitionResult(
                        partition_index=number, partition_error_code=code(item.name, number)
                    )
                    for number in item.partitions
                ],
            )
            for item in topics
        ]
    )


# Offsets in a transaction.


def _commit_error(item: TxnOffsetCommitRequestTopic, code: ErrorCode) -> TxnOffsetCommitResponseTopic:
    return TxnOffsetCommitResponseTopic(
        name=item.name,
        topic_id=item.topic_id,
        partitions=[
            TxnOffsetCommitResponsePartition(partition_index=partition.partition_index, error_code=code)
            for partition in item.partitions
        ],
    )


def _commit_request_error(request: TxnOffsetCommitRequest, code: ErrorCode) -> TxnOffsetCommitResponse:
    return TxnOffsetCommitResponse(topics=[_commit_error(item, code) for item in request.topics])


txn_offset_commit: Final = (
    require(AclOperation.WRITE, AclResourceType.TRANSACTIONAL_ID, "transactional_id", _commit_request_error),
    require(AclOperation.READ, AclResourceType.GROUP, "group_id", _commit_request_error),
    require_on_each_topic(AclOperation.READ, topic(), "topics", "topics", _commit_error, first_version_by_id=6),
)


# Markers, sent by coordinators and by operators who abort a hanging transaction.


def write_markers(
    access: AccessControl, handle: Handle, request: WriteTxnMarkersRequest, context: RequestContext
) -> HandlerResult[Any]:
    may_alter = access.subject(context).may(AclOperation.ALTER, CLUSTER)
    if may_alter or access.allows(context, AclOperation.CLUSTER_ACTION, CLUSTER):
        return handle(request, context)
    code = ErrorCode.CLUSTER_AUTHORIZATION_FAILED
    return WriteTxnMarkersResponse(
        markers=[
            WritableTxnMarkerResult(
                producer_id=marker.producer_id,
                topics=[
                    WritableTxnMarkerTopicResult(
                        name=item.name,
                        partitions=[
                            WritableTxnMarkerPartitionResult(partition_index=number, error_code=code)
                            for number in item.partition_indexes
                        ],
                    )
                    for item in marker.topics
                ],
            )
            for marker in request.markers
        ]
    )


# Describing and listing transactions.


def _transaction(_image: MetadataImage, name: str) -> Resource:
    return AclResourceType.TRANSACTIONAL_ID, name


def _describe_error(name: str, code: ErrorCode) -> DescribedTransaction:
    return DescribedTransaction(transactional_id=name, error_code=code)


describe_transactions: Final = require_on_each(
    AclOperation.DESCRIBE, _transaction, "transactional_ids", "transaction_states", _describe_error
)


def hide_topics(
    access: AccessControl, handle: Handle, request: DescribeTransactionsRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Topics that the client may not describe are left out."""

    def remove_hidden(response: DescribeTransactionsResponse) -> None:
        for state in response.transaction_states:
            hidden = access.hidden_topics(context, [item.topic for item in state.topics])
            state.topics = [item for item in state.topics if item.topic not in hidden]

    return map_response(handle(request, context), remove_hidden, request, context.api_version)


def list_transactions(
    access: AccessControl, handle: Handle, request: ListTransactionsRequest, context: RequestContext
) -> HandlerResult[Any]:
    """Transactions that the client may not describe are left out."""

    def remove_hidden(response: ListTransactionsResponse) -> Steps[None]:
        may = access.subject(context).may
        response.transaction_states = yield from collect(
            item if may(AclOperation.DESCRIBE, (AclResourceType.TRANSACTIONAL_ID, item.transactional_id)) else None
            for item in response.transaction_states
        )

    return map_response_in_steps(handle(request, context), remove_hidden, request, context.api_version)
