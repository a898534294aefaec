"""DeleteRecords (21): deletes the records of a partition below an offset.

Versions 0-2. Offset -1 means the high watermark, which is also the upper limit (KIP-107). The leader's log start offset
moves at once, and followers learn it with the next replication frame. Internal topics, and topics that are only
compacted, are rejected.

With tagged fields of ours, a client instead gives up damaged offsets of the replica on this broker, for any topic.

Differs from Kafka: the response does not wait for the followers. A new leader that has not learned the offset yet may
still serve the deleted records, which a client cannot distinguish from a late response.
"""

from typing import Protocol

from broker.log.config import CleanupPolicy
from broker.maintenance.repair.loop import LogRepair
from broker.replication.partition import Partition
from broker.requests.registry import serves
from broker.requests.responses import RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.topic_names import INTERNAL_TOPICS
from cluster.wire.messages.topics import (
    DAMAGED_RECORDS,
    DELETE_RECORDS,
    DeleteRecordsPartition,
    DeleteRecordsPartitionResult,
    DeleteRecordsRequest,
    DeleteRecordsResponse,
    DeleteRecordsTopicResult,
)


class Replicas(Protocol):
    """The part of the replica manager that DeleteRecords uses."""

    def partition(self, topic: str, number: int) -> Partition:
        """Return the local replica. Raises KafkaError if it is unknown, on another broker, or offline."""
        ...


class DeleteRecordsApi:
    def __init__(self, *, replicas: Replicas, repair: LogRepair | None) -> None:
        self._repair = repair
        self._replicas = replicas

    @serves(DELETE_RECORDS, "0-2")
    def delete_records(self, request: DeleteRecordsRequest, context: RequestContext) -> DeleteRecordsResponse:
        return DeleteRecordsResponse(
            topics=[
                DeleteRecordsTopicResult(
                    name=topic.name, partitions=[self._delete(topic.name, item) for item in topic.partitions]
                )
                for topic in request.topics
            ]
        )

    def _delete(self, topic: str, item: DeleteRecordsPartition) -> DeleteRecordsPartitionResult:
        try:
            if item.offset == DAMAGED_RECORDS and self._repair is not None and item.last_damaged_offset >= 0:
                name = TopicPartition(topic, item.partition_index)
                self._repair.give_up(name, item.first_damaged_offset, item.last_damaged_offset + 1)
                return DeleteRecordsPartitionResult(partition_index=item.partition_index, low_watermark=-1)
            if topic in INTERNAL_TOPICS:
                raise KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, f"{topic} is written by brokers only")
            partition = self._replicas.partition(topic, item.partition_index)
            partition.leader_role()
            partition.check_writable()
            if partition.log.config.cleanup_policy == {CleanupPolicy.COMPACT}:
                raise KafkaError(ErrorCode.POLICY_VIOLATION, f"{topic} has cleanup.policy=compact")
            low_watermark = partition.delete_records(item.offset)
        except KafkaError as error:
            return DeleteRecordsPartitionResult(
                partition_index=item.partition_index, low_watermark=-1, error_code=error.code
            )
        return DeleteRecordsPartitionResult(partition_index=item.partition_index, low_watermark=low_watermark)
