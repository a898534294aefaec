"""The consumer: records of the partitions that its user assigns, or that its group assigns to it.

Owns what a user of the library sees: positions, polls, commits, callbacks. The tasks behind it read ahead
(`fetch_loop`) and keep up the membership (`group/session`); whatever calls the user's code happens inside of `poll`,
so that no record is handed out while partitions change hands.

Source: KIP-41 (max.poll.records), KIP-62 (max.poll.interval.ms), KIP-79 (offsets for times), KIP-429, KIP-848.
"""

import asyncio
import re
from collections import deque
from collections.abc import Callable, Collection, Coroutine, Iterable, Mapping
from types import TracebackType
from typing import Any, Self, assert_never

from client.config import ConsumerConfig, Setting, consumer_config
from client.consumer.fetch_loop import FetchLoop
from client.consumer.fetcher import RESET_TARGETS, Fetcher, FetcherSettings
from client.consumer.record_reader import ConsumerRecord
from client.consumer.subscription import RebalanceListener, SubscriptionPattern, Topics, tell
from client.errors import failure, timed_out
from client.group.classic import ClassicMembership
from client.group.coordinator import Coordinator
from client.group.membership import Assigned, Callback, Identity, Lost, Membership, MembershipSettings, Revoked
from client.group.reconciled import ReconciledMembership
from client.group.session import GroupSession
from client.network.client import Cluster
from client.network.metadata import TopicMetadata
from client.network.retry import Deadline
from client.offsets import (
    EARLIEST,
    LATEST,
    READ_COMMITTED,
    READ_UNCOMMITTED,
    OffsetAndMetadata,
    OffsetAndTimestamp,
    list_offsets,
)
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, format_uuid

#: An offset, or one with what the committer wants to remember.
Offsets = Mapping[TopicPartition, int | OffsetAndMetadata]
CommitCallback = Callable[[Mapping[TopicPartition, OffsetAndMetadata], KafkaError | None], None]


class Consumer:
    """`Consumer({"bootstrap.servers": "host:9092", "group.id": "billing"})` or `Consumer(bootstrap_servers=...)`.

    Used by one event loop, with `async with`. `subscribe` to share topics with the other members of the group, or
    `assign` partitions; then `poll`, or iterate: `async for record in consumer`. Records count as consumed when they
    were handed out and the next ones are asked for: that is what is committed, by itself with enable.auto.commit. The
    constructor raises ConfigError.
    """

    def __init__(
        self, config: Mapping[str, Setting] | None = None, /, *, cluster: Cluster | None = None, **settings: Setting
    ) -> None:
        self._config = consumer_config({**(config or {}), **settings})
        self._cluster = cluster or Cluster(self._config, auto_create=self._config.allow_auto_create_topics)
        self._clock = self._cluster.clock
        self._isolation_level = READ_COMMITTED if self._config.isolation_level == "read_committed" else READ_UNCOMMITTED
        self._fetcher = Fetcher(_fetcher_settings(self._config, self._isolation_level))
        self._arrived = asyncio.Event()
        # There may be a refusal to be told.
        self._cluster.subscribe(self._arrived.set)
        self._coordinator = Coordinator(self._cluster, self._config.group_id) if self._config.group_id else None
        committed = self._committed_for_start if self._coordinator is not None else None
        self._loop = FetchLoop(
            self._cluster, self._config, self._fetcher, self._isolation_level, committed, self._arrived.set
        )
        self._session: GroupSession | None = None
        self._listener = RebalanceListener()
        #: Callbacks of the user run one after the other, also where several tasks poll.
        self._attending = asyncio.Lock()
        self._committing: set[asyncio.Task[None]] = set()
        self._auto_commit: asyncio.Task[None] | None = None
        self._auto_commit_ms = 0
        self._iterated: deque[ConsumerRecord] = deque()
        self._woken = False
        self._closed = False

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self.close()

    async def close(self, *, timeout_ms: int = 30_000) -> None:
        """Commit what was consumed, as far as that happens by itself, tell the listener, leave the group. Idempotent.

        All of it within `timeout_ms`; a failed commit is not raised, as nothing could be done about it any more.
        """
        if self._closed:
            return
        self._closed = True
        deadline = self._cluster.deadline(timeout_ms)
        try:
            if self._session is not None:
                await self._depart(self._session, deadline)
            elif self._commits_by_itself:
                await self._commit_quietly(self._consumed(), deadline)
            if self._committing:
                await asyncio.wait(self._committing, timeout=deadline.remaining_ms() / 1000)
        finally:
            if self._session is not None:
                await self._session.stop()
            await self._loop.stop()
            await self._cluster.close()

    def wakeup(self) -> None:
        """Have the `poll` that waits, or else the next one, return at once."""
        self._woken = True
        self._arrived.set()

    # What is read.

    @property
    def assignment(self) -> frozenset[TopicPartition]:
        """What is read now."""
        return self._fetcher.assignment

    @property
    def group_metadata(self) -> Identity:
        """Who this consumer is in its group: for transactions that commit its offsets (KIP-447)."""
        if self._session is not None:
            return self._session.membership.identity
        return Identity(self._config.group_id)

    def assign(self, partitions: Iterable[TopicPartition]) -> None:
        """Read these partitions and no others, whoever else may read them.

        From where group.id committed, else from where auto.offset.reset says, unless `seek` says otherwise.
        """
        assert not self._closed, "the consumer is closed"
        assert self._session is None, "this consumer subscribes: unsubscribe first"
        self._fetcher.assign(partitions, from_committed=self._coordinator is not None)
        self._iterated.clear()
        self._cluster.track({partition.topic for partition in self._fetcher.assignment})
        self._loop.start()
        self._moved()

    def subscribe(self, topics: Topics, listener: RebalanceListener | None = None) -> None:
        """Share these topics with the other members of group.id; takes the place of an earlier subscription.

        `topics` are names, a compiled pattern for whole names, or a `SubscriptionPattern`. The listener hears of
        partitions inside of `poll`. Raises ConfigError without group.id.
        """
        assert not self._closed, "the consumer is closed"
        if self._coordinator is None:
            raise ConfigError("subscribing needs group.id: the name of the group that shares the topics")
        assert not isinstance(topics, str), "give a list of topics, or a pattern"
        assert self._session is not None or not self._fetcher.assignment, "this consumer assigns: unassign first"
        if isinstance(topics, SubscriptionPattern) and self._config.group_protocol != "consumer":
            raise ConfigError("a SubscriptionPattern needs group.protocol=consumer; a compiled pattern works with both")
        self._listener = listener or RebalanceListener()
        if self._session is None:
            self._session = GroupSession(
                self._cluster,
                self._coordinator,
                self._membership(),
                rebalance_timeout_ms=self._config.max_poll_interval_ms,
                exclude_internal=self._config.exclude_internal_topics,
                notify=self._arrived.set,
            )
            self._auto_commit_ms = self._clock.now_ms() + self._config.auto_commit_interval_ms
        self._loop.start()
        if isinstance(topics, SubscriptionPattern):
            self._session.subscribe_regex(topics.pattern)
        elif isinstance(topics, re.Pattern):
            self._session.subscribe_pattern(topics)
        else:
            self._session.subscribe(topics)

    async def unsubscribe(self, *, timeout_ms: int | None = None) -> None:
        """Leave the group and read nothing; also ends an assignment."""
        session, self._session = self._session, None
        if session is not None:
            await self._depart(session, self._cluster.deadline(timeout_ms))
        self._fetcher.assign(())
        self._iterated.clear()
        self._moved()

    def seek(self, partition: TopicPartition, offset: int) -> None:
        """Go on at `offset` >= 0 of an assigned partition."""
        self._fetcher.seek(partition, offset)
        self._moved(partition)

    def seek_to_beginning(self, *partitions: TopicPartition) -> None:
        """Go on at the first record there is; of all assigned partitions if none is named."""
        self._reset(partitions, EARLIEST)

    def seek_to_end(self, *partitions: TopicPartition) -> None:
        """Go on with the next record to be written; of all assigned partitions if none is named."""
        self._reset(partitions, LATEST)

    def seek_to_committed(self, *partitions: TopicPartition) -> None:
        """Go on where the group committed last; of all assigned partitions if none is named.

        After an aborted transaction that is where its records are read again.
        """
        self._needed_coordinator()
        moved = partitions or self._fetcher.assignment
        for partition in moved:
            self._fetcher.seek_to_committed(partition)
        self._moved(*moved)

    def pause(self, *partitions: TopicPartition) -> None:
        """Return no records of these partitions until `resume`; the group keeps them assigned."""
        for partition in partitions:
            self._fetcher.pause(partition)

    def resume(self, *partitions: TopicPartition) -> None:
        for partition in partitions:
            self._fetcher.resume(partition)
        self._moved()

    @property
    def paused(self) -> frozenset[TopicPartition]:
        return frozenset(partition for partition in self._fetcher.assignment if self._fetcher.is_paused(partition))

    async def position(self, partition: TopicPartition, *, timeout_ms: int | None = None) -> int:
        """The offset of the next record to be handed out, looked up if need be. Raises KafkaError."""
        deadline = self._cluster.deadline(timeout_ms)
        ahead = next((record for record in self._iterated if (record.topic, record.partition) == partition), None)
        if ahead is not None:
            return ahead.offset
        while (offset := self._fetcher.position(partition)) is None:
            self._arrived.clear()
            if not await self._wait(deadline):
                subject = f"{partition.topic}/{partition.partition}"
                raise timed_out(subject, f"its position is not known after {deadline.timeout_ms} ms") from None
        return offset

    def high_watermark(self, partition: TopicPartition) -> int | None:
        """The end of what can be read, as of the last fetch; None before the first."""
        return self._fetcher.high_watermark(partition)

    def lag(self, partition: TopicPartition) -> int | None:
        """How many offsets of an assigned partition are still to be read; None before the first fetch."""
        end, position = self._fetcher.high_watermark(partition), self._fetcher.position(partition)
        return None if end is None or position is None else max(0, end - position)

    # Records.

    async def poll(self, timeout_ms: int = 0, *, max_records: int | None = None) -> list[ConsumerRecord]:
        """Up to max.poll.records records, in order within each partition; empty when there are none in `timeout_ms`.

        Tells the listener what is due, and keeps the member alive: call it at least every max.poll.interval.ms. Raises
        KafkaError for a partition that cannot go on, until the partition is sought or unassigned; for a group that does
        not take this member; and AuthenticationError each time that a broker and this client do not accept each other.
        """
        assert not self._closed, "the consumer is closed"
        deadline = self._cluster.deadline(timeout_ms)
        if self._session is not None:
            self._session.begin_poll()
        try:
            while True:
                self._arrived.clear()
                await self._attend()
                records = self._fetcher.take(max_records or self._config.max_poll_records)
                # There may be room now to read ahead.
                self._loop.wake()
                if records or deadline.remaining_ms() == 0 or self._woken:
                    self._woken = False
                    return records
                await self._wait(deadline)
        finally:
            if self._session is not None:
                self._session.end_poll()

    async def getmany(
        self, timeout_ms: int = 0, *, max_records: int | None = None
    ) -> dict[TopicPartition, list[ConsumerRecord]]:
        """`poll`, by partition."""
        found: dict[TopicPartition, list[ConsumerRecord]] = {}
        for record in await self.poll(timeout_ms, max_records=max_records):
            found.setdefault(TopicPartition(record.topic, record.partition), []).append(record)
        return found

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> ConsumerRecord:
        """The next record, waited for without end."""
        while not self._iterated:
            # Not in one expression: what is looked up before the wait may be another queue after it.
            records = await self.poll(self._config.default_api_timeout_ms)
            self._iterated.extend(records)
        return self._iterated.popleft()

    # What the group knows.

    async def commit(self, offsets: Offsets | None = None, *, timeout_ms: int | None = None) -> None:
        """Commit these offsets, of the next records to be read; by default everything that was consumed.

        Raises KafkaError: the group may have given the partitions to somebody else, who reads them again then.
        """
        await self._commit(self._to_commit(offsets), self._cluster.deadline(timeout_ms))

    def consumed(self) -> dict[TopicPartition, OffsetAndMetadata]:
        """What `commit` commits by default: where to go on behind the records that were handed out.

        For `producer.send_offsets`, which commits it with a transaction.
        """
        return self._consumed()

    def commit_async(self, offsets: Offsets | None = None, callback: CommitCallback | None = None) -> None:
        """`commit` in the background, once: `callback` hears what came of it, and nobody else does."""
        wanted = self._to_commit(offsets)

        async def commit() -> None:
            error: KafkaError | None = None
            try:
                await self._commit(wanted, self._cluster.deadline())
            except KafkaError as failed:
                error = failed
            if callback is not None:
                callback(wanted, error)

        self._spawn(commit())

    async def committed(
        self, partitions: Collection[TopicPartition], *, timeout_ms: int | None = None
    ) -> dict[TopicPartition, OffsetAndMetadata | None]:
        """What group.id committed of each; None where it did not. Raises KafkaError."""
        coordinator = self._needed_coordinator()
        found = await coordinator.committed(
            partitions,
            self._cluster.deadline(timeout_ms),
            require_stable=self._isolation_level == READ_COMMITTED,
        )
        return {partition: found.get(partition) for partition in partitions}

    # Offsets.

    async def partitions_for(self, topic: str, *, timeout_ms: int | None = None) -> TopicMetadata:
        """What is known about a topic, now. Raises KafkaError."""
        deadline = self._cluster.deadline(timeout_ms)
        return await self._cluster.retrying(lambda: self._cluster.topic(topic, deadline), deadline)

    async def beginning_offsets(
        self, partitions: Collection[TopicPartition], *, timeout_ms: int | None = None
    ) -> dict[TopicPartition, int]:
        """The offset of the first record of each. Raises the KafkaError of any."""
        found = await self._list_offsets(dict.fromkeys(partitions, EARLIEST), timeout_ms)
        return {partition: offset.offset for partition, offset in found.items()}

    async def end_offsets(
        self, partitions: Collection[TopicPartition], *, timeout_ms: int | None = None
    ) -> dict[TopicPartition, int]:
        """The offset behind the last record that can be read of each. Raises the KafkaError of any."""
        found = await self._list_offsets(dict.fromkeys(partitions, LATEST), timeout_ms)
        return {partition: offset.offset for partition, offset in found.items()}

    async def offsets_for_times(
        self, times: Mapping[TopicPartition, int], *, timeout_ms: int | None = None
    ) -> dict[TopicPartition, OffsetAndTimestamp | None]:
        """The first record of each whose timestamp is at least that many ms since the epoch; None where there is none.

        Raises the KafkaError of any.
        """
        found = await self._list_offsets(times, timeout_ms)
        return {partition: offset if offset.offset >= 0 else None for partition, offset in found.items()}

    async def _list_offsets(
        self, wanted: Mapping[TopicPartition, int], timeout_ms: int | None
    ) -> dict[TopicPartition, OffsetAndTimestamp]:
        results = await list_offsets(self._cluster, wanted, self._isolation_level, self._cluster.deadline(timeout_ms))
        found = {}
        for partition, result in results.items():
            if isinstance(result, KafkaError):
                raise result
            found[partition] = result
        return found

    # The group.

    def _membership(self) -> Membership:
        config = self._config
        settings = MembershipSettings(
            group_id=config.group_id,
            group_instance_id=config.group_instance_id or None,
            session_timeout_ms=config.session_timeout_ms,
            heartbeat_interval_ms=config.heartbeat_interval_ms,
            max_poll_interval_ms=config.max_poll_interval_ms,
            assignors=config.partition_assignment_strategy,
            remote_assignor=config.group_remote_assignor or None,
            rack=config.client_rack,
            retry_backoff_ms=config.retry_backoff_ms,
        )
        if config.group_protocol == "consumer":
            return ReconciledMembership(settings, format_uuid(self._cluster.rng.uuid()))
        return ClassicMembership(settings)

    async def _attend(self) -> None:
        """Raise what went wrong behind the scenes, tell the user what is due, commit if it is time for that."""
        session = self._session
        for crash in (self._loop.crash, session.crash if session is not None else None):
            if crash is not None:
                raise crash
        refusal = self._cluster.take_refusal()
        if refusal is not None:
            raise refusal
        if session is not None:
            async with self._attending:
                while (callback := session.membership.next_callback()) is not None:
                    await self._tell(session, callback)
            if session.membership.error is not None:
                raise session.membership.error
        now_ms = self._clock.now_ms()
        if self._commits_by_itself and now_ms >= self._auto_commit_ms:
            self._auto_commit_ms = now_ms + self._config.auto_commit_interval_ms
            if self._auto_commit is None or self._auto_commit.done():
                consumed = self._consumed()
                if consumed:
                    deadline = self._cluster.deadline(self._config.request_timeout_ms)
                    self._auto_commit = self._spawn(self._commit_quietly(consumed, deadline))

    async def _tell(self, session: GroupSession, callback: Callback) -> None:
        partitions = sorted(callback.partitions)
        try:
            match callback:
                case Assigned():
                    self._read({*self._fetcher.assignment, *partitions})
                    await tell(self._listener.on_partitions_assigned(partitions))
                case Revoked():
                    if self._commits_by_itself:
                        deadline = self._cluster.deadline(self._config.request_timeout_ms)
                        await self._commit_quietly(self._consumed(), deadline)
                    await tell(self._listener.on_partitions_revoked(partitions))
                case Lost():
                    await tell(self._listener.on_partitions_lost(partitions))
                case _:
                    assert_never(callback)
        finally:
            if not isinstance(callback, Assigned):
                self._read(self._fetcher.assignment - callback.partitions)
            session.on_told(callback)

    def _read(self, partitions: Collection[TopicPartition]) -> None:
        self._fetcher.assign(partitions, from_committed=True)
        self._iterated = deque(
            record for record in self._iterated if TopicPartition(record.topic, record.partition) in partitions
        )
        self._loop.wake()

    async def _depart(self, session: GroupSession, deadline: Deadline) -> None:
        """Commit, tell the listener, leave."""
        try:
            async with self._attending:
                owned = session.membership.owned
                await session.stop()
                if self._commits_by_itself:
                    await self._commit_quietly(self._consumed(), deadline)
                if owned:
                    is_lost = isinstance(session.membership.next_callback(), Lost)
                    told = self._listener.on_partitions_lost if is_lost else self._listener.on_partitions_revoked
                    await tell(told(sorted(owned)))
        finally:
            await session.leave(deadline)

    @property
    def _commits_by_itself(self) -> bool:
        return self._config.enable_auto_commit and self._coordinator is not None

    def _needed_coordinator(self) -> Coordinator:
        if self._coordinator is None:
            raise failure(ErrorCode.INVALID_GROUP_ID, "commit", "this consumer has no group.id to commit for")
        return self._coordinator

    def _consumed(self) -> dict[TopicPartition, OffsetAndMetadata]:
        """Where each partition goes on behind what was handed out, as far as it is known."""
        consumed = {}
        for partition in self._fetcher.assignment:
            try:
                position = self._fetcher.position(partition)
            except KafkaError:
                continue
            if position is not None:
                consumed[partition] = OffsetAndMetadata(position, "", self._fetcher.last_epoch(partition))
        for record in reversed(self._iterated):
            partition = TopicPartition(record.topic, record.partition)
            consumed[partition] = OffsetAndMetadata(record.offset, "", -1)
        return consumed

    def _to_commit(self, offsets: Offsets | None) -> dict[TopicPartition, OffsetAndMetadata]:
        if offsets is None:
            return self._consumed()
        return {
            partition: OffsetAndMetadata(offset) if isinstance(offset, int) else offset
            for partition, offset in offsets.items()
        }

    async def _commit(self, offsets: Mapping[TopicPartition, OffsetAndMetadata], deadline: Deadline) -> None:
        coordinator = self._needed_coordinator()
        session = self._session
        if session is None:
            await coordinator.commit(lambda: self.group_metadata, offsets, deadline)
        else:
            await coordinator.commit(lambda: session.membership.identity, offsets, deadline, session.on_commit_refused)

    async def _commit_quietly(self, offsets: Mapping[TopicPartition, OffsetAndMetadata], deadline: Deadline) -> None:
        """What cannot be committed is read again by whoever comes next; that is no reason to stop."""
        try:
            await self._commit(offsets, deadline)
        except KafkaError:
            pass

    async def _committed_for_start(
        self, partitions: Collection[TopicPartition]
    ) -> Mapping[TopicPartition, OffsetAndMetadata]:
        deadline = self._cluster.deadline(self._config.request_timeout_ms)
        identity = None
        if self._session is not None and self._config.group_protocol == "consumer":
            identity = self._session.membership.identity
        return await self._needed_coordinator().committed(
            partitions,
            deadline,
            identity=identity,
            require_stable=self._isolation_level == READ_COMMITTED,
        )

    # The shell.

    def _spawn(self, work: Coroutine[Any, Any, None]) -> "asyncio.Task[None]":
        task = asyncio.get_running_loop().create_task(work, name="consumer commit")
        self._committing.add(task)
        task.add_done_callback(self._committing.discard)
        return task

    async def _wait(self, deadline: Deadline) -> bool:
        """Until something may have arrived; False when the time was over before."""
        try:
            async with asyncio.timeout(deadline.remaining_ms() / 1000):
                await self._arrived.wait()
        except TimeoutError:
            return False
        return True

    def _reset(self, partitions: Collection[TopicPartition], target: int) -> None:
        moved = partitions or self._fetcher.assignment
        for partition in moved:
            self._fetcher.reset(partition, target)
        self._moved(*moved)

    def _moved(self, *partitions: TopicPartition) -> None:
        """Something changed for those who wait; of `partitions` no record that was read ahead counts."""
        if partitions:
            self._iterated = deque(
                record for record in self._iterated if (record.topic, record.partition) not in partitions
            )
        self._loop.wake()
        self._arrived.set()


def _fetcher_settings(config: ConsumerConfig, isolation_level: int) -> FetcherSettings:
    return FetcherSettings(
        auto_offset_reset=RESET_TARGETS[config.reset_policy],
        isolation_level=isolation_level,
        fetch_min_bytes=config.fetch_min_bytes,
        fetch_max_wait_ms=config.fetch_max_wait_ms,
        fetch_max_bytes=config.fetch_max_bytes,
        max_partition_fetch_bytes=config.max_partition_fetch_bytes,
        check_crcs=config.check_crcs,
        client_rack=config.client_rack,
        retry_backoff_ms=config.retry_backoff_ms,
        preferred_replica_ms=config.metadata_max_age_ms,
    )
