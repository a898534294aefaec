"""The producer's public API and its sender task.

The producer waits for metadata and buffer space, sends ready batches to the partition leaders and completes the
deliveries. `Accumulator` decides when each batch is sent and with which sequence number.

With a transactional id, every record belongs to a transaction. `Transactions` decides when its records may be sent, and
`TransactionSession` sends the requests to the coordinator.

Source: KIP-98 (idempotence, transactions), KIP-91 (delivery timeout), KIP-480 and KIP-794 (records without a key),
KIP-951 (leader hints).
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable, Generator, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from types import TracebackType
from typing import Any, Final, NamedTuple, Self

from client.config import ProducerConfig, Setting, producer_config
from client.errors import AbortableError, AuthenticationError, ClientError, failure, timed_out
from client.group.membership import Identity
from client.network.client import Cluster
from client.network.metadata import TopicMetadata
from client.network.retry import STALE_METADATA, TRANSIENT, Deadline, backoff_ms
from client.offsets import OffsetAndMetadata
from client.producer.accumulator import Accumulator, AccumulatorSettings, Batch, ProducerId, record_size
from client.producer.partitioner import StickyPartition, partition_for_key
from client.producer.transaction_session import TransactionSession
from client.producer.transactions import (
    CONCURRENT_TXN_BACKOFF_MS,
    IMPLICIT_ADD_VERSION,
    Phase,
    Transactions,
    TransactionSettings,
)
from cluster.await_shared import await_shared
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import ZERO_UUID, TopicPartition
from cluster.records.compression import CompressionType
from cluster.records.record import NewRecord
from cluster.wire.messages.produce import (
    PartitionProduceData,
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from cluster.wire.messages.transactions import InitProducerIdRequest

#: The last Produce version that identifies topics by name.
_VERSION_WITH_NAMES: Final = 12
#: The last version of Produce that does not add partitions to transactions (KIP-890).
_VERSION_WITHOUT_IMPLICIT_ADD: Final = 11
#: Minimum time that `close` allows for aborting an open transaction, which blocks read_committed consumers.
_CLOSE_ABORT_TIMEOUT_MS: Final = 5000
_NO_OFFSET: Final = -1

HeaderPairs = Iterable[tuple[str, bytes | None]]
#: (topic, key, all partition numbers, partition numbers that have a leader) -> the chosen partition.
Partitioner = Callable[[str, bytes | None, Sequence[int], Sequence[int]], int]


class RecordMetadata(NamedTuple):
    """The location of a written record. `offset` is -1 with acks=0, or if the broker reported a retry as a
    duplicate.
    """

    topic: str
    partition: int
    offset: int
    #: Milliseconds since the Unix epoch. Set by the broker if the topic uses LogAppendTime.
    timestamp: int


@dataclass(slots=True)
class Counters:
    """Record counts since the producer was created. A record is pending until it is acknowledged or fails."""

    pending: int = 0
    acknowledged: int = 0
    failed: int = 0
    #: The error of the first failed record.
    first_error: KafkaError | None = None


#: A delivery callback. It receives either the record's metadata or its error.
OnDelivery = Callable[[RecordMetadata | None, KafkaError | None], None]


class _BatchAck(NamedTuple):
    """The leader's acknowledgement of a batch."""

    base_offset: int
    log_append_time: int


class Delivery:
    """The pending result of sending one record. Await it to get the RecordMetadata.

    Awaiting raises the record's error. If the delivery is never awaited, a failure only shows in `Producer.counters`.
    """

    __slots__ = ("_outcome", "_partition", "_record_index", "_timestamp")

    def __init__(
        self, outcome: "asyncio.Future[_BatchAck]", partition: TopicPartition, place: int, timestamp: int
    ) -> None:
        self._outcome = outcome
        self._partition = partition
        self._record_index = place
        self._timestamp = timestamp

    def done(self) -> bool:
        return self._outcome.done()

    def add_done_callback(self, callback: OnDelivery) -> None:
        """Call `callback` when the record is acknowledged or fails. If it already has, the call is scheduled now."""
        self._outcome.add_done_callback(partial(self._run_callback, callback))

    def __await__(self) -> Generator[Any, None, RecordMetadata]:
        # The records of a batch share one future. Cancelling one waiter must not cancel it for the others.
        return self._metadata((yield from await_shared(self._outcome).__await__()))

    def _run_callback(self, callback: OnDelivery, outcome: "asyncio.Future[_BatchAck]") -> None:
        error = outcome.exception()
        if error is None:
            callback(self._metadata(outcome.result()), None)
        else:
            assert isinstance(error, KafkaError), error
            callback(None, error)

    def _metadata(self, ack: _BatchAck) -> RecordMetadata:
        offset = ack.base_offset
        return RecordMetadata(
            self._partition.topic,
            self._partition.partition,
            offset if offset == _NO_OFFSET else offset + self._record_index,
            self._timestamp if ack.log_append_time < 0 else ack.log_append_time,
        )


class Producer:
    """The producer: `Producer({"bootstrap.servers": "host:9092"})` or `Producer(bootstrap_servers="host:9092")`.

    Use it from one event loop, with `async with`. Leaving the block flushes but does not raise delivery failures: await
    the deliveries or check `counters` afterwards. A custom `partitioner` replaces the default one for `send` calls
    without a partition. The constructor raises ConfigError.
    """

    def __init__(
        self,
        config: Mapping[str, Setting] | None = None,
        /,
        *,
        partitioner: Partitioner | None = None,
        cluster: Cluster | None = None,
        **settings: Setting,
    ) -> None:
        self._partitioner = partitioner
        self._config = producer_config({**(config or {}), **settings})
        self._cluster = cluster or Cluster(self._config, auto_create=True)
        self._cluster.subscribe(self._wake_up)
        self._clock = self._cluster.clock
        self._accumulator = Accumulator(_accumulator_settings(self._config))
        #: None without transactional.id.
        self._transactions: Transactions | None = None
        self._session: TransactionSession | None = None
        if self._config.transactional_id:
            self._transactions = Transactions(
                TransactionSettings(
                    transactional_id=self._config.transactional_id,
                    transaction_timeout_ms=self._config.transaction_timeout_ms,
                    retry_backoff_ms=self._config.retry_backoff_ms,
                )
            )
            self._session = TransactionSession(
                self._cluster,
                self._transactions,
                self._config.transactional_id,
                lambda: self._accumulator.is_empty,
                self._wake_up,
            )
        self._outcomes: dict[int, asyncio.Future[_BatchAck]] = {}
        self._sticky: dict[str, StickyPartition] = {}
        self._buffer_waiters: deque[asyncio.Future[None]] = deque()
        self._in_flight: dict[int, int] = {}
        self._connecting: dict[int, asyncio.Task[None]] = {}
        self._not_before_ms: dict[int, int] = {}
        self._metadata_lookups: dict[str, asyncio.Task[TopicMetadata]] = {}
        self._producer_id_task: asyncio.Task[None] | None = None
        self._wake = asyncio.Event()
        self._sender: asyncio.Task[None] | None = None
        self._closed = False
        self._last_error: KafkaError | None = None
        self.counters = Counters()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self.close(timeout_ms=None if exc_type is None else 0)

    @property
    def trouble(self) -> KafkaError | None:
        """The latest error that is delaying pending records, or None if there is none."""
        return None if self._accumulator.is_empty else self._last_error

    async def send(
        self,
        topic: str,
        value: bytes | None = None,
        *,
        key: bytes | None = None,
        partition: int | None = None,
        timestamp_ms: int | None = None,
        headers: HeaderPairs = (),
        on_delivery: OnDelivery | None = None,
    ) -> Delivery:
        """Queue a record. Await the returned delivery, or call `flush`, to wait for the acknowledgement.

        `on_delivery`, if given, is called with the record's metadata or error.

        Waits up to max.block.ms for metadata and for space in buffer.memory. Raises ClientError: MESSAGE_TOO_LARGE,
        REQUEST_TIMED_OUT, or a metadata error such as UNKNOWN_TOPIC_OR_PARTITION. With transactional.id, a transaction
        must be open, and it can only be aborted after this call has raised.
        """
        assert not self._closed, "the producer is closed"
        transactions = self._transactions
        number = 0
        if transactions is not None:
            transactions.check_open()
            number = transactions.number
        try:
            timestamp = self._clock.wall_ms() if timestamp_ms is None else timestamp_ms
            record = NewRecord(key, value, timestamp, tuple(headers))
            size_bytes = record_size(record)
            if size_bytes > self._config.max_request_size:
                raise failure(
                    ErrorCode.MESSAGE_TOO_LARGE,
                    topic,
                    f"the record takes up to {size_bytes} bytes, max.request.size is {self._config.max_request_size}",
                )
            metadata = self._cluster.metadata.topics.get(topic) or await self._wait_for_topic(topic)
            target = TopicPartition(topic, self._choose_partition(metadata, key, partition, size_bytes))
            if self._buffer_waiters or not self._accumulator.has_capacity(size_bytes):
                await self._wait_for_buffer(size_bytes)
            if transactions is not None:
                self._add_to_transaction(target, number)
        except KafkaError as error:
            if transactions is not None and transactions.number == number and transactions.phase is Phase.OPEN:
                transactions.on_records_failed(error, were_sent=False)
                self._require_session().wake()
            raise
        appended = self._accumulator.append(target, record, self._clock.now_ms(), size_bytes)
        self.counters.pending += 1
        if appended.is_new:
            self._outcomes[appended.batch.number] = asyncio.get_running_loop().create_future()
        delivery = Delivery(self._outcomes[appended.batch.number], target, appended.record_index, timestamp)
        if on_delivery is not None:
            delivery.add_done_callback(on_delivery)
        if appended.is_new or appended.is_full:
            self._start_sender()
            self._wake.set()
            # Yield, so that a tight loop of sends does not starve the sender task.
            await asyncio.sleep(0)
        return delivery

    async def send_and_wait(
        self,
        topic: str,
        value: bytes | None = None,
        *,
        key: bytes | None = None,
        partition: int | None = None,
        timestamp_ms: int | None = None,
        headers: HeaderPairs = (),
    ) -> RecordMetadata:
        """Send a record and wait for its acknowledgement. Raises the errors of `send` and of the delivery."""
        delivery = await self.send(
            topic, value, key=key, partition=partition, timestamp_ms=timestamp_ms, headers=headers
        )
        return await delivery

    async def partitions_for(self, topic: str) -> TopicMetadata:
        """Return a topic's metadata, waiting up to max.block.ms for it. Raises ClientError."""
        return self._cluster.metadata.topics.get(topic) or await self._wait_for_topic(topic)

    async def flush(self, *, timeout_ms: int | None = None) -> None:
        """Wait until all records sent so far are acknowledged or have failed. Only the deliveries report failures.

        Raises ClientError(REQUEST_TIMED_OUT) after `timeout_ms`. Without it, delivery.timeout.ms limits the wait.
        """
        outcomes = list(self._outcomes.values())
        if not outcomes:
            return
        self._accumulator.flushes += 1
        self._wake.set()
        try:
            timeout_s = None if timeout_ms is None else timeout_ms / 1000
            _, pending = await asyncio.wait(outcomes, timeout=timeout_s)
        finally:
            self._accumulator.flushes -= 1
        if pending:
            raise timed_out(
                "flush",
                f"{self.counters.pending} records are not acknowledged after {timeout_ms} ms",
                "allow more time",
            )

    # Transactions, for producers with transactional.id.

    @asynccontextmanager
    async def transaction(self) -> AsyncIterator[None]:
        """Run a block in a transaction: `async with producer.transaction():`.

        Commits at the end of the block. If the block or the commit fails, aborts and raises the error. After
        AbortableError nothing was committed and the work can be retried. After FatalError the producer is unusable.
        After REQUEST_TIMED_OUT the outcome is unknown; call `commit` to learn it.
        """
        transactions = self._require_transactions()
        await self.begin()
        try:
            yield
        except BaseException:
            await self._abort_ignoring_errors()
            raise
        if transactions.phase is Phase.IDLE:
            # The block has already committed or aborted.
            return
        try:
            await self.commit()
        except BaseException as error:
            if transactions.can_abort:
                await self._abort_ignoring_errors()
                if isinstance(error, KafkaError) and not isinstance(error, AbortableError):
                    raise AbortableError.because(error, self._config.transactional_id) from error
            raise

    async def begin(self, *, timeout_ms: int | None = None) -> None:
        """Begin a transaction. Records sent from now on take effect only when it is committed.

        The first call also fences any earlier producer with the same transactional.id and ends its open transaction.
        Waits up to `timeout_ms` (default: max.block.ms). Raises FatalError or ClientError.
        """
        transactions, session = self._require_transactions(), self._require_session()
        await session.begin(self._deadline(timeout_ms))
        assert transactions.producer is not None
        self._accumulator.begin(transactions.producer)

    async def send_offsets(
        self,
        offsets: Mapping[TopicPartition, int | OffsetAndMetadata],
        group: Identity,
        *,
        timeout_ms: int | None = None,
    ) -> None:
        """Add a consumer group's offsets to the transaction, so that they are committed with it.

        `offsets` are the next offsets to read, as returned by `consumer.consumed()`. `group` is
        `consumer.group_metadata`. The consumer must have enable.auto.commit=false. Raises AbortableError (also if the
        partitions were reassigned to another member), FatalError or REQUEST_TIMED_OUT.
        """
        transactions, session = self._require_transactions(), self._require_session()
        deadline = self._deadline(timeout_ms)
        pending = transactions.send_offsets(
            group,
            {
                partition: OffsetAndMetadata(offset) if isinstance(offset, int) else offset
                for partition, offset in offsets.items()
            },
        )
        number = transactions.number
        while not pending.is_done:
            await session.wait_for_change(
                deadline, "the group's coordinator does not have the offsets yet", "abort, and try again"
            )
            if not pending.is_done:
                _check_still_open(transactions, number)

    async def commit(self, *, timeout_ms: int | None = None) -> None:
        """Flush and commit the transaction. Waits up to `timeout_ms` (default: max.block.ms).

        Raises AbortableError if part of the transaction failed; call `abort` then. Raises FatalError if the producer is
        unusable. After REQUEST_TIMED_OUT the outcome is unknown; call `commit` again to continue the same commit.
        """
        self._require_transactions()
        self._accumulator.flushes += 1
        self._wake.set()
        try:
            await self._require_session().commit(self._deadline(timeout_ms))
        finally:
            self._accumulator.flushes -= 1

    async def abort(self, *, timeout_ms: int | None = None) -> None:
        """Abort the transaction, so that read_committed consumers never see its records.

        Waits up to `timeout_ms` (default: max.block.ms). Raises FatalError, or REQUEST_TIMED_OUT, in which case the
        abort continues in the background.
        """
        self._require_transactions()
        self._wake.set()
        await self._require_session().abort(self._deadline(timeout_ms))

    async def _abort_ignoring_errors(self) -> None:
        try:
            if self._require_transactions().can_abort:
                await self.abort()
        except KafkaError:
            # The next `begin` reports the problem if it persists.
            pass

    def _add_to_transaction(self, partition: TopicPartition, number: int) -> None:
        """Add a partition to transaction `number`. Raises KafkaError if that transaction has ended meanwhile."""
        transactions = self._require_transactions()
        _check_still_open(transactions, number)
        if not transactions.may_send(partition):
            transactions.add_partition(partition)
            self._require_session().wake()

    def _require_transactions(self) -> Transactions:
        assert not self._closed, "the producer is closed"
        if self._transactions is None:
            raise ConfigError(
                "transactions need transactional.id: a name for this producer that is stable across restarts"
            )
        return self._transactions

    def _require_session(self) -> TransactionSession:
        assert self._session is not None
        return self._session

    def _deadline(self, timeout_ms: int | None) -> Deadline:
        return self._cluster.deadline(self._config.max_block_ms if timeout_ms is None else timeout_ms)

    async def _end_transaction(self, timeout_ms: int | None) -> None:
        """End an open transaction before closing, because it blocks read_committed consumers."""
        transactions = self._transactions
        if transactions is None or transactions.phase is Phase.IDLE or transactions.fatal_error is not None:
            return
        wait_ms = max(_CLOSE_ABORT_TIMEOUT_MS, timeout_ms or 0) if timeout_ms is not None else None
        try:
            if transactions.can_abort:
                await self.abort(timeout_ms=wait_ms)
            else:
                await self.commit(timeout_ms=wait_ms)
        except KafkaError:
            # The coordinator will finish the commit, or abort after transaction.timeout.ms.
            pass

    async def close(self, *, timeout_ms: int | None = None) -> None:
        """Flush for up to `timeout_ms` (default: until all deliveries finish), fail the remaining records and
        disconnect.

        An open transaction is aborted, which may take up to five seconds even if `timeout_ms` is shorter. Idempotent.
        """
        if self._closed:
            return
        try:
            await self._end_transaction(timeout_ms)
            await self.flush(timeout_ms=timeout_ms)
        except ClientError:
            # The unsent records are failed below.
            pass
        finally:
            self._closed = True
            tasks: list[asyncio.Task[Any]] = [*self._connecting.values(), *self._metadata_lookups.values()]
            tasks += [task for task in (self._sender, self._producer_id_task) if task is not None]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            if self._session is not None:
                await self._session.stop()
            self._fail_all(timed_out("producer", "the producer was closed before the broker acknowledged the record"))
            await self._cluster.close()

    # Accepting records.

    async def _wait_for_topic(self, topic: str) -> TopicMetadata:
        """Wait for a topic's metadata. Concurrent callers share one lookup and resume in arrival order."""
        lookup = self._metadata_lookups.get(topic)
        if lookup is None:
            deadline = self._cluster.deadline(self._config.max_block_ms)
            lookup = asyncio.get_running_loop().create_task(
                self._cluster.wait_for_topic(topic, deadline), name=f"metadata of {topic}"
            )
            self._metadata_lookups[topic] = lookup
            lookup.add_done_callback(lambda _: self._metadata_lookups.pop(topic))
        return await await_shared(lookup)

    def _choose_partition(self, topic: TopicMetadata, key: bytes | None, partition: int | None, size_bytes: int) -> int:
        if partition is None and self._partitioner is not None:
            available = [number for number, each in topic.partitions.items() if each.leader_id >= 0]
            partition = self._partitioner(topic.name, key, list(topic.partitions), available)
        if partition is not None:
            if partition not in topic.partitions:
                raise failure(
                    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
                    f"{topic.name}/{partition}",
                    f"the topic has {len(topic.partitions)} partitions, numbered from 0",
                )
            return partition
        if key is not None:
            return partition_for_key(key, len(topic.partitions))
        sticky = self._sticky.get(topic.name)
        if sticky is None:
            sticky = self._sticky[topic.name] = StickyPartition(max(1, self._config.batch_size), self._cluster.rng)
        available = [number for number, partition in topic.partitions.items() if partition.leader_id >= 0]
        return sticky.choose(available or list(topic.partitions), size_bytes)

    async def _wait_for_buffer(self, size_bytes: int) -> None:
        """Wait for buffer space. Waiters are served in arrival order."""
        deadline = self._cluster.deadline(self._config.max_block_ms)
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._buffer_waiters.append(waiter)
        self._accumulator.has_buffer_waiters = True
        self._wake.set()
        try:
            while self._buffer_waiters[0] is not waiter or not self._accumulator.has_capacity(size_bytes):
                async with asyncio.timeout(deadline.remaining_ms() / 1000):
                    await waiter
                index = self._buffer_waiters.index(waiter)
                waiter = asyncio.get_running_loop().create_future()
                self._buffer_waiters[index] = waiter
        except TimeoutError:
            raise timed_out(
                "buffer.memory",
                f"no buffer space for a record of {size_bytes} bytes within {self._config.max_block_ms} ms",
                "send more slowly, raise buffer.memory, or check why the brokers do not keep up",
            ) from None
        finally:
            self._buffer_waiters.remove(waiter)
            self._accumulator.has_buffer_waiters = bool(self._buffer_waiters)
            self._wake_next_waiter()

    def _wake_next_waiter(self) -> None:
        if self._buffer_waiters and not self._buffer_waiters[0].done():
            self._buffer_waiters[0].set_result(None)

    # Sending batches.

    def _start_sender(self) -> None:
        if self._sender is None:
            self._cluster.start_refresher()
            self._sender = asyncio.get_running_loop().create_task(self._run(), name="producer sender")
            self._sender.add_done_callback(self._on_sender_done)

    def _on_sender_done(self, sender: "asyncio.Task[None]") -> None:
        if not sender.cancelled() and sender.exception() is not None:
            self._fail_all(
                failure(ErrorCode.UNKNOWN_SERVER_ERROR, "producer", f"the sender task failed: {sender.exception()!r}")
            )

    async def _run(self) -> None:
        while True:
            self._wake.clear()
            now_ms = self._clock.now_ms()
            for batch in self._accumulator.expire(now_ms):
                self._fail_and_report(batch, self._expiry_error(batch))
            if self._transactions is not None:
                self._fail_uncommittable(self._transactions)
            self._send_ready(now_ms)
            event_ms = self._accumulator.next_event_ms(now_ms)
            try:
                async with asyncio.timeout(None if event_ms is None else max(0, event_ms - now_ms) / 1000):
                    await self._wake.wait()
            except TimeoutError:
                pass

    def _wake_up(self) -> None:
        self._wake.set()

    def _send_ready(self, now_ms: int) -> None:
        if self._accumulator.needs_producer_id:
            self._request_producer_id()
            return
        by_leader: dict[int, list[TopicPartition]] = {}
        for partition in self._accumulator.ready(now_ms):
            if self._transactions is not None and not self._transactions.may_send(partition):
                continue
            leader = self._cluster.metadata.leader(partition)
            if leader is None:
                self._last_error = self._no_leader_error(partition)
                self._cluster.request_refresh()
            else:
                by_leader.setdefault(leader.node_id, []).append(partition)
        for node_id, partitions in by_leader.items():
            self._send_to(node_id, partitions, now_ms)

    def _send_to(self, node_id: int, partitions: list[TopicPartition], now_ms: int) -> None:
        """Send ready batches to one broker, up to the limit of requests in flight."""
        while self._in_flight.get(node_id, 0) < self._config.max_in_flight_requests_per_connection:
            connection = self._cluster.ready_connection(node_id)
            if connection is None or not connection.is_writable:
                self._start_connecting(node_id, now_ms)
                return
            batches = self._accumulator.drain(partitions, self._config.max_request_size, now_ms)
            if not batches:
                return
            timeout_ms = min(
                self._config.request_timeout_ms,
                *(self._accumulator.remaining_ms(batch, now_ms) for batch in batches),
            )
            request = self._request(batches, timeout_ms)
            has_ids = all(data.topic_id != ZERO_UUID for data in request.topic_data)
            version_max = None if has_ids else _VERSION_WITH_NAMES
            if self._transactions is not None and self._transactions.version < IMPLICIT_ADD_VERSION:
                version_max = _VERSION_WITHOUT_IMPLICIT_ADD
            try:
                if self._config.acks == 0:
                    connection.send_without_response(request, version_max=version_max)
                    for batch in batches:
                        self._acknowledge(batch, _BatchAck(_NO_OFFSET, -1))
                    continue
                future = connection.start(request, timeout_ms=timeout_ms, version_max=version_max)
            except KafkaError as error:
                self._on_request_failed(batches, error)
                return
            if self._transactions is not None:
                self._transactions.on_records_sent()
            self._in_flight[node_id] = self._in_flight.get(node_id, 0) + 1
            future.add_done_callback(partial(self._on_response, node_id, batches))

    def _request(self, batches: list[Batch], timeout_ms: int) -> ProduceRequest:
        topics: dict[str, list[PartitionProduceData]] = {}
        for batch in batches:
            data = PartitionProduceData(index=batch.partition.partition, records=batch.encoded)
            topics.setdefault(batch.partition.topic, []).append(data)
        known = self._cluster.metadata.topics
        return ProduceRequest(
            transactional_id=self._config.transactional_id or None,
            acks=self._config.acks,
            timeout_ms=timeout_ms,
            topic_data=[
                TopicProduceData(name=name, topic_id=known[name].topic_id, partition_data=data)
                for name, data in topics.items()
            ],
        )

    def _start_connecting(self, node_id: int, now_ms: int) -> None:
        """Start a task that opens the broker's connection or waits for it to become writable, unless in backoff."""
        if node_id in self._connecting:
            return
        not_before_ms = self._not_before_ms.get(node_id, 0)
        if now_ms < not_before_ms:
            return
        task = asyncio.get_running_loop().create_task(self._connect(node_id), name=f"producer to broker {node_id}")
        self._connecting[node_id] = task

    async def _connect(self, node_id: int) -> None:
        try:
            connection = await self._cluster.connection(node_id)
            await connection.drained()
        except AuthenticationError as error:
            self._on_auth_failed(node_id, error)
            self._back_off(node_id)
        except KafkaError:
            # The broker is unreachable, so the leader may have moved. The delivery timeout limits the retries.
            self._cluster.request_refresh()
            self._back_off(node_id)
        finally:
            self._connecting.pop(node_id, None)
            self._wake.set()

    def _back_off(self, node_id: int) -> None:
        """Delay the next connection attempt to a broker."""
        delay_ms = self._cluster.backoff().next_ms()
        self._not_before_ms[node_id] = self._clock.now_ms() + round(delay_ms)
        self._clock.call_later_ms(delay_ms + 1, self._wake_up)

    def _on_auth_failed(self, node_id: int, error: AuthenticationError) -> None:
        """Fail the waiting batches for a leader with which authentication failed, as retries would not help."""
        metadata = self._cluster.metadata
        affected = [
            partition
            for partition in self._accumulator.partitions
            if (leader := metadata.leader(partition)) is not None and leader.node_id == node_id
        ]
        for batch in self._accumulator.drop_waiting(affected):
            self._fail_and_report(batch, error)

    def _request_producer_id(self) -> None:
        if self._producer_id_task is None and not self._accumulator.is_empty:
            self._producer_id_task = asyncio.get_running_loop().create_task(
                self._obtain_producer_id(), name="producer id"
            )

    async def _obtain_producer_id(self) -> None:
        async def attempt() -> ProducerId:
            connection = await self._cluster.any_connection()
            request = InitProducerIdRequest(
                transactional_id=None, transaction_timeout_ms=self._config.transaction_timeout_ms
            )
            response = await connection.call(request)
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, "producer id")
            return ProducerId(response.producer_id, response.producer_epoch)

        deadline = self._cluster.deadline(self._config.delivery_timeout_ms)
        try:
            self._accumulator.set_producer_id(
                await self._cluster.retrying(attempt, deadline, TRANSIENT | {ErrorCode.REQUEST_TIMED_OUT})
            )
        except KafkaError as error:
            self._fail_all(error)
        finally:
            self._producer_id_task = None
            self._wake.set()

    # Handling responses.

    def _on_response(self, node_id: int, batches: list[Batch], future: "asyncio.Future[ProduceResponse]") -> None:
        self._in_flight[node_id] -= 1
        self._wake.set()
        if future.cancelled():
            return
        error = future.exception()
        if error is not None:
            assert isinstance(error, KafkaError), error
            self._on_request_failed(batches, error)
            return
        response = future.result()
        results = {}
        for topic in response.responses:
            name = topic.name or self._cluster.metadata.topic_name(topic.topic_id)
            for entry in topic.partition_responses:
                results[name, entry.index] = entry
        for batch in batches:
            # If the topic was recreated meanwhile, its old id no longer maps to a name. The batch is then retried.
            result = results.get((batch.partition.topic, batch.partition.partition))
            if result is None:
                self._on_batch_failed(
                    batch, failure(ErrorCode.UNKNOWN_TOPIC_ID, _subject(batch)), has_leader_hint=False
                )
            elif result.error_code in (ErrorCode.NONE, ErrorCode.DUPLICATE_SEQUENCE_NUMBER):
                self._acknowledge(batch, _BatchAck(result.base_offset, result.log_append_time_ms))
            else:
                has_leader_hint = self._cluster.metadata.apply_hint(
                    batch.partition, result.current_leader, response.node_endpoints
                )
                self._on_batch_failed(batch, _batch_error(batch, result), has_leader_hint=has_leader_hint)

    def _on_request_failed(self, batches: list[Batch], error: KafkaError) -> None:
        """Handle a request that got no response. Its batches may or may not have been written."""
        for batch in batches:
            self._on_batch_failed(batch, error, has_leader_hint=False)

    def _on_batch_failed(self, batch: Batch, error: KafkaError, *, has_leader_hint: bool) -> None:
        now_ms = self._clock.now_ms()
        if error.code in STALE_METADATA and not has_leader_hint:
            self._cluster.request_refresh()
        is_interrupted = (
            error.code is ErrorCode.REQUEST_TIMED_OUT and self._accumulator.remaining_ms(batch, now_ms) <= 1
        )
        if is_interrupted and batch.last_error is not None:
            # The delivery timeout ended this attempt, so the previous error is the cause.
            error = self._expiry_error(batch)
        else:
            batch.last_error = self._last_error = error
        delay_ms = 0.0
        if not has_leader_hint:
            config, jitter = self._config, self._cluster.rng.random()
            delay_ms = backoff_ms(max(1, batch.attempts), config.retry_backoff_ms, config.retry_backoff_max_ms, jitter)
        if error.code is ErrorCode.CONCURRENT_TRANSACTIONS:
            delay_ms = min(delay_ms, CONCURRENT_TXN_BACKOFF_MS)
        if not self._accumulator.on_failed(batch, error.code, now_ms, now_ms + round(delay_ms)):
            self._fail_and_report(batch, error)
        self._wake.set()

    def _acknowledge(self, batch: Batch, ack: _BatchAck) -> None:
        self._accumulator.on_acknowledged(batch)
        self._last_error = None
        outcome = self._outcomes.pop(batch.number, None)
        if outcome is not None and not outcome.done():
            outcome.set_result(ack)
            self.counters.pending -= batch.record_count
            self.counters.acknowledged += batch.record_count
        self._wake_next_waiter()
        self._wake_session_if_drained()

    def _wake_session_if_drained(self) -> None:
        """Wake the transaction session once no records are pending, as a commit or abort waits for that."""
        if self._session is not None and self._accumulator.is_empty:
            self._session.wake()

    def _fail_uncommittable(self, transactions: Transactions) -> None:
        """Fail the unsent batches of a transaction that cannot commit. After a fatal error, fail all batches."""
        if transactions.fatal_error is not None:
            self._fail_all(transactions.fatal_error)
        elif transactions.abortable_error is not None or transactions.phase is Phase.ABORTING:
            error = transactions.abortable_error or ClientError(
                ErrorCode.TRANSACTION_ABORTABLE,
                "the transaction was aborted before the record was sent",
                subject=self._config.transactional_id,
            )
            for batch in self._accumulator.drop_unsent():
                self._fail(batch, error)

    def _fail_and_report(self, batch: Batch, error: KafkaError) -> None:
        """Fail a batch and report the failure to the open transaction, if any."""
        if self._transactions is not None and self._session is not None:
            self._transactions.on_records_failed(error, were_sent=batch.attempts > 0)
            self._session.wake()
        self._fail(batch, error)

    def _fail(self, batch: Batch, error: KafkaError) -> None:
        outcome = self._outcomes.pop(batch.number, None)
        if outcome is not None and not outcome.done():
            outcome.set_exception(error)
            # Mark the exception as retrieved, because awaiting a delivery is optional.
            outcome.exception()
            self.counters.pending -= batch.record_count
            self.counters.failed += batch.record_count
            self.counters.first_error = self.counters.first_error or error
        self._wake_next_waiter()
        self._wake_session_if_drained()

    def _fail_all(self, error: KafkaError) -> None:
        for batch in self._accumulator.drop_all():
            self._fail(batch, error)

    def _expiry_error(self, batch: Batch) -> ClientError:
        attempts_text = f"after {batch.attempts} attempts" if batch.attempts else "without an attempt"
        message = f"not acknowledged within delivery.timeout.ms={self._config.delivery_timeout_ms}, {attempts_text}"
        cause = batch.last_error
        if self._cluster.metadata.leader(batch.partition) is None:
            cause = self._no_leader_error(batch.partition)
        if not isinstance(cause, ClientError):
            return timed_out(_subject(batch), message, "check the health of the partition's leader")
        error = timed_out(_subject(batch), f"{message}: {cause.code.name}, {cause.message}", cause.advice)
        error.__cause__ = cause
        return error

    def _no_leader_error(self, partition: TopicPartition) -> ClientError:
        """Return the error that explains why a partition has no known leader."""
        code = self._cluster.metadata.errors.get(partition.topic, ErrorCode.LEADER_NOT_AVAILABLE)
        return failure(code, f"{partition.topic}/{partition.partition}")


def _check_still_open(transactions: Transactions, number: int) -> None:
    """Raise KafkaError if transaction `number` is no longer open or cannot be committed."""
    transactions.check_open()
    if transactions.number != number:
        raise failure(ErrorCode.INVALID_TXN_STATE, detail="the transaction ended while this call was waiting")


def _subject(batch: Batch) -> str:
    return f"{batch.partition.topic}/{batch.partition.partition}"


def _batch_error(batch: Batch, result: PartitionProduceResponse) -> ClientError:
    """Return the error for a rejected batch, with the message for the batch or its first invalid record (KIP-467)."""
    details = [result.error_message, *(record.batch_index_error_message for record in result.record_errors)]
    detail = next((detail for detail in details if detail), None)
    return failure(result.error_code, _subject(batch), detail)


def _accumulator_settings(config: ProducerConfig) -> AccumulatorSettings:
    return AccumulatorSettings(
        batch_size=config.batch_size,
        linger_ms=config.linger_ms,
        buffer_memory=config.buffer_memory,
        delivery_timeout_ms=config.delivery_timeout_ms,
        retries=config.retries,
        max_in_flight=config.max_in_flight_requests_per_connection,
        compression=CompressionType[config.compression_type.upper()],
        idempotent=config.enable_idempotence,
        transactional=bool(config.transactional_id),
    )
