"""Appends the batches of Produce requests, and fills in each partition's response.

Every batch takes this path, whether it is appended at once or after its transaction was verified. Rejections are
recorded here too, so that a producer's later batches cannot overtake a rejected one (`rejected_batches`).
"""

from typing import Protocol

from broker.api.produce.pending_produce import PendingProduce
from broker.api.produce.rejected_batches import ProducerPartition, RejectedBatches, is_after
from broker.api.produce.sequence_gaps import Gap, SequenceGaps
from broker.api.produce.verification_queue import MarkerTarget
from broker.log.append.validator import AppendOrigin, RecordsRejected
from broker.log.partition_log import AppendInfo
from broker.replication.lookup import ReplicaLookup
from broker.replication.partition import Partition
from broker.requests.responses import is_librdkafka
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Uuid
from cluster.metadata.topic_names import is_legal_name
from cluster.records.batch import HEADER_SIZE, MAGIC, BatchHeader, unpack_header
from cluster.seams import Buffer, Clock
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
    """Appends or rejects batches. In every method, `topic` is the topic's name or id as the request gave it."""

    def __init__(self, replicas: AppendTarget, clock: Clock) -> None:
        self._replicas = replicas
        self._clock = clock
        self._rejected = RejectedBatches()
        self._gaps = SequenceGaps()

    def check_order(self, topic: str | Uuid, partition: Partition, records: Buffer) -> None:
        """Raise KafkaError if an earlier batch of this producer was rejected and must be retried first."""
        header = _idempotent_header(records) if self._rejected else None
        if header is not None:
            next_sequence = partition.log.producers.next_sequence(header.producer_id, header.producer_epoch)
            self._rejected.check(
                ProducerPartition(topic, partition.partition, header.producer_id), header, next_sequence
            )

    def append(
        self,
        topic: str | Uuid,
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
                if error.code is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER and pending and is_librdkafka(pending.context):
                    self._check_gap(topic, partition, unpack_header(records, 0))
            raise
        traffic.produce_requests += 1
        if not is_duplicate:
            traffic.bytes_in += len(records)
            traffic.records_in += last_offset - base_offset + 1
        if pending is not None:
            try:
                pending.wait_for(partition, last_offset + 1, response, self._clock)
            except KafkaError as error:
                self.reject(topic, records, response, error)
                return
        response.base_offset = base_offset
        response.log_append_time_ms = append_time
        response.log_start_offset = partition.tiers.start_offset

    def _check_gap(self, topic: str | Uuid, partition: Partition, header: BatchHeader) -> None:
        """Raise a retriable error, unless the gap before this batch has outlasted a retry."""
        expected = partition.log.producers.next_sequence(header.producer_id, header.producer_epoch)
        gap = Gap(partition.leading().role.leader_epoch, header.producer_epoch, expected, header.base_sequence)
        is_ahead = expected is None or is_after(header.base_sequence, expected)
        if is_ahead and not self._gaps.confirm(ProducerPartition(topic, partition.partition, header.producer_id), gap):
            raise KafkaError(
                ErrorCode.NOT_ENOUGH_REPLICAS,
                f"the batches before sequence {header.base_sequence} are missing; retry all batches in order",
            )

    def reject(
        self, topic: str | Uuid, records: Buffer | None, response: PartitionProduceResponse, error: KafkaError
    ) -> None:
        """Put `error` in `response`, and record the rejection for `check_order`."""
        header = _idempotent_header(records)
        if header is not None and (isinstance(topic, bytes) or is_legal_name(topic)):
            self._rejected.on_rejected(ProducerPartition(topic, response.index, header.producer_id), header, error.code)
        response.error_code = error.code
        response.base_offset = -1
        response.error_message = error.message or None
        if isinstance(error, RecordsRejected):
            response.record_errors = [
                BatchIndexAndErrorMessage(batch_index=item.batch_index, batch_index_error_message=item.message)
                for item in error.record_errors
            ]


def _idempotent_header(records: Buffer | None) -> BatchHeader | None:
    """Return the header of a batch that has a producer id. Its other fields are not validated."""
    if records is None or len(records) < HEADER_SIZE:
        return None
    header = unpack_header(records, 0)
    return header if header.magic == MAGIC and header.producer_id >= 0 else None
