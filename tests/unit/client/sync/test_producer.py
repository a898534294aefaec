"""The blocking producer: wrong arguments, callbacks, futures and threads."""

import array
import asyncio
import random
import socket
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, contextmanager, nullcontext

import pytest

from client import ClientError, ErrorCode, Json, sync
from client import Producer as AsyncProducer
from client.sync.loop_thread import LoopThread
from cluster.wire.messages.produce import PRODUCE
from tests.unit.client.fake_cluster import InjectedFault
from tests.unit.client.producer.rig import refusal

WRONG = {
    "topic": [None, b"orders", ["orders"], "\udc80", "x" * 40_000],
    "value": [1, 1.5, {"id": 1}, [b"a"], object(), "\udc80"],
    "key": [1, ("a",), "\udc80"],
    "partition": ["0", 0.0, [0]],
    "timestamp_ms": [1.5e12, "now", -2, 2**63 - 1],
    "headers": [
        1,
        "ab",
        b"ab",
        ["ab"],
        [("a",)],
        [(b"a", b"b")],
        [(None, b"")],
        [("a", 1)],
        {"a": {}},
        {"\udc80": b""},
    ],
    "on_delivery": [1, "print"],
}


def values(fake, topic="orders"):
    return [value for _, value in fake.topics[topic].logs[0].records()]


@contextmanager
def producer_of(kind, fake):
    """Yield `send` of a blocking or an asyncio producer, and that producer."""
    settings = {"bootstrap.servers": fake.bootstrap_servers, "batch.size": 300}
    if kind == "blocking":
        with sync.Producer(settings) as producer:
            yield producer.send, producer
        return
    thread = LoopThread("test")
    producer = thread.call(lambda: AsyncProducer(settings))
    yield (lambda **arguments: thread.wait(producer.send(**arguments))), producer
    thread.wait(producer.close())
    thread.stop()


@pytest.mark.parametrize("kind", ["blocking", "asyncio"])
@pytest.mark.parametrize("seed", range(3))
def test_a_send_with_a_wrong_argument_names_it_and_changes_nothing(fake, kind, seed):
    rng, expected = random.Random(seed), []
    mistakes = [(name, value) for name, wrong in WRONG.items() for value in wrong]
    rng.shuffle(mistakes)
    with producer_of(kind, fake) as (send, producer):
        for name, value in mistakes:
            with pytest.raises((TypeError, ValueError), match=name):
                send(**{"topic": "orders", "value": b"wrong", name: value})
            for _ in range(rng.randrange(4)):
                expected.append(b"%d" % len(expected))
                as_given = rng.choice((bytes, bytearray, memoryview, bytes.decode, lambda data: array.array("B", data)))
                send(topic="orders", value=as_given(expected[-1]), headers=rng.choice(((), {"a": "b"}, [("a", None)])))
    assert values(fake) == expected
    assert (producer.counters.pending, producer.counters.failed) == (0, 0)


def test_a_buffer_may_be_changed_as_soon_as_send_returns(fake):
    buffer = bytearray(b"0")
    with sync.Producer(bootstrap_servers=fake.bootstrap_servers) as producer:
        for digit in b"123":
            buffer[0] = digit
            producer.send("orders", buffer)
    assert values(fake) == [b"1", b"2", b"3"]


def test_a_serializer_learns_the_topic_and_the_field_and_never_sees_none(fake):
    class Describing:
        def serialize(self, value, context):
            return f"{context.topic} {context.field} {value}"

    settings = {"bootstrap.servers": fake.bootstrap_servers}
    with sync.Producer(settings, key_serializer=Describing(), value_serializer=Json()) as producer:
        producer.send("orders", {"é": 1}, key=7)
        producer.send("orders", None)
        with pytest.raises(TypeError, match="value cannot be serialized"):
            producer.send("orders", {1, 2})
    assert fake.topics["orders"].logs[0].records() == [(b"orders key 7", '{"é":1}'.encode()), (None, None)]


def test_futures_work_with_the_standard_library_whenever_they_are_first_used(fake):
    async def awaited(future):
        return await asyncio.wrap_future(future)

    with sync.Producer(bootstrap_servers=fake.bootstrap_servers, linger_ms=50) as producer:
        early, wrapped, flushed, closed, checked = (producer.send("orders", b"x") for _ in range(5))
        assert not early.cancel()
        assert not wait([early], 10).not_done
        assert asyncio.run(awaited(wrapped)).offset == 1
        producer.flush()
        assert flushed.done()
    assert closed.result(0).offset == 3
    assert checked.exception() is None


def test_the_records_of_each_thread_keep_their_order_in_a_small_buffer(fake):
    with sync.Producer(bootstrap_servers=fake.bootstrap_servers, buffer_memory=5000) as producer:

        def send_all(name):
            futures = [producer.send("orders", b"%d %d" % (name, number)) for number in range(500)]
            return [future.result(30).offset for future in futures]

        with ThreadPoolExecutor(4) as pool:
            offsets = list(pool.map(send_all, range(4)))
    assert all(each == sorted(each) for each in offsets)
    assert len(set(values(fake))) == 2000


def test_a_callback_may_send_even_to_a_new_topic_and_is_refused_calls_that_wait(fake):
    fake.add_topic("forwarded")
    refusals = []

    def forward(*_):
        future = producer.send("forwarded", b"two")
        producer.send("orders", b"three")
        for call in (producer.flush, producer.close, future.result, lambda: producer.send_and_wait("orders")):
            try:
                call()
            except RuntimeError as error:
                refusals.append("inside a callback" in str(error))

    with sync.Producer(bootstrap_servers=fake.bootstrap_servers) as producer:
        producer.send("orders", b"one", on_delivery=forward)
    assert (values(fake), values(fake, "forwarded"), refusals) == ([b"one", b"three"], [b"two"], [True] * 4)


@pytest.mark.parametrize("way", ["on_delivery", "future"])
def test_neither_a_send_nor_its_result_waits_for_a_callback(fake, way):
    def callback(*_):
        has_begun.set()
        with lock:
            called.append(True)

    lock, has_begun, called = threading.Lock(), threading.Event(), []
    with sync.Producer(bootstrap_servers=fake.bootstrap_servers, linger_ms=60_000) as producer:
        with lock:
            future = producer.send("orders", b"", on_delivery=callback if way == "on_delivery" else None)
            if way == "future":
                future.add_done_callback(callback)
            last = [producer.send("orders", bytes(300_000)) for _ in range(10)][-1]
            assert has_begun.wait(20)
            assert last.result(20).offset == 10
            with pytest.raises(ClientError, match="callbacks are still running"):
                producer.flush(timeout_ms=10)
        producer.flush()
        assert called == [True]


def test_callbacks_that_have_not_run_use_buffer_memory(fake):
    def send():
        return producer.send(
            "orders", b"", on_delivery=lambda metadata, _: offsets.append(may_run.wait(20) and metadata.offset)
        )

    may_run, offsets, settings = threading.Event(), [], {"buffer.memory": 3200, "max.block.ms": 200, "linger.ms": 0}
    with sync.Producer(settings, bootstrap_servers=fake.bootstrap_servers) as producer:
        for _ in range(10):
            send().result(20)
        with pytest.raises(ClientError, match=r"no buffer space.*callbacks"):
            send().result(20)
        may_run.set()
        producer.flush()
        send()
    assert offsets[:10] == list(range(10))
    assert offsets[-1] == 10


def expect(error, call, *arguments):
    with pytest.raises(error):
        call(*arguments)


SEEING = {
    "result": lambda future: expect(ClientError, future.result),
    "exception": lambda future: future.exception(),
    "callback": lambda future: future.add_done_callback(lambda _: None),
}
NOT_SEEING = {
    "nothing": lambda _: None,
    "done": lambda future: future.done(),
    "timeout": lambda future: expect(TimeoutError, future.result, 0),
}


@pytest.mark.parametrize("end", ["flush", "close", "block"])
@pytest.mark.parametrize("look", SEEING | NOT_SEEING)
def test_a_failure_is_raised_once_unless_the_program_has_seen_it(fake, look, end):
    fake.script(PRODUCE, refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED))
    producer = sync.Producer(bootstrap_servers=fake.bootstrap_servers, linger_ms=0 if look in SEEING else 60_000)
    (SEEING | NOT_SEEING)[look](producer.send("orders", b"x"))
    with nullcontext() if look in SEEING else pytest.raises(ClientError, match="1 record could not be sent"):
        producer.__exit__(None, None, None) if end == "block" else getattr(producer, end)()
    producer.close()


def test_a_flush_raises_a_send_of_a_callback_that_was_refused(fake):
    with sync.Producer(bootstrap_servers=fake.bootstrap_servers) as producer:
        producer.send("orders", b"", on_delivery=lambda *_: producer.send("orders", bytes(2**21)))
        with pytest.raises(ClientError, match="MESSAGE_TOO_LARGE"):
            producer.flush(), producer.flush()


def test_close_in_a_finally_clause_does_not_replace_the_exception(fake):
    fake.script(PRODUCE, refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED))
    producer = sync.Producer(bootstrap_servers=fake.bootstrap_servers)
    with pytest.raises(LookupError, match="the producer has failed too"), closing(producer):
        raise LookupError(producer.send("orders", b"x"))


def test_close_reports_how_many_records_it_drops_and_later_calls_are_refused(fake, caplog):
    fake.script(PRODUCE, InjectedFault.SILENCE)
    producer = sync.Producer(bootstrap_servers=fake.bootstrap_servers)
    futures = [producer.send("orders", b"x") for _ in range(3)]
    with pytest.raises(ClientError, match="3 records could not be sent"):
        producer.close(timeout_ms=100)
    assert caplog.messages == ["the producer was closed before 3 records were acknowledged"]
    assert {future.exception(0).code for future in futures} == {ErrorCode.REQUEST_TIMED_OUT}
    for call in (producer.flush, lambda: producer.send("orders")):
        with pytest.raises(ValueError, match="the producer is closed"):
            call()


def test_max_block_ms_ends_a_connection_attempt_that_gets_no_response():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        settings = {"bootstrap.servers": f"127.0.0.1:{silent.getsockname()[1]}", "max.block.ms": 50}
        with sync.Producer(settings) as producer, pytest.raises(ClientError, match="responded within 50 ms"):
            producer.send("orders")


def delay_metadata(producer, delayed, may_answer):
    cluster = producer._client.writer.cluster
    wait_for_topic = cluster.wait_for_topic

    async def wait_longer(name, deadline, **options):
        if name == delayed:
            await may_answer.wait()
        return await wait_for_topic(name, deadline, **options)

    cluster.wait_for_topic = wait_longer


@pytest.mark.parametrize("commits_explicitly", [False, True])
def test_a_commit_waits_for_the_send_of_a_callback(fake, commits_explicitly):
    fake.add_topic("audit")
    may_answer = asyncio.Event()
    # Only the flush may send the first record. If its callback ran earlier, the flush would wait for the second, too.
    with sync.Producer(bootstrap_servers=fake.bootstrap_servers, transactional_id="t", linger_ms=60_000) as producer:
        delay_metadata(producer, "audit", may_answer)
        with producer.transaction():
            producer.send("orders", b"a", on_delivery=lambda *_: producer.send("audit", b"b"))
            producer.flush()
            producer._thread.call(lambda: asyncio.get_running_loop().call_later(0.05, may_answer.set))
            if commits_explicitly:
                producer.commit()
        assert values(fake) + values(fake, "audit") == [b"a", b"b"]


def test_a_flush_waits_for_an_earlier_send_of_a_callback(fake):
    fake.add_topic("audit")
    may_answer = asyncio.Event()
    with sync.Producer(bootstrap_servers=fake.bootstrap_servers, linger_ms=60_000) as producer:
        delay_metadata(producer, "audit", may_answer)
        producer.send("orders", b"a", on_delivery=lambda *_: producer.send("audit", b"b"))
        producer.flush()
        try:
            with pytest.raises(ClientError, match="after 10 ms, of which 1 wait for metadata"):
                producer.flush(timeout_ms=10)
        finally:
            # The flush must not let this record linger while it waits for the other.
            producer.send("orders", b"c", on_delivery=lambda *_: producer._thread.call(may_answer.set))
        producer.flush(timeout_ms=30_000)
        assert values(fake, "audit") == [b"b"]
