"""Appends the batches of Produce requests, and fills in each partition's response.

Every batch takes this path, whether it is appended at once or after its transaction was verified.
"""

from typing import Protocol

from broker.api.produce.batch_order import BatchOrder
from broker.api.produce.pending_produce import PendingProduce
from broker.api.produce.verification_queue import MarkerTarget
from broker.log.append.validator import AppendOrigin, RecordsRejected
from broker.log.partition_log import AppendInfo
from broker.replication.lookup import ReplicaLookup
from broker.replication.partition import Partition
from cluster.errors import ErrorCode, KafkaError
from cluster.seams import Clock
from cluster.wire.messages.produce import BatchIndexAndErrorMessage, PartitionProduceResponse


class AppendTarget(ReplicaLookup, MarkerTarget, Protocol):
    """What Produce needs from the replicas of this broker."""

    def append(
        self,
        partition: Partition,
        records: bytearray | memoryview,
        acks: int,
        wall_ms: int,
        *,
        transaction_verified: bool = False,
        origin: AppendOrigin = AppendOrigin.CLIENT,
    ) -> AppendInfo:
        """Append a client's batches, assigning their offsets in place. Raises KafkaError."""
        ...


class Appender:
    def __init__(self, replicas: AppendTarget, order: BatchOrder, clock: Clock) -> None:
        self._replicas = replicas
        self._order = order
        self._clock = clock

    def append(
        self,
        partition: Partition,
        records: bytearray | memoryview,
        acks: int,
        pending: PendingProduce | None,
        response: PartitionProduceResponse,
        *,
        origin: AppendOrigin,
        transaction_verified: bool,
    ) -> None:
        """Append `records`, fill in `response`, and make `pending` wait for what `acks` requires.

        Raises KafkaError only if nothing was appended. A later failure is reported in `response`.
        """
        traffic, wall_ms = partition.traffic, self._clock.wall_ms()
        try:
            base_offset, last_offset, append_time, is_duplicate = self._replicas.append(
                partition, records, acks, wall_ms, origin=origin, transaction_verified=transaction_verified
            )
        except KafkaError as error:
            # The requests of a rejected burst are counted when they are served one by one.
            if origin is not AppendOrigin.BURST and error.code is not ErrorCode.NOT_LEADER_OR_FOLLOWER:
                traffic.produce_requests += 1
                traffic.failed_produce_requests += 1
                self._order.on_failed(partition, records, error.code)
            raise
        traffic.produce_requests += 1
        if not is_duplicate:
            traffic.bytes_in += len(records)
            traffic.records_in += last_offset - base_offset + 1
        if pending is not None:
            try:
                pending.wait_for(partition, last_offset + 1, response, self._clock)
            except KafkaError as error:
                reject(response, error)
                return
        response.base_offset = base_offset
        response.log_append_time_ms = append_time
        response.log_start_offset = partition.tiers.start_offset


def reject(response: PartitionProduceResponse, error: KafkaError) -> None:
    response.error_code = error.code
    response.base_offset = -1
    response.error_message = error.message or None
    if isinstance(error, RecordsRejected):
        response.record_errors = [
            BatchIndexAndErrorMessage(batch_index=item.batch_index, batch_index_error_message=item.message)
            for item in error.record_errors
        ]
