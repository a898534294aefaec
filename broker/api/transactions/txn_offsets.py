"""TxnOffsetCommit (28): how far a group has read, as part of the transaction that writes what came of it.

Versions 0-5: 2 leader epochs, 3 names the member (KIP-447), 4 TRANSACTION_ABORTABLE, 5 lets the partition of
`__consumer_offsets` join the transaction by itself (KIP-890). Before, the producer has announced it with
AddOffsetsToTxn, and the coordinator of the transaction confirms that. It is asked once a transaction: while that is
open in the partition, it needs no second answer.

What is committed here counts when a marker ends the transaction; see `coordinator.groups.shard`.
"""

from collections.abc import Callable
from functools import partial
from typing import Final, Protocol

from broker.api.produce.verification_queue import Enlisting, Question
from broker.api.waiting import Waiting, caller_of
from broker.coordinator.effects import Waiter
from broker.coordinator.groups.coordinator import GroupEvent
from broker.coordinator.transactions.txn_verifier import Enlistment, TransactionalProducer
from broker.replication.partition import Partition
from broker.requests.registry import serves
from broker.requests.responses import Answer, RequestContext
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
_FIRST_VERSION_THAT_JOINS: Final = 5


class Groups(Protocol):
    """The coordinator of groups, as far as transactions need it."""

    def home(self, key: str) -> Partition: ...

    def submit(self, key: str, event: GroupEvent, waiter: Waiter) -> None: ...


class TxnOffsetsApi:
    def __init__(self, *, groups: Groups, enlistment: Enlistment) -> None:
        self._groups = groups
        self._enlisting = Enlisting(enlistment)

    @serves(TXN_OFFSET_COMMIT, "0-5")
    def txn_offset_commit(
        self, request: TxnOffsetCommitRequest, context: RequestContext
    ) -> Answer[TxnOffsetCommitResponse]:
        waiting = Waiting(partial(_refused, request, context.api_version))
        caller = caller_of(context)

        def commit(home: Partition) -> None:
            # Nothing comes between this and the append.
            home.log.producers.check_epoch(request.producer_id, request.producer_epoch)
            self._groups.submit(
                request.group_id, lambda shard, now: shard.commit_in_transaction(now, caller, request, waiting), waiting
            )

        try:
            if not request.group_id:
                raise KafkaError(ErrorCode.INVALID_GROUP_ID, "offsets of a transaction need a group")
            home = self._groups.home(request.group_id)
            if self._enlisting.is_settled(home, request.producer_id, request.producer_epoch):
                commit(home)
            else:
                home.log.producers.check_epoch(request.producer_id, request.producer_epoch)
                question = Question(
                    TransactionalProducer(request.transactional_id, request.producer_id, request.producer_epoch),
                    join=context.api_version >= _FIRST_VERSION_THAT_JOINS,
                    knows_abortable=context.api_version >= _FIRST_VERSION_WITH_ABORTABLE,
                )
                self._enlisting.wait(home, question, b"", partial(_on_enlisted, waiting, partial(commit, home)))
        except KafkaError as error:
            waiting.refuse(error.code)
        return waiting.outcome


def _on_enlisted(
    waiting: Waiting[TxnOffsetCommitResponse],
    commit: Callable[[], None],
    _records: bytearray,
    refusal: KafkaError | None,
) -> None:
    """The coordinator of the transaction has said whether this partition is part of it."""
    try:
        if refusal is not None:
            raise refusal
        commit()
    except KafkaError as error:
        waiting.refuse(error.code)


def _refused(request: TxnOffsetCommitRequest, version: int, code: ErrorCode) -> TxnOffsetCommitResponse:
    if code is ErrorCode.NOT_ENOUGH_REPLICAS:
        # The coordinator of the transaction could not be asked. By this code clients come again, and stay here.
        code = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    if code is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS and version < _FIRST_VERSION_WITH_LOADING:
        code = ErrorCode.COORDINATOR_NOT_AVAILABLE
    return TxnOffsetCommitResponse(
        topics=[
            TxnOffsetCommitResponseTopic(
                name=topic.name,
                partitions=[
                    TxnOffsetCommitResponsePartition(partition_index=partition.partition_index, error_code=code)
                    for partition in topic.partitions
                ],
            )
            for topic in request.topics
        ]
    )
