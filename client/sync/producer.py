"""The blocking producer.

A round trip to the loop's thread costs many times as much as a record. So `send` encodes and routes a record in the
caller's thread, and hands it over without waiting. Only a record that needs metadata or room takes the round trip.
"""

import asyncio
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterator, Mapping
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from functools import partial, wraps
from types import TracebackType
from typing import Any, Concatenate, Final, Generic, ParamSpec, TypeVar

from client.arguments import check_callback, check_timeout
from client.config import Setting, merge_settings
from client.errors import closed_error, timed_out
from client.producer import producer
from client.producer.accumulator import record_size
from client.producer.delivery import Counters, OnDelivery, RecordMetadata
from client.producer.encoder import HeaderPairs
from client.producer.intake import Partitioner
from client.producer.sender import EXIT_FLUSH_MS
from client.serializers import AnySerializer, SentKeyT, SentValueT
from client.sync.delivery_future import DeliveryFuture
from client.sync.facade import Facade, blocking
from client.sync.log_relay import relay
from client.threads import Handoff
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.records.record import NewRecord

ResultT = TypeVar("ResultT")
P = ParamSpec("P")

#: After this many bytes, `send` waits for the loop. That bounds the memory, and gives the loop the interpreter lock.
_HANDED_OVER_BYTES_MAX: Final = 256 * 1024

#: The producer, the partition, the record, its size, the number of its transaction, its callback and its future.
_Routed = tuple["Producer[Any, Any]", TopicPartition, NewRecord, int, int, OnDelivery | None, DeliveryFuture]


def _after_sends(
    method: Callable[Concatenate[producer.Producer[Any, Any], P], Coroutine[Any, Any, ResultT]],
) -> Callable[Concatenate["Producer[Any, Any]", P], ResultT]:
    """Like `blocking`, for a method that must find the records of all earlier sends queued."""

    @wraps(method)
    def call(self: "Producer[Any, Any]", /, *args: P.args, **kwargs: P.kwargs) -> ResultT:
        inner = self._inner
        self._thread.check_may_block(method.__name__)
        return self._wait(partial(method, inner, *args, **kwargs))

    return call


class Producer(Facade[producer.Producer[SentKeyT, SentValueT]], Generic[SentKeyT, SentValueT]):
    """See `blumfeld.Producer`. If the program ends without `close`, it flushes for at most five seconds."""

    def __init__(
        self,
        config: Mapping[str, Setting] | None = None,
        /,
        *,
        key_serializer: AnySerializer[SentKeyT] | None = None,
        value_serializer: AnySerializer[SentValueT] | None = None,
        partitioner: Partitioner | None = None,
        **settings: Setting,
    ) -> None:
        merged = merge_settings(config, settings)
        super().__init__(
            lambda: producer.Producer(
                merged, key_serializer=key_serializer, value_serializer=value_serializer, partitioner=partitioner
            ),
            "producer",
        )

    def _start(self) -> None:
        super()._start()
        # A bound method would form a cycle, which keeps a dropped producer open until a garbage collection.
        self._handoff = Handoff[_Routed](self._thread.loop, lambda routed: routed[0]._append(routed))
        #: An estimate, as threads change it without a lock.
        self._handed_over_bytes = 0
        self._handed_over_bytes_max = min(_HANDED_OVER_BYTES_MAX, self._client._config.buffer_memory)
        #: The sends of callbacks that wait for metadata or room.
        self._deferred: set[asyncio.Task[None]] = set()

    def __exit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close(timeout_ms=None if exc_type is None else EXIT_FLUSH_MS)

    def close(self, *, timeout_ms: int | None = None) -> None:
        """See `blumfeld.Producer.close`."""
        check_timeout(timeout_ms)

        async def close(inner: producer.Producer[SentKeyT, SentValueT]) -> None:
            self._handoff.drain()
            deadline = inner._cluster.deadline(inner._config.delivery_timeout_ms if timeout_ms is None else timeout_ms)
            try:
                if inner._transactions is None:
                    await self._flush_with_callbacks(deadline.remaining_ms())
            except asyncio.CancelledError:
                await inner.close(timeout_ms=0)
                raise
            is_limited = timeout_ms is not None or not deadline.remaining_ms()
            await inner.close(timeout_ms=deadline.remaining_ms() if is_limited else None)
            self._handoff.drain()

        self._close(close)

    def _flush_at_exit(self, timeout_ms: int) -> None:
        with suppress(ValueError):
            self._wait(partial(self._flush_with_callbacks, timeout_ms))
            self._thread.call(partial(self._client._sender.report_unsent, "the program ended"))

    async def _flush_with_callbacks(self, timeout_ms: int) -> None:
        """Flush until nothing is pending, including what callbacks send meanwhile, or until the timeout."""
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_ms / 1000):
                while self._client.counters.pending or self._deferred:
                    await self._client.flush()
                    if self._deferred:
                        await asyncio.wait(self._deferred)

    @property
    def counters(self) -> Counters:
        """See `blumfeld.Producer.counters`."""
        inner = self._inner
        with suppress(ValueError):
            self._thread.call(self._handoff.drain)
        return inner.counters

    @property
    def trouble(self) -> KafkaError | None:
        """See `blumfeld.Producer.trouble`."""
        return self._inner.trouble

    def send(
        self,
        topic: str,
        value: SentValueT | None = None,
        *,
        key: SentKeyT | None = None,
        partition: int | None = None,
        timestamp_ms: int | None = None,
        headers: HeaderPairs = (),
        on_delivery: OnDelivery | None = None,
    ) -> "Future[RecordMetadata]":
        """See `blumfeld.Producer.send`. Returns once the record is queued, with a future for its acknowledgement.

        Inside a callback it never waits, and the errors of waiting go to the future and to `on_delivery`.
        """
        inner = self._inner
        intake, thread = inner._intake, self._thread
        transaction = intake.check_open()
        if thread.is_stopped:
            raise closed_error("producer")
        if on_delivery is not None:
            check_callback("on_delivery", on_delivery)
        record = inner._encoder.encode(topic, key, value, timestamp_ms, headers)
        size_bytes, future = record_size(record), DeliveryFuture(thread)
        if self._handed_over_bytes < self._handed_over_bytes_max and not self._deferred:
            target = intake.route(topic, partition, record.key, size_bytes, self._handed_over_bytes)
            if target is not None:
                self._handed_over_bytes += size_bytes
                self._handoff.put((self, target, record, size_bytes, transaction, on_delivery, future))
                if intake.is_closed and not thread.is_current:
                    # Another thread is closing the producer, and its loop may not look at the record any more.
                    self._handoff.drain()
                return future
        queue = partial(self._queue, topic, partition, record, size_bytes, transaction, on_delivery, future)
        if thread.is_current:
            self._defer(queue, on_delivery, future)
        elif relay().writing_thread == threading.get_ident():
            # A handler is sending a line of the loop. Waiting for the cluster would hold up all the program's logging.
            thread.call(partial(self._defer, queue, on_delivery, future))
        else:
            self._wait(queue)
        return future

    def _defer(
        self, queue: Callable[[], Awaitable[None]], on_delivery: OnDelivery | None, future: DeliveryFuture
    ) -> None:
        task = self._thread.loop.create_task(self._queue_from_callback(queue, on_delivery, future))
        self._deferred.add(task)
        task.add_done_callback(self._deferred.discard)

    async def _queue(
        self,
        topic: str,
        partition: int | None,
        record: NewRecord,
        size_bytes: int,
        transaction: int,
        on_delivery: OnDelivery | None,
        future: DeliveryFuture,
    ) -> None:
        intake = self._client._intake
        target = intake.route(topic, partition, record.key, size_bytes) or await intake.wait_for_route(
            topic, partition, record.key, size_bytes, transaction
        )
        delivery, _ = intake.append(target, record, size_bytes, transaction)
        if on_delivery is not None:
            delivery.add_done_callback(on_delivery)
        future.set_source(delivery)

    async def _queue_from_callback(
        self, queue: Callable[[], Awaitable[None]], on_delivery: OnDelivery | None, future: DeliveryFuture
    ) -> None:
        self._handoff.drain()
        try:
            await queue()
        except Exception as error:
            self._refuse(error, on_delivery, future)

    def _append(self, routed: _Routed) -> None:
        _, target, record, size_bytes, transaction, on_delivery, future = routed
        self._handed_over_bytes = 0
        try:
            delivery, _ = self._client._intake.append(target, record, size_bytes, transaction)
        except (KafkaError, ValueError) as error:
            # The transaction has failed or ended, or the producer was closed, since `send` returned.
            self._refuse(error, on_delivery, future)
            return
        if on_delivery is not None:
            delivery.add_done_callback(on_delivery)
        future.set_source(delivery)

    def _refuse(self, cause: Exception, on_delivery: OnDelivery | None, future: DeliveryFuture) -> None:
        """Fail a record whose `send` has already returned."""
        error = self._client._sender.count_refused(cause)
        future.set_source(error)
        if on_delivery is not None:
            self._thread.call_soon(partial(on_delivery, None, error))

    def _wait(self, start: Callable[[], Awaitable[ResultT]]) -> ResultT:
        async def after_sends() -> ResultT:
            self._handoff.drain()
            return await start()

        return self._thread.wait(after_sends())

    def send_and_wait(
        self,
        topic: str,
        value: SentValueT | None = None,
        *,
        key: SentKeyT | None = None,
        partition: int | None = None,
        timestamp_ms: int | None = None,
        headers: HeaderPairs = (),
    ) -> RecordMetadata:
        """See `blumfeld.Producer.send_and_wait`."""
        if not self._is_inherited:
            self._thread.check_may_block("send_and_wait")
        future = self.send(topic, value, key=key, partition=partition, timestamp_ms=timestamp_ms, headers=headers)
        return future.result()

    def flush(self, *, timeout_ms: int | None = None) -> None:
        """See `blumfeld.Producer.flush`. It also waits for the records that callbacks have sent so far."""
        check_timeout(timeout_ms)
        inner = self._inner
        self._thread.check_may_block("flush")

        async def flush() -> None:
            remaining_ms = timeout_ms
            if self._deferred:
                deadline = None if timeout_ms is None else inner._cluster.deadline(timeout_ms)
                timeout_s = None if timeout_ms is None else timeout_ms / 1000
                with inner._sender.without_linger():
                    _, waiting = await asyncio.wait(self._deferred, timeout=timeout_s)
                if waiting:
                    raise timed_out(
                        "flush", f"records of callbacks are not queued after {timeout_ms} ms", "allow more time"
                    )
                remaining_ms = None if deadline is None else deadline.remaining_ms()
            await inner.flush(timeout_ms=remaining_ms)

        self._wait(flush)

    def begin(self, *, timeout_ms: int | None = None) -> None:
        """See `blumfeld.Producer.begin`."""
        self._wait(partial(self._transactional().begin, timeout_ms=timeout_ms))

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """See `blumfeld.Producer.transaction`. Use it in a plain `with` statement."""
        transaction = self._transactional().transaction()
        self._wait(transaction.__aenter__)
        try:
            yield
        except BaseException as error:
            if not self._is_inherited:
                self._wait(partial(transaction.__aexit__, type(error), error, error.__traceback__))
            raise
        self._transactional()
        self._wait(partial(self._after_deferred, partial(transaction.__aexit__, None, None, None)))

    def commit(self, *, timeout_ms: int | None = None) -> None:
        """See `blumfeld.Producer.commit`. It first waits for the sends of callbacks, each up to max.block.ms."""
        inner = self._inner
        self._thread.check_may_block("commit")
        self._wait(partial(self._after_deferred, partial(inner.commit, timeout_ms=timeout_ms)))

    async def _after_deferred(self, commit: Callable[[], Awaitable[object]]) -> None:
        """A callback's `send` has returned, so its record belongs to the transaction even if it is not queued yet."""
        while self._deferred:
            await asyncio.wait(self._deferred)
            self._handoff.drain()
        await commit()

    def _transactional(self) -> producer.Producer[SentKeyT, SentValueT]:
        """Return the asyncio producer, which is about to claim its transactional id."""
        inner = self._inner
        if inner._transactions is not None:
            self._fork_obstacle = "the parent uses its transactional.id: create a producer with another id in the child"
        return inner

    partitions_for = blocking(producer.Producer.partitions_for)
    send_offsets = _after_sends(producer.Producer.send_offsets)
    abort = _after_sends(producer.Producer.abort)
