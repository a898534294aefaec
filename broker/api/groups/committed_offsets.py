"""OffsetCommit (8), OffsetFetch (9), OffsetDelete (47): the committed offsets of groups.

- OffsetCommit v1-10: v1 has a timestamp for each partition, and v2-4 have retention_time_ms (removed by KIP-211). v6
  adds leader epochs (KIP-320), v7 group_instance_id (KIP-345), v9 member epochs and their errors (KIP-848), v10 topic
  ids (KIP-516).
- OffsetFetch v1-10: from v2, a null topic list requests all offsets of the group. v5 adds leader epochs, v7
  require_stable (KIP-447: an offset that an open transaction may change is UNSTABLE_OFFSET_COMMIT), v8 several groups
  (KIP-709), v9 member epochs, v10 topic ids. A partition without a committed offset has offset -1 and no error, even if
  the group is unknown.
- OffsetDelete v0 (KIP-496).

A response is sent only when the records that it depends on are replicated.
"""

from collections.abc import Callable, Sequence
from typing import Final

from broker.api.pending_response import PartCollector, PendingResponse, caller_of
from broker.coordinator.effects import Waiter
from broker.coordinator.groups.coordinator import GroupCoordinator
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext, is_librdkafka
from cluster.errors import ErrorCode
from cluster.wire.messages.offsets import (
    OFFSET_COMMIT,
    OFFSET_DELETE,
    OFFSET_FETCH,
    OffsetCommitRequest,
    OffsetCommitResponse,
    OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
    OffsetDeleteRequest,
    OffsetDeleteResponse,
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartition,
    OffsetFetchResponseTopic,
)

_FIRST_VERSION_WITH_GROUPS: Final = 8
_FIRST_VERSION_WITH_ERROR: Final = 2
_FIRST_FETCH_VERSION_BY_ID: Final = 10
#: The offset beside UNSTABLE_OFFSET_COMMIT for librdkafka. Differs from Kafka, which sends -1. If its assignment
#: changes before it has asked again, librdkafka resets at -1, but takes this value for "ask the coordinator".
_LIBRDKAFKA_UNSTABLE_OFFSET: Final = -1000


class CommittedOffsetsApi:
    def __init__(self, *, groups: GroupCoordinator) -> None:
        self._groups = groups

    @serves(OFFSET_COMMIT, "1-10")
    def offset_commit(
        self, request: OffsetCommitRequest, context: RequestContext
    ) -> HandlerResult[OffsetCommitResponse]:
        caller = caller_of(context)
        waiter = PendingResponse(lambda code: commit_error(request, code))
        self._groups.submit(
            request.group_id, lambda shard, now: shard.offsets.commit_offsets(now, caller, request, waiter), waiter
        )
        return waiter.result

    @serves(OFFSET_FETCH, "1-10")
    def offset_fetch(self, request: OffsetFetchRequest, context: RequestContext) -> HandlerResult[OffsetFetchResponse]:
        if context.api_version >= _FIRST_VERSION_WITH_GROUPS:
            pending = PendingResponse[OffsetFetchResponse]()
            collector = PartCollector[OffsetFetchResponseGroup, OffsetFetchResponse](
                len(request.groups), pending, lambda groups: OffsetFetchResponse(groups=groups)
            )
            for index, group in enumerate(request.groups):
                self._fetch(group, collector.part(index, _fetch_error(group)), context, stable=request.require_stable)
            return pending.result
        topics = request.topics
        group = OffsetFetchRequestGroup(
            group_id=request.group_id,
            member_epoch=-1,
            topics=None
            if topics is None
            else [
                OffsetFetchRequestTopics(name=topic.name, partition_indexes=topic.partition_indexes) for topic in topics
            ],
        )
        pending = PendingResponse[OffsetFetchResponse]()
        collector = PartCollector[OffsetFetchResponseGroup, OffsetFetchResponse](
            1, pending, lambda groups: single_group_response(request, groups, context.api_version)
        )
        self._fetch(group, collector.part(0, _fetch_error(group)), context, stable=request.require_stable)
        return pending.result

    def _fetch(self, group: OffsetFetchRequestGroup, waiter: Waiter, context: RequestContext, *, stable: bool) -> None:
        by_id = context.api_version >= _FIRST_FETCH_VERSION_BY_ID
        unstable_offset = _LIBRDKAFKA_UNSTABLE_OFFSET if is_librdkafka(context) else -1
        self._groups.query(
            group.group_id,
            lambda shard: shard.offsets.fetch_offsets(
                group, waiter, by_id=by_id, require_stable=stable, unstable_offset=unstable_offset
            ),
            waiter,
            # A transactional consumer resumes from this offset, so a stale one would make it write duplicates.
            linearizable=stable,
        )

    @serves(OFFSET_DELETE, "0")
    def offset_delete(
        self, request: OffsetDeleteRequest, context: RequestContext
    ) -> HandlerResult[OffsetDeleteResponse]:
        waiter = PendingResponse(lambda code: OffsetDeleteResponse(error_code=code))
        if not request.group_id:
            waiter.fail(ErrorCode.INVALID_GROUP_ID)
            return waiter.result
        self._groups.submit(request.group_id, lambda shard, now: shard.offsets.delete_offsets(request, waiter), waiter)
        return waiter.result


def commit_error(request: OffsetCommitRequest, code: ErrorCode) -> OffsetCommitResponse:
    return OffsetCommitResponse(
        topics=[
            OffsetCommitResponseTopic(
                name=topic.name,
                topic_id=topic.topic_id,
                partitions=[
                    OffsetCommitResponsePartition(partition_index=partition.partition_index, error_code=code)
                    for partition in topic.partitions
                ],
            )
            for topic in request.topics
        ]
    )


def _fetch_error(group: OffsetFetchRequestGroup) -> Callable[[ErrorCode], OffsetFetchResponseGroup]:
    return lambda code: OffsetFetchResponseGroup(group_id=group.group_id, error_code=code)


def single_group_response(
    request: OffsetFetchRequest, groups: Sequence[OffsetFetchResponseGroup], version: int
) -> OffsetFetchResponse:
    """Convert to the single-group response of older versions. Before version 2, each partition carries the error."""
    (group,) = groups
    if group.error_code and version < _FIRST_VERSION_WITH_ERROR:
        return OffsetFetchResponse(
            topics=[
                OffsetFetchResponseTopic(
                    name=topic.name,
                    partitions=[
                        OffsetFetchResponsePartition(
                            partition_index=number, committed_offset=-1, error_code=group.error_code
                        )
                        for number in topic.partition_indexes
                    ],
                )
                for topic in request.topics or ()
            ]
        )
    return OffsetFetchResponse(
        error_code=group.error_code,
        topics=[
            OffsetFetchResponseTopic(
                name=topic.name,
                partitions=[
                    OffsetFetchResponsePartition(
                        partition_index=partition.partition_index,
                        committed_offset=partition.committed_offset,
                        committed_leader_epoch=partition.committed_leader_epoch,
                        metadata=partition.metadata,
                        error_code=partition.error_code,
                    )
                    for partition in topic.partitions
                ],
            )
            for topic in group.topics
        ],
    )
