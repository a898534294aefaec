"""DeleteRecords (21): deletes the records of a partition below an offset.

Versions 0-2. Offset -1 means the high watermark, which is also the upper limit (KIP-107). The leader's log start offset
moves at once, and followers learn it with the next replication frame. Internal topics, and topics that are only
compacted, are rejected. The response waits until this broker has stored the offset, so that neither a crash nor an undo
restores the records. If that outlasts the request's timeout, the partition gets REQUEST_TIMED_OUT. Only a full disk,
which needs deletions, responds without having stored it. For a tiered partition, the response also waits until the
controller has committed the offset.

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

#: The result of each deletion, and for a tiered partition the log start offset that is still to be committed.
_Deletions = list[tuple[DeleteRecordsPartitionResult, RemoteLogAlteration | None]]
#: Kafka deletes from a single replica even with a timeout of 0, so such a request needs time for a write here.
_SAVE_WAIT_MS_MIN = 1000
#: Takes a timeout in ms, and returns whether the erasures are stored.
WaitForErasures = Callable[[int], Awaitable[bool]]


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
        deletions: _Deletions = []
        response = DeleteRecordsResponse(
            topics=[
                DeleteRecordsTopicResult(
                    name=topic.name, partitions=[self._delete(topic.name, item, deletions) for item in topic.partitions]
                )
                for topic in request.topics
            ]
        )
        if self._wait_for_erasures is None and all(due is None for _, due in deletions):
            return response
        return self._store(deletions, response, request.timeout_ms) if deletions else response

    async def _store(
        self, deletions: _Deletions, response: DeleteRecordsResponse, timeout_ms: int
    ) -> DeleteRecordsResponse:
        if self._wait_for_erasures and not await self._wait_for_erasures(max(timeout_ms, _SAVE_WAIT_MS_MIN)):
            for result, _ in deletions:
                result.low_watermark, result.error_code = -1, ErrorCode.REQUEST_TIMED_OUT
            return response
        tiered = [(result, due) for result, due in deletions if due is not None]
        errors = await self._commits.commit_all([due for _, due in tiered], timeout_ms) if tiered else []
        for (result, _), error in zip(tiered, errors, strict=True):
            if error is not None:
                result.low_watermark, result.error_code = -1, error.code
        return response

    def _delete(self, topic: str, item: DeleteRecordsPartition, deletions: _Deletions) -> DeleteRecordsPartitionResult:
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
        is_due = low_watermark > partition.tiers.start_offset
        deletions.append((result, alteration(partition, low_watermark) if is_due else None))
        return result
