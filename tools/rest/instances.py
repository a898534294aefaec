"""Consumer instances: consumers that live in the proxy between the requests of their creators."""

import asyncio
import logging
import time
from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager
from typing import Final, NamedTuple

from client.admin.admin import Admin
from client.consumer.consumer import Consumer
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.linear_patterns import LinearPattern
from tools.rest.errors import Code, RestError
from tools.rest.reader import Reader
from tools.rest.rendering import Rendering

log = logging.getLogger(__name__)

INSTANCES_MAX: Final = 200
#: The reads without an instance and the event streams that are in progress.
READERS_MAX: Final = 200
IDLE_S: Final = 300.0
#: How often a read looks for new topics that match the instance's pattern.
_PATTERN_INTERVAL_S: Final = 5.0


class InstanceKey(NamedTuple):
    user: str
    group: str
    name: str


class Instance:
    """With `commits_automatically`, what a response had is committed at the next read, a rebalance or the deletion."""

    def __init__(
        self, consumer: Consumer, rendering: Rendering, *, commits_automatically: bool, timeout_ms: int
    ) -> None:
        self.consumer = consumer
        self.reader = Reader(consumer, self.commit_if_automatic)
        self.rendering = rendering
        self.timeout_ms = timeout_ms
        self._commits_automatically = commits_automatically
        self._committed: dict[TopicPartition, int] = {}
        #: None without a subscription.
        self.topics: list[str] | None = None
        self._pattern: LinearPattern | None = None
        self._matched_s = 0.0
        #: Requests are served one at a time.
        self.lock = asyncio.Lock()
        self.used_s = time.monotonic()

    def subscribe(self, topics: list[str], pattern: LinearPattern | None = None) -> None:
        """With a pattern, `match_topics` replaces the topics."""
        if self.topics is None and self.consumer.assignment:
            raise RestError(Code.WRONG_STATE, "the instance has assignments -> DELETE its subscription first")
        self._pattern, self._matched_s = pattern, 0.0
        self._set_topics(topics)

    async def match_topics(self, admin: Admin) -> None:
        if self._pattern is not None and time.monotonic() > self._matched_s + _PATTERN_INTERVAL_S:
            self._set_topics([each.name for each in await admin.list_topics() if self._pattern.fullmatch(each.name)])
            self._matched_s = time.monotonic()

    def _set_topics(self, topics: list[str]) -> None:
        if topics and topics != self.topics:
            self.consumer.subscribe(topics, self.reader)
            self.reader.has_joined = False
        self.topics = topics

    async def unsubscribe(self) -> None:
        await self.commit_if_automatic()
        self.topics = self._pattern = None
        await self.consumer.unsubscribe()
        self.reader.forget({TopicPartition(each.topic, each.partition) for each in self.reader.pending})

    async def assign(self, partitions: Collection[TopicPartition]) -> None:
        if self.topics is not None:
            raise RestError(Code.WRONG_STATE, "the instance has a subscription -> DELETE the subscription first")
        await self.commit_if_automatic()
        self.reader.forget(self.consumer.assignment - set(partitions))
        self.consumer.assign(partitions)

    async def commit_if_automatic(self) -> None:
        positions = self.reader.positions() if self._commits_automatically else {}
        if positions and positions != self._committed:
            try:
                await self.consumer.commit(positions)
                self._committed = positions
            except KafkaError as error:
                log.warning("an automatic commit has failed, so records may be read again: %s", error)


class Instances:
    """The instances of one proxy, and the number of its other readers. The methods raise RestError."""

    def __init__(self) -> None:
        self._instances: dict[InstanceKey, Instance] = {}
        self._readers = 0

    def check_new(self, key: InstanceKey) -> None:
        if key in self._instances:
            raise RestError(Code.NAME_IN_USE, "the group has an instance of this name -> use that one, or DELETE it")
        if len(self._instances) >= INSTANCES_MAX:
            message = f"the proxy has {INSTANCES_MAX} instances -> DELETE those that are no longer used"
            raise RestError(Code.TOO_MANY, message)

    def add(self, key: InstanceKey, instance: Instance) -> None:
        self._instances[key] = instance

    @asynccontextmanager
    async def using(self, key: InstanceKey) -> AsyncIterator[Instance]:
        instance = self._find(key)
        async with instance.lock:
            if self._find(key) is not instance:
                raise RestError(Code.WRONG_STATE, "the instance was replaced while this request waited")
            try:
                yield instance
            finally:
                instance.used_s = time.monotonic()

    def _find(self, key: InstanceKey) -> Instance:
        if key not in self._instances:
            raise RestError(
                Code.INSTANCE_NOT_FOUND,
                f"this proxy has no such instance of this user. An instance ends after {IDLE_S / 60:.0f} idle minutes, "
                "and with its proxy -> create the instance again",
            )
        return self._instances[key]

    async def remove(self, key: InstanceKey) -> None:
        await self._instances.pop(key).reader.close()

    async def remove_idle(self, idle_s: float = IDLE_S) -> None:
        """Commit nothing, because a caller that has gone may not have handled its last records."""
        since_s = time.monotonic() - idle_s
        idle = [key for key, each in self._instances.items() if each.used_s <= since_s and not each.lock.locked()]
        await asyncio.gather(*[self._instances.pop(key).reader.close() for key in idle])

    @asynccontextmanager
    async def reading(self, consumer: Consumer) -> AsyncIterator[Reader]:
        """Run a reader for one request."""
        reader = Reader(consumer)
        self._readers += 1
        try:
            if self._readers > READERS_MAX:
                raise RestError(Code.TOO_MANY, f"{READERS_MAX} reads and streams are in progress -> try again later")
            yield reader
        finally:
            self._readers -= 1
            await reader.close()
