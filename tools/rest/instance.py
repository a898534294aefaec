"""A consumer instance: a consumer that lives in the proxy between the requests of its creator.

As with Kafka's clients, a rebalance waits while the caller works on the records of its last read.
"""

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from typing import Final

from client.admin.admin import Admin
from client.config import ConsumerConfig
from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from client.consumer.subscription import RebalanceListener
from client.network.client import Cluster
from client.offsets import OffsetAndMetadata
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import ZERO_UUID, TopicPartition, Uuid
from cluster.metadata.linear_patterns import LinearPattern
from tools.rest.errors import Code, RestError
from tools.rest.reader import Reader
from tools.rest.rendering import Rendering

log = logging.getLogger(__name__)

#: How often a read looks for new topics that match the instance's pattern.
_PATTERN_INTERVAL_S: Final = 5.0


class Instance(RebalanceListener):
    """One consumer of the REST proxy, with the records of its last response.

    With `commits_automatically`, those are committed at the next read.
    `cluster` and `config` are those of `consumer`. The methods raise RestError and KafkaError.
    """

    def __init__(
        self,
        consumer: Consumer,
        cluster: Cluster,
        config: ConsumerConfig,
        rendering: Rendering,
        *,
        commits_automatically: bool,
        timeout_ms: int,
    ) -> None:
        self.consumer = consumer
        self._cluster = cluster
        self._config = config
        #: The topic of the last records sent, in which the caller means the offsets that it names.
        self._sent_topic_ids: dict[TopicPartition, Uuid] = {}
        consumer._progress.on_recreated = self._on_recreated
        self.reader = Reader(consumer)
        self.rendering = rendering
        self.timeout_ms = timeout_ms
        self._commits_automatically = commits_automatically
        self._committed: dict[TopicPartition, int] = {}
        #: The positions for the next automatic commit, and the task that makes these commits one after another.
        self._due: dict[TopicPartition, int] = {}
        self._committing: asyncio.Task[None] | None = None
        #: Partitions are not given up during a commit, whose retries would otherwise come from a former owner.
        self._ownership = asyncio.Lock()
        #: Cleared from a response with records until the caller reads again, commits them all, or leaves.
        self._work_done = asyncio.Event()
        self._work_done.set()
        self._work_began_s = 0.0
        #: The offset after the last sent record of each partition, unless that offset is committed.
        self._uncommitted: dict[TopicPartition, int] = {}
        #: The partitions that were given up with uncommitted records, and whether a commit has failed because of them.
        self._lost: set[TopicPartition] = set()
        self._is_loss_reported = False
        #: The partitions that were given up since the last response began.
        self._given_up: set[TopicPartition] = set()
        #: The partitions for which `_store_starts` has yet to run.
        self._without_start: set[TopicPartition] = set()
        self._is_revoking = False
        #: Whether the group has made an assignment since the last subscription.
        self.has_joined = False
        #: None without a subscription.
        self.topics: list[str] | None = None
        self._pattern: LinearPattern | None = None
        self._matched_s = 0.0
        #: Requests are served one at a time.
        self.lock = asyncio.Lock()
        self.used_s = time.monotonic()

    def _on_recreated(self, partitions: list[TopicPartition]) -> None:
        self._forget(partitions)
        self.consumer.seek_to_beginning(*partitions)
        self._committed, self._due = {}, {}

    # Choosing partitions and positions.

    async def subscribe(self, wanted: list[str] | LinearPattern, admin: Admin) -> None:
        if self.topics is None and self.consumer.assignment:
            raise RestError(Code.WRONG_STATE, "the instance has assignments -> DELETE its subscription first")
        if isinstance(wanted, LinearPattern):
            topics = sorted(each.name for each in await admin.list_topics() if wanted.fullmatch(each.name))
            self._pattern, self._matched_s = wanted, time.monotonic()
        else:
            topics, self._pattern = wanted, None
        if topics:
            self.consumer.subscribe(topics, self)
            self.has_joined &= topics == self.topics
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
        self._work_done.set()
        await self.commit_if_automatic()
        assignment = self.consumer.assignment
        await self.consumer.unsubscribe()
        await self._give_up(assignment | {TopicPartition(*each[:2]) for each in self.reader.pending})

    async def assign(self, partitions: Collection[TopicPartition]) -> None:
        if self.topics is not None:
            raise RestError(Code.WRONG_STATE, "the instance has a subscription -> DELETE the subscription first")
        await self.commit_if_automatic()
        await self._give_up(self.consumer.assignment - set(partitions))
        self.consumer.assign(partitions)

    def seek(self, offsets: Mapping[TopicPartition, int]) -> None:
        if others := offsets.keys() - self.consumer.assignment:
            raise RestError(Code.WRONG_STATE, f"{_name(min(others))} is not assigned to the instance")
        self._forget(offsets)
        for partition, offset in offsets.items():
            self.consumer.seek(partition, offset)
            self._sent_topic_ids.pop(partition, None)

    def _forget(self, partitions: Collection[TopicPartition]) -> None:
        self.reader.forget(partitions)
        for partition in partitions:
            self._uncommitted.pop(partition, None)

    # Rebalances.

    def on_partitions_assigned(self, partitions: list[TopicPartition]) -> None:
        self.has_joined = True
        if self._config.reset_policy not in ("earliest", "none"):
            self._without_start.update(partitions)
        self.reader.notify()

    async def on_partitions_revoked(self, partitions: list[TopicPartition]) -> None:
        self._is_revoking = True
        try:
            # The coordinator waits no longer for this member.
            with suppress(TimeoutError):
                async with asyncio.timeout(
                    self._work_began_s + self._config.max_poll_interval_ms / 1000 - time.monotonic()
                ):
                    await self._work_done.wait()
            if self._work_done.is_set():
                await self.commit_if_automatic()
            await self._give_up(partitions)
        finally:
            self._is_revoking = False
            self.reader.notify()

    async def on_partitions_lost(self, partitions: list[TopicPartition]) -> None:
        await self._give_up(partitions)

    async def _give_up(self, partitions: Collection[TopicPartition]) -> None:
        """Unassign the partitions before the next await, because their positions now lie after unsent records."""
        async with self._ownership:
            self._lost |= self._uncommitted.keys() & partitions
            self._given_up.update(partitions)
            self._without_start.difference_update(partitions)
            self._forget(partitions)

    # Reading.

    def on_read(self) -> None:
        """The caller asks for more, so its work on the earlier records is done."""
        self._work_done.set()
        if self._is_loss_reported:
            self._lost, self._is_loss_reported = set(), False

    @property
    def has_records(self) -> bool:
        return bool(self.reader.pending) and not self._is_revoking

    async def hand_out(self, send: Callable[[list[ConsumerRecord]], Awaitable[Sequence[ConsumerRecord]]]) -> None:
        """Offer the pending records to `send`, which returns those that it has sent."""
        await self._store_starts()
        if not self.has_records:
            await send([])
            return
        self._work_done.clear()
        self._work_began_s, self._given_up = time.monotonic(), set()
        sent: Sequence[ConsumerRecord] = ()
        topic_ids = self.consumer._progress.read_topic_ids.copy()
        try:
            sent = await send(self.reader.pending)
        finally:
            if not sent:
                self._work_done.set()
        for (topic, number), record in {each[:2]: each for each in sent}.items():
            partition = TopicPartition(topic, number)
            self._sent_topic_ids[partition] = topic_ids.get(partition, ZERO_UUID)
            if partition in self._given_up:
                self._lost.add(partition)
            else:
                self._uncommitted[partition] = record.offset + 1
                self._lost.discard(partition)

    async def _store_starts(self) -> None:
        """Commit where reading has begun in partitions without a committed offset.

        Their next owner would otherwise apply auto.offset.reset again, and skip the records that have arrived since.
        Differs from Confluent's proxy, which commits nothing unless automatic commits are on.
        """
        while self._without_start:
            async with self._ownership:
                if not (new := self._without_start & self.reader.positions().keys()):
                    return
                found, starts = await self.consumer.committed(new), await self._existing_positions()
                missing = {each: starts[each] for each in new if found[each] is None and each in starts}
                await self.consumer.commit(missing)
                self._without_start -= new
            if missing and not self._commits_automatically:
                log.warning(
                    "the start of group %s in %s is committed though automatic commits are off, so that the next owner "
                    "skips nothing -> to read only new records at each start, use a new group or positions/end",
                    self._config.group_id,
                    ", ".join(sorted({each.topic for each in missing})),
                )

    # Commits.

    async def commit(self, offsets: Mapping[TopicPartition, OffsetAndMetadata]) -> None:
        """Commit the caller's offsets. Kafka does not check whether a member owns their partitions."""
        await self._cancel_automatic_commit()
        async with self._ownership:
            for partition in sorted(offsets.keys() - self.consumer.assignment):
                if self.topics and (partition.topic in self.topics or partition in self._lost):
                    raise self._not_committed(f"nothing was committed, because {_name(partition)} is not assigned")
            commit = self.consumer._progress.commit_named(offsets, self._sent_topic_ids)
            await self.consumer._commits.send(commit, self._cluster.deadline())
            self._on_committed({partition: each.offset for partition, each in offsets.items()})
        self._lost -= offsets.keys()
        self._end_committed_work()

    async def commit_sent(self, at_most: Mapping[TopicPartition, int]) -> None:
        """Commit what was sent, up to these earlier positions."""
        await self._cancel_automatic_commit()
        await self._commit_positions(at_most)
        self._end_committed_work()
        if self._lost:
            raise self._not_committed(
                f"the records of {_name(min(self._lost))} are not committed, since it was revoked"
            )

    def _not_committed(self, cause: str) -> RestError:
        self._is_loss_reported = True
        return RestError(Code.WRONG_STATE, f"{cause} -> read on; the partition's owner gets the records again")

    def _end_committed_work(self) -> None:
        if not self._uncommitted:
            self._work_done.set()

    async def _commit_positions(self, at_most: Mapping[TopicPartition, int]) -> None:
        async with self._ownership:
            known = await self._existing_positions()
            if positions := {each: min(offset, at_most[each]) for each, offset in known.items() if each in at_most}:
                await self.consumer.commit(positions)
                self._committed = positions
                self._on_committed(positions)

    def _on_committed(self, offsets: Mapping[TopicPartition, int]) -> None:
        self._uncommitted = {each: end for each, end in self._uncommitted.items() if offsets.get(each, -1) < end}

    async def _existing_positions(self) -> dict[TopicPartition, int]:
        """Return the reader's positions, except in deleted topics."""
        cluster, deadline = self._cluster, self._cluster.deadline()
        # A consumer whose partitions are paused learns nothing of their topics by itself.
        await cluster.retrying(lambda: cluster.refresh(deadline), deadline)
        return {
            partition: offset
            for partition, offset in self.reader.positions().items()
            if cluster.metadata.errors.get(partition.topic) != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        }

    async def commit_if_automatic(self, wait_s: float | None = None) -> None:
        """After `wait_s`, the commit goes on in the background. A failure is only logged."""
        if self._commits_automatically:
            self._due = self.reader.positions()
            if self._committing is None or self._committing.done():
                self._committing = asyncio.create_task(self._commit_due(), name="commit of the REST proxy")
            await asyncio.wait([self._committing], timeout=wait_s)

    async def wait_for_automatic_commit(self) -> None:
        if self._committing is not None:
            await asyncio.wait([self._committing])

    async def _commit_due(self) -> None:
        while self._due and self._due != self._committed:
            due, self._due = self._due, {}
            try:
                await self._commit_positions(due)
            except KafkaError as error:
                log.warning("an automatic commit has failed, so records may be read again: %s", error)

    async def _cancel_automatic_commit(self) -> None:
        if self._committing is not None:
            self._committing.cancel()
            await asyncio.wait([self._committing])

    async def close(self) -> None:
        """Leave the group without a commit."""
        self._commits_automatically = False
        self._work_done.set()
        await self._cancel_automatic_commit()
        await self.reader.close()


def _name(partition: TopicPartition) -> str:
    return f"{partition.topic}/{partition.partition}"
