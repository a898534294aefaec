"""Produce (0): append record batches.

Versions 3-13. Versions 0-2 are advertised but close the connection. They carry record formats that are not stored, yet
librdkafka disables compression unless they are in the advertised range (KIP-896).
- One batch of magic 2 for each partition; zstd from v7 on (KIP-110).
- v5 adds log_start_offset (KIP-107), v8 per-record errors (KIP-467), v10 the new leader with NOT_LEADER_OR_FOLLOWER
  (KIP-951), v11 TRANSACTION_ABORTABLE, v12 implicit adding of partitions to the transaction (KIP-890), and v13
  topic ids (KIP-516).
- acks=0 has no response. An error closes the connection, as that is the only thing the client can notice.
- acks=all gets its response when every partition is committed, has failed or has timed out. acks=1 gets it at once,
  except in the cases that `pending_produce` lists.

Batches are appended during the call, so the requests of one connection are appended in order. The exception is the
first batch of a transaction in a partition, which waits for the coordinator (`verification_queue`).
"""

from collections.abc import Iterable
from functools import partial
from typing import Final, NamedTuple, cast

from broker.api.produce.appender import Appender, AppendTarget, reject
from broker.api.produce.batch_order import BatchOrder
from broker.api.produce.pending_produce import PendingProduce
from broker.api.produce.verification_queue import VerificationParams, VerificationQueue
from broker.coordinator.transactions.txn_verifier import TransactionalProducer, TxnVerifier
from broker.log.append.validator import AppendOrigin
from broker.metadata.cluster_view import Address, Images, leader_hint
from broker.replication.leadership import ACKS_ALL, ACKS_LEADER
from broker.replication.partition import Partition
from broker.requests.registry import serves
from broker.requests.responses import BurstBatches, BurstRejected, CloseConnection, HandlerResult, RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.topic_names import INTERNAL_TOPICS
from cluster.records.batch import (
    COMPRESSION_MASK,
    FLAGS_AT,
    HEADER_SIZE,
    TRANSACTIONAL_BIT,
    BatchHeader,
    parse_header,
)
from cluster.records.compression import CompressionType
from cluster.seams import Buffer, Clock
from cluster.wire.codec import records_view
from cluster.wire.messages.produce import (
    PRODUCE,
    LeaderIdAndEpoch,
    NodeEndpoint,
    PartitionProduceData,
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
    TopicProduceResponse,
)

_ACKS: Final = (ACKS_ALL, 0, ACKS_LEADER)
_FIRST_VERSION_WITH_ZSTD: Final = 7
_FIRST_VERSION_WITH_LEADER_HINTS: Final = 10
_FIRST_VERSION_WITH_ABORTABLE: Final = 11
_FIRST_VERSION_THAT_ADDS_PARTITIONS: Final = 12
_FIRST_VERSION_BY_ID: Final = 13
#: The upper limit for a request's `timeout_ms`.
_TIMEOUT_MS_MAX: Final = 600_000


class ProduceApi:
    def __init__(
        self, *, broker_id: int, replicas: AppendTarget, images: Images, clock: Clock, txn_verifier: TxnVerifier
    ) -> None:
        self._broker_id = broker_id
        self._replicas = replicas
        self._images = images
        self._clock = clock
        self._order = BatchOrder()
        self._appender = Appender(replicas, self._order, clock)
        self._verification = VerificationQueue(txn_verifier, replicas, clock)

    @serves(PRODUCE, "3-13", advertised_from=0)
    def produce(self, request: ProduceRequest, context: RequestContext) -> HandlerResult[ProduceResponse]:
        acks = request.acks
        pending: PendingProduce | None = None
        if acks in (ACKS_ALL, ACKS_LEADER):
            deadline_ms = self._clock.now_ms() + min(max(request.timeout_ms, 0), _TIMEOUT_MS_MAX)
            pending = PendingProduce(self.add_leader_hints, context, request, deadline_ms)
        responses = [
            TopicProduceResponse(
                name=topic.name,
                topic_id=topic.topic_id,
                partition_responses=[
                    self._produce_partition(topic, data, acks, context.api_version, pending)
                    for data in topic.partition_data
                ],
            )
            for topic in request.topic_data
        ]
        response = ProduceResponse(responses=responses)
        if pending is not None and pending.outstanding:
            pending.response = response
            return pending
        if acks == 0:
            _close_on_error(responses)
            return None
        self.add_leader_hints(response, context)
        return response

    def _produce_partition(
        self,
        topic: TopicProduceData,
        data: PartitionProduceData,
        acks: int,
        version: int,
        pending: PendingProduce | None,
    ) -> PartitionProduceResponse:
        """Append one partition's batch, or queue it for verification. Raises BurstRejected."""
        number = data.index
        is_burst = isinstance(data.records, BurstBatches)
        records = records_view(data.records)
        response = PartitionProduceResponse(index=number)
        try:
            if version < _FIRST_VERSION_BY_ID:
                partition = self._replicas.partition(topic.name, number)
            else:
                partition = self._replicas.partition_by_id(topic.topic_id, number)
            if records is None:
                raise KafkaError(ErrorCode.INVALID_RECORD, "there is no record batch")
            if acks not in _ACKS:
                raise KafkaError(ErrorCode.INVALID_REQUIRED_ACKS, f"acks={acks} is not -1, 0 or 1")
            if partition.topic in INTERNAL_TOPICS:
                raise KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, f"{partition.topic} is written by brokers only")
            ahead = self._order.on_arrival(partition, records)
            if len(records) >= HEADER_SIZE and records[FLAGS_AT] & (TRANSACTIONAL_BIT | COMPRESSION_MASK):
                flags = records[FLAGS_AT]
                _check_compression(flags, version)
                if flags & TRANSACTIONAL_BIT and self._queue_if_unverified(
                    partition, records, version, pending, response
                ):
                    return response
            # With acks=0 there is no retry, and the log takes a burst only if it continues a known sequence.
            if ahead is not None and pending is not None and not is_burst:
                self._order.check(partition, ahead, pending.context)
            origin = AppendOrigin.BURST if is_burst else AppendOrigin.CLIENT
            self._appender.append(
                partition, records, acks, pending, response, origin=origin, transaction_verified=False
            )
            if is_burst:
                partition.traffic.produce_requests += cast(BurstBatches, data.records).request_count - 1
        except KafkaError as error:
            if is_burst:
                raise BurstRejected from None
            reject(response, error)
        return response

    def _queue_if_unverified(
        self,
        partition: Partition,
        records: Buffer,
        version: int,
        pending: PendingProduce | None,
        response: PartitionProduceResponse,
    ) -> bool:
        """Queue a transactional batch for verification by its coordinator; `response` is then filled in later.

        Returns False if the batch can be appended at once, because its transaction is open in this partition. Raises
        KafkaError.
        """
        header = parse_header(records)
        producer_id, producer_epoch = header.producer_id, header.producer_epoch
        if producer_id < 0:
            raise KafkaError(ErrorCode.INVALID_TXN_STATE, "a transactional batch needs a producer id")
        transactional_id = None if pending is None else pending.transactional_id
        if pending is not None and transactional_id is None:
            raise KafkaError(
                ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, "a transactional batch needs a transactional id"
            )
        if self._verification.can_append(partition, producer_id, producer_epoch):
            return False
        if pending is None or transactional_id is None:
            # Differs from Kafka, which appends the batch. No client sends this, as its transactions could lose records.
            raise KafkaError(ErrorCode.INVALID_REQUIRED_ACKS, "a transactional batch cannot use acks=0")
        partition.leading()
        partition.log.producers.check_epoch(producer_id, producer_epoch)
        params = VerificationParams(
            TransactionalProducer(transactional_id, producer_id, producer_epoch),
            join=version >= _FIRST_VERSION_THAT_ADDS_PARTITIONS,
            supports_abortable=version >= _FIRST_VERSION_WITH_ABORTABLE,
        )
        batch = _UnverifiedBatch(partition, header, pending, response)
        self._verification.wait(partition, params, records, partial(self._on_verified, batch, params))
        pending.outstanding += 1
        return True

    def _on_verified(
        self, batch: "_UnverifiedBatch", params: VerificationParams, records: bytearray, failure: KafkaError | None
    ) -> None:
        """Append or reject a batch once the coordinator has said whether the partition is in the transaction."""
        partition, header, pending, response = batch
        try:
            if failure is not None:
                raise failure
            self._order.check(partition, header, pending.context)
            if params.join and header.base_sequence != 0:
                _check_first_sequence(partition, header)
            self._appender.append(
                partition,
                records,
                pending.acks,
                pending,
                response,
                origin=AppendOrigin.CLIENT,
                transaction_verified=True,
            )
        except KafkaError as error:
            reject(response, error)
        pending.on_part_done()

    def add_leader_hints(self, response: ProduceResponse, context: RequestContext) -> None:
        """Add the current leader for each partition that this broker does not lead (KIP-951)."""
        if context.api_version < _FIRST_VERSION_WITH_LEADER_HINTS:
            return
        addresses: dict[int, Address] = {}
        for topic in response.responses:
            for partition in topic.partition_responses:
                if partition.error_code != ErrorCode.NOT_LEADER_OR_FOLLOWER:
                    continue
                image = self._images.image
                topic_id = image.topic_ids.get(topic.name) if topic.name else topic.topic_id
                hint = leader_hint(image, topic_id, partition.index, context.listener, self._broker_id)
                if hint is not None:
                    partition.current_leader = LeaderIdAndEpoch(
                        leader_id=hint.leader_id, leader_epoch=hint.leader_epoch
                    )
                    addresses[hint.leader_id] = hint.address
        if addresses:
            response.node_endpoints = [
                NodeEndpoint(node_id=a.node_id, host=a.host, port=a.port, rack=a.rack) for a in addresses.values()
            ]


class _UnverifiedBatch(NamedTuple):
    """A batch that waits for verification, and the response to complete afterwards."""

    partition: Partition
    header: BatchHeader
    pending: PendingProduce
    response: PartitionProduceResponse


def _check_compression(attributes: int, version: int) -> None:
    if version < _FIRST_VERSION_WITH_ZSTD and attributes & COMPRESSION_MASK == CompressionType.ZSTD:
        raise KafkaError(ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, f"zstd needs Produce v{_FIRST_VERSION_WITH_ZSTD}")


def _check_first_sequence(partition: Partition, header: BatchHeader) -> None:
    """Reject a batch that is not the first of its producer epoch if the first has not been written.

    With transactions version 2 each transaction has its own epoch, whose sequences begin at 0.
    """
    if partition.log.producers.next_sequence(header.producer_id, header.producer_epoch) is None:
        raise KafkaError(
            ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
            f"producer {header.producer_id} begins a transaction with sequence {header.base_sequence}, not 0",
        )


def _close_on_error(responses: Iterable[TopicProduceResponse]) -> None:
    """Raise CloseConnection for the first error of an acks=0 request."""
    for topic in responses:
        for partition in topic.partition_responses:
            if partition.error_code:
                code = ErrorCode(partition.error_code)
                raise CloseConnection(
                    f"acks=0 to {topic.name}-{partition.index} failed, {code.name}: {partition.error_message}"
                )
