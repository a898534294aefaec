"""Fetches and acknowledges records for a share consumer, with one task and one share session for each broker.

Records are fetched only while the application waits for them, because other members cannot get a record that waits
here. For the same reason a fetch asks only for about as many records as the application handles in a moment.
"""

import asyncio
import threading
from collections import deque
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple

from client.config import ShareConsumerConfig
from client.errors import failure
from client.network.client import Channel, Cluster
from client.network.connection import Connection
from client.network.retry import TRANSIENT_OR_UNKNOWN_TOPIC, Deadline
from client.share.acquired import read_acquired
from client.share.record import ShareRecord
from client.share.session import ShareSession
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition, TopicPartition
from cluster.wakeup import Wakeup
from cluster.wire.messages.share_fetch import (
    SHARE_ACKNOWLEDGE,
    AcknowledgeType,
    FetchedSharePartition,
    ShareAcknowledgeRequest,
    ShareFetchRequest,
)

#: A fetch asks for twice as many records if the application handled the previous ones within this time.
_QUICK_MS: Final = 200
_FIRST_VERSION_WITH_RENEWAL: Final = 2
_RETRIABLE: Final = TRANSIENT_OR_UNKNOWN_TOPIC | {
    ErrorCode.REQUEST_TIMED_OUT,
    ErrorCode.SHARE_SESSION_NOT_FOUND,
    ErrorCode.INVALID_SHARE_SESSION_EPOCH,
    ErrorCode.SHARE_SESSION_LIMIT_REACHED,
}


@dataclass(slots=True)
class _Broker:
    node_id: int
    session: ShareSession
    wakeup: Wakeup
    #: The assigned partitions that it leads.
    partitions: Collection[TopicIdPartition] = ()
    #: Whether the request in flight carries acknowledgements.
    is_acknowledging: bool = False


class _Buffered(NamedTuple):
    record: ShareRecord
    session: ShareSession
    key: TopicIdPartition
    acquired_ms: int


class ShareFetchLoop:
    """`on_change` is called when records arrive or acknowledgements end, and `on_error` if a fetch fails for good."""

    def __init__(
        self,
        cluster: Cluster,
        config: ShareConsumerConfig,
        member_id: str,
        on_change: Callable[[], None],
        on_error: Callable[[KafkaError], None],
    ) -> None:
        self._cluster = cluster
        self._config = config
        self._member_id = member_id
        self._on_change = on_change
        self._on_error = on_error
        self._brokers: dict[int, _Broker] = {}
        self._tasks: list[asyncio.Task[None]] = []
        #: The fetched records that the application has not taken yet.
        self._buffer: deque[_Buffered] = deque()
        #: The most records that a waiting `poll` wants, or 0 if none is waiting.
        self._wanted = 0
        self._fetch_size = 1
        #: When the application took the first record of the buffer. None while it waits for records.
        self._busy_since_ms: int | None = None
        self._is_closing = False
        #: The first failure of an acknowledgement since the owner last cleared this.
        self.acknowledge_error: KafkaError | None = None

    # The application's side.

    def assign(self, assignment: Collection[TopicIdPartition]) -> None:
        """Distribute the partitions among their leaders. Call this again when the metadata changes."""
        by_leader: dict[int, list[TopicIdPartition]] = {}
        for key in sorted(assignment):
            name = self._cluster.metadata.topic_name(key.topic_id)
            leader = None if name is None else self._cluster.metadata.leader(TopicPartition(name, key.partition))
            if leader is None:
                self._cluster.request_refresh()
            else:
                by_leader.setdefault(leader.node_id, []).append(key)
        for node_id in sorted(by_leader.keys() - self._brokers.keys()):
            broker = self._brokers[node_id] = _Broker(node_id, ShareSession(self._config, self._member_id), Wakeup())
            self._tasks.append(asyncio.create_task(self._run(broker), name=f"share session with broker {node_id}"))
        for broker in self._brokers.values():
            broker.partitions = by_leader.get(broker.node_id, ())
            broker.wakeup.set()

    def take(self, records_max: int) -> list[ShareRecord]:
        """Return buffered records. Those of a lost session are dropped, as they go to other members."""
        records: list[ShareRecord] = []
        now_ms = self._cluster.clock.now_ms()
        while self._buffer and len(records) < records_max:
            record, session, key, _ = self._buffer.popleft()
            if not session.is_lost:
                session.on_taken(key, record.offset, now_ms)
                records.append(record)
        if records and self._busy_since_ms is None:
            self._busy_since_ms = now_ms
        return records

    def want(self, records_max: int) -> None:
        """Fetch up to `records_max` records from each broker while the buffer is empty. 0 stops that."""
        self._wanted = records_max
        if not records_max:
            return
        if self._busy_since_ms is not None:
            is_quick = self._cluster.clock.now_ms() - self._busy_since_ms < _QUICK_MS
            self._fetch_size = min(2 * self._fetch_size, self._config.max_poll_records) if is_quick else 1
            self._busy_since_ms = None
        for broker in self._brokers.values():
            broker.wakeup.set()

    @property
    def is_acknowledging(self) -> bool:
        """Whether any acknowledgement is unsent or in flight."""
        return any(broker.is_acknowledging or broker.session.has_unsent for broker in self._brokers.values())

    def raise_if_crashed(self) -> None:
        """Raise the exception of a task that a bug has ended."""
        for task in self._tasks:
            if task.done():
                task.result()

    async def close(self, deadline: Deadline) -> None:
        """Send the remaining acknowledgements and close the sessions, which releases all other records."""
        self._is_closing = True
        for broker in self._brokers.values():
            broker.wakeup.set()
        try:
            if self._tasks:
                await asyncio.wait(self._tasks, timeout=deadline.remaining_ms() / 1000)
        finally:
            for task in self._tasks:
                task.cancel()
            await asyncio.gather(*self._tasks, return_exceptions=True)

    # The brokers' side.

    async def _run(self, broker: _Broker) -> None:
        backoff = self._cluster.backoff()
        while not self._is_closing:
            try:
                await self._step(broker)
                backoff.reset()
            except KafkaError as error:
                self._lose_session(broker, error)
                await self._cluster.clock.sleep_ms(backoff.next_ms())
        if broker.session.is_open:
            with suppress(KafkaError):
                await self._release_unseen(broker, self._cluster.clock.now_ms())
                await self._acknowledge(broker, broker.session.acknowledge_request(close=True))

    async def _step(self, broker: _Broker) -> None:
        """Send the most urgent request, or wait until there is one. Raises KafkaError if the session fails."""
        session, now_ms = broker.session, self._cluster.clock.now_ms()
        if session.renew_at_ms is not None and session.renew_at_ms <= now_ms:
            await self._release_unseen(broker, now_ms - self._config.max_poll_interval_ms)
            await self._renew(broker, now_ms)
        elif self._wanted and not self._buffer and broker.partitions:
            await self._fetch(broker, session.fetch_request(broker.partitions, min(self._wanted, self._fetch_size)))
        elif session.has_unsent:
            await self._acknowledge(broker, session.acknowledge_request())
        elif session.renew_at_ms is None:
            await broker.wakeup.wait()
        else:
            await broker.wakeup.wait_at_most(self._cluster.clock, session.renew_at_ms - now_ms)

    async def _connect(self, broker: _Broker) -> Connection:
        return await self._cluster.connection(broker.node_id, Channel.FETCH)

    async def _fetch(self, broker: _Broker, request: ShareFetchRequest) -> None:
        broker.is_acknowledging = any(
            part.acknowledgement_batches for topic in request.topics for part in topic.partitions
        )
        connection = await self._connect(broker)
        response = await connection.call(request, timeout_ms=self._config.request_timeout_ms + request.max_wait_ms)
        self._check_session(response.error_code, response.error_message)
        has_errors = False
        for topic in response.responses:
            for part in topic.partitions:
                key = TopicIdPartition(topic.topic_id, part.partition_index)
                self._on_acknowledged(key, part.acknowledge_error_code, part.acknowledge_error_message)
                if part.error_code:
                    has_errors = True
                    self._on_fetch_error(failure(part.error_code, self._label(key), part.error_message))
                elif part.acquired_records:
                    self._add_records(broker, key, part, response.acquisition_lock_timeout_ms)
        broker.is_acknowledging = False
        self._on_change()
        if has_errors or response.throttle_time_ms:
            await self._cluster.clock.sleep_ms(max(self._config.retry_backoff_ms, response.throttle_time_ms))

    def _add_records(self, broker: _Broker, key: TopicIdPartition, part: FetchedSharePartition, lock_ms: int) -> None:
        session, name = broker.session, self._cluster.metadata.topic_name(key.topic_id)
        if name is None:
            # The topic was deleted or unsubscribed during the fetch. The locks expire.
            return
        records, unusable, error = read_acquired(
            TopicPartition(name, key.partition), part, check_crcs=self._config.check_crcs
        )
        now_ms = self._cluster.clock.now_ms()
        session.on_acquired(key, (record.offset for record, _ in records), lock_ms, now_ms)
        for offset, kind in unusable.items():
            session.acknowledge(key, offset, kind)
        acknowledge = partial(
            self._from_any_thread,
            asyncio.get_running_loop(),
            threading.get_ident(),
            partial(self._queue, broker, session, key),
        )
        self._buffer.extend(
            _Buffered(ShareRecord(record, count, acknowledge), session, key, now_ms) for record, count in records
        )
        if error is not None:
            self._on_error(error)

    def _from_any_thread(
        self,
        loop: asyncio.AbstractEventLoop,
        loop_thread: int,
        queue: Callable[[int, AcknowledgeType], None],
        offset: int,
        kind: AcknowledgeType,
    ) -> None:
        if threading.get_ident() == loop_thread:
            queue(offset, kind)
        elif not loop.is_closed():
            loop.call_soon_threadsafe(queue, offset, kind)

    def _queue(
        self, broker: _Broker, session: ShareSession, key: TopicIdPartition, offset: int, kind: AcknowledgeType
    ) -> None:
        if session.is_lost:
            self._on_acknowledged(
                key, ErrorCode.SHARE_SESSION_NOT_FOUND, "the session that acquired the record has ended"
            )
        else:
            session.acknowledge(key, offset, kind)
            broker.wakeup.set()

    async def _acknowledge(self, broker: _Broker, request: ShareAcknowledgeRequest) -> None:
        broker.is_acknowledging = True
        response = await (await self._connect(broker)).call(request)
        self._check_session(response.error_code, response.error_message)
        for topic in response.responses:
            for part in topic.partitions:
                self._on_acknowledged(
                    TopicIdPartition(topic.topic_id, part.partition_index), part.error_code, part.error_message
                )
        broker.is_acknowledging = False
        self._on_change()

    async def _release_unseen(self, broker: _Broker, until_ms: int) -> None:
        """Release the buffered records that were acquired until `until_ms`. If that fails, their locks expire."""
        kept: deque[_Buffered] = deque()
        unseen = []
        for each in self._buffer:
            if each.session is broker.session and each.acquired_ms <= until_ms:
                unseen.append((each.key, each.record.offset))
            else:
                kept.append(each)
        if unseen:
            self._buffer = kept
            response = await (await self._connect(broker)).call(broker.session.unseen_request(unseen))
            self._check_session(response.error_code, response.error_message)

    async def _renew(self, broker: _Broker, now_ms: int) -> None:
        connection = await self._connect(broker)
        if connection.version_for(SHARE_ACKNOWLEDGE) < _FIRST_VERSION_WITH_RENEWAL:
            broker.session.renew_at_ms = None
            return
        request = broker.session.renew_request(now_ms)
        if request is None:
            return
        response = await connection.call(request)
        self._check_session(response.error_code, response.error_message)
        for topic in response.responses:
            for part in topic.partitions:
                if part.error_code:
                    broker.session.stop_renewing(TopicIdPartition(topic.topic_id, part.partition_index))

    # Errors.

    def _check_session(self, code: int, message: str | None) -> None:
        if code:
            raise failure(code, self._config.group_id, message)

    def _on_acknowledged(self, key: TopicIdPartition, code: int, message: str | None) -> None:
        if code and self.acknowledge_error is None:
            self.acknowledge_error = failure(code, self._label(key), message)

    def _on_fetch_error(self, error: KafkaError) -> None:
        if error.code in _RETRIABLE:
            self._cluster.request_refresh()
        else:
            self._on_error(error)

    def _lose_session(self, broker: _Broker, error: KafkaError) -> None:
        if broker.is_acknowledging or broker.session.has_unsent:
            self.acknowledge_error = self.acknowledge_error or error
        broker.session.is_lost, broker.is_acknowledging = True, False
        broker.session = ShareSession(self._config, self._member_id)
        self._on_fetch_error(error)
        self._on_change()

    def _label(self, key: TopicIdPartition) -> str:
        return f"{self._cluster.metadata.topic_name(key.topic_id) or 'a deleted topic'}/{key.partition}"
