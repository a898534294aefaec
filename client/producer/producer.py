"""The producer's public API. A record goes through `Intake` to the `Sender`.

With a transactional id, every record belongs to a transaction. `Transactions` decides when its records may be sent, and
`TransactionSession` sends the requests to the coordinator.

Source: KIP-98 (idempotence, transactions).
"""

import asyncio
import sys
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from types import TracebackType
from typing import Any, Final, Generic, Self

from client.arguments import check_callback, check_name, check_timeout, wrong_type
from client.config import Setting, merge_settings, producer_config
from client.errors import AbortableError, ClientError, closed_error, failure, timed_out
from client.group.membership import Identity
from client.network.client import Cluster
from client.network.metadata import TopicMetadata
from client.network.retry import Deadline
from client.offsets import OffsetAndMetadata, check_offsets
from client.producer.accumulator import ChooseCompression
from client.producer.delivery import ON_DELIVERY_BYTES
from client.producer.delivery import Counters as Counters
from client.producer.delivery import Delivery as Delivery
from client.producer.delivery import OnDelivery as OnDelivery
from client.producer.delivery import RecordMetadata as RecordMetadata
from client.producer.encoder import HeaderPairs as HeaderPairs
from client.producer.encoder import RecordEncoder, TracingEncoder
from client.producer.handler_sends import handler_sends
from client.producer.intake import Intake, check_still_open
from client.producer.intake import Partitioner as Partitioner
from client.producer.open_batches import append_to_open
from client.producer.sender import INTERRUPTED_FLUSH_MS, Sender
from client.producer.transaction_session import TransactionSession
from client.producer.transactions import (
    Phase,
    Transactions,
    TransactionSettings,
)
from client.serializers import SentKeyT, SentValueT, Serializers
from client.signals import is_interrupt
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition

#: Minimum time that `close` allows for aborting an open transaction, which blocks read_committed consumers.
_CLOSE_ABORT_TIMEOUT_MS: Final = 5000
#: How long `close` lets the brokers read the last requests with acks=0.
_CLOSE_READ_MS: Final = 5000


class Producer(Generic[SentKeyT, SentValueT]):
    """The producer: `Producer({"bootstrap.servers": "host:9092"})` or `Producer(bootstrap_servers="host:9092")`.

    Use it from one event loop, with `async with`. Leaving the block calls `close`, which after Ctrl-C flushes for at
    most five seconds. Keys and values are bytes or str, unless a serializer converts them. A dict of serializers has
    one for each topic, or None for a topic that takes bytes. A custom `partitioner` replaces the default one for
    `send` calls without a partition. The constructor raises ConfigError.
    """

    _choose_compression: ChooseCompression | None = None

    def __init__(
        self,
        config: Mapping[str, Setting] | None = None,
        /,
        *,
        key_serializer: Serializers[SentKeyT] | None = None,
        value_serializer: Serializers[SentValueT] | None = None,
        partitioner: Partitioner | None = None,
        cluster: Cluster | None = None,
        **settings: Setting,
    ) -> None:
        check_callback("partitioner", partitioner)
        self._config = producer_config(merge_settings(config, settings))
        self._cluster = cluster or Cluster(self._config, auto_create=True)
        encoding = self._cluster.clock, key_serializer, value_serializer
        encoder = TracingEncoder(self._config, *encoding) if self._config.enable_tracing else RecordEncoder(*encoding)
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
        self._sender = Sender(self._cluster, self._config, self._transactions, self._choose_compression)
        self._sender.tracing = encoder.tracing
        self._intake = Intake(self._cluster, self._config, encoder, self._sender, self._transactions, partitioner)
        #: The open batches, if they can take the arguments of `send` as they are.
        self._plain_batches = self._sender.open_batches.by_topic if self._intake.skips_prepare else {}
        self._wall_ms = self._cluster.clock.wall_ms
        self.counters: Counters = self._sender.counters
        self._has_aborted_to_close = False

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self._close(INTERRUPTED_FLUSH_MS if is_interrupt(exc) else None)
        self._sender.failures.raise_any(exc, asyncio.current_task(), is_last_call=True)

    @property
    def trouble(self) -> KafkaError | None:
        """The latest error that is delaying pending records, or None if there is none."""
        return self._sender.trouble

    async def send(
        self,
        topic: str,
        value: SentValueT | None = None,
        *,
        key: SentKeyT | None = None,
        partition: int | None = None,
        timestamp_ms: int | None = None,
        headers: HeaderPairs = (),
        on_delivery: OnDelivery | None = None,
    ) -> Delivery:
        """Queue a record. Await the returned delivery, or call `flush`, to wait for the acknowledgement.

        `on_delivery`, if given, is called with the record's metadata or error. Each partition gets its records in the
        order of the calls, also if some of them wait.

        Waits up to max.block.ms for metadata and for space in buffer.memory. Raises ClientError: MESSAGE_TOO_LARGE,
        REQUEST_TIMED_OUT, or a metadata error such as UNKNOWN_TOPIC_OR_PARTITION. With transactional.id, a transaction
        must be open, and it can only be aborted after such an error. A wrong argument raises TypeError or ValueError,
        and changes nothing. A call that raises has not queued its record; one that is cancelled may have.
        """
        if not self._cluster.fork_mark[0]:
            self._cluster.check_process()
        intake, sender, delivery, now_ms = self._intake, self._sender, None, self._wall_ms()
        # Most records go straight into an open batch. That path makes as few calls as it can.
        batches = self._plain_batches.get(topic) if type(topic) is str else None
        if batches is not None and (on_delivery is None or callable(on_delivery)):
            if self._transactions is not None:
                # The partition of an open batch has joined this transaction, as no batch outlasts its transaction.
                self._transactions.check_open()
            record = key, value, now_ms if timestamp_ms is None else timestamp_ms, headers
            extra_bytes = 0 if on_delivery is None else ON_DELIVERY_BYTES
            if key is None and partition is None:
                delivery = intake.append_keyless(topic, batches, record, extra_bytes)
            else:
                delivery = append_to_open(batches, partition, record, extra_bytes)
        if delivery is not None:
            sender.open_batches.update_counters()
            if on_delivery is not None:
                delivery.add_done_callback(on_delivery)
            needs_turn = False
        else:
            admitted = intake.admit(intake.prepare(topic, key, value, partition, timestamp_ms, headers, on_delivery))
            if not isinstance(admitted, Delivery):
                admitted = await admitted
            delivery, needs_turn = admitted, sender.needs_turn
        if (handler := handler_sends.get()) is not None and handler.is_open and self._transactions is None:
            delivery._set_sender(handler)
            handler.add(delivery, sender.failures)
        elif not delivery._set_sender(task := asyncio.current_task(sender.loop)):
            sender.on_sender_late(delivery, task)
        if needs_turn or now_ms not in sender.without_turn_ms:
            # Yield, so that a tight loop of sends does not starve the sender task.
            sender.wake()
            await asyncio.sleep(0)
        return delivery

    async def send_and_wait(
        self,
        topic: str,
        value: SentValueT | None = None,
        *,
        key: SentKeyT | None = None,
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
        """Return a topic's metadata, waiting up to max.block.ms for the topic, which it never creates.

        Raises ClientError.
        """
        check_name("topic", topic)
        return self._cluster.metadata.topics.get(topic) or await self._cluster.wait_for_topic(
            topic, self._deadline(None)
        )

    async def flush(self, *, timeout_ms: int | None = None) -> None:
        """Wait until all records sent so far are acknowledged or have failed, and their callbacks have run.

        That includes sends that still wait for metadata or room. Raises ClientError(REQUEST_TIMED_OUT) after
        `timeout_ms`. Without it, max.block.ms and delivery.timeout.ms limit the wait.

        Raises ClientError if records have failed whose results the program has not read, and which have no callback.
        Each task or thread gets the failures of its own records, once. Unless it is flushing at that time, the next
        caller gets them too, as do all callers that are then flushing. While the program handles another exception,
        `flush` raises that one again, with a note, and leaves the failures to the next `flush` or `close`. In a
        transaction, `commit` raises instead.
        """
        with self._sender.failures.flushing(asyncio.current_task()):
            await self._flush_within(timeout_ms)

    async def _flush_within(self, timeout_ms: int | None) -> None:
        check_timeout(timeout_ms)
        await self._flush(None if timeout_ms is None else self._cluster.deadline(timeout_ms))

    async def _flush(self, deadline: Deadline | None) -> None:
        await self._wait_for(self._intake.admissions(), deadline)
        await self._wait_for(self._sender.outcomes(), deadline)
        await self._wait_for_callbacks(deadline)

    async def _flush_all(self, deadline: Deadline) -> None:
        """Flush also what callbacks and other tasks send meanwhile."""
        await self._wait_for_callbacks(deadline)
        while self._intake.admissions() or self.counters.pending:
            await self._flush(deadline)

    async def _wait_for_callbacks(self, deadline: Deadline | None) -> None:
        """Wait for the callbacks that are due and run outside the loop. Raises ClientError(REQUEST_TIMED_OUT)."""
        if (runner := self._sender.callback_runner) is None:
            return
        # The callbacks of a batch that has just ended are submitted in the next iteration.
        await asyncio.sleep(0)
        if unfinished := runner.unfinished():
            timeout_s = None if deadline is None else deadline.remaining_ms() / 1000
            _, late = await asyncio.wait(unfinished[-1:], timeout=timeout_s)
            if late and deadline is not None:
                reason = f"callbacks are still running after {deadline.timeout_ms} ms"
                raise timed_out("flush", reason, "check that the caller holds no lock that a callback needs")

    async def _wait_for(self, sends: "Sequence[asyncio.Future[Any]]", deadline: Deadline | None) -> None:
        """The wait of `flush`, `commit` and `close`. Raises ClientError(REQUEST_TIMED_OUT)."""
        if not sends:
            return
        with self._sender.without_linger():
            _, late = await asyncio.wait(sends, timeout=None if deadline is None else deadline.remaining_ms() / 1000)
        if late and deadline is not None:
            waiting = len(self._intake.admissions())
            reason = f"{self.counters.pending + waiting} records are not acknowledged after {deadline.timeout_ms} ms"
            if waiting:
                reason += f", of which {waiting} wait for metadata or room"
            raise timed_out("flush", reason, "allow more time")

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
        if self._has_aborted_to_close:
            raise closed_error("producer")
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
        `consumer.group_metadata`. The consumer must have enable.auto.commit=false. Raises AbortableError (also when the
        partitions were reassigned to another member), FatalError or REQUEST_TIMED_OUT.
        """
        transactions, session = self._require_transactions(), self._require_session()
        deadline = self._deadline(timeout_ms)
        if not isinstance(group, Identity):
            raise wrong_type("group", "the group_metadata of a consumer", group)
        pending = transactions.send_offsets(group, check_offsets("offsets", offsets))
        number = transactions.number
        while not pending.is_done:
            await session.wait_for_change(
                deadline, "the group's coordinator does not have the offsets yet", "abort, and try again"
            )
            if not pending.is_done:
                check_still_open(transactions, number)

    async def commit(self, *, timeout_ms: int | None = None) -> None:
        """Flush and commit the transaction. Waits up to `timeout_ms` (default: max.block.ms).

        Raises AbortableError if part of the transaction failed; call `abort` then. Raises FatalError if the producer is
        unusable. After REQUEST_TIMED_OUT the outcome is unknown; call `commit` again to continue the same commit.
        """
        transactions = self._require_transactions()
        deadline, number = self._deadline(timeout_ms), transactions.number
        # The sends of the callbacks that are due belong to this transaction.
        await self._wait_for_callbacks(deadline)
        while admissions := self._intake.admissions():
            await self._wait_for(admissions, deadline)
            check_still_open(transactions, number)
        with self._sender.without_linger():
            await self._require_session().commit(deadline)
        with suppress(ClientError):
            await self._wait_for_callbacks(deadline)

    async def abort(self, *, timeout_ms: int | None = None) -> None:
        """Abort the transaction, so that read_committed consumers never see its records.

        Waits up to `timeout_ms` (default: max.block.ms). Raises FatalError, or REQUEST_TIMED_OUT, in which case the
        abort continues in the background.
        """
        self._require_transactions()
        deadline = self._deadline(timeout_ms)
        self._intake.refuse_waiting(
            failure(ErrorCode.INVALID_TXN_STATE, detail="the transaction ended while this call was waiting")
        )
        self._sender.wake()
        await self._require_session().abort(deadline)
        # A late callback would send its records in the next transaction.
        with suppress(ClientError):
            await self._wait_for_callbacks(deadline)

    async def _abort_ignoring_errors(self) -> None:
        try:
            if self._require_transactions().can_abort:
                await self.abort()
        except KafkaError:
            # The next `begin` reports the problem if it persists.
            pass

    def _require_transactions(self) -> Transactions:
        if self._intake.is_closed:
            raise closed_error("producer")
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
        wait_ms = max(_CLOSE_ABORT_TIMEOUT_MS, timeout_ms) if timeout_ms is not None else None
        try:
            if transactions.can_abort:
                self._has_aborted_to_close = True
                await self.abort(timeout_ms=wait_ms)
            else:
                await self.commit(timeout_ms=wait_ms)
        except KafkaError:
            # The coordinator will finish the commit, or abort after transaction.timeout.ms.
            pass

    async def close(self, *, timeout_ms: int | None = None) -> None:
        """Flush for up to `timeout_ms` (default: delivery.timeout.ms), and disconnect. Idempotent.

        The remaining records fail. Failed records are raised as by `flush`. An open transaction is aborted, which may
        take up to five seconds even if `timeout_ms` is shorter.
        """
        await self._close(timeout_ms)
        self._sender.failures.raise_any(sys.exception(), asyncio.current_task(), is_last_call=True)

    async def _close(self, timeout_ms: int | None) -> None:
        if self._intake.is_closed:
            return
        deadline = self._cluster.deadline(self._config.delivery_timeout_ms if timeout_ms is None else timeout_ms)
        try:
            await self._end_transaction(timeout_ms)
            with self._sender.last_flush():
                # Without a timeout, the records' own timeouts end the wait, and give them the more exact error.
                await self._flush(None if timeout_ms is None else deadline)
                await self._flush_all(deadline)
            await self._sender.wait_until_read(deadline.cap(_CLOSE_READ_MS))
        except ClientError:
            # The unsent records are failed below.
            pass
        finally:
            self._intake.close()
            self._sender.stop()
            await self._cluster.close()
