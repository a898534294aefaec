"""Blocking versions of `Producer`, `Consumer`, `ShareConsumer` and `Admin`, for programs without an event loop.

    from blumfeld.sync import Consumer, Producer

    with Producer(bootstrap_servers="127.0.0.1:9092") as producer:
        producer.send("orders", b"one", key=b"1")
        producer.flush()

Each object runs an event loop in its own thread, so group heartbeats continue while the program works. Listeners and
callbacks run in that thread. Any number of threads may use an object, one call at a time. Parameters, results and
errors are those of the asyncio classes unless a docstring says otherwise.
"""

import asyncio
import threading
from collections.abc import Callable, Coroutine, Iterator, Mapping
from concurrent.futures import Future
from contextlib import contextmanager
from types import TracebackType
from typing import Any, Concatenate, Generic, ParamSpec, Self, TypeVar

from client.admin import admin
from client.config import Setting
from client.consumer import consumer
from client.consumer.record_reader import ConsumerRecord
from client.group.membership import Identity
from client.producer import producer
from client.producer.producer import HeaderPairs, OnDelivery, Partitioner, RecordMetadata
from client.share import consumer as share_consumer
from client.share.record import ShareRecord
from client.threads import start_on
from cluster.errors import KafkaError
from cluster.ids import TopicPartition

InnerT = TypeVar("InnerT")
Inner_co = TypeVar("Inner_co", covariant=True)
Consumer_co = TypeVar("Consumer_co", bound=consumer.Consumer | share_consumer.ShareConsumer, covariant=True)
ResultT = TypeVar("ResultT")
P = ParamSpec("P")


class _Facade(Generic[Inner_co]):
    """Wraps an asyncio client that runs on a private event loop. It cannot be used after closing."""

    def __init__(self, create_client: Callable[[], Inner_co], name: str) -> None:
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name=name, daemon=True)
        self._thread.start()
        try:
            # A client must be created on the loop that will run it.
            self._inner = self._call(create_client)
        except BaseException:
            self._stop()
            raise

    def _wait(self, work: Coroutine[Any, Any, ResultT]) -> ResultT:
        """Run a coroutine on the loop and return its result. An interrupt of the calling thread cancels it."""
        future = start_on(self._loop, work)
        try:
            return future.result()
        except BaseException:
            future.cancel()
            raise

    def _call(self, work: Callable[[], ResultT]) -> ResultT:
        """Run a non-blocking function on the loop and return its result."""

        async def call() -> ResultT:
            return work()

        return self._wait(call())

    def _stop(self) -> None:
        if self._loop.is_closed():
            return
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()


def _blocking(
    method: Callable[Concatenate[InnerT, P], Coroutine[Any, Any, ResultT]],
) -> Callable[Concatenate[_Facade[InnerT], P], ResultT]:
    """Wrap an async method as a blocking method."""

    def call(self: _Facade[InnerT], /, *args: P.args, **kwargs: P.kwargs) -> ResultT:
        return self._wait(method(self._inner, *args, **kwargs))

    call.__name__, call.__doc__ = method.__name__, method.__doc__
    return call


def _on_loop(method: Callable[Concatenate[InnerT, P], ResultT]) -> Callable[Concatenate[_Facade[InnerT], P], ResultT]:
    """Wrap a non-async method so that it runs on the loop."""

    def call(self: _Facade[InnerT], /, *args: P.args, **kwargs: P.kwargs) -> ResultT:
        return self._call(lambda: method(self._inner, *args, **kwargs))

    call.__name__, call.__doc__ = method.__name__, method.__doc__
    return call


class Admin(_Facade[admin.Admin]):
    """See `blumfeld.Admin`."""

    def __init__(self, config: Mapping[str, Setting] | None = None, /, **settings: Setting) -> None:
        super().__init__(lambda: admin.Admin({**(config or {}), **settings}), "admin client")

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        """Close the client and stop its thread. Idempotent."""
        if not self._loop.is_closed():
            self._wait(self._inner.close())
            self._stop()

    describe_cluster = _blocking(admin.Admin.describe_cluster)
    describe_quorum = _blocking(admin.Admin.describe_quorum)
    describe_history = _blocking(admin.Admin.describe_history)
    unregister_broker = _blocking(admin.Admin.unregister_broker)
    describe_features = _blocking(admin.Admin.describe_features)
    update_features = _blocking(admin.Admin.update_features)
    describe_log_dirs = _blocking(admin.Admin.describe_log_dirs)
    give_up_damaged = _blocking(admin.Admin.give_up_damaged)
    describe_user_scram_credentials = _blocking(admin.Admin.describe_user_scram_credentials)
    alter_user_scram_credentials = _blocking(admin.Admin.alter_user_scram_credentials)
    create_acls = _blocking(admin.Admin.create_acls)
    describe_acls = _blocking(admin.Admin.describe_acls)
    delete_acls = _blocking(admin.Admin.delete_acls)
    describe_client_quotas = _blocking(admin.Admin.describe_client_quotas)
    alter_client_quotas = _blocking(admin.Admin.alter_client_quotas)
    elect_leaders = _blocking(admin.Admin.elect_leaders)
    alter_partition_reassignments = _blocking(admin.Admin.alter_partition_reassignments)
    list_partition_reassignments = _blocking(admin.Admin.list_partition_reassignments)
    create_topics = _blocking(admin.Admin.create_topics)
    create_topic = _blocking(admin.Admin.create_topic)
    delete_topics = _blocking(admin.Admin.delete_topics)
    list_topics = _blocking(admin.Admin.list_topics)
    describe_topics = _blocking(admin.Admin.describe_topics)
    wait_for_topic = _blocking(admin.Admin.wait_for_topic)
    create_partitions = _blocking(admin.Admin.create_partitions)
    describe_configs = _blocking(admin.Admin.describe_configs)
    alter_configs = _blocking(admin.Admin.alter_configs)
    list_offsets = _blocking(admin.Admin.list_offsets)
    delete_records = _blocking(admin.Admin.delete_records)
    list_groups = _blocking(admin.Admin.list_groups)
    list_transactions = _blocking(admin.Admin.list_transactions)
    describe_transactions = _blocking(admin.Admin.describe_transactions)
    describe_producers = _blocking(admin.Admin.describe_producers)
    find_hanging_transactions = _blocking(admin.Admin.find_hanging_transactions)
    abort_transaction = _blocking(admin.Admin.abort_transaction)
    fence_producers = _blocking(admin.Admin.fence_producers)
    describe_groups = _blocking(admin.Admin.describe_groups)
    delete_groups = _blocking(admin.Admin.delete_groups)
    list_group_offsets = _blocking(admin.Admin.list_group_offsets)
    alter_group_offsets = _blocking(admin.Admin.alter_group_offsets)
    delete_group_offsets = _blocking(admin.Admin.delete_group_offsets)
    remove_members = _blocking(admin.Admin.remove_members)
    group_lag = _blocking(admin.Admin.group_lag)
    list_share_group_offsets = _blocking(admin.Admin.list_share_group_offsets)
    alter_share_group_offsets = _blocking(admin.Admin.alter_share_group_offsets)
    delete_share_group_offsets = _blocking(admin.Admin.delete_share_group_offsets)


class Producer(_Facade[producer.Producer]):
    """See `blumfeld.Producer`."""

    def __init__(
        self,
        config: Mapping[str, Setting] | None = None,
        /,
        *,
        partitioner: Partitioner | None = None,
        **settings: Setting,
    ) -> None:
        merged = {**(config or {}), **settings}
        super().__init__(lambda: producer.Producer(merged, partitioner=partitioner), "producer client")

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close(timeout_ms=None if exc_type is None else 0)

    def close(self, *, timeout_ms: int | None = None) -> None:
        """See `blumfeld.Producer.close`."""
        if not self._loop.is_closed():
            try:
                self._wait(self._inner.close(timeout_ms=timeout_ms))
            finally:
                self._stop()

    def send(
        self,
        topic: str,
        value: bytes | None = None,
        *,
        key: bytes | None = None,
        partition: int | None = None,
        timestamp_ms: int | None = None,
        headers: HeaderPairs = (),
        on_delivery: OnDelivery | None = None,
    ) -> "Future[RecordMetadata]":
        """See `blumfeld.Producer.send`. Returns once the record is queued, with a future for its acknowledgement."""
        return self._wait(
            self._send(
                topic,
                value,
                key=key,
                partition=partition,
                timestamp_ms=timestamp_ms,
                headers=headers,
                on_delivery=on_delivery,
            )
        )

    async def _send(self, topic: str, value: bytes | None, **options: Any) -> "Future[RecordMetadata]":
        delivery = await self._inner.send(topic, value, **options)
        future: Future[RecordMetadata] = Future()

        def complete(metadata: RecordMetadata | None, error: KafkaError | None) -> None:
            if metadata is not None:
                future.set_result(metadata)
            else:
                future.set_exception(error)

        # Make the future uncancellable, because a queued record cannot be recalled.
        future.set_running_or_notify_cancel()
        delivery.add_done_callback(complete)
        return future

    send_and_wait = _blocking(producer.Producer.send_and_wait)
    partitions_for = _blocking(producer.Producer.partitions_for)
    flush = _blocking(producer.Producer.flush)
    begin = _blocking(producer.Producer.begin)
    send_offsets = _blocking(producer.Producer.send_offsets)
    commit = _blocking(producer.Producer.commit)
    abort = _blocking(producer.Producer.abort)

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """See `blumfeld.Producer.transaction`. Use it in a plain `with` statement."""
        transaction = self._inner.transaction()
        self._wait(transaction.__aenter__())
        try:
            yield
        except BaseException as error:
            self._wait(transaction.__aexit__(type(error), error, error.__traceback__))
            raise
        self._wait(transaction.__aexit__(None, None, None))


class _ConsumerFacade(_Facade[Consumer_co]):
    """What both kinds of consumers have in common."""

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()

    def close(self, *, timeout_ms: int = 30_000) -> None:
        """Close the consumer as its asyncio class does, and stop its thread. Idempotent."""
        if not self._loop.is_closed():
            try:
                self._wait(self._inner.close(timeout_ms=timeout_ms))
            finally:
                self._stop()


class ShareConsumer(_ConsumerFacade[share_consumer.ShareConsumer]):
    """See `blumfeld.ShareConsumer`. Iteration waits for records indefinitely."""

    def __init__(self, config: Mapping[str, Setting] | None = None, /, **settings: Setting) -> None:
        super().__init__(lambda: share_consumer.ShareConsumer({**(config or {}), **settings}), "share consumer client")

    def __iter__(self) -> Iterator[ShareRecord]:
        while not self._loop.is_closed() and (record := self._wait(self._inner.next_record())) is not None:
            yield record

    subscribe = _on_loop(share_consumer.ShareConsumer.subscribe)
    poll = _blocking(share_consumer.ShareConsumer.poll)
    next_record = _blocking(share_consumer.ShareConsumer.next_record)
    commit = _blocking(share_consumer.ShareConsumer.commit)


class Consumer(_ConsumerFacade[consumer.Consumer]):
    """See `blumfeld.Consumer`. Iteration waits for records indefinitely."""

    def __init__(self, config: Mapping[str, Setting] | None = None, /, **settings: Setting) -> None:
        super().__init__(lambda: consumer.Consumer({**(config or {}), **settings}), "consumer client")

    def wakeup(self) -> None:
        """See `blumfeld.Consumer.wakeup`. Safe to call from any thread."""
        self._loop.call_soon_threadsafe(self._inner.wakeup)

    @property
    def assignment(self) -> frozenset[TopicPartition]:
        """The currently assigned partitions."""
        return self._inner.assignment

    @property
    def group_metadata(self) -> Identity:
        """See `blumfeld.Consumer.group_metadata`."""
        return self._inner.group_metadata

    def __iter__(self) -> Iterator[ConsumerRecord]:
        return self

    def __next__(self) -> ConsumerRecord:
        return self._wait(anext(self._inner))

    subscribe = _on_loop(consumer.Consumer.subscribe)
    assign = _on_loop(consumer.Consumer.assign)
    seek = _on_loop(consumer.Consumer.seek)
    seek_to_beginning = _on_loop(consumer.Consumer.seek_to_beginning)
    seek_to_end = _on_loop(consumer.Consumer.seek_to_end)
    seek_to_committed = _on_loop(consumer.Consumer.seek_to_committed)
    pause = _on_loop(consumer.Consumer.pause)
    resume = _on_loop(consumer.Consumer.resume)
    high_watermark = _on_loop(consumer.Consumer.high_watermark)
    lag = _on_loop(consumer.Consumer.lag)
    consumed = _on_loop(consumer.Consumer.consumed)
    commit_async = _on_loop(consumer.Consumer.commit_async)
    unsubscribe = _blocking(consumer.Consumer.unsubscribe)
    position = _blocking(consumer.Consumer.position)
    poll = _blocking(consumer.Consumer.poll)
    getmany = _blocking(consumer.Consumer.getmany)
    commit = _blocking(consumer.Consumer.commit)
    committed = _blocking(consumer.Consumer.committed)
    partitions_for = _blocking(consumer.Consumer.partitions_for)
    beginning_offsets = _blocking(consumer.Consumer.beginning_offsets)
    end_offsets = _blocking(consumer.Consumer.end_offsets)
    offsets_for_times = _blocking(consumer.Consumer.offsets_for_times)
