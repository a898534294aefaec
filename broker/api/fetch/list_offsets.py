"""ListOffsets (2) and OffsetForLeaderEpoch (23): find an offset by timestamp or by leader epoch.

ListOffsets, versions 1-11. v2 adds the isolation level (KIP-98), v4 leader epochs (KIP-320), v5 OFFSET_NOT_AVAILABLE
(KIP-207), v7 the largest timestamp (KIP-734), v8 the earliest local offset (KIP-405), v9 the latest tiered offset
(KIP-1005), v10 a timeout for tiered lookups (KIP-1075), v11 the earliest offset pending upload (KIP-1023).

- The latest offset is the high watermark, or the last stable offset for read_committed. While a new leader's high
  watermark may lag, the error is OFFSET_NOT_AVAILABLE, or LEADER_NOT_AVAILABLE before v5.
- With the debugging replica id, lookups reach to the log end offset, and followers answer too.
- A follower checks the leader epoch before it refuses a request, here and in OffsetForLeaderEpoch.
- A lookup by timestamp returns the first readable record at or after that time. If it needs the disk or the object
  store, the response is deferred.
- Differs from Kafka: the largest timestamp is found in the object store too.

OffsetForLeaderEpoch, versions 2-4: where an epoch ends in the leader's log, so that a client can detect truncation
(KIP-320). The latest epoch ends at the log end offset, not at the high watermark.
"""

from collections import Counter
from collections.abc import Iterator
from functools import partial
from itertools import chain
from typing import Final

from broker.api.log_access import read_or_fail
from broker.log.read.lookup import TimestampOffset
from broker.replication.lookup import ReplicaLookup
from broker.replication.partition import Partition
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.seams import Job, WouldBlock, wait_ignoring_failure
from cluster.wire.messages.list_offsets import (
    DEBUGGING_REPLICA_ID,
    EARLIEST,
    EARLIEST_LOCAL,
    EARLIEST_PENDING_UPLOAD,
    LATEST,
    LATEST_TIERED,
    LIST_OFFSETS,
    MAX_TIMESTAMP,
    OFFSET_FOR_LEADER_EPOCH,
    READ_COMMITTED,
    EpochEndOffset,
    ListOffsetsPartition,
    ListOffsetsPartitionResponse,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopicResponse,
    OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse,
    OffsetForLeaderPartition,
    OffsetForLeaderTopicResult,
)

#: The first version that supports each special timestamp.
_FIRST_VERSION_BY_TIMESTAMP: Final = {
    LATEST: 1,
    EARLIEST: 1,
    MAX_TIMESTAMP: 7,
    EARLIEST_LOCAL: 8,
    LATEST_TIERED: 9,
    EARLIEST_PENDING_UPLOAD: 11,
}
_FIRST_VERSION_WITH_NOT_AVAILABLE: Final = 5
_NOT_FOUND: Final = TimestampOffset(-1)


class OffsetsApi:
    def __init__(self, *, replicas: ReplicaLookup) -> None:
        self._replicas = replicas

    @serves(LIST_OFFSETS, "1-11")
    def list_offsets(self, request: ListOffsetsRequest, context: RequestContext) -> HandlerResult[ListOffsetsResponse]:
        response = ListOffsetsResponse(topics=[ListOffsetsTopicResponse(name=topic.name) for topic in request.topics])
        steps = self._fill(request, context.api_version, response)
        first_job = next(steps, None)
        return response if first_job is None else _wait_for_all(first_job, steps, response)

    def _fill(self, request: ListOffsetsRequest, version: int, response: ListOffsetsResponse) -> Iterator[Job[None]]:
        """Add the result for each partition to `response`. Yield the jobs to wait for in between."""
        counts = Counter((topic.name, item.partition_index) for topic in request.topics for item in topic.partitions)
        for topic, topic_response in zip(request.topics, response.topics, strict=True):
            results: list[ListOffsetsPartitionResponse] = []
            topic_response.partitions = results
            for item in topic.partitions:
                result = (
                    None if counts[topic.name, item.partition_index] == 1 else _failed(item, ErrorCode.INVALID_REQUEST)
                )
                while result is None:
                    try:
                        result = self._list_one(topic.name, item, request, version)
                    except WouldBlock as blocked:
                        yield blocked.job
                results.append(result)

    def _list_one(
        self, topic: str, item: ListOffsetsPartition, request: ListOffsetsRequest, version: int
    ) -> ListOffsetsPartitionResponse:
        if item.timestamp < 0 and _FIRST_VERSION_BY_TIMESTAMP.get(item.timestamp, version + 1) > version:
            return _failed(item, ErrorCode.UNSUPPORTED_VERSION)
        try:
            partition = self._replicas.partition(topic, item.partition_index)
            found = self._find(partition, item, request)
        except KafkaError as error:
            code = error.code
            if code is ErrorCode.OFFSET_NOT_AVAILABLE and version < _FIRST_VERSION_WITH_NOT_AVAILABLE:
                code = ErrorCode.LEADER_NOT_AVAILABLE
            return _failed(item, code)
        return ListOffsetsPartitionResponse(
            partition_index=item.partition_index,
            timestamp=found.timestamp,
            offset=found.offset,
            leader_epoch=found.leader_epoch,
        )

    def _find(self, partition: Partition, item: ListOffsetsPartition, request: ListOffsetsRequest) -> TimestampOffset:
        role = partition.any_role(item.current_leader_epoch)
        is_debugging = request.replica_id == DEBUGGING_REPLICA_ID
        if not is_debugging:
            partition.leading()
        read_committed = request.isolation_level == READ_COMMITTED
        log, tiers = partition.log, partition.tiers
        timestamp = item.timestamp
        if timestamp == EARLIEST:
            return tiers.with_epoch(tiers.start_offset)
        if timestamp == EARLIEST_LOCAL:
            return log.earliest_offset()
        if timestamp in (LATEST_TIERED, EARLIEST_PENDING_UPLOAD):
            return _upload_progress(partition, timestamp)
        if timestamp == LATEST and is_debugging:
            return TimestampOffset(log.log_end_offset, leader_epoch=role.leader_epoch)
        if timestamp == LATEST and read_committed and log.awaits_producers:
            raise KafkaError(ErrorCode.OFFSET_NOT_AVAILABLE, "the last stable offset is unknown during a repair")
        if timestamp == LATEST:
            latest = partition.latest_offset(item.current_leader_epoch)
            limit = log.last_stable_offset(latest) if read_committed else latest
            return TimestampOffset(limit, leader_epoch=role.leader_epoch)
        look_up = (
            tiers.offset_of_max_timestamp
            if timestamp == MAX_TIMESTAMP
            else partial(tiers.offset_for_timestamp, timestamp)
        )
        found = read_or_fail(self._replicas, lambda: log.files.without_blocking(look_up))
        if is_debugging:
            return found or _NOT_FOUND
        high_watermark = partition.high_watermark
        limit = log.last_stable_offset(high_watermark) if read_committed else high_watermark
        if found is not None and found.offset < limit:
            return found
        # No record matched below the limit. That is only reliable if the high watermark is up to date, so check it.
        partition.latest_offset(item.current_leader_epoch)
        return _NOT_FOUND

    @serves(OFFSET_FOR_LEADER_EPOCH, "2-4")
    def offset_for_leader_epoch(
        self, request: OffsetForLeaderEpochRequest, context: RequestContext
    ) -> OffsetForLeaderEpochResponse:
        return OffsetForLeaderEpochResponse(
            topics=[
                OffsetForLeaderTopicResult(
                    topic=topic.topic, partitions=[self._end_of_epoch(topic.topic, item) for item in topic.partitions]
                )
                for topic in request.topics
            ]
        )

    def _end_of_epoch(self, topic: str, item: OffsetForLeaderPartition) -> EpochEndOffset:
        try:
            partition = self._replicas.partition(topic, item.partition)
            partition.any_role(item.current_leader_epoch)
            partition.leading()
        except KafkaError as error:
            return EpochEndOffset(error_code=error.code, partition=item.partition)
        epoch, end_offset = partition.tiers.end_offset_for_epoch(item.leader_epoch)
        return EpochEndOffset(partition=item.partition, leader_epoch=epoch, end_offset=end_offset)


def _upload_progress(partition: Partition, timestamp: int) -> TimestampOffset:
    """Return the last uploaded offset, or the first that is still to be uploaded."""
    tiers, remote = partition.tiers, partition.tiers.remote
    if remote is None:
        return _NOT_FOUND
    if timestamp == LATEST_TIERED:
        return _NOT_FOUND if remote.is_empty else tiers.with_epoch(remote.end_offset - 1)
    pending_offset = max(remote.end_offset, tiers.start_offset)
    return tiers.with_epoch(pending_offset) if pending_offset < partition.log.log_end_offset else _NOT_FOUND


async def _wait_for_all(
    first: Job[None], others: Iterator[Job[None]], response: ListOffsetsResponse
) -> ListOffsetsResponse:
    for job in chain((first,), others):
        await wait_ignoring_failure(job)
    return response


def _failed(item: ListOffsetsPartition, code: ErrorCode) -> ListOffsetsPartitionResponse:
    return ListOffsetsPartitionResponse(partition_index=item.partition_index, error_code=code)
