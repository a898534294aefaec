"""`flush`, `close` and the end of the block raise each failed send that the program has not seen."""

import asyncio
from contextlib import suppress

import pytest

from client import ClientError, ErrorCode
from client.producer.failures import Failure, UnseenFailures
from cluster.wire.messages.produce import PRODUCE
from tests.unit.client.producer.rig import refusal, run, values

DENIED = refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED)


async def send_denied(fake, producer, record_count=1):
    fake.add_topic("orders")
    fake.script(PRODUCE, DENIED)
    return [await producer.send("orders", b"x") for _ in range(record_count)]


@pytest.mark.parametrize("end", ["flush", "close"])
def test_only_the_unseen_records_of_a_batch_are_raised_and_only_once(end):
    async def scenario(fake, producer):
        awaited, given_up, with_callback, _ = await send_denied(fake, producer, 4)
        with_callback.add_done_callback(lambda *_: None)
        waiting, cancelled = map(asyncio.ensure_future, (awaited, given_up))
        await asyncio.sleep(0)
        cancelled.cancel()
        with pytest.raises(ClientError, match="TOPIC_AUTHORIZATION_FAILED orders/0: 2 records could not be sent"):
            await getattr(producer, end)()
        await getattr(producer, end)()
        with pytest.raises(ClientError):
            await waiting
        assert producer.counters.failed == 4

    run(scenario, linger_ms=60_000)


@pytest.mark.parametrize("seen", [0, 1])
def test_a_split_batch_raises_only_for_its_failed_half(seen):
    async def scenario(fake, producer):
        fake.add_topic("orders")
        fake.script(PRODUCE, refusal(ErrorCode.MESSAGE_TOO_LARGE), DENIED)
        deliveries = [await producer.send("orders", value) for value in (b"a", b"b")]
        deliveries[seen].add_done_callback(lambda *_: None)
        try:
            await producer.flush()
        except ClientError as error:
            raised.append(error.code)
        assert values(fake) == [b"b"]

    raised = []
    run(scenario, linger_ms=60_000, max_in_flight_requests_per_connection=1)
    assert raised == [ErrorCode.TOPIC_AUTHORIZATION_FAILED] * seen


@pytest.mark.parametrize(
    ("ending", "raised"),
    [(None, ClientError), (SystemExit(0), ClientError), (SystemExit(3), SystemExit), (LookupError(), LookupError)],
)
def test_the_end_of_the_block_replaces_no_other_failure(ending, raised):
    async def scenario(fake, producer):
        async def block():
            async with producer:
                await send_denied(fake, producer)
                if ending:
                    raise ending

        with pytest.raises(raised, match="1 record could not be sent"):
            await block()

    run(scenario)


def test_a_flush_in_an_except_clause_neither_returns_nor_replaces_the_exception():
    async def scenario(fake, producer):
        async def send_a_dead_letter():
            try:
                raise LookupError
            except LookupError:
                await send_denied(fake, producer)
                await producer.flush()

        with pytest.raises(LookupError, match="the producer has failed too"):
            await send_a_dead_letter()
        # The program may have caught its own exception, and has then not seen the note.
        with pytest.raises(ClientError, match="1 record could not be sent"):
            await producer.flush()
        await producer.flush()

    run(scenario)


def test_each_task_that_flushes_gets_the_failures_of_its_own_records_and_no_others():
    async def scenario(fake, producer):
        async def send_and_flush(record_count):
            for _ in range(record_count):
                await producer.send("orders", b"x")
            await producer.flush()

        fake.add_topic("orders")
        await producer.partitions_for("orders")
        fake.script(PRODUCE, DENIED)
        tasks = [asyncio.create_task(send_and_flush(count)) for count in (1, 1, 1, 0)]
        errors = await asyncio.gather(*tasks, return_exceptions=True)
        assert [error and "1 record could not be sent" in str(error) for error in errors] == [True] * 3 + [None]
        await producer.flush()

    run(scenario, linger_ms=60_000)


def test_tasks_that_share_a_batch_each_get_the_number_of_their_own_failed_records():
    async def send_and_flush(producer, record_count):
        for _ in range(record_count):
            await producer.send("orders", b"x")
            await asyncio.sleep(0)
        await all_have_sent.wait()
        with pytest.raises(ClientError, match=f": {record_count} records could not be sent"):
            await producer.flush()

    async def scenario(fake, producer):
        fake.add_topic("orders")
        await producer.partitions_for("orders")
        fake.script(PRODUCE, DENIED)
        await asyncio.gather(*(send_and_flush(producer, record_count) for record_count in (5, 3, 7)))
        assert len(fake.requests_of(PRODUCE)) == 1

    all_have_sent = asyncio.Barrier(3)
    run(scenario, linger_ms=60_000)


def test_a_failure_is_raised_to_its_sender_also_after_another_task_has_got_it():
    async def scenario(fake, producer):
        await send_denied(fake, producer)
        for flush in (asyncio.create_task(producer.flush()), producer.flush()):
            with pytest.raises(ClientError, match="1 record could not be sent"):
                await flush
        await producer.flush()

    run(scenario, linger_ms=60_000)


def test_the_failures_of_child_tasks_are_raised_to_all_callers_that_are_flushing():
    async def scenario(fake, producer):
        async def gather_and_flush():
            await asyncio.gather(producer.send("orders", b"x"), producer.send("orders", b"y"))
            await producer.flush()

        fake.add_topic("orders")
        await producer.partitions_for("orders")
        fake.script(PRODUCE, DENIED)
        errors = await asyncio.gather(*(gather_and_flush() for _ in range(4)), return_exceptions=True)
        assert [type(error) for error in errors] == [ClientError] * 4
        await producer.flush()

    run(scenario, linger_ms=60_000)


def test_an_aborted_transaction_leaves_nothing_to_raise():
    async def scenario(fake, producer):
        fake.add_topic("orders")
        with suppress(LookupError):
            async with producer.transaction():
                await producer.send("orders", b"x")
                raise LookupError
        await producer.close()
        assert producer.counters.failed == 1

    run(scenario, transactional_id="billing", linger_ms=60_000)


def test_many_failures_are_counted_in_limited_memory():
    failures = UnseenFailures()
    for number in range(10_100):
        failures.add(Failure(ClientError(ErrorCode.INVALID_RECORD, str(number)), range(2), {0}, []))
    assert len(failures._kept) == 10_000
    assert (str(failures.take()), failures.take()) == ("INVALID_RECORD: 10,100 records could not be sent: 0", None)
