"""Queues transactional batches while the coordinator verifies that their partition is in the transaction.

A producer's first batch in a transaction is verified before it is appended to a partition (KIP-890). Otherwise a late
batch could open a transaction that is never ended, and read_committed consumers would stall at it forever. Further
batches of the same producer and partition queue behind it, to keep their order. Other producers are not delayed.

Each batch's callback gets the result, and appends the batch. Differs from Kafka: a transaction of an earlier epoch that
is still open is aborted first, so that the new transaction does not commit its records.
"""

import logging
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Final, NamedTuple, Protocol

from broker.coordinator.transactions.txn_verifier import TransactionalProducer, TxnVerifier
from broker.log.partition_log import AppendInfo
from broker.log.producers.state import ProducerEntry
from broker.replication.partition import Partition
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition, TopicPartition
from cluster.records.record import ControlType, EndTxnMarker, build_end_txn_marker
from cluster.seams import Buffer, Clock
from cluster.structures.value_class import value_class

log = logging.getLogger(__name__)

#: The total bytes of queued batches; a single larger batch is allowed. Per-connection limits would not bound this.
WAITING_BYTES_MAX: Final = 64 * 1024 * 1024
#: The memory charged for each queued batch in addition to its bytes.
_OVERHEAD_BYTES: Final = 500

#: Coordinator errors that producers do not expect in a Produce response. They are mapped to a retriable error.
_COORDINATOR_ERRORS: Final = frozenset(
    (
        ErrorCode.NETWORK_EXCEPTION,
        ErrorCode.REQUEST_TIMED_OUT,
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.NOT_COORDINATOR,
    )
)


class MarkerTarget(Protocol):
    def append_as_coordinator(self, partition: Partition, batches: bytearray | memoryview, wall_ms: int) -> AppendInfo:
        """Raises KafkaError."""
        ...


class VerificationParams(NamedTuple):
    """The parameters of a verification. Batches with equal parameters share one request to the coordinator."""

    producer: TransactionalProducer
    #: Whether the coordinator adds the partition to the transaction itself (transactions version 2).
    join: bool
    #: Whether the client supports TRANSACTION_ABORTABLE.
    supports_abortable: bool


#: Called once for each batch, with its records and either None, if it may be appended, or the error.
VerificationCallback = Callable[[bytearray, KafkaError | None], None]


@value_class(frozen=True, slots=True)
class WaitingBatch:
    params: VerificationParams
    #: A copy, because the receive buffer is reused once the request has been handled.
    records: bytearray
    callback: VerificationCallback


class _Key(NamedTuple):
    partition: TopicIdPartition
    producer_id: int


@dataclass(slots=True)
class _Queue:
    partition: Partition
    batches: deque[WaitingBatch] = field(default_factory=deque)


class VerificationQueue:
    def __init__(self, txn_verifier: TxnVerifier, replicas: MarkerTarget, clock: Clock) -> None:
        self._replicas = replicas
        self._clock = clock
        self._txn_verifier = txn_verifier
        self._queues: dict[_Key, _Queue] = {}
        self._waiting_bytes = 0

    def can_append(self, partition: Partition, producer_id: int, producer_epoch: int) -> bool:
        """Return whether a batch can be appended now: its transaction is open here and no batch is queued before it."""
        return partition.log.producers.is_in_transaction(producer_id, producer_epoch) and (
            not self._queues or _Key(partition.key, producer_id) not in self._queues
        )

    def wait(
        self, partition: Partition, params: VerificationParams, records: Buffer, callback: VerificationCallback
    ) -> None:
        """Queue a batch for verification. `callback` is called later.

        Raises KafkaError if the queues are full.
        """
        size = len(records) + _OVERHEAD_BYTES
        if self._waiting_bytes and self._waiting_bytes + size > WAITING_BYTES_MAX:
            raise KafkaError(
                ErrorCode.NOT_ENOUGH_REPLICAS, "too many batches are waiting for transaction verification; retry"
            )
        self._waiting_bytes += size
        batch = WaitingBatch(params, bytearray(records), callback)
        key = _Key(partition.key, params.producer.producer_id)
        queue = self._queues.get(key)
        if queue is not None:
            queue.batches.append(batch)
            return
        queue = self._queues[key] = _Queue(partition, deque((batch,)))
        self._verify(key, queue)

    def _verify(self, key: _Key, queue: _Queue) -> None:
        params = queue.batches[0].params
        partition = queue.partition
        partition.log.producers.begin_verification(key.producer_id, params.producer.producer_epoch)
        self._txn_verifier.verify(
            params.producer,
            TopicPartition(partition.topic, partition.partition),
            join=params.join,
            done=partial(self._on_result, key, queue),
        )

    def _on_result(self, key: _Key, queue: _Queue, code: ErrorCode) -> None:
        params = queue.batches[0].params
        is_valid = queue.partition.log.producers.is_verification_valid(key.producer_id, params.producer.producer_epoch)
        if code is ErrorCode.NONE and not is_valid:
            # A marker was written meanwhile, so the result may refer to the transaction that it ended. Verify again.
            self._verify(key, queue)
            return
        failure = (
            self._abort_abandoned(queue.partition, params.producer)
            if code is ErrorCode.NONE
            else _error_for(code, params)
        )
        while queue.batches and queue.batches[0].params == params:
            batch = queue.batches.popleft()
            self._waiting_bytes -= len(batch.records) + _OVERHEAD_BYTES
            batch.callback(batch.records, failure)
        queue.partition.log.producers.end_verification(key.producer_id)
        if queue.batches:
            self._verify(key, queue)
        else:
            del self._queues[key]

    def _abort_abandoned(self, partition: Partition, producer: TransactionalProducer) -> KafkaError | None:
        """Abort the open transaction of an earlier epoch, if there is one. Return the error if that fails."""
        abandoned = partition.log.producers.abandoned_transaction(producer.producer_id, producer.producer_epoch)
        if abandoned is None:
            return None
        wall_ms = self._clock.wall_ms()
        marker = build_end_txn_marker(
            EndTxnMarker(ControlType.ABORT, max(abandoned.coordinator_epoch, 0)),
            producer_id=producer.producer_id,
            producer_epoch=abandoned.epoch,
            timestamp=wall_ms,
        )
        try:
            self._replicas.append_as_coordinator(partition, marker, wall_ms)
        except KafkaError as error:
            return error
        log_abandoned(partition, producer.producer_id, abandoned)
        return None


def log_abandoned(partition: Partition, producer_id: int, entry: ProducerEntry) -> None:
    log.warning(
        "%s: the transaction of producer %d in epoch %d is aborted, because a later epoch has begun and the outcome "
        "was lost. With flush.messages=1, the outcome survives power loss",
        partition.log.partition,
        producer_id,
        entry.epoch,
    )


def _error_for(code: ErrorCode, params: VerificationParams) -> KafkaError:
    """Return the error for the producer when its coordinator responds with `code`."""
    if code is ErrorCode.PRODUCER_FENCED:
        return KafkaError(ErrorCode.INVALID_PRODUCER_EPOCH, "fenced by a newer producer with this transactional id")
    if code in _COORDINATOR_ERRORS or (code is ErrorCode.CONCURRENT_TRANSACTIONS and not params.join):
        return KafkaError(ErrorCode.NOT_ENOUGH_REPLICAS, f"the transaction coordinator is unavailable: {code.name}")
    if code is ErrorCode.TRANSACTION_ABORTABLE and not params.supports_abortable:
        code = ErrorCode.INVALID_TXN_STATE
    return KafkaError(code, "the partition is not part of the producer's open transaction")
