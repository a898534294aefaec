"""`ShareConsumer`: a worker that takes records from topics as from a queue, as a member of a share group (KIP-932)."""

import asyncio
from collections.abc import Iterable, Mapping
from types import TracebackType
from typing import Self

from client.config import Setting, share_consumer_config
from client.errors import timed_out
from client.network.client import Cluster
from client.network.retry import Deadline
from client.share.fetch_loop import ShareFetchLoop
from client.share.membership import ShareMembership
from client.share.record import ShareRecord
from cluster.errors import KafkaError
from cluster.ids import format_uuid


class ShareConsumer:
    """Takes records that no other member of group.id holds. Any number of members can share a partition.

    Use it from one event loop, with `async with`. Call `subscribe`, then iterate or call `poll`, and accept, release or
    reject each `ShareRecord`. Locks are renewed in the background, for up to max.poll.interval.ms. A record is
    delivered at least once, and in no particular order.
    """

    def __init__(
        self, config: Mapping[str, Setting] | None = None, /, *, cluster: Cluster | None = None, **settings: Setting
    ) -> None:
        self._config = share_consumer_config({**(config or {}), **settings})
        self._cluster = cluster or Cluster(self._config)
        member_id = format_uuid(self._cluster.rng.uuid())
        self._membership = ShareMembership(self._cluster, self._config, member_id, self._reassign, self._report)
        self._fetch_loop = ShareFetchLoop(self._cluster, self._config, member_id, self._notify, self._report)
        self._cluster.subscribe(self._reassign)
        self._heartbeats: asyncio.Task[None] | None = None
        #: One event for each call that waits for a change.
        self._waiting: list[asyncio.Event] = []
        #: The error for the next `poll`.
        self._error: KafkaError | None = None
        self._poll_count = 0
        self._closed = False

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self.close()

    async def close(self, *, timeout_ms: int = 30_000) -> None:
        """Send the remaining acknowledgements, release all other records and leave the group. Idempotent.

        A failed acknowledgement is not raised; call `commit` first to learn of one.
        """
        if self._closed:
            return
        self._closed = True
        self._notify()
        deadline = self._cluster.deadline(timeout_ms)
        try:
            if self._heartbeats is not None:
                self._heartbeats.cancel()
                await asyncio.gather(self._heartbeats, return_exceptions=True)
            await self._fetch_loop.close(deadline)
            await self._membership.leave(deadline)
        finally:
            await self._cluster.close()

    def subscribe(self, topics: str | Iterable[str]) -> None:
        """Join the group and take records of these topics. Replaces any earlier subscription."""
        assert not self._closed, "the consumer is closed"
        names = [topics] if isinstance(topics, str) else list(topics)
        if not names:
            raise ValueError("subscribe needs at least one topic")
        self._cluster.track(names)
        self._cluster.start_refresher()
        self._cluster.request_refresh()
        self._membership.subscribe(names)
        if self._heartbeats is None:
            self._heartbeats = asyncio.create_task(self._membership.run(), name="share group heartbeats")

    async def poll(self, timeout_ms: int = 1000, *, max_records: int | None = None) -> list[ShareRecord]:
        """Return up to `max_records` (default: max.poll.records) records, or none after `timeout_ms`.

        Raises KafkaError for a failure that retries do not fix, such as a missing permission.
        """
        records_max = max_records or self._config.max_poll_records
        return await self._poll(self._cluster.deadline(timeout_ms), records_max, records_max)

    async def next_record(self) -> ShareRecord | None:
        """Wait for one record, and return None once the consumer is closed. Iteration calls this."""
        while not self._closed:
            if records := await self._poll(self._cluster.deadline(), 1, self._config.max_poll_records):
                return records[0]
        return None

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> ShareRecord:
        record = await self.next_record()
        if record is None:
            raise StopAsyncIteration
        return record

    async def _poll(self, deadline: Deadline, records_max: int, fetch_max: int) -> list[ShareRecord]:
        assert self._heartbeats is not None, "call subscribe first"
        self._poll_count += 1
        try:
            while not self._closed:
                self._raise_error(self._heartbeats)
                if records := self._fetch_loop.take(records_max):
                    return records
                self._fetch_loop.want(fetch_max)
                if not await self._wait(deadline):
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
        while self._fetch_loop.is_acknowledging and self._fetch_loop.acknowledge_error is None:
            if not await self._wait(deadline):
                raise timed_out(self._config.group_id, "the acknowledgements were not confirmed in time")
        error, self._fetch_loop.acknowledge_error = self._fetch_loop.acknowledge_error, None
        if error is not None:
            raise error

    async def _wait(self, deadline: Deadline) -> bool:
        """Wait for a change or the deadline. Return False if the deadline had passed already."""
        remaining_ms = deadline.remaining_ms()
        if not remaining_ms:
            return False
        changed = asyncio.Event()
        self._waiting.append(changed)
        timer = self._cluster.clock.call_later_ms(remaining_ms, changed.set)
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

    def _raise_error(self, heartbeats: "asyncio.Task[None]") -> None:
        if heartbeats.done():
            heartbeats.result()
        self._fetch_loop.raise_if_crashed()
        error, self._error = self._cluster.take_auth_error() or self._error, None
        if error is not None:
            raise error
