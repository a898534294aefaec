"""Keeps the share coordinator's state in step with the topics of a share group. See `groups.share.topics`.

The operations of one group run one at a time, so that a deletion cannot overtake an initialization. The group's log
and the share coordinator's can each lose their end, so neither is trusted to say what the other has.
"""

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Collection, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Any, Final
from weakref import WeakValueDictionary

from broker.coordinator.effects import Effects, Now, Waiter
from broker.coordinator.groups.coordinator import GroupCoordinator
from broker.coordinator.groups.shard import GroupShard
from broker.coordinator.groups.share.requests import TopicsChange, TopicsSnapshot
from broker.coordinator.groups.share.topics import GroupTopics, partitions_of
from broker.coordinator.share_state.client import ShareStateClient
from broker.metadata.cluster_view import Images
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition, Uuid
from cluster.metadata.topic_names import SHARE_GROUP_STATE
from cluster.seams import Clock, Spawner
from cluster.wire.messages.share_state import NO_START_OFFSET

log = logging.getLogger(__name__)

#: An operation that has waited this long for earlier ones fails, as they are probably failing too.
_QUEUE_MS_MAX: Final = 2500


class _FutureWaiter:
    """A `Waiter` whose response can be awaited."""

    def __init__(self) -> None:
        self._future: asyncio.Future[Any] = asyncio.get_running_loop().create_future()

    def respond(self, response: Any) -> None:
        # The waiting task may have been cancelled.
        if not self._future.done():
            self._future.set_result(response)

    def fail(self, code: ErrorCode) -> None:
        self.respond(code)

    async def response(self) -> Any:
        response = await self._future
        if isinstance(response, ErrorCode):
            raise KafkaError(response)
        return response


class ShareStateSync:
    """The methods raise KafkaError if the group coordinator rejects them."""

    def __init__(
        self, *, groups: GroupCoordinator, state: ShareStateClient, images: Images, clock: Clock, spawner: Spawner
    ) -> None:
        self._groups = groups
        self._state = state
        self._images = images
        self._clock = clock
        self._spawner = spawner
        self._comparing: set[str] = set()
        #: A lock for each group, as long as an operation refers to it.
        self._locks = WeakValueDictionary[str, asyncio.Lock]()

    async def submit(self, group_id: str, event: Callable[[GroupShard, Now, Waiter], Effects]) -> Any:
        """Deliver an event to the group's shard, and return its reply."""
        waiter = _FutureWaiter()
        self._groups.submit(group_id, lambda shard, now: event(shard, now, waiter), waiter)
        return await waiter.response()

    async def topics(self, group_id: str) -> TopicsSnapshot:
        waiter = _FutureWaiter()
        self._groups.query(group_id, lambda shard: shard.share.topics(group_id, waiter), waiter)
        snapshot: TopicsSnapshot = await waiter.response()
        return snapshot

    async def settle(self, group_id: str) -> None:
        """Try to finish the deletions and initializations that the group has begun."""
        async with self._exclusively(group_id):
            topics, epoch, _ = await self.topics(group_id)
            await self._delete(group_id, topics.deleting)
            # An added partition starts at 0, unless it has state that the group has forgotten.
            stored = await self._state_epochs(group_id, topics.added)
            offsets = {
                key: NO_START_OFFSET if stored.get(key) else offset
                for key, offset in topics.start_offsets().items()
                if key in stored or key not in topics.added
            }
            await self._initialize(group_id, epoch, offsets)

    def compare_soon(self, group_id: str) -> None:
        """Initialize the group's partitions again whose state is lost. No heartbeat waits for that."""

        async def compare() -> None:
            # After a failure, the group still needs the comparison.
            with suppress(KafkaError):
                await self._compare(group_id)
            self._comparing.remove(group_id)

        if group_id not in self._comparing:
            self._comparing.add(group_id)
            self._spawner.spawn(compare(), "comparison of a share group's state")

    async def _compare(self, group_id: str) -> None:
        state_topic = self._images.image.topic(SHARE_GROUP_STATE)
        keys = (await self.topics(group_id)).topics.initialized
        stored = await self._state_epochs(group_id, keys)
        if missing := [key for key in stored if not stored[key]]:
            await self._initialize_again(group_id, missing)
        elif len(stored) == len(keys):
            await self.submit(group_id, lambda shard, _, waiter: shard.share.on_compared(group_id, state_topic, waiter))

    async def _initialize_again(self, group_id: str, missing: Collection[TopicIdPartition]) -> None:
        async with self._exclusively(group_id):
            # A deletion may have run since the first look.
            keys = (await self.topics(group_id)).topics.initialized.intersection(missing)
            if lost := [key for key, epoch in (await self._state_epochs(group_id, keys)).items() if not epoch]:
                await self._finish(group_id, lambda topics: topics.initialize_again(lost))
                log.warning(
                    "share group %r: %s has lost the state of %d of its partitions, which start again at their first "
                    "record. To start elsewhere, stop the workers, and use blumfeld group seek",
                    group_id, SHARE_GROUP_STATE, len(lost),
                )  # fmt: skip
        await self.settle(group_id)

    async def _state_epochs(self, group_id: str, keys: Collection[TopicIdPartition]) -> dict[TopicIdPartition, int]:
        """Return 0 for a partition without state, and nothing for one whose coordinator does not respond."""
        summaries = await self._state.summarize(group_id, sorted(keys))
        return {key: each.state_epoch for key, each in summaries.items() if not each.error_code}

    async def set_start_offsets(
        self, group_id: str, offsets: Mapping[TopicIdPartition, int]
    ) -> dict[TopicIdPartition, ErrorCode]:
        """Replace the state of these partitions of an empty group, which is created if necessary."""
        async with self._exclusively(group_id):
            topics = (await self._begin(group_id, lambda topics: topics, create=True)).topics
            if any((await self._delete(group_id, topics.deleting)).values()):
                raise KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE)
            stored = await self._state_epochs(group_id, offsets)
            begun = await self._begin(
                group_id, lambda topics: topics.begin_initializing(offsets), state_epoch=max(stored.values(), default=0)
            )
            codes = await self._initialize(group_id, begun.epoch, {key: offsets[key] for key in stored})
            return dict.fromkeys(offsets, ErrorCode.COORDINATOR_NOT_AVAILABLE) | codes

    async def delete_topics(self, group_id: str, topic_ids: Collection[Uuid] | None) -> dict[Uuid, ErrorCode]:
        """Delete an empty group's state for these topics, or for all. Topics without state have no result."""

        def begin_deleting(topics: GroupTopics) -> GroupTopics:
            return topics.begin_deleting(topics.topic_ids() if topic_ids is None else topic_ids)

        async with self._exclusively(group_id):
            topics = (await self._begin(group_id, begin_deleting)).topics
            return await self._delete(group_id, topics.deleting)

    async def _begin(
        self, group_id: str, change: TopicsChange, *, create: bool = False, state_epoch: int = 0
    ) -> TopicsSnapshot:
        snapshot: TopicsSnapshot = await self.submit(
            group_id,
            lambda shard, _now, waiter: shard.share.begin_admin_change(
                group_id, change, waiter, create=create, state_epoch=state_epoch
            ),
        )
        return snapshot

    async def _finish(self, group_id: str, change: TopicsChange) -> None:
        await self.submit(group_id, lambda shard, _now, waiter: shard.share.change_topics(group_id, change, waiter))

    async def _initialize(
        self, group_id: str, epoch: int, offsets: Mapping[TopicIdPartition, int]
    ) -> dict[TopicIdPartition, ErrorCode]:
        results = await self._state.initialize(group_id, epoch, offsets)
        done = [key for key, result in results.items() if not result.error_code]
        if done:
            await self._finish(group_id, lambda topics: topics.finish_initializing(done))
        return {key: ErrorCode(result.error_code) for key, result in results.items()}

    async def _delete(self, group_id: str, topic_ids: Collection[Uuid]) -> dict[Uuid, ErrorCode]:
        results = await self._state.delete(group_id, partitions_of(topic_ids, self._images.image))
        codes = dict.fromkeys(topic_ids, ErrorCode.NONE)
        codes.update(
            (key.topic_id, ErrorCode(result.error_code)) for key, result in results.items() if result.error_code
        )
        done = [topic_id for topic_id, code in codes.items() if not code]
        if done:
            await self._finish(group_id, lambda topics: topics.finish_deleting(done))
        return codes

    @asynccontextmanager
    async def _exclusively(self, group_id: str) -> AsyncIterator[None]:
        deadline_ms = self._clock.now_ms() + _QUEUE_MS_MAX
        async with self._locks.setdefault(group_id, asyncio.Lock()):
            if self._clock.now_ms() > deadline_ms:
                raise KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE)
            yield
