"""`Producer`, `Consumer` and `Admin` for programs without an event loop: the same calls, which wait.

    from blumfeld.sync import Consumer, Producer

    with Producer(bootstrap_servers="127.0.0.1:9092") as producer:
        producer.send("orders", b"one", key=b"1")
        producer.flush()

Each object runs an event loop on a thread of its own, so that a group's heartbeats go on while the program works; it
may be used by any number of threads, one call after the other. Parameters, results and errors are those of the
asyncio classes, except where a docstring says otherwise; listeners and callbacks run on that thread.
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
from client.threads import start_on
from cluster.errors import KafkaError
from cluster.ids import TopicPartition

InnerT = TypeVar("InnerT")
Inner_co = TypeVar("Inner_co", covariant=True)
ResultT = TypeVar("ResultT")
P = ParamSpec("P")


class _Facade(Generic[Inner_co]):
    """An asyncio object on a loop of its own. Once closed it takes no calls."""

    def __init__(self, make: Callable[[], Inner_co], name: str) -> None:
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name=name, daemon=True)
        self._thread.start()
        try:
            # Clients belong to the loop that they are made on.
            self._inner = self._call(make)
        except BaseException:
            self._stop()
            raise

    def _wait(self, work: Coroutine[Any, Any, ResultT]) -> ResultT:
        """What `work` returns or raises; an interrupt of this thread cancels it."""
        future = start_on(self._loop, work)
        try:
            return future.result()
        except BaseException:
            future.cancel()
            raise

    def _call(self, work: Callable[[], ResultT]) -> ResultT:
        """What `work`, which does not wait, returns or raises on the loop."""

        async def call() -> ResultT:
            return work()

        return self._wait(call())

    def _stop(self) -> None:
        if self._loop.is_closed():
            return
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()


def _waiting(
    method: Callable[Concatenate[InnerT, P], Coroutine[Any, Any, ResultT]],
) -> Callable[Concatenate[_Facade[InnerT], P], ResultT]:
    """`method` as one that waits."""

    def call(self: _Facade[InnerT], /, *args: P.args, **kwargs: P.kwargs) -> ResultT:
        return self._wait(method(self._inner, *args, **kwargs))

    call.__name__, call.__doc__ = method.__name__, method.__doc__
    return call


def _at_once(method: Callable[Concatenate[InnerT, P], ResultT]) -> Callable[Concatenate[_Facade[InnerT], P], ResultT]:
    """`method`, which does not wait, on the loop."""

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
        """Idempotent."""
        if not self._loop.is_closed():
            self._wait(self._inner.close())
            self._stop()

    describe_cluster = _waiting(admin.Admin.describe_cluster)
    describe_quorum = _waiting(admin.Admin.describe_quorum)
    unregister_broker = _waiting(admin.Admin.unregister_broker)
    describe_features = _waiting(admin.Admin.describe_features)
    update_features = _waiting(admin.Admin.update_features)
    describe_log_dirs = _waiting(admin.Admin.describe_log_dirs)
    describe_user_scram_credentials = _waiting(admin.Admin.describe_user_scram_credentials)
    alter_user_scram_credentials = _waiting(admin.Admin.alter_user_scram_credentials)
    create_acls = _waiting(admin.Admin.create_acls)
    describe_acls = _waiting(admin.Admin.describe_acls)
    delete_acls = _waiting(admin.Admin.delete_acls)
    describe_client_quotas = _waiting(admin.Admin.describe_client_quotas)
    alter_client_quotas = _waiting(admin.Admin.alter_client_quotas)
    elect_leaders = _waiting(admin.Admin.elect_leaders)
    alter_partition_reassignments = _waiting(admin.Admin.alter_partition_reassignments)
    list_partition_reassignments = _waiting(admin.Admin.list_partition_reassignments)
    create_topics = _waiting(admin.Admin.create_topics)
    create_topic = _waiting(admin.Admin.create_topic)
    delete_topics = _waiting(admin.Admin.delete_topics)
    list_topics = _waiting(admin.Admin.list_topics)
    describe_topics = _waiting(admin.Admin.describe_topics)
    wait_for_topic = _waiting(admin.Admin.wait_for_topic)
    create_partitions = _waiting(admin.Admin.create_partitions)
    describe_configs = _waiting(admin.Admin.describe_configs)
    alter_configs = _waiting(admin.Admin.alter_configs)
    list_offsets = _waiting(admin.Admin.list_offsets)
    delete_records = _waiting(admin.Admin.delete_records)
    list_groups = _waiting(admin.Admin.list_groups)
    list_transactions = _waiting(admin.Admin.list_transactions)
    describe_transactions = _waiting(admin.Admin.describe_transactions)
    describe_producers = _waiting(admin.Admin.describe_producers)
    find_hanging_transactions = _waiting(admin.Admin.find_hanging_transactions)
    abort_transaction = _waiting(admin.Admin.abort_transaction)
    fence_producers = _waiting(admin.Admin.fence_producers)
    describe_groups = _waiting(admin.Admin.describe_groups)
    delete_groups = _waiting(admin.Admin.delete_groups)
    list_group_offsets = _waiting(admin.Admin.list_group_offsets)
    alter_group_offsets = _waiting(admin.Admin.alter_group_offsets)
    delete_group_offsets = _waiting(admin.Admin.delete_group_offsets)
    remove_members = _waiting(admin.Admin.remove_members)
    group_lag = _waiting(admin.Admin.group_lag)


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
        given = {**(config or {}), **settings}
        super().__init__(lambda: producer.Producer(given, partitioner=partitioner), "producer client")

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
        """See `blumfeld.Producer.send`. Returns when the record is taken; the future is its acknowledgement."""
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

    async def _send(self, topic: str, value: bytes | None, **rest: Any) -> "Future[RecordMetadata]":
        delivery = await self._inner.send(topic, value, **rest)
        future: Future[RecordMetadata] = Future()

        def tell(written: RecordMetadata | None, error: KafkaError | None) -> None:
            if written is not None:
                future.set_result(written)
            else:
                future.set_exception(error)

        # A program may have cancelled it: what is under way cannot be called back.
        future.set_running_or_notify_cancel()
        delivery.add_done_callback(tell)
        return future

    send_and_wait = _waiting(producer.Producer.send_and_wait)
    partitions_for = _waiting(producer.Producer.partitions_for)
    flush = _waiting(producer.Producer.flush)
    begin = _waiting(producer.Producer.begin)
    send_offsets = _waiting(producer.Producer.send_offsets)
    commit = _waiting(producer.Producer.commit)
    abort = _waiting(producer.Producer.abort)

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """See `blumfeld.Producer.transaction`, with `with`."""
        transaction = self._inner.transaction()
        self._wait(transaction.__aenter__())
        try:
            yield
        except BaseException as error:
            self._wait(transaction.__aexit__(type(error), error, error.__traceback__))
            raise
        self._wait(transaction.__aexit__(None, None, None))


class Consumer(_Facade[consumer.Consumer]):
    """See `blumfeld.Consumer`. Iterating waits for records without end."""

    def __init__(self, config: Mapping[str, Setting] | None = None, /, **settings: Setting) -> None:
        super().__init__(lambda: consumer.Consumer({**(config or {}), **settings}), "consumer client")

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()

    def close(self, *, timeout_ms: int = 30_000) -> None:
        """See `blumfeld.Consumer.close`."""
        if not self._loop.is_closed():
            try:
                self._wait(self._inner.close(timeout_ms=timeout_ms))
            finally:
                self._stop()

    def wakeup(self) -> None:
        """See `blumfeld.Consumer.wakeup`; from any thread."""
        self._loop.call_soon_threadsafe(self._inner.wakeup)

    @property
    def assignment(self) -> frozenset[TopicPartition]:
        """What is read now."""
        return self._inner.assignment

    @property
    def group_metadata(self) -> Identity:
        """See `blumfeld.Consumer.group_metadata`."""
        return self._inner.group_metadata

    def __iter__(self) -> Iterator[ConsumerRecord]:
        return self

    def __next__(self) -> ConsumerRecord:
        return self._wait(anext(self._inner))

    subscribe = _at_once(consumer.Consumer.subscribe)
    assign = _at_once(consumer.Consumer.assign)
    seek = _at_once(consumer.Consumer.seek)
    seek_to_beginning = _at_once(consumer.Consumer.seek_to_beginning)
    seek_to_end = _at_once(consumer.Consumer.seek_to_end)
    seek_to_committed = _at_once(consumer.Consumer.seek_to_committed)
    pause = _at_once(consumer.Consumer.pause)
    resume = _at_once(consumer.Consumer.resume)
    high_watermark = _at_once(consumer.Consumer.high_watermark)
    lag = _at_once(consumer.Consumer.lag)
    consumed = _at_once(consumer.Consumer.consumed)
    commit_async = _at_once(consumer.Consumer.commit_async)
    unsubscribe = _waiting(consumer.Consumer.unsubscribe)
    position = _waiting(consumer.Consumer.position)
    poll = _waiting(consumer.Consumer.poll)
    getmany = _waiting(consumer.Consumer.getmany)
    commit = _waiting(consumer.Consumer.commit)
    committed = _waiting(consumer.Consumer.committed)
    partitions_for = _waiting(consumer.Consumer.partitions_for)
    beginning_offsets = _waiting(consumer.Consumer.beginning_offsets)
    end_offsets = _waiting(consumer.Consumer.end_offsets)
    offsets_for_times = _waiting(consumer.Consumer.offsets_for_times)
