"""Guards of the APIs for transactions and producer ids."""

from collections.abc import Callable, Sequence
from typing import Any, Final

from broker.api.guards.forms import changed, on, on_each, top_level_error, topic
from broker.api.guards.gate import Gate
from broker.requests.registry import Handle
from broker.requests.responses import Answer, RequestContext
from broker.security.authorizer import CLUSTER, Resource
from cluster.errors import ErrorCode
from cluster.metadata.image import MetadataImage
from cluster.records.batch import NO_PRODUCER_EPOCH, NO_PRODUCER_ID
from cluster.security.acls import AclOperation, AclResourceType
from cluster.topic_names import INTERNAL_TOPICS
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
_FIRST_ADD_VERSION_OF_BROKERS: Final = 4


def producer_id(gate: Gate, handle: Handle, request: InitProducerIdRequest, context: RequestContext) -> Answer[Any]:
    """Require WRITE on the transactional id.

    A producer without one needs WRITE on any topic, or the older IDEMPOTENT_WRITE on the cluster (KIP-679).
    """
    name = request.transactional_id
    if name is not None:
        wanted = AclResourceType.TRANSACTIONAL_ID, name
        code = ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        allowed = gate.allows(context, AclOperation.WRITE, wanted)
    else:
        code = ErrorCode.CLUSTER_AUTHORIZATION_FAILED
        allowed = gate.subject(context).may_somewhere(AclOperation.WRITE, AclResourceType.TOPIC) or gate.allows(
            context, AclOperation.IDEMPOTENT_WRITE, CLUSTER
        )
    if allowed:
        return handle(request, context)
    return InitProducerIdResponse(error_code=code, producer_id=NO_PRODUCER_ID, producer_epoch=NO_PRODUCER_EPOCH)


# Adding partitions to a transaction.


def joining(gate: Gate, handle: Handle, request: AddPartitionsToTxnRequest, context: RequestContext) -> Answer[Any]:
    """Add all partitions or, if any is denied, none."""
    if context.api_version >= _FIRST_ADD_VERSION_OF_BROKERS:
        if gate.allows(context, AclOperation.CLUSTER_ACTION, CLUSTER):
            return handle(request, context)
        return top_level_error(request, ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
    topics = request.v3_and_below_topics
    wanted = AclResourceType.TRANSACTIONAL_ID, request.v3_and_below_transactional_id
    if not gate.allows(context, AclOperation.WRITE, wanted):
        return _not_joined(topics, lambda name, number: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
    refused = {
        item.name
        for item in topics
        if item.name in INTERNAL_TOPICS
        or not gate.allows(context, AclOperation.WRITE, (AclResourceType.TOPIC, item.name))
    }
    if not refused:
        return handle(request, context)

    def code(name: str, number: int) -> ErrorCode:
        if name in refused:
            return ErrorCode.TOPIC_AUTHORIZATION_FAILED
        found = gate.image.topic(name)
        exists = found is not None and 0 <= number < len(found.partitions)
        return ErrorCode.OPERATION_NOT_ATTEMPTED if exists else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION

    return _not_joined(topics, code)


def _not_joined(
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


def _not_committed(item: TxnOffsetCommitRequestTopic, code: ErrorCode) -> TxnOffsetCommitResponseTopic:
    return TxnOffsetCommitResponseTopic(
        name=item.name,
        partitions=[
            TxnOffsetCommitResponsePartition(partition_index=partition.partition_index, error_code=code)
            for partition in item.partitions
        ],
    )


def _nothing_committed(request: TxnOffsetCommitRequest, code: ErrorCode) -> TxnOffsetCommitResponse:
    return TxnOffsetCommitResponse(topics=[_not_committed(item, code) for item in request.topics])


committing: Final = (
    on(AclOperation.WRITE, AclResourceType.TRANSACTIONAL_ID, "transactional_id", _nothing_committed),
    on(AclOperation.READ, AclResourceType.GROUP, "group_id", _nothing_committed),
    on_each(AclOperation.READ, topic(), "topics", "topics", _not_committed),
)


# Markers, sent by coordinators and by operators who abort a hanging transaction.


def marking(gate: Gate, handle: Handle, request: WriteTxnMarkersRequest, context: RequestContext) -> Answer[Any]:
    may_alter = gate.subject(context).may(AclOperation.ALTER, CLUSTER)
    if may_alter or gate.allows(context, AclOperation.CLUSTER_ACTION, CLUSTER):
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


def _not_described(name: str, code: ErrorCode) -> DescribedTransaction:
    return DescribedTransaction(transactional_id=name, error_code=code)


described: Final = on_each(
    AclOperation.DESCRIBE, _transaction, "transactional_ids", "transaction_states", _not_described
)


def with_known_topics(
    gate: Gate, handle: Handle, request: DescribeTransactionsRequest, context: RequestContext
) -> Answer[Any]:
    """Topics that the client may not describe are left out."""

    def leave_out(response: DescribeTransactionsResponse) -> None:
        for state in response.transaction_states:
            hidden = gate.hidden(context, [item.topic for item in state.topics])
            state.topics = [item for item in state.topics if item.topic not in hidden]

    return changed(handle(request, context), leave_out, request, context.api_version)


def listed(gate: Gate, handle: Handle, request: ListTransactionsRequest, context: RequestContext) -> Answer[Any]:
    """Transactions that the client may not describe are left out."""

    def leave_out(response: ListTransactionsResponse) -> None:
        may = gate.subject(context).may
        response.transaction_states = [
            item
            for item in response.transaction_states
            if may(AclOperation.DESCRIBE, (AclResourceType.TRANSACTIONAL_ID, item.transactional_id))
        ]

    return changed(handle(request, context), leave_out, request, context.api_version)
