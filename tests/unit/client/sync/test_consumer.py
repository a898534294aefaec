"""The blocking consumer: listeners, deserializers, wrong arguments and warnings."""

import inspect
import signal
import socket
import threading
import time
from collections import deque
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from client import (
    Avro,
    ConfigError,
    DeserializationError,
    Json,
    RebalanceListener,
    SchemaRegistryError,
    TopicPartition,
    sync,
)
from cluster.wire.messages.groups import LEAVE_GROUP
from cluster.wire.messages.offsets import OFFSET_COMMIT
from tests.unit.client.consumer.rig import settings
from tests.unit.client.sync.orders import ORDERS, committed_offset, produce


def test_a_listener_runs_in_the_polling_thread_and_may_seek_and_commit(fake):
    produce(fake, b"a", b"b")
    threads = []

    class Listener(RebalanceListener):
        def on_partitions_assigned(self, partitions):
            threads.append(threading.current_thread())
            consumer.seek(ORDERS, 1)
            for call in (consumer.poll, consumer.unsubscribe, consumer.close):
                with pytest.raises(RuntimeError, match="RebalanceListener cannot call"):
                    call()

        def on_partitions_revoked(self, partitions):
            consumer.commit()

    with sync.Consumer(settings(fake, enable_auto_commit=False)) as consumer:
        consumer.subscribe("orders", Listener())
        assert next(consumer).value == b"b"
        assert consumer.poll() == []
        consumer.unsubscribe()
    (commit,) = fake.requests_of(OFFSET_COMMIT)
    assert commit.member_id
    assert (commit.topics[0].partitions[0].committed_offset, threads) == (2, [threading.current_thread()])


def test_the_exception_of_a_listener_is_raised_by_poll(fake):
    class Listener(RebalanceListener):
        def on_partitions_assigned(self, partitions):
            raise ZeroDivisionError

    with sync.Consumer(settings(fake)) as consumer:
        consumer.subscribe(["orders"], Listener())
        with pytest.raises(ZeroDivisionError):
            consumer.poll(10_000)


def test_records_that_iteration_has_not_reached_are_not_consumed_and_come_from_poll(fake):
    produce(fake, b"a", b"b", b"c")
    with sync.Consumer(settings(fake)) as consumer:
        consumer.assign([ORDERS])
        assert next(consumer).value == b"a"
        assert (consumer.consumed()[ORDERS].offset, consumer.position(ORDERS), consumer.lag(ORDERS)) == (1, 1, 2)
        assert consumer.poll(10_000)[0].value == b"b"


@pytest.mark.parametrize("read", [lambda consumer: consumer.poll(10_000)[0], next])
def test_a_record_that_cannot_be_deserialized_says_where_it_is_and_stays_until_it_is_skipped(fake, read):
    produce(fake, b"1", b"{", b"3")
    with sync.Consumer(settings(fake), value_deserializer=Json()) as consumer:
        consumer.assign([ORDERS])
        assert read(consumer).value == 1
        for _ in range(2):
            with pytest.raises(DeserializationError, match="orders/0 at offset 1: the value") as raised:
                read(consumer)
        assert (raised.value.record.value, consumer.consumed()[ORDERS].offset) == (b"{", 1)
        consumer.skip(raised.value.record)
        assert read(consumer).value == 3


def test_closing_ends_the_iteration_of_another_thread(fake):
    produce(fake, b"a")
    with sync.Consumer(settings(fake)) as consumer, ThreadPoolExecutor(1) as pool:
        consumer.assign([ORDERS])
        next(consumer)
        rest = pool.submit(list, consumer)
        consumer.close()
        assert rest.result(10) == []


@pytest.mark.long
@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda consumer: consumer.pause(consumer.assignment), "each argument must be a TopicPartition"),
        (lambda consumer: consumer.pause(ORDERS, TopicPartition("orders", 1)), "orders/1 is not assigned"),
        (lambda consumer: consumer.position(TopicPartition("other", 0)), "other/0 is not assigned"),
        (lambda consumer: consumer.seek(ORDERS, -1), "offset must be from 0"),
        (lambda consumer: consumer.seek(ORDERS, "1"), "offset must be an int"),
        (lambda consumer: consumer.assign(ORDERS), "partitions must be a list"),
        (lambda consumer: consumer.assign(["orders"]), "each of partitions"),
        (lambda consumer: consumer.subscribe(["orders"]), "manual assignment"),
        (lambda consumer: consumer.subscribe(["orders"], RebalanceListener), "listener must be"),
        (lambda consumer: consumer.commit({ORDERS: "1"}), "each offset in offsets"),
        (lambda consumer: consumer.commit([ORDERS]), "offsets must be a dict"),
        (lambda consumer: consumer.end_offsets("orders"), "partitions must be a list"),
        (lambda consumer: consumer.poll("1s"), "timeout_ms"),
        (lambda consumer: consumer.poll(max_records=-1), "max_records"),
    ],
)
def test_a_mistake_of_the_caller_is_named_and_changes_nothing(fake, call, message):
    produce(fake, b"a")
    with sync.Consumer(settings(fake)) as consumer:
        consumer.assign([ORDERS])
        with pytest.raises((TypeError, ValueError), match=message):
            call(consumer)
        assert consumer.poll(10_000)[0].value == b"a"


def test_a_wrong_address_is_logged_once_however_often_it_is_tried(caplog):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{unused.getsockname()[1]}"
        given = {"group_id": "billing", "retry_backoff_ms": 1, "socket_connection_setup_timeout_ms": 100}
        with sync.Consumer(bootstrap_servers=address, **given) as consumer:
            consumer.subscribe("orders")
            while not caplog.messages:
                consumer.poll(50)
            consumer.poll(50)
    assert [address in message for message in caplog.messages] == [True]


def test_the_settings_of_other_libraries_work_or_name_ours(fake):
    address = {"bootstrap.servers": fake.bootstrap_servers}
    theirs = {"message.timeout.ms": 9000, "queue.buffering.max.ms": 7, "max_batch_size": 99, "compression_type": None}
    with sync.Producer(address | theirs) as producer:
        config = producer._inner.writer.config
    assert (config.delivery_timeout_ms, config.linger_ms, config.batch_size) == (9000, 7, 99)
    with pytest.raises(ConfigError, match=r"use buffer\.memory"):
        sync.Producer(address | {"queue.buffering.max.kbytes": 1})
    with pytest.raises(ConfigError, match=r"linger\.ms is given twice"):
        sync.Producer(address | theirs, linger_ms=1)


@pytest.mark.parametrize(
    ("steps", "offset"),
    [
        ([next, next], 1),
        ([next, sync.Consumer.poll], 1),
        ([next, sync.Consumer.poll, sync.Consumer.poll], 3),
        ([next, next, sync.Consumer.commit], 2),
    ],
)
def test_an_exception_commits_no_record_that_the_program_was_working_on(fake, steps, offset):
    produce(fake, b"a", b"b", b"c")
    with suppress(ZeroDivisionError), sync.Consumer(settings(fake)) as consumer:
        consumer.assign([ORDERS])
        for step in steps:
            step(consumer)
        raise ZeroDivisionError
    assert committed_offset(fake) == offset


def test_a_close_from_another_thread_ends_iteration_and_still_commits(fake):
    def close_once_it_waits(consumer):
        while consumer._client.reader.ready.in_hand:
            time.sleep(0.001)
        consumer.close()

    produce(fake, b"a")
    with ThreadPoolExecutor() as pool, sync.Consumer(settings(fake)) as consumer:
        consumer.subscribe("orders")
        next(consumer)
        closing = pool.submit(close_once_it_waits, consumer)
        assert list(consumer) == []
    closing.result()
    assert committed_offset(fake) == 1


def test_an_address_in_place_of_the_settings_is_refused_with_the_cure():
    with pytest.raises(TypeError, match=r"config must be a dict .* bootstrap_servers="):
        sync.Consumer("127.0.0.1:9092")


def test_a_generator_that_is_closed_does_not_commit_the_records_in_hand(fake):
    produce(fake, b"a", b"b")

    def records():
        with sync.Consumer(settings(fake)) as consumer:
            consumer.subscribe("orders")
            yield from consumer.poll(10_000)

    generator = records()
    next(generator)
    generator.close()
    assert not any(each.topics[0].partitions[0].committed_offset for each in fake.requests_of(OFFSET_COMMIT))


def test_an_outage_of_the_registry_is_not_a_bad_record(fake):
    produce(fake, b"\0\0\0\0\1\2")
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        avro = Avro(f"http://127.0.0.1:{unused.getsockname()[1]}")
        with sync.Consumer(settings(fake), value_deserializer=avro) as consumer:
            consumer.assign([ORDERS])
            with pytest.raises(SchemaRegistryError):
                consumer.poll(10_000)
            assert consumer.position(ORDERS) == 0


def test_a_topic_that_is_created_again_is_read_from_its_beginning(fake):
    produce(fake, b"old")
    with sync.Consumer(settings(fake)) as consumer:
        consumer.assign([ORDERS])
        next(consumer)
        consumer.pause(ORDERS)
        fake.add_topic("orders")
        produce(fake, b"a", b"b")
        consumer.resume(ORDERS)
        assert consumer.poll(10_000)[0].value == b"a"


def test_stop_ends_the_iteration_and_only_the_processed_records_are_committed(fake):
    produce(fake, b"a", b"b")
    with sync.Consumer(settings(fake)) as consumer:
        consumer.subscribe("orders")
        for _ in consumer:
            consumer.stop()
    assert fake.requests_of(OFFSET_COMMIT)[-1].topics[0].partitions[0].committed_offset == 1
    with sync.Consumer(settings(fake)) as consumer:
        consumer.subscribe("orders")
        next(consumer)
        threading.Timer(0.05, consumer.stop).start()
        assert list(consumer) == []


def test_an_exit_in_a_listener_does_not_block_close(fake):
    class Listener(RebalanceListener):
        def on_partitions_assigned(self, partitions):
            raise SystemExit

    with sync.Consumer(settings(fake)) as consumer:
        consumer.subscribe("orders", Listener())
        with pytest.raises(SystemExit):
            consumer.poll(20_000)
    assert len(fake.requests_of(LEAVE_GROUP)) == 1


@pytest.mark.parametrize("is_seek", [False, True])
def test_a_pause_or_seek_doubles_no_record_that_another_thread_takes_meanwhile(fake, is_seek):
    with sync.Producer(bootstrap_servers=fake.bootstrap_servers, linger_ms=60_000) as producer:
        for value in (b"a", b"b", b"c", b"d"):
            producer.send("orders", value)
    other = TopicPartition("other", 0)
    fake.add_topic(other.topic)
    with sync.Consumer(settings(fake)) as consumer:
        consumer.assign([ORDERS, other])
        taken, ready = [next(consumer)], consumer._client.reader.ready

        class Contested(deque):
            """The other thread takes a record right after the first look at the records."""

            def copy(self):
                return self._then_take(deque(self))

            def pop(self):
                return self._then_take(super().pop())

            def _then_take(self, result):
                if len(taken) == 1:
                    taken.append(self.popleft())
                return result

        ready.records = Contested(ready.records)
        if is_seek:
            consumer.seek(other, 0)
        else:
            consumer.pause(ORDERS)
            consumer.resume(ORDERS)
        taken += [next(consumer), next(consumer)]
        assert [record.value for record in taken] == [b"a", b"b", b"c", b"d"]


@pytest.mark.parametrize(("commits", "offset"), [(False, 0), (True, 1)])
def test_close_leaves_out_the_last_record_unless_any_thread_has_committed_it(fake, commits, offset):
    produce(fake, b"a")
    with ThreadPoolExecutor() as pool, sync.Consumer(settings(fake)) as consumer:
        consumer.assign([ORDERS])
        pool.submit(lambda: next(consumer)).result()
        if commits:
            consumer.commit()
    assert committed_offset(fake) == offset


@pytest.mark.parametrize("ask", [next, sync.Consumer.poll, sync.Consumer.getmany, lambda each: next(iter(each))])
@pytest.mark.parametrize("polls", [False, True])
def test_asking_for_more_raises_after_a_loop_was_left_early(fake, polls, ask):
    produce(fake, b"a", b"b")
    with sync.Consumer(settings(fake)) as consumer:
        consumer.assign([ORDERS])
        for _ in consumer.poll(10_000) if polls else consumer:
            break
        with pytest.raises(RuntimeError, match=r"rewind\(\).*commit\(\).*run\(\)"):
            ask(consumer)
        consumer.rewind()
        assert next(consumer).offset == 0
    assert committed_offset(fake) == 0


def test_a_loop_that_ends_by_stop_commits_its_last_record(fake, caplog):
    produce(fake, b"a", b"b")
    with sync.Consumer(settings(fake)) as consumer:
        consumer.assign([ORDERS])
        for _ in consumer:
            consumer.stop()
    assert (committed_offset(fake), caplog.messages) == (1, [])


def test_close_puts_the_former_signal_handler_back(fake):
    former = signal.getsignal(signal.SIGTERM)
    with sync.Consumer(settings(fake)) as consumer:
        consumer.stop_on()
        assert signal.getsignal(signal.SIGTERM) != former
    assert signal.getsignal(signal.SIGTERM) == former


@pytest.mark.parametrize("kind", [sync.Consumer, sync.Producer, sync.ShareConsumer, sync.Admin])
def test_blocking_methods_show_their_real_arguments(kind):
    for name, method in inspect.getmembers(kind, inspect.isfunction):
        if not name.startswith("_"):
            assert "kwargs" not in inspect.signature(method).parameters, name
            assert not inspect.iscoroutinefunction(method), name
