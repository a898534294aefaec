"""The APIs through which brokers use the delivery state of share partitions (KIP-932).

The share coordinator serves InitializeShareGroupState (83), ReadShareGroupState (84), WriteShareGroupState (85),
DeleteShareGroupState (86) and ReadShareGroupStateSummary (87). Version 1 of the write and of the summary adds the count
from which lag is computed (KIP-1226). Partition leaders serve DescribeSharePartitions, which is Blumfeld-specific.
"""

from collections.abc import Callable
from functools import partial
from typing import Any

from broker.api.pending_response import PartCollector, PendingResponse
from broker.api.share.state_responses import partition_error, state_response
from broker.coordinator.effects import Waiter
from broker.coordinator.runtime import Coordinator
from broker.coordinator.share_state.shard import SharePartitionKey, ShareStateShard
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from broker.share.partition import end_of_earlier_epoch
from broker.share.sessions import ShareSessions
from cluster.errors import KafkaError
from cluster.ids import TopicIdPartition
from cluster.seams import Clock
from cluster.wire.messages import share_state as messages
from cluster.wire.schema import Response, Struct


class ShareStateApi:
    def __init__(self, *, coordinator: Coordinator[ShareStateShard], clock: Clock) -> None:
        self._coordinator = coordinator
        self._clock = clock

    @serves(messages.INITIALIZE_SHARE_GROUP_STATE, "0")
    def initialize(
        self, request: messages.InitializeShareGroupStateRequest, context: RequestContext
    ) -> HandlerResult[Response]:
        def submit(key: SharePartitionKey, part: messages.InitializeStatePartition, waiter: Waiter) -> None:
            self._coordinator.submit(str(key), lambda shard, now: shard.initialize(now, key, part, waiter), waiter)

        return _for_each_partition(request, submit)

    @serves(messages.READ_SHARE_GROUP_STATE, "0")
    def read(self, request: messages.ReadShareGroupStateRequest, context: RequestContext) -> HandlerResult[Response]:
        def submit(key: SharePartitionKey, part: messages.ReadStatePartition, waiter: Waiter) -> None:
            self._coordinator.submit(str(key), lambda shard, now: shard.read(now, key, part, waiter), waiter)

        return _for_each_partition(request, submit)

    @serves(messages.WRITE_SHARE_GROUP_STATE, "0-1")
    def write(self, request: messages.WriteShareGroupStateRequest, context: RequestContext) -> HandlerResult[Response]:
        def submit(key: SharePartitionKey, part: messages.WriteStatePartition, waiter: Waiter) -> None:
            self._coordinator.submit(str(key), lambda shard, now: shard.write(now, key, part, waiter), waiter)

        return _for_each_partition(request, submit)

    @serves(messages.DELETE_SHARE_GROUP_STATE, "0")
    def delete(
        self, request: messages.DeleteShareGroupStateRequest, context: RequestContext
    ) -> HandlerResult[Response]:
        def submit(key: SharePartitionKey, _part: Struct, waiter: Waiter) -> None:
            self._coordinator.submit(str(key), lambda shard, now: shard.delete(key, waiter), waiter)

        return _for_each_partition(request, submit)

    @serves(messages.READ_SHARE_GROUP_STATE_SUMMARY, "0-1")
    def summarize(
        self, request: messages.ReadShareGroupStateSummaryRequest, context: RequestContext
    ) -> HandlerResult[Response]:
        def query(key: SharePartitionKey, _part: Struct, waiter: Waiter) -> None:
            self._coordinator.query(str(key), lambda shard: shard.summarize(self._clock.wall_ms(), key, waiter), waiter)

        return _for_each_partition(request, query)


def _for_each_partition(
    request: Any, serve: Callable[[SharePartitionKey, Any, Waiter], None]
) -> HandlerResult[Response]:
    """Serve each partition of a request separately, because they belong to different shards."""
    if not request.group_id:
        empty: Response = request.api.response()
        return empty
    parts = [(topic.topic_id, part) for topic in request.topics for part in topic.partitions]
    pending = PendingResponse[Response]()
    collector = PartCollector[Struct, Response](len(parts), pending, partial(state_response, request))
    for index, (topic_id, part) in enumerate(parts):
        waiter = collector.part(index, partial(partition_error, request, part.partition))
        serve(SharePartitionKey(request.group_id, topic_id, part.partition), part, waiter)
    return pending.result


class SharePartitionsApi:
    """Tells a group coordinator where the logs end, and how many records the members hold.

    A share coordinator uses the same request for its reminders of dead letters.
    """

    def __init__(self, *, sessions: ShareSessions) -> None:
        self._sessions = sessions

    @serves(messages.DESCRIBE_SHARE_PARTITIONS, "0")
    def describe(
        self, request: messages.DescribeSharePartitionsRequest, context: RequestContext
    ) -> messages.DescribeSharePartitionsResponse:
        return messages.DescribeSharePartitionsResponse(
            results=[
                messages.LeaderTopicResult(
                    topic_id=topic.topic_id,
                    partitions=[
                        self._describe(request.group_id, TopicIdPartition(topic.topic_id, part.partition), part)
                        for part in topic.partitions
                    ],
                )
                for topic in request.topics
            ]
        )

    def _describe(self, group_id: str, key: TopicIdPartition, part: messages.StatePartition) -> messages.LeaderResult:
        try:
            partition = self._sessions.led_partition(key)
            leader_epoch = partition.leading().role.leader_epoch
            end_offset = end_of_earlier_epoch(partition, leader_epoch, part.written_epoch)
        except KafkaError as error:
            return messages.LeaderResult(partition=key.partition, error_code=error.code)
        share = self._sessions.find(group_id, key)
        if share is None and part.must_load:
            self._sessions.load(group_id, partition)
        elif share is not None and part.must_load:
            share.skip_deleted()
        return messages.LeaderResult(
            partition=key.partition,
            log_start_offset=partition.tiers.start_offset,
            high_watermark=partition.high_watermark,
            held_count=0 if share is None or share.window is None else share.window.held_count,
            leader_epoch=leader_epoch,
            newer_count=0 if end_offset is None else max(partition.high_watermark - end_offset, 0),
        )
