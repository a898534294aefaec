"""Fetches and acknowledges records for a share consumer, with one task and one share session for each broker.

Records are fetched only while the application waits for them, because other members cannot get a record that waits
here. `RecordBuffer` decides how many to fetch, and when they go back to their brokers.
"""

import asyncio
import threading
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from client.config import ShareConsumerConfig
from client.consumer.decoder import RecordDecoder
from client.errors import disconnected, failure, timed_out
from client.network.background import Job
from client.network.client import Channel, Cluster
from client.network.connection import Connection
from client.network.retry import TRANSIENT_OR_UNKNOWN_TOPIC, Deadline
from client.share.acquired import read_acquired
from client.share.buffer import Buffered, RecordBuffer
from client.share.postponed import PostponedRecords
from client.share.record import Acknowledge, ShareRecord, has_failed, postponed
from client.share.session import ShareSession
from client.threads import Handoff
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition, TopicPartition
from cluster.tasks.wakeup import Wakeup
from cluster.wire.messages.share_fetch import (
    SHARE_ACKNOWLEDGE,
    AcknowledgeType,
    FetchedSharePartition,
    HeldBackPartition,
    ShareAcknowledgeRequest,
    ShareAcknowledgeResponse,
)

#: How long the application waits for a broker to end a fetch or take records back, before it takes records alone.
_SETTLE_MS_MAX: Final = 500
#: While so many records wait for a retry, and none is accepted, there is one fetch of one record in this time. A
#: dependency is probably down, maybe only for this member, but the next record may not need it.
_OUTAGE_RECORDS: Final = 8
_PROBE_MS: Final = 1000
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
    #: Whether it carries unseen records.
    is_releasing: bool = False
    #: The connection of the fetch in flight, and the request that was sent to end that fetch.
    fetch_connection: Connection | None = None
    ending: asyncio.Future[ShareAcknowledgeResponse] | None = None
    #: Whether the application has stopped waiting for the request in flight.
    is_late: bool = False

    @property
    def is_unsettled(self) -> bool:
        """Whether it may hold records for this member that the application will not take."""
        return self.fetch_connection is not None or self.is_releasing or self.session.has_unseen


#: The broker and the session that acquired a record, its partition, the record, the type and the reason.
_Acknowledgement = tuple[_Broker, ShareSession, TopicIdPartition, ShareRecord[Any, Any], AcknowledgeType, str]


class ShareFetchLoop:
    """`on_change` is called when records arrive or acknowledgements end, and `on_error` if a fetch fails for good."""

    def __init__(
        self,
        cluster: Cluster,
        config: ShareConsumerConfig,
        member_id: str,
        decoder: RecordDecoder,
        on_change: Callable[[], None],
        on_error: Callable[[KafkaError], None],
    ) -> None:
        self._cluster = cluster
        self._config = config
        self._member_id = member_id
        self._decoder = decoder
        self._on_change = on_change
        self._on_error = on_error
        self._brokers: dict[int, _Broker] = {}
        self._jobs: list[Job] = []
        self.buffer = RecordBuffer(config.max_poll_records)
        self._postponed = PostponedRecords()
        #: The group's limit. 0 until a broker tells it.
        self.delivery_count_limit = 0
        #: The records that a worker keeps for a retry.
        self.retrying_count = 0
        #: When new records have last arrived, or None if one has been accepted since.
        self._arrived_ms: int | None = None
        #: When a broker has last responded to a fetch of each assigned partition, or None if none has.
        self.fetched_ms: dict[TopicIdPartition, int | None] = {}
        #: When a partition has last had no leader, or a failed request, if that was after this response.
        self.failed_ms: dict[TopicIdPartition, int] = {}
        #: Why that response has held a partition's jobs back, or None if it has not. No entry stands for unknown.
        self.held_back: dict[TopicIdPartition, HeldBackPartition | None] = {}
        #: Why the last fetch has failed, if it has.
        self.fetch_error: KafkaError | None = None
        #: The most records that a waiting `poll` wants, or 0 if none is waiting.
        self._wanted = 0
        #: While the application waits to take records alone: when it stops waiting for the brokers.
        self._settle_deadline: Deadline | None = None
        #: It is created with the first records, because it needs the running loop.
        self._from_threads: Handoff[_Acknowledgement] | None = None
        self._is_closing = False
        #: The first failure of an acknowledgement since the owner last cleared this.
        self.acknowledge_error: KafkaError | None = None

    # The application's side.

    def assign(self, assignment: Collection[TopicIdPartition]) -> None:
        """Distribute the partitions among their leaders. Call this again when the metadata changes."""
        by_leader: dict[int, list[TopicIdPartition]] = {}
        self.fetched_ms = {key: self.fetched_ms.get(key) for key in sorted(assignment)}
        self.failed_ms = {key: at_ms for key, at_ms in self.failed_ms.items() if key in self.fetched_ms}
        self.held_back = {key: each for key, each in self.held_back.items() if key in self.fetched_ms}
        for key in sorted(assignment):
            name = self._cluster.metadata.topic_name(key.topic_id)
            leader = None if name is None else self._cluster.metadata.leader(TopicPartition(name, key.partition))
            if leader is None:
                self.failed_ms[key] = self._cluster.clock.now_ms()
                self._cluster.request_refresh()
            else:
                by_leader.setdefault(leader.node_id, []).append(key)
        for node_id in sorted(by_leader.keys() - self._brokers.keys()):
            broker = self._brokers[node_id] = _Broker(node_id, ShareSession(self._config, self._member_id), Wakeup())
            self._jobs.append(
                self._cluster.background.start(partial(self._run, broker), f"share session with broker {node_id}")
            )
        for broker in self._brokers.values():
            broker.partitions = by_leader.get(broker.node_id, ())
            broker.wakeup.set()

    def take(self, records_max: int, *, is_only_caller: bool) -> list[Buffered]:
        """Return buffered records. Return none while the brokers prepare for records to be taken alone."""
        buffer, clock = self.buffer, self._cluster.clock
        if self._settle_deadline is None and is_only_caller and buffer.must_be_taken_alone:
            self._settle_deadline = self._cluster.deadline(_SETTLE_MS_MAX)
            for broker in self._brokers.values():
                self._end_fetch(broker)
        if self._settle_deadline is not None:
            if not buffer.is_reserved and self._is_settled(self._settle_deadline):
                buffer.reserve(records_max)
                self._wake_brokers()
            if not self._is_settled(self._settle_deadline):
                return []
            self._settle_deadline = None
        had_deadline = buffer.give_back_at_ms() is not None
        records = buffer.take(records_max, clock.now_ms())
        if buffer and not had_deadline:
            self._wake_brokers()
        if not records and self._postponed and (due := self._postponed.take(clock.now_ms())) is not None:
            return [due]
        return records

    def give_back(self, each: Buffered) -> None:
        """Release a record that was taken. With Blumfeld's brokers, that uses up no attempt."""
        each.give_back()
        self._end_fetches_before_release()

    def give_back_waiting(self) -> None:
        """Release the records that the application has not taken, or has postponed."""
        self.buffer.give_back(lambda _: True)
        self._postponed.give_back()
        self._end_fetches_before_release()

    def _end_fetches_before_release(self) -> None:
        for broker in self._brokers.values():
            if broker.session.has_unseen:
                self._end_fetch(broker)
                broker.wakeup.set()

    def _is_settled(self, deadline: Deadline) -> bool:
        """Return whether no broker has a fetch or unseen records. A late broker is waited for only once."""
        busy = [each for each in self._brokers.values() if each.is_unsettled and not each.is_late]
        if deadline.remaining_ms():
            return not busy
        for broker in busy:
            broker.is_late = True
        return True

    def wait_ms_max(self) -> int | None:
        """Return the time after which `take` may have records although nothing has changed."""
        if self._settle_deadline is not None:
            return self._settle_deadline.remaining_ms()
        due_ms = self._postponed.next_due_ms
        return None if due_ms is None else max(0, due_ms - self._cluster.clock.now_ms())

    def want(self, records_max: int) -> None:
        """Fetch up to `records_max` records from each broker while the buffer is empty. 0 stops that."""
        self._wanted = records_max
        if records_max and self._settle_deadline is None:
            self._drain_threads()
            self.buffer.on_idle(self._cluster.clock.now_ms())
            self._wake_brokers()

    def _wake_brokers(self) -> None:
        for broker in self._brokers.values():
            broker.wakeup.set()

    def is_acknowledging(self) -> bool:
        """Return whether any acknowledgement is unsent or in flight."""
        self._drain_threads()
        return any(broker.is_acknowledging or broker.session.has_unsent for broker in self._brokers.values())

    def send_acknowledgements(self) -> None:
        """End the fetches that delay an acknowledgement, or the response to one."""
        self._drain_threads()
        for broker in self._brokers.values():
            if broker.is_acknowledging or broker.session.has_unsent:
                self._end_fetch(broker)

    async def close(self, deadline: Deadline) -> None:
        """Send the remaining acknowledgements and close the sessions, which releases all other records."""
        self._drain_threads()
        self._is_closing = True
        self._postponed.give_back()
        for broker in self._brokers.values():
            self._end_fetch(broker)
        self._wake_brokers()
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(deadline.remaining_ms() / 1000):
                    for job in self._jobs:
                        await job.wait()
        finally:
            for job in self._jobs:
                job.stop()
            for broker in self._brokers.values():
                if not broker.session.is_lost:
                    self._end_session(broker, timed_out(self._config.group_id, "the consumer was closed"))

    # The brokers' side.

    async def _run(self, broker: _Broker) -> None:
        backoff = self._cluster.backoff()
        # The job may have been cancelled during a request, whose response it has missed.
        if broker.is_acknowledging:
            self._on_acknowledge_error(disconnected(self._config.group_id, "the request was interrupted"))
        broker.is_acknowledging = broker.is_releasing = False
        self._on_change()
        while not self._is_closing:
            try:
                await self._step(broker)
                backoff.reset()
                broker.is_late = False
            except KafkaError as error:
                self._lose_session(broker, error)
                await self._cluster.clock.sleep_ms(backoff.next_ms())
        if broker.session.is_open:
            try:
                self.buffer.give_back(lambda each: each.session is broker.session)
                await self._release_unseen(broker)
                await self._acknowledge(broker, broker.session.acknowledge_request(close=True))
            except KafkaError as error:
                self._end_session(broker, error)
        broker.session.is_lost = True

    async def _step(self, broker: _Broker) -> None:
        """Send the most urgent request, or wait until there is one. Raises KafkaError if the session fails."""
        session, now_ms = broker.session, self._cluster.clock.now_ms()
        probe_ms = self._probe_ms() if self._wanted and self._may_fetch and broker.partitions else None
        if self.buffer.give_back_overdue(now_ms):
            self._wake_brokers()
        if session.has_unseen:
            await self._release_unseen(broker)
        elif session.renew_at_ms is not None and session.renew_at_ms <= now_ms:
            self._postponed.keep(now_ms)
            since_ms = now_ms - self._config.max_poll_interval_ms
            self.buffer.give_back(lambda each: each.session is session and each.acquired_ms <= since_ms)
            await self._renew(broker, now_ms)
        elif self._wanted and self._may_fetch and broker.partitions and (probe_ms is None or probe_ms <= now_ms):
            await self._fetch(broker, min(self._wanted, self.buffer.fetch_size) if probe_ms is None else 1)
        elif session.has_unsent:
            await self._acknowledge(broker, session.acknowledge_request())
        elif times := [
            each for each in (session.renew_at_ms, self.buffer.give_back_at_ms(), probe_ms) if each is not None
        ]:
            await broker.wakeup.wait_at_most(self._cluster.clock, max(min(times) - now_ms, 0))
        else:
            await broker.wakeup.wait()

    def _probe_ms(self) -> int | None:
        """Return the time of the next fetch during an outage, or None if there seems to be none."""
        is_outage = self.retrying_count + len(self._postponed) >= _OUTAGE_RECORDS
        return self._arrived_ms + _PROBE_MS if is_outage and self._arrived_ms is not None else None

    @property
    def _may_fetch(self) -> bool:
        return not (self.buffer or self.buffer.is_reserved or self._is_closing) and self._settle_deadline is None

    async def _connect(self, broker: _Broker) -> Connection:
        return await self._cluster.connection(broker.node_id, Channel.FETCH)

    def _end_fetch(self, broker: _Broker) -> None:
        """Make the broker respond to its fetch now, if it has one. Apache Kafka would let it wait all the same."""
        connection = broker.fetch_connection
        if connection is not None and broker.ending is None and self.buffer.at_risk_count:
            with suppress(KafkaError):
                broker.ending = connection.start(broker.session.empty_request())
                # If the connection fails, the fetch reports that.
                broker.ending.add_done_callback(lambda done: done.cancelled() or done.exception())

    async def _fetch(self, broker: _Broker, records_max: int) -> None:
        connection = await self._connect(broker)
        if not self._may_fetch:
            return
        request = broker.session.fetch_request(broker.partitions, records_max)
        broker.is_acknowledging = any(
            part.acknowledgement_batches for topic in request.topics for part in topic.partitions
        )
        broker.fetch_connection = connection
        try:
            response = await connection.call(request, timeout_ms=self._config.request_timeout_ms + request.max_wait_ms)
        finally:
            broker.fetch_connection = broker.ending = None
        self._check_session(response.error_code, response.error_message)
        if response.at_risk_count:
            self.buffer.at_risk_count = response.at_risk_count
            self.delivery_count_limit = response.delivery_count_limit or response.at_risk_count + 1
        failed, self.fetch_error, now_ms = {}, None, self._cluster.clock.now_ms()
        for topic in response.responses:
            for part in topic.partitions:
                key = TopicIdPartition(topic.topic_id, part.partition_index)
                self._on_acknowledged(key, part.acknowledge_error_code, part.acknowledge_error_message)
                if part.error_code:
                    failed[key] = now_ms
                    self._on_fetch_error(failure(part.error_code, self._label(key), part.error_message))
                elif part.acquired_records:
                    self._add_records(broker, key, part, response.acquisition_lock_timeout_ms)
        answered = (self.fetched_ms.keys() & broker.partitions) - failed.keys()
        self.failed_ms = {key: at_ms for key, at_ms in self.failed_ms.items() if key not in answered} | failed
        self.fetched_ms = self.fetched_ms | dict.fromkeys(answered, now_ms)
        if response.held_back is None:
            self.held_back = {key: each for key, each in self.held_back.items() if key not in answered}
        else:
            held_back = {TopicIdPartition(each.topic_id, each.partition_index): each for each in response.held_back}
            self.held_back = self.held_back | dict.fromkeys(answered) | held_back
        broker.is_acknowledging = False
        self._on_change()
        if failed or response.throttle_time_ms:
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
        # Brokers deliver retries first, and their failures say nothing about the jobs behind them.
        self._arrived_ms = now_ms if any(each.delivery_count == 1 for each in part.acquired_records) else None
        session.on_acquired(key, (record.offset for record, _ in records), lock_ms, now_ms)
        for offset, kind in unusable.items():
            session.acknowledge(key, offset, kind)
        acknowledge = self._acknowledger(broker, session, key)
        self.buffer.on_decoded(len(records), sum(len(each.key or b"") + len(each.value or b"") for each, _ in records))
        failed = {each.first_offset for each in part.acquired_records if each.had_own_failure}
        self.buffer.add(
            [
                Buffered(
                    ShareRecord(record, count, acknowledge, self._decoder),
                    session,
                    key,
                    now_ms,
                    record.offset in failed,
                )
                for record, count in records
            ]
        )
        if error is not None:
            self._on_error(error)

    def _acknowledger(self, broker: _Broker, session: ShareSession, key: TopicIdPartition) -> Acknowledge:
        if self._from_threads is None:
            self._from_threads = Handoff(asyncio.get_running_loop(), self._queue)
        return partial(self._from_any_thread, self._from_threads, threading.get_ident(), broker, session, key)

    def _from_any_thread(
        self,
        handoff: Handoff[_Acknowledgement],
        loop_thread: int,
        broker: _Broker,
        session: ShareSession,
        key: TopicIdPartition,
        record: ShareRecord[Any, Any],
        kind: AcknowledgeType,
        reason: str,
    ) -> None:
        if self._is_closing:
            text = f"a record of {self._label(key)} was acknowledged after close, so it will be delivered again"
            self._cluster.problems.warn("late acknowledgement", f"{text} -> to end a worker, call stop")
        elif threading.get_ident() == loop_thread:
            self._queue((broker, session, key, record, kind, reason))
        else:
            handoff.put((broker, session, key, record, kind, reason))

    def _drain_threads(self) -> None:
        if self._from_threads is not None:
            self._from_threads.drain()

    def _queue(self, acknowledgement: _Acknowledgement) -> None:
        broker, session, key, record, kind, reason = acknowledgement
        if session.is_lost:
            self._on_acknowledged(
                key, ErrorCode.SHARE_SESSION_NOT_FOUND, "the session that acquired the record has ended"
            )
        elif kind is AcknowledgeType.RENEW:
            again, failure_count = postponed(record, self._acknowledger(broker, session, key))
            now_ms, chance = self._cluster.clock.now_ms(), self._cluster.rng.random()
            self._postponed.add(Buffered(again, session, key, now_ms), failure_count, now_ms, chance)
            self._on_change()
        else:
            if kind is AcknowledgeType.ACCEPT:
                self._arrived_ms = None
            session.acknowledge(
                key, record.offset, kind, reason, has_failed=kind is not AcknowledgeType.ACCEPT and has_failed(record)
            )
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

    async def _release_unseen(self, broker: _Broker) -> None:
        """Release the records that the buffer has given back. If that fails for a partition, their locks expire."""
        if broker.session.has_unseen:
            broker.is_releasing = True
            response = await (await self._connect(broker)).call(broker.session.unseen_request())
            self._check_session(response.error_code, response.error_message)
            broker.is_releasing = False
            self._on_change()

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
        if code:
            self._on_acknowledge_error(failure(code, self._label(key), message))

    def _on_acknowledge_error(self, error: KafkaError) -> None:
        self.acknowledge_error = self.acknowledge_error or error
        self._cluster.problems.warn(
            ("acknowledgement", error.code),
            f"an acknowledgement has failed, so its record may be redelivered: {error}",
        )

    def _on_fetch_error(self, error: KafkaError) -> None:
        self.fetch_error = error
        if error.code in _RETRIABLE:
            self._cluster.request_refresh()
        else:
            self._on_error(error)

    def _end_session(self, broker: _Broker, error: KafkaError) -> None:
        if broker.is_acknowledging or broker.session.has_unsent:
            self._on_acknowledge_error(error)
        broker.session.is_lost = True
        broker.is_acknowledging = broker.is_releasing = False

    def _lose_session(self, broker: _Broker, error: KafkaError) -> None:
        if broker.session.is_open:
            text = f"the share session with broker {broker.node_id} is lost, and its records will be delivered again"
            self._cluster.problems.warn(("share session", broker.node_id), f"{text}: {error}")
        self._end_session(broker, error)
        broker.session = ShareSession(self._config, self._member_id)
        self.failed_ms |= dict.fromkeys(broker.partitions, self._cluster.clock.now_ms())
        self._on_fetch_error(error)
        self._on_change()

    def _label(self, key: TopicIdPartition) -> str:
        return f"{self._cluster.metadata.topic_name(key.topic_id) or 'a deleted topic'}/{key.partition}"
