"""Consumer instances: consumers that live in the proxy between the requests of their creators."""

import asyncio
import logging
import time
from collections.abc import AsyncIterator, Collection, Mapping
from contextlib import asynccontextmanager
from typing import Final, NamedTuple

from client.admin.admin import Admin
from client.consumer.consumer import Consumer
from client.errors import AuthenticationError
from client.network.client import Cluster
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, Uuid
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
    """With `commits_automatically`, what a response had is committed at the next read, a rebalance or the deletion.

    `cluster` is that of `consumer`.
    """

    def __init__(
        self,
        consumer: Consumer,
        cluster: Cluster,
        rendering: Rendering,
        *,
        commits_automatically: bool,
        timeout_ms: int,
    ) -> None:
        self.consumer = consumer
        self._cluster = cluster
        self._topic_ids: dict[str, Uuid] = {}
        cluster.subscribe(self._on_metadata)
        self.reader = Reader(consumer, self.commit_if_automatic)
        self.rendering = rendering
        self.timeout_ms = timeout_ms
        self._commits_automatically = commits_automatically
        self._committed: dict[TopicPartition, int] = {}
        #: The positions for the next automatic commit, and the task that makes these commits one after another.
        self._due: dict[TopicPartition, int] = {}
        self._committing: asyncio.Task[None] | None = None
        #: None without a subscription.
        self.topics: list[str] | None = None
        self._pattern: LinearPattern | None = None
        self._matched_s = 0.0
        #: Requests are served one at a time.
        self.lock = asyncio.Lock()
        self.used_s = time.monotonic()

    def _on_metadata(self) -> None:
        """Start again in a topic that was created anew, in which the old offsets would pass over records."""
        ids = {name: each.topic_id for name, each in self._cluster.metadata.topics.items()}
        assignment = self.consumer.assignment
        known = {each.topic: self._topic_ids[each.topic] for each in assignment if each.topic in self._topic_ids}
        self._topic_ids = known | ids
        if anew := [
            each for each in assignment if each.topic in known and known[each.topic] != self._topic_ids[each.topic]
        ]:
            self.reader.forget(anew)
            self.consumer.seek_to_beginning(*anew)
            self._committed, self._due = {}, {}

    async def subscribe(self, wanted: list[str] | LinearPattern, admin: Admin) -> None:
        if self.topics is None and self.consumer.assignment:
            raise RestError(Code.WRONG_STATE, "the instance has assignments -> DELETE its subscription first")
        if isinstance(wanted, LinearPattern):
            topics = sorted(each.name for each in await admin.list_topics() if wanted.fullmatch(each.name))
            self._pattern, self._matched_s = wanted, time.monotonic()
        else:
            topics, self._pattern = wanted, None
        if topics:
            self.consumer.subscribe(topics, self.reader)
            self.reader.has_joined &= topics == self.topics
        elif self.topics:
            await self._leave()
        self.topics = topics

    async def match_topics(self, admin: Admin) -> None:
        if self._pattern is not None and time.monotonic() > self._matched_s + _PATTERN_INTERVAL_S:
            await self.subscribe(self._pattern, admin)

    async def unsubscribe(self) -> None:
        self.topics = self._pattern = None
        await self._leave()

    async def _leave(self) -> None:
        await self.commit_if_automatic()
        await self.consumer.unsubscribe()
        self.reader.forget({TopicPartition(each.topic, each.partition) for each in self.reader.pending})

    async def assign(self, partitions: Collection[TopicPartition]) -> None:
        if self.topics is not None:
            raise RestError(Code.WRONG_STATE, "the instance has a subscription -> DELETE the subscription first")
        await self.commit_if_automatic()
        self.reader.forget(self.consumer.assignment - set(partitions))
        self.consumer.assign(partitions)

    async def commit_sent(self, at_most: Mapping[TopicPartition, int]) -> None:
        """Commit what was sent, up to these earlier positions, except in deleted topics. Raises KafkaError."""
        cluster, deadline = self._cluster, self._cluster.deadline()
        # A consumer whose partitions are paused learns nothing of their topics by itself.
        await cluster.retrying(lambda: cluster.refresh(deadline), deadline)
        positions = {
            partition: min(offset, at_most[partition])
            for partition, offset in self.reader.positions().items()
            if partition in at_most
            and cluster.metadata.errors.get(partition.topic) != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        }
        if positions:
            await self.consumer.commit(positions)
            self._committed = positions

    async def commit_if_automatic(self, wait_s: float | None = None) -> None:
        """After `wait_s`, the commit goes on in the background."""
        if self._commits_automatically:
            self._due = self.reader.positions()
            if self._committing is None or self._committing.done():
                self._committing = asyncio.create_task(self._commit_due(), name="commit of the REST proxy")
            await asyncio.wait([self._committing], timeout=wait_s)

    async def _commit_due(self) -> None:
        while self._due and self._due != self._committed:
            due, self._due = self._due, {}
            try:
                await self.commit_sent(due)
            except KafkaError as error:
                log.warning("an automatic commit has failed, so records may be read again: %s", error)

    async def cancel_automatic_commit(self) -> None:
        if self._committing is not None:
            self._committing.cancel()
            await asyncio.wait([self._committing])

    async def close(self) -> None:
        """Leave the group without a commit."""
        self._commits_automatically = False
        await self.cancel_automatic_commit()
        await self.reader.close()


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
        instance = self.find(key)
        async with instance.lock:
            if self.find(key) is not instance:
                raise RestError(Code.WRONG_STATE, "the instance was replaced while this request waited")
            try:
                yield instance
            except AuthenticationError as error:
                if error.code is not ErrorCode.SASL_AUTHENTICATION_FAILED:
                    raise
                # The consumer has the password of its creation, so it would fail also for a caller with the new one.
                await self.remove(key)
                message = "the instance has ended, because the cluster refuses the password of its creation"
                raise RestError(Code.INSTANCE_NOT_FOUND, f"{message} -> create the instance again") from None
            finally:
                instance.used_s = time.monotonic()

    def find(self, key: InstanceKey) -> Instance:
        if key not in self._instances:
            raise RestError(
                Code.INSTANCE_NOT_FOUND,
                f"this proxy has no such instance of this user. An instance ends after {IDLE_S / 60:.0f} idle minutes, "
                "and with its proxy -> create the instance again",
            )
        return self._instances[key]

    async def remove(self, key: InstanceKey) -> None:
        await self._instances.pop(key).close()

    async def remove_idle(self, idle_s: float = IDLE_S) -> None:
        """Commit nothing, because a caller that has gone may not have handled its last records."""
        since_s = time.monotonic() - idle_s
        idle = [key for key, each in self._instances.items() if each.used_s <= since_s and not each.lock.locked()]
        await asyncio.gather(*[self._instances.pop(key).close() for key in idle])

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
