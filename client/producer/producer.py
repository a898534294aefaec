"""The producer's public API. It finds a partition for each record, and passes the record to the `Sender`.

With a transactional id, every record belongs to a transaction. `Transactions` decides when its records may be sent, and
`TransactionSession` sends the requests to the coordinator.

Source: KIP-98 (idempotence, transactions), KIP-480 and KIP-794 (records without a key).
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from types import TracebackType
from typing import Final, Self

from client.config import Setting, producer_config
from client.errors import AbortableError, ClientError, failure
from client.group.membership import Identity
from client.network.client import Cluster
from client.network.metadata import TopicMetadata
from client.network.retry import Deadline
from client.offsets import OffsetAndMetadata
from client.producer.accumulator import record_size
from client.producer.delivery import Counters as Counters
from client.producer.delivery import Delivery as Delivery
from client.producer.delivery import OnDelivery as OnDelivery
from client.producer.delivery import RecordMetadata as RecordMetadata
from client.producer.partitioner import StickyPartition, partition_for_key
from client.producer.sender import Sender
from client.producer.transaction_session import TransactionSession
from client.producer.transactions import (
    Phase,
    Transactions,
    TransactionSettings,
)
from cluster.await_shared import await_shared
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.records.record import NewRecord

#: Minimum time that `close` allows for aborting an open transaction, which blocks read_committed consumers.
_CLOSE_ABORT_TIMEOUT_MS: Final = 5000

HeaderPairs = Iterable[tuple[str, bytes | None]]
#: (topic, key, all partition numbers, partition numbers that have a leader) -> the chosen partition.
Partitioner = Callable[[str, bytes | None, Sequence[int], Sequence[int]], int]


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
        self._clock = self._cluster.clock
        #: None without transactional.id.
        self._transactions: Transactions | None = None
        if self._config.transactional_id:
            self._transactions = Transactions(
                TransactionSettings(
                    transactional_id=self._config.transactional_id,
                    transaction_timeout_ms=self._config.transaction_timeout_ms,
                    retry_backoff_ms=self._config.retry_backoff_ms,
                )
            )
        self._sender = Sender(self._cluster, self._config, self._transactions)
        self._sticky: dict[str, StickyPartition] = {}
        self._metadata_lookups: dict[str, asyncio.Task[TopicMetadata]] = {}
        self._closed = False
        self.counters: Counters = self._sender.counters

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self.close(timeout_ms=None if exc_type is None else 0)

    @property
    def trouble(self) -> KafkaError | None:
        """The latest error that is delaying pending records, or None if there is none."""
        return self._sender.trouble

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
            if not self._sender.has_room(size_bytes):
                await self._sender.wait_for_room(size_bytes)
            if transactions is not None:
                self._add_to_transaction(target, number)
        except KafkaError as error:
            if transactions is not None and transactions.number == number and transactions.phase is Phase.OPEN:
                transactions.on_records_failed(error, were_sent=False)
                self._require_session().wake()
            raise
        delivery, is_batch_boundary = self._sender.append(target, record, size_bytes)
        if on_delivery is not None:
            delivery.add_done_callback(on_delivery)
        if is_batch_boundary:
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
        await self._sender.flush(timeout_ms)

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
        self._sender.begin_transaction(transactions.producer)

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
        with self._sender.without_linger():
            await self._require_session().commit(self._deadline(timeout_ms))

    async def abort(self, *, timeout_ms: int | None = None) -> None:
        """Abort the transaction, so that read_committed consumers never see its records.

        Waits up to `timeout_ms` (default: max.block.ms). Raises FatalError, or REQUEST_TIMED_OUT, in which case the
        abort continues in the background.
        """
        self._require_transactions()
        self._sender.wake()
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
        assert self._sender.session is not None
        return self._sender.session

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
            lookups = list(self._metadata_lookups.values())
            for lookup in lookups:
                lookup.cancel()
            await asyncio.gather(*lookups, return_exceptions=True)
            await self._sender.stop()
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


def _check_still_open(transactions: Transactions, number: int) -> None:
    """Raise KafkaError if transaction `number` is no longer open or cannot be committed."""
    transactions.check_open()
    if transactions.number != number:
        raise failure(ErrorCode.INVALID_TXN_STATE, detail="the transaction ended while this call was waiting")
