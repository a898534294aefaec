"""DeleteRecords (21): deletes the records of a partition below an offset.

Versions 0-2. Offset -1 means the high watermark, which is also the upper limit (KIP-107). The leader's log start offset
moves at once, and followers learn it with the next replication frame. Internal topics, and topics that are only
compacted, are rejected. The response waits until this broker has stored the offset, so that neither a crash nor an undo
restores the records. If that outlasts the request's timeout, the partition gets REQUEST_TIMED_OUT. Only a full disk,
which needs deletions, responds without having stored it. For a tiered partition, the response also waits until the
controller has committed the offset.

With tagged fields of ours, a client instead gives up damaged offsets of the replica on this broker, for any topic.
Other tagged fields have that replica compacted now, or allow the deletion in a compacted topic.

As in Kafka, the response also waits until the in-sync followers have the offset, so that no later leader serves the
records.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from broker.log.config import CleanupPolicy
from broker.maintenance.compactor import RequestCompaction
from broker.maintenance.repair.loop import LogRepair
from broker.replication.lookup import ReplicaLookup
from broker.replication.partition import Partition
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from broker.tiering.commits import Commits, alteration
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.commands import RemoteLogAlteration
from cluster.metadata.topic_names import INTERNAL_TOPICS
from cluster.seams import Clock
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

#: Kafka deletes from a single replica even with a timeout of 0, so such a request needs time for a write here.
_SAVE_WAIT_MS_MIN = 1000
#: Takes a timeout in ms, and returns whether the erasures are stored.
WaitForErasures = Callable[[int], Awaitable[bool]]


class _Deletion(NamedTuple):
    result: DeleteRecordsPartitionResult
    partition: Partition
    #: For a tiered partition, the log start offset that is still to be committed.
    due: RemoteLogAlteration | None


class DeleteRecordsApi:
    def __init__(
        self,
        *,
        replicas: ReplicaLookup,
        repair: LogRepair | None,
        commits: Commits,
        compact: RequestCompaction | None,
        wait_for_erasures: WaitForErasures | None,
        clock: Clock,
    ) -> None:
        self._clock = clock
        self._wait_for_erasures = wait_for_erasures
        self._compact = compact
        self._commits = commits
        self._repair = repair
        self._replicas = replicas

    @serves(DELETE_RECORDS, "0-2")
    def delete_records(
        self, request: DeleteRecordsRequest, context: RequestContext
    ) -> HandlerResult[DeleteRecordsResponse]:
        deletions: list[_Deletion] = []
        response = DeleteRecordsResponse(
            topics=[
                DeleteRecordsTopicResult(
                    name=topic.name, partitions=[self._delete(topic.name, item, deletions) for item in topic.partitions]
                )
                for topic in request.topics
            ]
        )
        return self._store(deletions, response, request.timeout_ms) if deletions else response

    async def _store(
        self, deletions: list[_Deletion], response: DeleteRecordsResponse, timeout_ms: int
    ) -> DeleteRecordsResponse:
        wait_ms = max(timeout_ms, _SAVE_WAIT_MS_MIN)
        confirmations = [
            (each.result, _confirm(each.partition, self._clock.now_ms() + wait_ms))
            for each in deletions
            if each.partition.tiers.remote is None
        ]
        if self._wait_for_erasures and not await self._wait_for_erasures(wait_ms):
            for each in deletions:
                _fail(each.result, ErrorCode.REQUEST_TIMED_OUT)
            return response
        tiered = [(result, due) for result, _, due in deletions if due is not None]
        errors = await self._commits.commit_all([due for _, due in tiered], timeout_ms) if tiered else []
        for (result, _), error in zip(tiered, errors, strict=True):
            if error is not None:
                _fail(result, error.code)
        for result, confirmation in confirmations:
            if (code := await confirmation) is not ErrorCode.NONE:
                _fail(result, code)
        return response

    def _delete(
        self, topic: str, item: DeleteRecordsPartition, deletions: list[_Deletion]
    ) -> DeleteRecordsPartitionResult:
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
        deletions.append(_Deletion(result, partition, alteration(partition, low_watermark) if is_due else None))
        return result


def _confirm(partition: Partition, deadline_ms: int) -> asyncio.Future[ErrorCode]:
    """Ask the in-sync followers for an echo, which follows the new log start offset on their streams."""
    outcome: asyncio.Future[ErrorCode] = asyncio.get_running_loop().create_future()

    def complete(code: ErrorCode) -> None:
        if not outcome.done():
            outcome.set_result(code)

    try:
        partition.leading().confirm(deadline_ms, complete)
    except KafkaError as error:
        complete(error.code)
    return outcome


def _fail(result: DeleteRecordsPartitionResult, code: ErrorCode) -> None:
    result.low_watermark, result.error_code = -1, code
