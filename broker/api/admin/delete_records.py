"""DeleteRecords (21): deletes the records of a partition below an offset.

Versions 0-2. Offset -1 means the high watermark, which is also the upper limit (KIP-107). The leader's log start offset
moves at once, and followers learn it with the next replication frame. Internal topics, and topics that are only
compacted, are rejected. The response waits until this broker has stored the offset, so that no undo restores the
records. For a tiered partition, it also waits until the controller has committed the offset.

With tagged fields of ours, a client instead gives up damaged offsets of the replica on this broker, for any topic.
Other tagged fields have that replica compacted now, or allow the deletion in a compacted topic.

Differs from Kafka: the response does not wait for the followers. A new leader that has not learned the offset yet may
still serve the deleted records, which a client cannot distinguish from a late response.
"""

from collections.abc import Awaitable, Callable

from broker.log.config import CleanupPolicy
from broker.maintenance.compactor import RequestCompaction
from broker.maintenance.repair.loop import LogRepair
from broker.replication.lookup import ReplicaLookup
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from broker.tiering.commits import Commits, alteration
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.commands import RemoteLogAlteration
from cluster.metadata.topic_names import INTERNAL_TOPICS
from cluster.wire.messages.topics import (
    DAMAGED_RECORDS,
    DELETE_RECORDS,
    SUPERSEDED_RECORDS,
    DeleteRecordsPartition,
    DeleteRecordsPartitionResult,
    DeleteRecordsRequest,
    DeleteRecordsResponse,
    DeleteRecordsTopicResult,
)

#: The log start offsets of tiered partitions that are still to be committed, each with its result.
_Due = list[tuple[RemoteLogAlteration, DeleteRecordsPartitionResult]]
#: A slow disk must not make the client time out, because the records are already deleted.
_SAVE_WAIT_MS_MAX = 2000
#: Takes a timeout in ms.
WaitForErasures = Callable[[int], Awaitable[None]]


class DeleteRecordsApi:
    def __init__(
        self,
        *,
        replicas: ReplicaLookup,
        repair: LogRepair | None,
        commits: Commits,
        compact: RequestCompaction | None,
        wait_for_erasures: WaitForErasures | None,
    ) -> None:
        self._wait_for_erasures = wait_for_erasures
        self._compact = compact
        self._commits = commits
        self._repair = repair
        self._replicas = replicas

    @serves(DELETE_RECORDS, "0-2")
    def delete_records(
        self, request: DeleteRecordsRequest, context: RequestContext
    ) -> HandlerResult[DeleteRecordsResponse]:
        due: _Due = []
        response = DeleteRecordsResponse(
            topics=[
                DeleteRecordsTopicResult(
                    name=topic.name, partitions=[self._delete(topic.name, item, due) for item in topic.partitions]
                )
                for topic in request.topics
            ]
        )
        return self._commit(due, response, request.timeout_ms) if due or self._wait_for_erasures else response

    async def _commit(self, due: _Due, response: DeleteRecordsResponse, timeout_ms: int) -> DeleteRecordsResponse:
        if self._wait_for_erasures is not None:
            await self._wait_for_erasures(min(timeout_ms, _SAVE_WAIT_MS_MAX))
        errors = await self._commits.commit_all([item for item, _ in due], timeout_ms) if due else []
        for (_, result), error in zip(due, errors, strict=True):
            if error is not None:
                result.low_watermark, result.error_code = -1, error.code
        return response

    def _delete(self, topic: str, item: DeleteRecordsPartition, due: _Due) -> DeleteRecordsPartitionResult:
        try:
            if item.offset == DAMAGED_RECORDS and self._repair is not None and item.last_damaged_offset >= 0:
                name = TopicPartition(topic, item.partition_index)
                self._repair.give_up(name, item.first_damaged_offset, item.last_damaged_offset + 1)
                return DeleteRecordsPartitionResult(partition_index=item.partition_index, low_watermark=-1)
            if topic in INTERNAL_TOPICS:
                raise KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, f"{topic} is written by brokers only")
            partition = self._replicas.partition(topic, item.partition_index)
            if item.offset == SUPERSEDED_RECORDS and self._compact is not None and item.compact_below >= 0:
                reached = self._compact(partition, item.compact_below)
                return DeleteRecordsPartitionResult(partition_index=item.partition_index, low_watermark=reached)
            partition.leading().check_writable()
            if partition.is_isolated:
                raise KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER, "another broker may have become the leader")
            if partition.log.config.cleanup_policy == {CleanupPolicy.COMPACT} and not item.even_if_compacted:
                raise KafkaError(ErrorCode.POLICY_VIOLATION, f"{topic} has cleanup.policy=compact")
            low_watermark = partition.delete_records(item.offset)
        except KafkaError as error:
            return DeleteRecordsPartitionResult(
                partition_index=item.partition_index, low_watermark=-1, error_code=error.code
            )
        result = DeleteRecordsPartitionResult(partition_index=item.partition_index, low_watermark=low_watermark)
        if low_watermark > partition.tiers.start_offset:
            due.append((alteration(partition, low_watermark), result))
        return result
