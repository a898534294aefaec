"""A thread that floods many partitions fills its batches. No other program waits longer than linger.ms."""

import threading
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from client import sync
from client.config import producer_config
from client.producer.accumulator import Accumulator
from client.producer.sender import _accumulator_settings
from client.producer.sequence_history import ProducerId
from cluster.ids import TopicPartition


@pytest.fixture
def holds(monkeypatch):
    """The values that `held_until_ms` gets, other than 0. A hold lasts until it is released."""

    def store(accumulator, time_ms):
        vars(accumulator)["held"] = time_ms and 2**60
        if time_ms:
            times.append(time_ms)

    times = []
    monkeypatch.setattr(Accumulator, "held_until_ms", property(lambda each: each.held, store), raising=False)
    monkeypatch.setattr("client.producer.accumulator.HELD_MS_MAX", 2**50)
    return times


def producer_of(fake, **settings):
    fake.add_topic("wide", 40)
    producer = sync.Producer(bootstrap_servers=fake.bootstrap_servers, **settings)
    producer.partitions_for("wide")
    return producer


def flood(producer, **options):
    return [producer.send("wide", bytes(200), key=b"%d" % number, **options) for number in range(10_000)][-1]


@pytest.mark.long
@pytest.mark.parametrize("wait_for", [lambda each: each.result(20), lambda each: wait([each], 20)])
def test_a_flood_holds_batches_until_the_program_waits_for_a_result(fake, holds, wait_for):
    with producer_of(fake) as producer:
        last = flood(producer)
        assert holds
        wait_for(last)
        assert last.done()


@pytest.mark.long
@pytest.mark.parametrize("name", ["linger_ms", "linger.ms", "queue.buffering.max.ms"])
def test_no_batch_is_held_if_the_program_sets_linger_ms(fake, holds, name):
    with producer_of(fake, **{name: 5}) as producer:
        flood(producer)
    assert not holds


@pytest.mark.long
def test_no_batch_is_held_if_the_records_have_callbacks(fake, holds):
    with producer_of(fake) as producer:
        flood(producer, on_delivery=lambda *_: None)
    assert not holds


@pytest.mark.long
def test_a_callback_ends_the_hold_of_the_open_batch_that_takes_its_record(fake, holds):
    with producer_of(fake) as producer:
        flood(producer)
        assert holds
        # The loop admits what was handed over, so that this thread appends the next record itself.
        assert producer.counters
        delivered = threading.Event()
        producer.send("wide", b"", key=b"9999", on_delivery=lambda *_: delivered.set())
        assert delivered.wait(5)
        holds.clear()
        flood(producer)
    assert not holds


@pytest.mark.long
def test_no_batch_is_held_for_threads_that_each_wait_for_a_reply(fake, holds, monkeypatch):
    """The callback stands for a reply, of which the producer knows nothing."""
    monkeypatch.setattr("client.sync.producer._Sends.on_first_callback", lambda _: None)

    def send_all(first):
        for number in range(first, first + 20):
            delivered = threading.Event()
            producer.send("wide", bytes(8000), key=b"%d" % number, on_delivery=lambda *_, it=delivered: it.set())
            assert delivered.wait(20)

    with producer_of(fake) as producer, ThreadPoolExecutor(64) as pool:
        list(pool.map(send_all, range(64)))
    assert not holds


def test_a_held_batch_is_sent_at_the_end_of_the_hold_or_after_50_ms():
    accumulator = Accumulator(_accumulator_settings(producer_config({"bootstrap.servers": "host:1"})))
    accumulator.set_producer_id(ProducerId(1, 0))
    accumulator.append(partition := TopicPartition("a", 0), (None, b"", 0, ()), 100)
    for accumulator.held_until_ms, due_ms in ((0, 105), (120, 120), (9000, 150)):
        assert accumulator.next_event_ms(100) == due_ms
        assert (accumulator.ready(due_ms - 1), accumulator.ready(due_ms)) == ([], [partition])
