"""A record is done when the sends of its handler are acknowledged."""

import asyncio
from contextlib import suppress

import pytest

from client import ClientError, Consumer, ErrorCode, Producer, sync
from cluster.wire.messages.produce import PRODUCE
from tests.unit.client.consumer.rig import NEVER_MS, A, committed, run, settings
from tests.unit.client.consumer.run.rig import add, until
from tests.unit.client.fake_cluster import InjectedFault
from tests.unit.client.producer.rig import refusal

DENIED = refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED)


async def only_send(producer):
    await producer.send("labels", b"x")


async def send_and_flush(producer):
    await only_send(producer)
    await producer.flush()


async def send_with_callback(producer):
    await producer.send("labels", b"x", on_delivery=lambda *_: None)


async def send_in_a_task(producer):
    await asyncio.create_task(only_send(producer))


async def catch_the_result(producer):
    with suppress(ClientError):
        await (await producer.send("labels", b"x"))


async def catch_the_flush(producer):
    with suppress(ClientError):
        await send_and_flush(producer)


@pytest.mark.parametrize(
    ("send", "attempts"),
    [
        *((each, 2) for each in (only_send, send_and_flush, send_with_callback, send_in_a_task)),
        (catch_the_result, 1),
        (catch_the_flush, 1),
    ],
)
def test_a_failed_send_fails_its_handler_unless_that_has_caught_the_error(send, attempts):
    async def scenario(fake):
        async def handle(record):
            calls.append(record.offset)
            if record.offset == 1:
                await send(producer)

        calls, linger_ms = [], 0 if send is catch_the_result else 60_000
        fake.add_topic("labels"), fake.script(PRODUCE, DENIED)
        async with (
            Consumer(settings(fake)) as consumer,
            Producer(bootstrap_servers=fake.bootstrap_servers, linger_ms=linger_ms) as producer,
        ):
            consumer.assign([A])
            task = asyncio.create_task(consumer.run(handle, backoff_ms=1))
            await until(lambda: consumer.health().handled_records == 3)
            consumer.stop()
            await task
        assert (calls, committed(fake)) == ([0, *[1] * attempts, 2], 3)
        assert len(fake.topics["labels"].logs[0].records()) == attempts - 1

    run(scenario)


class NoProblems(Exception):
    """Like an empty collection, it is false."""

    def __len__(self):
        return 0


@pytest.mark.parametrize("error", [LookupError, NoProblems])
def test_an_acknowledged_send_does_not_hide_the_exception_of_its_handler(error):
    async def scenario(fake):
        async def handle(_record):
            await only_send(producer)
            raise error

        add(fake, [b"a"]), fake.add_topic("labels")
        async with Consumer(settings(fake)) as consumer, Producer(bootstrap_servers=fake.bootstrap_servers) as producer:
            consumer.assign([A])
            with pytest.raises(error):
                await consumer.run(handle, retries=0)
        assert not committed(fake)

    run(scenario)


async def run_until_handled(fake, handle):
    fake.add_topic("labels"), fake.script(PRODUCE, DENIED)
    async with Consumer(settings(fake)) as consumer:
        consumer.assign([A])
        task = asyncio.create_task(consumer.run(handle, backoff_ms=1))
        await until(lambda: consumer.health().handled_records == 3)
        consumer.stop()
        await task


def test_the_end_of_a_producers_block_raises_in_a_handler_too():
    async def scenario(fake):
        async def handle(record):
            async with Producer(bootstrap_servers=fake.bootstrap_servers) as producer:
                await only_send(producer)
            marked_as_sent.append(record.offset)

        marked_as_sent = []
        await run_until_handled(fake, handle)
        assert marked_as_sent == [0, 1, 2]

    run(scenario)


def test_catching_the_flush_of_one_producer_hides_no_failure_of_another():
    async def scenario(fake):
        async def handle(_record):
            delivery = await results.send("labels", b"x")
            await until(delivery.done)
            with suppress(ClientError):
                await audit.flush()

        async with (
            Producer(bootstrap_servers=fake.bootstrap_servers) as results,
            Producer(bootstrap_servers=fake.bootstrap_servers) as audit,
        ):
            await run_until_handled(fake, handle)
        assert len(fake.topics["labels"].logs[0].records()) == 3

    run(scenario)


def test_the_wait_for_a_send_holds_its_key_and_its_commit_but_no_slot():
    async def scenario(fake):
        async def handle(record):
            calls.append(record.offset)
            if record.offset == 0:
                await only_send(producer)

        calls = []
        add(fake, [b"other"] * 3), fake.add_topic("labels"), fake.script(PRODUCE, InjectedFault.SILENCE)
        async with Consumer(settings(fake)) as consumer:
            producer = Producer(bootstrap_servers=fake.bootstrap_servers, request_timeout_ms=NEVER_MS)
            consumer.assign([A])
            task = asyncio.create_task(consumer.run(handle, concurrency=1, retries=0))
            await until(lambda: len(calls) == 4)
            await consumer.commit()
            assert (calls, committed(fake)) == ([0, 3, 4, 5], 0)
            await producer.close(timeout_ms=0)
            with pytest.raises(ClientError, match="the producer was closed"):
                await task
        assert committed(fake) == 0

    run(scenario)


@pytest.mark.parametrize("is_caught", [False, True])
def test_a_thread_waits_for_the_sends_of_the_blocking_producer_in_the_same_way(is_caught):
    def work(fake):
        def handle(record):
            calls.append(record.offset)
            future = producer.send("labels", b"x")
            if is_caught:
                with suppress(ClientError):
                    future.result()
            if record.offset == 2:
                consumer.stop()

        calls, linger_ms = [], 0 if is_caught else 60_000
        with (
            sync.Consumer(settings(fake, session_timeout_ms=10_000)) as consumer,
            sync.Producer(bootstrap_servers=fake.bootstrap_servers, linger_ms=linger_ms) as producer,
        ):
            consumer.assign([A])
            consumer.run(handle, backoff_ms=1)
        return calls

    async def scenario(fake):
        fake.add_topic("labels"), fake.script(PRODUCE, DENIED)
        calls = await asyncio.to_thread(work, fake)
        assert (calls, committed(fake)) == ([0, 1, 2] if is_caught else [0, 0, 1, 2], 3)
        assert len(fake.topics["labels"].logs[0].records()) == len(calls) - 1

    run(scenario)
