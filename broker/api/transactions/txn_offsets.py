"""TxnOffsetCommit (28): commit a group's offsets as part of a transaction.

Versions 0-6. v2 adds leader epochs, v3 the member id (KIP-447), and v4 the error TRANSACTION_ABORTABLE. With v5, the
request itself adds the group's partition of `__consumer_offsets` to the transaction (KIP-890). In earlier versions the
producer adds the partition with AddOffsetsToTxn, and the transaction coordinator verifies that. The verification
happens once per transaction. v6 has topic ids, GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH (KIP-1319).

The offsets take effect when a marker commits the transaction; see `coordinator.groups.offset_requests`.
"""

from collections.abc import Callable
from functools import partial
from typing import Final

from broker.api.pending_response import PendingResponse, caller_of
from broker.api.produce.verification_queue import VerificationParams, VerificationQueue
from broker.coordinator.groups.coordinator import GroupCoordinator
from broker.coordinator.transactions.txn_verifier import TransactionalProducer
from broker.replication.partition import Partition
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.transactions import (
    TXN_OFFSET_COMMIT,
    TxnOffsetCommitRequest,
    TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition,
    TxnOffsetCommitResponseTopic,
)

_FIRST_VERSION_WITH_LOADING: Final = 2
_FIRST_VERSION_WITH_ABORTABLE: Final = 4
_FIRST_VERSION_THAT_ADDS_PARTITIONS: Final = 5


class TxnOffsetsApi:
    def __init__(self, *, groups: GroupCoordinator, verification: VerificationQueue) -> None:
        self._groups = groups
        self._verification = verification

    @serves(TXN_OFFSET_COMMIT, "0-6")
    def txn_offset_commit(
        self, request: TxnOffsetCommitRequest, context: RequestContext
    ) -> HandlerResult[TxnOffsetCommitResponse]:
        waiter = PendingResponse(partial(_error_response, request, context.api_version))
        caller = caller_of(context)

        def commit(offsets_partition: Partition) -> None:
            # No other write can happen between this check and the append.
            offsets_partition.log.producers.check_epoch(request.producer_id, request.producer_epoch)
            self._groups.submit(
                request.group_id,
                lambda shard, now: shard.offsets.commit_in_transaction(now, caller, request, waiter),
                waiter,
            )

        try:
            if not request.group_id:
                raise KafkaError(ErrorCode.INVALID_GROUP_ID, "the group id is empty")
            offsets_partition = self._groups.partition_of_key(request.group_id)
            if self._verification.can_append(offsets_partition, request.producer_id, request.producer_epoch):
                commit(offsets_partition)
            else:
                offsets_partition.log.producers.check_epoch(request.producer_id, request.producer_epoch)
                params = VerificationParams(
                    TransactionalProducer(request.transactional_id, request.producer_id, request.producer_epoch),
                    join=context.api_version >= _FIRST_VERSION_THAT_ADDS_PARTITIONS,
                    supports_abortable=context.api_version >= _FIRST_VERSION_WITH_ABORTABLE,
                )
                self._verification.wait(
                    offsets_partition, params, b"", partial(_on_verified, waiter, partial(commit, offsets_partition))
                )
        except KafkaError as error:
            waiter.fail(error.code)
        return waiter.result


def _on_verified(
    waiter: PendingResponse[TxnOffsetCommitResponse],
    commit: Callable[[], None],
    _records: bytearray,
    failure: KafkaError | None,
) -> None:
    """Commit or reject once the transaction coordinator has said whether this partition is in the transaction."""
    try:
        if failure is not None:
            raise failure
        commit()
    except KafkaError as error:
        waiter.fail(error.code)


def _error_response(request: TxnOffsetCommitRequest, version: int, code: ErrorCode) -> TxnOffsetCommitResponse:
    if code is ErrorCode.NOT_ENOUGH_REPLICAS:
        # The transaction coordinator was unreachable. This code makes clients retry with the same group coordinator.
        code = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    if code is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS and version < _FIRST_VERSION_WITH_LOADING:
        code = ErrorCode.COORDINATOR_NOT_AVAILABLE
    return TxnOffsetCommitResponse(
        topics=[
            TxnOffsetCommitResponseTopic(
                name=topic.name,
                topic_id=topic.topic_id,
                partitions=[
                    TxnOffsetCommitResponsePartition(partition_index=partition.partition_index, error_code=code)
                    for partition in topic.partitions
                ],
            )
            for topic in request.topics
        ]
    )
