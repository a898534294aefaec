"""The parts of one share consumer. The asyncio `ShareConsumer`, the blocking one and `QueueSource` read through it."""

import asyncio
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any, Final

from client.arguments import check_topics
from client.config import ShareConsumerConfig
from client.consumer.decoder import RecordDecoder
from client.consumer.health import ConsumerHealth, Membership, PartitionHealth, health_of, health_of_closed
from client.consumer.run.status import RunStatus
from client.errors import closed_error, timed_out
from client.network.client import Cluster
from client.network.missing_topics import MissingTopics
from client.network.retry import Deadline
from client.share.fetch_loop import ShareFetchLoop
from client.share.membership import ShareMembership
from client.share.record import ShareRecord
from client.signals import StopSignals
from cluster.errors import KafkaError
from cluster.ids import TopicIdPartition, TopicPartition, format_uuid

_HANDLER_CHECK_MS: Final = 10


class ShareReader:
    def __init__(self, config: ShareConsumerConfig, cluster: Cluster, decoder: RecordDecoder) -> None:
        self.config, self.cluster, self.decoder, self.group_id = config, cluster, decoder, config.group_id
        member_id = format_uuid(self.cluster.rng.uuid())
        self._membership = ShareMembership(self.cluster, self.config, member_id, self._reassign, self._report)
        self.fetch_loop = ShareFetchLoop(self.cluster, self.config, member_id, decoder, self.notify, self._report)
        self.cluster.subscribe(self._reassign)
        self._heartbeats = self.cluster.background.job(self._membership.run, "share group heartbeats")
        #: None until the first subscription.
        self._loop: asyncio.AbstractEventLoop | None = None
        #: One event for each call that waits for a change.
        self._waiting: list[asyncio.Event] = []
        #: The error for the next `poll`.
        self._error: KafkaError | None = None
        self._poll_count = 0
        self._missing_topics = MissingTopics(self.cluster)
        self.signals = StopSignals(self.stop)
        self.is_stopped = self.is_closed = False
        self._close_ended = asyncio.Event()
        self.status = RunStatus()
        #: During `run`: returns whether a close should wait for a handler.
        self.has_running_handlers: Callable[[], bool] | None = None
        #: The task of `close`, and whether that has released all records.
        self.closing_task: asyncio.Task[Any] | None = None
        self.has_left = False

    def subscribe(self, topics: str | Iterable[str]) -> None:
        if self.is_closed:
            raise closed_error("share consumer")
        self.cluster.check_loop()
        names = check_topics("topics", topics)
        if not names:
            raise ValueError("subscribe needs at least one topic")
        self.cluster.track(names)
        self._missing_topics.watch(names)
        self.cluster.start_refresher()
        self.cluster.request_refresh()
        self._membership.subscribe(names)
        self._loop = asyncio.get_running_loop()
        self._heartbeats.start()

    def check_subscribed(self) -> None:
        if self._loop is None:
            raise ValueError("the share consumer has no topics: call subscribe first")

    def stop(self) -> None:
        """Any thread may call it."""
        self.is_stopped = True
        if self._loop is not None:
            with suppress(RuntimeError):
                self._loop.call_soon_threadsafe(self.notify)

    async def close(self, timeout_ms: int) -> None:
        if self.is_closed:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._close_ended.wait(), timeout_ms / 1000)
            return
        deadline = self.cluster.deadline(timeout_ms)
        self.is_stopped = self.is_closed = True
        self.closing_task = asyncio.current_task()
        self._missing_topics.watch(())
        self.notify()
        try:
            for_handlers = self.cluster.deadline(timeout_ms // 2)
            while self.has_running_handlers is not None and self.has_running_handlers() and for_handlers.remaining_ms():
                await self.cluster.clock.sleep_ms(_HANDLER_CHECK_MS)
            self._heartbeats.stop()
            await self.fetch_loop.close(deadline)
            await self._membership.leave(deadline)
        finally:
            self.has_left = True
            self.signals.restore()
            try:
                await self.cluster.close()
            finally:
                self._close_ended.set()

    # Records.

    async def next_record(self) -> ShareRecord[Any, Any] | None:
        if record := self.take_fetched():
            return record
        while not self.is_stopped:
            if records := await self.poll(self.cluster.deadline(), 1, self.config.max_poll_records):
                return records[0]
        return None

    def take_fetched(self) -> ShareRecord[Any, Any] | None:
        """Return the next record if it is at hand. Any thread may call it."""
        if self.is_stopped or self.has_running_handlers is not None:
            return None
        return self.fetch_loop.buffer.take_next(self.cluster.clock.now_ms())

    async def poll(self, deadline: Deadline, records_max: int, fetch_max: int) -> list[ShareRecord[Any, Any]]:
        self.check_subscribed()
        self.status.end = None
        if self.fetch_loop.buffer:
            await self.cluster.background.let_run()
        self._poll_count += 1
        try:
            while not self.is_stopped:
                if self.has_running_handlers is not None:
                    raise RuntimeError("poll cannot be called during run(), which gives every job to its handler")
                self.raise_error()
                if records := self.fetch_loop.take(records_max, is_only_caller=self._poll_count == 1):
                    return [each.record for each in records]
                self.fetch_loop.want(fetch_max)
                if not await self.wait(deadline, self.fetch_loop.wait_ms_max()):
                    # Let the fetches start, so that a program that polls without a timeout gets records too.
                    await asyncio.sleep(0)
                    break
            return []
        finally:
            self._poll_count -= 1
            if not self._poll_count and self.has_running_handlers is None:
                self.fetch_loop.want(0)

    async def commit(self, timeout_ms: int | None) -> None:
        deadline = self.cluster.deadline(timeout_ms)
        while self.fetch_loop.is_acknowledging() and self.fetch_loop.acknowledge_error is None:
            self.cluster.background.check()
            self.fetch_loop.send_acknowledgements()
            if not await self.wait(deadline):
                raise timed_out(self.config.group_id, "the acknowledgements were not confirmed in time")
        error, self.fetch_loop.acknowledge_error = self.fetch_loop.acknowledge_error, None
        if error is not None:
            raise error

    async def wait(self, deadline: Deadline, wait_ms_max: int | None = None) -> bool:
        """Wait for a change, the deadline or `wait_ms_max`. Return False if the deadline had passed already."""
        remaining_ms = deadline.remaining_ms()
        if not remaining_ms:
            return False
        changed = asyncio.Event()
        self._waiting.append(changed)
        timer = self.cluster.clock.call_later_ms(
            remaining_ms if wait_ms_max is None else min(remaining_ms, wait_ms_max + 1), changed.set
        )
        try:
            await changed.wait()
        finally:
            timer.cancel()
            self._waiting.remove(changed)
        return True

    def notify(self) -> None:
        for changed in self._waiting:
            changed.set()

    def _reassign(self) -> None:
        if not self.is_closed:
            self.fetch_loop.assign(self._membership.assignment)
            self.notify()

    def _report(self, error: KafkaError) -> None:
        self._error = error
        self.notify()

    def raise_error(self) -> None:
        self.cluster.background.check()
        error, self._error = self.cluster.take_auth_error() or self._error, None
        if error is not None:
            raise error

    # Health. Any thread may call these methods.

    def health(self) -> ConsumerHealth:
        if self._close_ended.is_set():
            return health_of_closed(self.status)
        now_ms, fetched_ms = self.cluster.clock.now_ms(), self.fetch_loop.fetched_ms
        partitions = {
            partition: PartitionHealth(stuck_ms=self._stuck_ms(key, partition, now_ms))
            for key in fetched_ms
            if (partition := self.partition_of(key)) is not None
        }
        membership: Membership = "stable" if self._membership.has_joined else "joining"
        if self._loop is None:
            membership = "none"
        elif self._membership.outage.trouble(self.group_id, now_ms) is not None:
            membership = "unknown"
        last_ms = max(filter(None, fetched_ms.values()), default=None)
        return health_of(
            self.status, now_ms, self.group_trouble, membership, partitions, fetched_ms=last_ms, committed_ms=None
        )

    def _stuck_ms(self, key: TopicIdPartition, partition: TopicPartition, now_ms: int) -> int | None:
        """A partition may only look idle, unless its broker tells whether it holds jobs back."""
        stuck_ms = self.status.stuck_ms(partition, now_ms)
        return stuck_ms if stuck_ms or key in self.fetch_loop.held_back else None

    @property
    def lacks_partitions(self) -> bool:
        """A share group gives each member at least one partition."""
        named = [self.partition_of(key) for key in self.fetch_loop.fetched_ms]
        return self._membership.has_uninitialized or not named or None in named

    def group_trouble(self) -> KafkaError | None:
        """Return what keeps the member from getting all its partitions."""
        return (
            self._membership.outage.trouble(self.group_id, self.cluster.clock.now_ms()) or self._missing_topics.trouble
        )

    def partition_of(self, key: TopicIdPartition) -> TopicPartition | None:
        name = self.cluster.metadata.topic_name(key.topic_id)
        return None if name is None else TopicPartition(name, key.partition)
