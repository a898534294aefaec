"""The blocking consumer's `run`, whose handlers run in threads."""

import asyncio
import contextvars
import sys
import threading

import pytest

from client import RebalanceListener, sync
from tests.unit.client.consumer.rig import A, committed, settings
from tests.unit.client.consumer.run.rig import add


def subscribed(fake, listener=None, **more):
    consumer = sync.Consumer(settings(fake, session_timeout_ms=10_000), **more)
    consumer.subscribe("orders", listener)
    return consumer


def test_handlers_run_at_once_in_the_context_of_the_caller_which_runs_the_listener(fake):
    class Listener(RebalanceListener):
        def on_partitions_assigned(self, partitions):
            listening.append(threading.current_thread())

    def handle(record):
        all_started.wait(20)
        seen.append((record.value, tenant.get(), consumer.health().partitions[A].oldest_open_offset is not None))
        consumer.stop()

    add(fake, [b"a", b"b", b"c", b"d"], b"7")
    all_started, seen, listening, tenant = threading.Barrier(3), [], [], contextvars.ContextVar("tenant")
    tenant.set("shop")
    with subscribed(fake, Listener(), value_deserializer=int) as consumer:
        consumer.run(handle, concurrency=3)
    assert (seen, committed(fake), listening) == ([(7, "shop", True)] * 3, 3, [threading.current_thread()])


async def coroutine(_record):
    pass


def generator(_record):
    yield


@pytest.mark.parametrize(
    ("handler", "error"),
    [
        (coroutine, TypeError),
        (lambda record: coroutine(record), TypeError),
        (generator, TypeError),
        (lambda _: sys.exit(3), SystemExit),
    ],
)
def test_a_handler_that_does_no_work_or_exits_ends_the_run_without_a_dead_letter(fake, handler, error):
    add(fake, [b"a"])
    fake.add_topic("dead")
    with subscribed(fake) as consumer, pytest.raises(error):
        consumer.run(handler, dead_letter_topic="dead")
    assert not committed(fake)
    assert not fake.topics["dead"].logs[0].records()


@pytest.mark.parametrize("error", [StopIteration, asyncio.CancelledError])
def test_an_exception_that_asyncio_uses_itself_is_an_ordinary_failure(fake, error):
    def handle(record):
        attempts.append(record.offset)
        raise error

    add(fake, [b"a"])
    attempts = []
    with subscribed(fake) as consumer, pytest.raises(RuntimeError) as raised:
        consumer.run(handle, retries=1, backoff_ms=0)
    assert (attempts, type(raised.value.__cause__)) == ([0, 0], error)
    assert not committed(fake)


def test_a_thread_that_outlasts_the_run_is_reported_and_keeps_the_next_run_from_starting(fake, caplog):
    def handle(record):
        if record.key == b"fails":
            raise LookupError
        release.wait(20)

    add(fake, [b"hangs", b"fails"])
    release = threading.Event()
    with subscribed(fake, acknowledgement_wait_ms=10) as consumer:
        with pytest.raises(LookupError):
            consumer.run(handle, retries=0)
        with pytest.raises(RuntimeError, match="still running, for orders/0 at offset 0"):
            consumer.run(handle)
    release.set()
    assert committed(fake) == 0
    assert "still running for orders/0 at offset 0" in caplog.text
