"""The producer's public API. A record goes through `Intake` to the `Sender`.

With a transactional id, every record belongs to a transaction. `Transactions` decides when its records may be sent, and
`TransactionSession` sends the requests to the coordinator.

Source: KIP-98 (idempotence, transactions).
"""

import asyncio
import sys
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from types import TracebackType
from typing import Generic, Self

from client.arguments import check_callback, check_name, wrong_type
from client.config import Setting, merge_settings, producer_config
from client.errors import AbortableError, closed_error
from client.group.membership import Identity
from client.network.client import Cluster
from client.network.metadata import TopicMetadata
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
from client.producer.intake import Partitioner as Partitioner
from client.producer.intake import check_still_open
from client.producer.open_batches import append_to_open
from client.producer.sender import INTERRUPTED_FLUSH_MS
from client.producer.transactions import Phase
from client.producer.writer import Writer
from client.serializers import SentKeyT, SentValueT, Serializers
from client.signals import is_interrupt
from cluster.errors import KafkaError
from cluster.ids import TopicPartition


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
        parsed = producer_config(merge_settings(config, settings))
        cluster = cluster or Cluster(parsed, auto_create=True)
        encoding = cluster.clock, key_serializer, value_serializer
        encoder = TracingEncoder(parsed, *encoding) if parsed.enable_tracing else RecordEncoder(*encoding)
        self.writer = Writer(parsed, cluster, encoder, partitioner, self._choose_compression)
        self._wall_ms = cluster.clock.wall_ms
        self.counters: Counters = self.writer.sender.counters

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self.writer.close(INTERRUPTED_FLUSH_MS if is_interrupt(exc) else None)
        self.writer.sender.failures.raise_any(exc, asyncio.current_task(), is_last_call=True)

    @property
    def trouble(self) -> KafkaError | None:
        """The latest error that is delaying pending records, or None if there is none."""
        return self.writer.sender.trouble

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
        writer = self.writer
        if not writer.cluster.fork_mark[0]:
            writer.cluster.check_process()
        sender, now_ms = writer.sender, self._wall_ms()
        delivery: Delivery | None = None
        # Most records go straight into an open batch. That path makes as few calls as it can.
        batches = writer.plain_batches.get(topic) if type(topic) is str else None
        if batches is not None and (on_delivery is None or callable(on_delivery)):
            if writer.transactions is not None:
                # The partition of an open batch has joined this transaction, as no batch outlasts its transaction.
                writer.transactions.check_open()
            record = key, value, now_ms if timestamp_ms is None else timestamp_ms, headers
            extra_bytes = 0 if on_delivery is None else ON_DELIVERY_BYTES
            if key is None and partition is None:
                delivery = writer.intake.append_keyless(topic, batches, record, extra_bytes)
            else:
                delivery = append_to_open(batches, partition, record, extra_bytes)
        if delivery is not None:
            sender.open_batches.update_counters()
            if on_delivery is not None:
                delivery._report_to(on_delivery)
            needs_turn, main_sender = False, delivery._outcome.main_sender
        else:
            intake = writer.intake
            admitted = intake.admit(intake.prepare(topic, key, value, partition, timestamp_ms, headers, on_delivery))
            if isinstance(admitted, asyncio.Future):
                admitted = await admitted
            assert isinstance(admitted, Delivery)
            delivery, needs_turn, main_sender = admitted, sender.needs_turn, None
        if (handler := handler_sends.get()) is not None and handler.is_open and writer.transactions is None:
            delivery._set_sender(handler)
            handler.add(delivery, sender.failures)
        elif (task := asyncio.current_task(sender.loop)) is not main_sender and not delivery._set_sender(task):
            sender.on_sender_late(delivery, task)
        if needs_turn or not sender.turn_start_ms <= now_ms < sender.turn_end_ms:
            # Yield, so that a tight loop of sends does not starve the sender task.
            sender.wake()
            await asyncio.sleep(0)
            sender.start_turn_of_sends()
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
        return self.writer.cluster.metadata.topics.get(topic) or await self.writer.cluster.wait_for_topic(
            topic, self.writer.deadline(None)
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
        with self.writer.sender.failures.flushing(asyncio.current_task()):
            await self.writer.flush_within(timeout_ms)

    # Transactions, for producers with transactional.id.

    @asynccontextmanager
    async def transaction(self) -> AsyncIterator[None]:
        """Run a block in a transaction: `async with producer.transaction():`.

        Commits at the end of the block. If the block or the commit fails, aborts and raises the error. After
        AbortableError nothing was committed and the work can be retried. After FatalError the producer is unusable.
        After REQUEST_TIMED_OUT the outcome is unknown; call `commit` to learn it.
        """
        transactions = self.writer.require_transactions()
        await self.begin()
        try:
            yield
        except BaseException:
            await self._abort_ignoring_errors()
            raise
        if self.writer.has_aborted_to_close:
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
                    raise AbortableError.because(error, self.writer.config.transactional_id) from error
            raise

    async def begin(self, *, timeout_ms: int | None = None) -> None:
        """Begin a transaction. Records sent from now on take effect only when it is committed.

        The first call also fences any earlier producer with the same transactional.id and ends its open transaction.
        Waits up to `timeout_ms` (default: max.block.ms). Raises FatalError or ClientError.
        """
        transactions, session = self.writer.require_transactions(), self.writer.require_session()
        await session.begin(self.writer.deadline(timeout_ms))
        assert transactions.producer is not None
        self.writer.sender.begin_transaction(transactions.producer)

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
        transactions, session = self.writer.require_transactions(), self.writer.require_session()
        deadline = self.writer.deadline(timeout_ms)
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
        await self.writer.commit(timeout_ms)

    async def abort(self, *, timeout_ms: int | None = None) -> None:
        """Abort the transaction, so that read_committed consumers never see its records.

        Waits up to `timeout_ms` (default: max.block.ms). Raises FatalError, or REQUEST_TIMED_OUT, in which case the
        abort continues in the background.
        """
        await self.writer.abort(timeout_ms)

    async def _abort_ignoring_errors(self) -> None:
        try:
            if self.writer.require_transactions().can_abort:
                await self.abort()
        except KafkaError:
            # The next `begin` reports the problem if it persists.
            pass

    async def close(self, *, timeout_ms: int | None = None) -> None:
        """Flush for up to `timeout_ms` (default: delivery.timeout.ms), and disconnect. Idempotent.

        The remaining records fail. Failed records are raised as by `flush`. An open transaction is aborted, which may
        take up to five seconds even if `timeout_ms` is shorter.
        """
        await self.writer.close(timeout_ms)
        self.writer.sender.failures.raise_any(sys.exception(), asyncio.current_task(), is_last_call=True)
