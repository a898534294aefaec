"""DescribeProducers (61): the active producers of a partition, and their open transactions (KIP-664).

Version 0. Every replica responds from its own log, so that replicas can be compared.
"""

from broker.replication.lookup import ReplicaLookup
from broker.requests.registry import serves
from broker.requests.responses import RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.topic_names import is_legal_name
from cluster.wire.messages.transactions import (
    DESCRIBE_PRODUCERS,
    DescribeProducersPartitionResponse,
    DescribeProducersRequest,
    DescribeProducersResponse,
    DescribeProducersTopicResponse,
    ProducerState,
)


class ProducersApi:
    def __init__(self, *, replicas: ReplicaLookup) -> None:
        self._replicas = replicas

    @serves(DESCRIBE_PRODUCERS, "0")
    def describe_producers(
        self, request: DescribeProducersRequest, context: RequestContext
    ) -> DescribeProducersResponse:
        return DescribeProducersResponse(
            topics=[
                DescribeProducersTopicResponse(
                    name=topic.name,
                    partitions=[self._describe(topic.name, number) for number in topic.partition_indexes],
                )
                for topic in request.topics
            ]
        )

    def _describe(self, topic: str, number: int) -> DescribeProducersPartitionResponse:
        try:
            if not is_legal_name(topic):
                raise KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, "the topic name is invalid")
            partition = self._replicas.partition(topic, number)
            partition.any_role()
        except KafkaError as error:
            return DescribeProducersPartitionResponse(
                partition_index=number, error_code=error.code, error_message=error.message or None
            )
        return DescribeProducersPartitionResponse(
            partition_index=number,
            active_producers=[
                ProducerState(
                    producer_id=producer_id,
                    producer_epoch=entry.epoch,
                    last_sequence=entry.last_sequence,
                    last_timestamp=entry.last_timestamp,
                    coordinator_epoch=entry.coordinator_epoch,
                    current_txn_start_offset=entry.txn_first_offset,
                )
                for producer_id, entry in partition.log.producers.entries.items()
            ],
        )
