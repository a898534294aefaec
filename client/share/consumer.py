"""`ShareConsumer`: a worker that takes records from topics as from a queue, as a member of a share group (KIP-932)."""

import asyncio
import signal
from collections.abc import Iterable, Mapping
from contextlib import suppress
from types import TracebackType
from typing import Generic, Self

from client.arguments import check_integer, check_topics
from client.config import Setting, merge_settings, share_consumer_config
from client.consumer.decoder import RecordDecoder
from client.errors import closed_error, timed_out
from client.network.client import Cluster
from client.network.missing_topics import MissingTopics
from client.network.retry import Deadline
from client.serializers import AnyDeserializer, KeyT, ValueT
from client.share.fetch_loop import ShareFetchLoop
from client.share.membership import ShareMembership
from client.share.record import ShareRecord
from client.signals import StopSignals
from cluster.errors import KafkaError
from cluster.ids import format_uuid


class ShareConsumer(Generic[KeyT, ValueT]):
    """Takes records that no other member of group.id holds. Any number of members can share a partition.

    Use it from one event loop, with `async with`. Call `subscribe`, then iterate or call `poll`, and accept, release or
    reject each `ShareRecord`. Locks are renewed in the background, for up to max.poll.interval.ms. A record is
    delivered at least once, and in no particular order.
    """

    def __init__(
        self,
        config: Mapping[str, Setting] | None = None,
        /,
        *,
        key_deserializer: AnyDeserializer[KeyT] | None = None,
        value_deserializer: AnyDeserializer[ValueT] | None = None,
        cluster: Cluster | None = None,
        **settings: Setting,
    ) -> None:
        decoder = RecordDecoder(key_deserializer, value_deserializer, "to give the record up, call its reject(error)")
        self._config = share_consumer_config(merge_settings(config, settings))
        self._cluster = cluster or Cluster(self._config)
        member_id = format_uuid(self._cluster.rng.uuid())
        self._membership = ShareMembership(self._cluster, self._config, member_id, self._reassign, self._report)
        self._fetch_loop = ShareFetchLoop(self._cluster, self._config, member_id, decoder, self._notify, self._report)
        self._cluster.subscribe(self._reassign)
        self._heartbeats = self._cluster.background.job(self._membership.run, "share group heartbeats")
        #: None until the first subscription.
        self._loop: asyncio.AbstractEventLoop | None = None
        #: One event for each call that waits for a change.
        self._waiting: list[asyncio.Event] = []
        #: The error for the next `poll`.
        self._error: KafkaError | None = None
        self._poll_count = 0
        self._missing_topics = MissingTopics(self._cluster)
        self._signals = StopSignals(self.stop)
        self._is_stopped = self._closed = False
        self._close_ended = asyncio.Event()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self.close()

    async def close(self, *, timeout_ms: int = 30_000) -> None:
        """Send the remaining acknowledgements, release all other records and leave the group.

        A failed acknowledgement is logged but not raised; call `commit` first to learn of one. A second call waits for
        the first.
        """
        if self._closed:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._close_ended.wait(), timeout_ms / 1000)
            return
        deadline = self._cluster.deadline(timeout_ms)
        self._is_stopped = self._closed = True
        self._missing_topics.watch(())
        self._notify()
        try:
            self._heartbeats.stop()
            await self._fetch_loop.close(deadline)
            await self._membership.leave(deadline)
        finally:
            self._signals.restore()
            try:
                await self._cluster.close()
            finally:
                self._close_ended.set()

    def subscribe(self, topics: str | Iterable[str]) -> None:
        """Join the group and take records of these topics. Replaces any earlier subscription."""
        if self._closed:
            raise closed_error("share consumer")
        self._cluster.check_loop()
        names = check_topics("topics", topics)
        if not names:
            raise ValueError("subscribe needs at least one topic")
        self._cluster.track(names)
        self._missing_topics.watch(names)
        self._cluster.start_refresher()
        self._cluster.request_refresh()
        self._membership.subscribe(names)
        self._loop = asyncio.get_running_loop()
        self._heartbeats.start()

    def stop(self) -> None:
        """End iteration after the current record, which can still be acknowledged. `poll` then returns no records.

        Any thread and any signal handler may call it.
        """
        self._is_stopped = True
        if self._loop is not None:
            with suppress(RuntimeError):
                self._loop.call_soon_threadsafe(self._notify)

    @property
    def is_stopped(self) -> bool:
        """Whether `stop` or `close` was called. It ends a loop around `poll`."""
        return self._is_stopped

    def stop_on(self, *signals: signal.Signals) -> None:
        """Call `stop` at the first of these signals (default: SIGTERM). Only the main thread may call this.

        The former handlers return after that signal, and with `close`.
        """
        self._signals.install(signals or (signal.SIGTERM,))

    async def poll(self, timeout_ms: int = 1000, *, max_records: int | None = None) -> list[ShareRecord[KeyT, ValueT]]:
        """Return up to `max_records` (default: max.poll.records) records, or none after `timeout_ms`.

        Raises KafkaError for a failure that retries do not fix, such as a missing permission.
        """
        records_max = check_integer("max_records", max_records or self._config.max_poll_records, 1)
        return await self._poll(self._cluster.deadline(timeout_ms), records_max, records_max)

    async def next_record(self) -> ShareRecord[KeyT, ValueT] | None:
        """Wait for one record, and return None once the consumer is stopped or closed. Iteration calls this."""
        if record := self._take_fetched():
            return record
        while not self._is_stopped:
            if records := await self._poll(self._cluster.deadline(), 1, self._config.max_poll_records):
                return records[0]
        return None

    def _take_fetched(self) -> ShareRecord[KeyT, ValueT] | None:
        """Return the next record if it is at hand. Any thread may call it."""
        return None if self._is_stopped else self._fetch_loop.buffer.take_next(self._cluster.clock.now_ms())

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> ShareRecord[KeyT, ValueT]:
        record = await self.next_record()
        if record is None:
            raise StopAsyncIteration
        return record

    async def _poll(self, deadline: Deadline, records_max: int, fetch_max: int) -> list[ShareRecord[KeyT, ValueT]]:
        if self._loop is None:
            raise ValueError("the share consumer has no topics: call subscribe first")
        if self._fetch_loop.buffer:
            await self._cluster.background.let_run()
        self._poll_count += 1
        try:
            while not self._is_stopped:
                self._raise_error()
                if records := self._fetch_loop.take(records_max, is_only_caller=self._poll_count == 1):
                    return records
                self._fetch_loop.want(fetch_max)
                if not await self._wait(deadline, self._fetch_loop.wait_ms_max()):
                    # Let the fetches start, so that a program that polls without a timeout gets records too.
                    await asyncio.sleep(0)
                    break
            return []
        finally:
            self._poll_count -= 1
            if not self._poll_count:
                self._fetch_loop.want(0)

    async def commit(self, *, timeout_ms: int | None = None) -> None:
        """Wait until the brokers have stored all acknowledgements. They are also sent without this call.

        Raises KafkaError if one has failed since the last `commit`. Its record may then be delivered again.
        """
        deadline = self._cluster.deadline(timeout_ms)
        while self._fetch_loop.is_acknowledging() and self._fetch_loop.acknowledge_error is None:
            self._cluster.background.check()
            self._fetch_loop.send_acknowledgements()
            if not await self._wait(deadline):
                raise timed_out(self._config.group_id, "the acknowledgements were not confirmed in time")
        error, self._fetch_loop.acknowledge_error = self._fetch_loop.acknowledge_error, None
        if error is not None:
            raise error

    async def _wait(self, deadline: Deadline, wait_ms_max: int | None = None) -> bool:
        """Wait for a change, the deadline or `wait_ms_max`. Return False if the deadline had passed already."""
        remaining_ms = deadline.remaining_ms()
        if not remaining_ms:
            return False
        changed = asyncio.Event()
        self._waiting.append(changed)
        timer = self._cluster.clock.call_later_ms(
            remaining_ms if wait_ms_max is None else min(remaining_ms, wait_ms_max + 1), changed.set
        )
        try:
            await changed.wait()
        finally:
            timer.cancel()
            self._waiting.remove(changed)
        return True

    def _notify(self) -> None:
        for changed in self._waiting:
            changed.set()

    def _reassign(self) -> None:
        if not self._closed:
            self._fetch_loop.assign(self._membership.assignment)
            self._notify()

    def _report(self, error: KafkaError) -> None:
        self._error = error
        self._notify()

    def _raise_error(self) -> None:
        self._cluster.background.check()
        error, self._error = self._cluster.take_auth_error() or self._error, None
        if error is not None:
            raise error
