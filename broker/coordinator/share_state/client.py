"""Sends the requests about a group's share partitions to their coordinators or leaders, and retries them."""

from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import Any, Final, NamedTuple

from broker.coordinator.routing import leader_of_key
from broker.coordinator.share_state.shard import SharePartitionKey
from broker.metadata.cluster_view import Images
from broker.requests.peers import Peers
from cluster.errors import ErrorCode
from cluster.ids import TopicIdPartition, Uuid
from cluster.metadata.topic_names import SHARE_GROUP_STATE
from cluster.seams import Clock, Unavailable
from cluster.tasks.backoff import RetryDelays
from cluster.wire.messages import share_state
from cluster.wire.messages.share_state import (
    InitializeStatePartition,
    LeaderResult,
    ReadStatePartition,
    ReadStateResult,
    StatePartition,
    StateResult,
    SummaryResult,
    WriteStatePartition,
)
from cluster.wire.schema import Api, Struct

#: How long an operation is retried, and how long one attempt may take.
_RETRY_MS: Final = 3000
_ATTEMPT_MS: Final = 2000
_BACKOFF_MS_MIN: Final = 10
_BACKOFF_MS_MAX: Final = 200


class _Operation(NamedTuple):
    """An API, with the classes of a topic in its request and of a partition in its response."""

    api: Api
    topic: type[Struct]
    result: type[Struct]
    #: The error of a partition for which no broker responded.
    unavailable: ErrorCode = ErrorCode.COORDINATOR_NOT_AVAILABLE


_INITIALIZE: Final = _Operation(share_state.INITIALIZE_SHARE_GROUP_STATE, share_state.InitializeStateTopic, StateResult)
_READ: Final = _Operation(share_state.READ_SHARE_GROUP_STATE, share_state.ReadStateTopic, ReadStateResult)
_WRITE: Final = _Operation(share_state.WRITE_SHARE_GROUP_STATE, share_state.WriteStateTopic, StateResult)
_DELETE: Final = _Operation(share_state.DELETE_SHARE_GROUP_STATE, share_state.StateTopic, StateResult)
_SUMMARIZE: Final = _Operation(share_state.READ_SHARE_GROUP_STATE_SUMMARY, share_state.ReadStateTopic, SummaryResult)
_DESCRIBE: Final = _Operation(
    share_state.DESCRIBE_SHARE_PARTITIONS, share_state.StateTopic, LeaderResult, ErrorCode.LEADER_NOT_AVAILABLE
)


class ShareStateClient:
    """Every method returns a result for each partition. A coordinator that stays unreachable, or keeps failing with
    retriable errors, gives COORDINATOR_NOT_AVAILABLE.

    `create_topic` returns when the creation of `__share_group_state` has succeeded or failed.
    """

    def __init__(
        self, *, peers: Peers, images: Images, clock: Clock, create_topic: Callable[[], Awaitable[None]]
    ) -> None:
        self._peers = peers
        self._images = images
        self._clock = clock
        self._create_topic = create_topic

    async def initialize(
        self, group_id: str, state_epoch: int, start_offsets: Mapping[TopicIdPartition, int]
    ) -> dict[TopicIdPartition, StateResult]:
        """The state also gets the end of each log, if its leader responds, to be compared with the log later."""
        leaders = await self.ask_leaders(group_id, dict.fromkeys(start_offsets, -1))
        items = {
            key: InitializeStatePartition(
                partition=key.partition,
                state_epoch=state_epoch,
                start_offset=offset,
                leader_epoch=leaders[key].leader_epoch,
                high_watermark=-1 if leaders[key].error_code else leaders[key].high_watermark,
            )
            for key, offset in start_offsets.items()
        }
        return await self._call(_INITIALIZE, group_id, items)

    async def read(self, group_id: str, key: TopicIdPartition, leader_epoch: int) -> ReadStateResult:
        item = ReadStatePartition(partition=key.partition, leader_epoch=leader_epoch)
        result: ReadStateResult = (await self._call(_READ, group_id, {key: item}))[key]
        return result

    async def write(self, group_id: str, key: TopicIdPartition, state: WriteStatePartition) -> ErrorCode:
        return ErrorCode((await self._call(_WRITE, group_id, {key: state}))[key].error_code)

    async def delete(self, group_id: str, keys: Collection[TopicIdPartition]) -> dict[TopicIdPartition, StateResult]:
        return await self._call(_DELETE, group_id, {key: StatePartition(partition=key.partition) for key in keys})

    async def summarize(
        self, group_id: str, keys: Collection[TopicIdPartition]
    ) -> dict[TopicIdPartition, SummaryResult]:
        if self._images.image.topic(SHARE_GROUP_STATE) is None:
            return {
                key: SummaryResult(partition=key.partition, start_offset=share_state.NO_START_OFFSET) for key in keys
            }
        items = {key: ReadStatePartition(partition=key.partition, leader_epoch=-1) for key in keys}
        return await self._call(_SUMMARIZE, group_id, items)

    async def ask_leaders(
        self, group_id: str, written_epochs: Mapping[TopicIdPartition, int]
    ) -> dict[TopicIdPartition, LeaderResult]:
        """Ask each partition's leader, once. A leader that cannot respond gives LEADER_NOT_AVAILABLE."""
        items = {key: StatePartition(partition=key.partition, written_epoch=it) for key, it in written_epochs.items()}
        return await self._call_leaders(group_id, items)

    async def remind_leaders(
        self, group_id: str, keys: Collection[TopicIdPartition]
    ) -> dict[TopicIdPartition, LeaderResult]:
        items = {key: StatePartition(partition=key.partition, must_load=True) for key in keys}
        return await self._call_leaders(group_id, items)

    async def _call_leaders(
        self, group_id: str, items: Mapping[TopicIdPartition, StatePartition]
    ) -> dict[TopicIdPartition, LeaderResult]:
        image = self._images.image
        leaders = {key: found.leader for key in items if (found := image.partition(*key)) is not None}
        return _with_failures(_DESCRIBE, items, await self._attempt(_DESCRIBE, group_id, items, leaders))

    async def _call(
        self, operation: _Operation, group_id: str, items: Mapping[TopicIdPartition, Struct]
    ) -> dict[TopicIdPartition, Any]:
        deadline_ms, delays = self._clock.now_ms() + _RETRY_MS, RetryDelays(_BACKOFF_MS_MIN, _BACKOFF_MS_MAX)
        results: dict[TopicIdPartition, Any] = {}
        while len(results) < len(items) and self._clock.now_ms() < deadline_ms:
            await self._create_topic()
            image = self._images.image
            coordinators = {
                key: leader_of_key(image, SHARE_GROUP_STATE, str(SharePartitionKey(group_id, *key)))
                for key in items
                if key not in results
            }
            results |= await self._attempt(operation, group_id, items, coordinators)
            if len(results) < len(items):
                await self._clock.sleep_ms(delays.next_ms())
        return _with_failures(operation, items, results)

    async def _attempt(
        self,
        operation: _Operation,
        group_id: str,
        items: Mapping[TopicIdPartition, Struct],
        brokers: Mapping[TopicIdPartition, int | None],
    ) -> dict[TopicIdPartition, Any]:
        """Send each item in `brokers` to its broker, and return the results that need no retry."""
        by_broker: dict[int, dict[Uuid, list[Struct]]] = {}
        for key, broker_id in brokers.items():
            if broker_id is not None:
                by_broker.setdefault(broker_id, {}).setdefault(key.topic_id, []).append(items[key])
        results = {}
        for broker_id, by_topic in by_broker.items():
            topics = [operation.topic(topic_id=topic_id, partitions=parts) for topic_id, parts in by_topic.items()]
            request = operation.api.request(group_id=group_id, topics=topics)
            try:
                response = await self._peers.send(broker_id, request, operation.api.versions[-1], _ATTEMPT_MS)
            except Unavailable:
                continue
            for topic in response.results:
                for result in topic.partitions:
                    if result.error_code == ErrorCode.FENCED_LEADER_EPOCH or not ErrorCode(result.error_code).retriable:
                        results[TopicIdPartition(topic.topic_id, result.partition)] = result
        return results


def _with_failures(
    operation: _Operation, keys: Collection[TopicIdPartition], results: dict[TopicIdPartition, Any]
) -> dict[TopicIdPartition, Any]:
    """Return `results`, with an error for each of `keys` that has none."""
    for key in keys:
        if key not in results:
            results[key] = operation.result(partition=key.partition, error_code=operation.unavailable)
    return results
