"""Tests that a transactional producer's writes are atomic, against fake brokers."""

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from client import sync
from client.config import Setting, producer_config
from client.errors import AbortableError, ClientError, FatalError
from client.group.membership import Identity
from client.network.client import Cluster
from client.producer.producer import Producer
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.wire.messages.produce import PRODUCE
from cluster.wire.messages.transactions import END_TXN, INIT_PRODUCER_ID, TXN_OFFSET_COMMIT
from tests.unit.client.fake_cluster import FakeCluster, InjectedFault, answer_produce, answer_transaction
from tests.unit.client.producer.rig import refusal, values

BOTH = pytest.mark.parametrize("version", [1, 2])


def run(
    scenario: Callable[[FakeCluster, Producer], Awaitable[None]], version: int = 2, **settings: Setting
) -> FakeCluster:
    """Run the scenario, close its producer and return the cluster."""

    async def main() -> FakeCluster:
        async with FakeCluster(3) as fake, asyncio.timeout(10):
            fake.transactions.version = version
            fake.add_topic("orders", 3)
            defaults: dict[str, Setting] = {"linger.ms": 0, "retry.backoff.ms": 1, "retry.backoff.max.ms": 2}
            given = {name.replace("_", "."): value for name, value in settings.items()}
            config = {"bootstrap.servers": fake.bootstrap_servers, "transactional.id": "t"} | defaults | given
            cluster = Cluster(producer_config(config), auto_create=True)
            async with Producer(config, cluster=cluster) as producer:
                await scenario(fake, producer)
            return fake

    return asyncio.run(main())


def outcomes(fake: FakeCluster) -> list[bool]:
    return [ended.is_committed for ended in fake.transactions.ended]


async def send_in_transaction(producer: Producer, *sent: bytes) -> None:
    async with producer.transaction():
        for partition, value in enumerate(sent):
            await producer.send("orders", value, partition=partition)


async def fail(producer: Producer) -> None:
    async with producer.transaction():
        await producer.send_and_wait("orders", b"w", partition=0)
        raise ZeroDivisionError


def interrupt(producer: sync.Producer) -> None:
    with producer.transaction():
        producer.send_and_wait("orders", b"w", partition=0)
        raise KeyboardInterrupt


@BOTH
def test_a_block_is_committed_at_its_end_and_aborted_by_an_exception(version: int) -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        async with producer.transaction():
            for partition in range(3):
                await producer.send("orders", b"v", partition=partition)
        with pytest.raises(ZeroDivisionError):
            await fail(producer)
        async with producer.transaction():
            await producer.send("orders", b"x", partition=0)
        assert outcomes(fake) == [True, False, True]
        assert fake.transactions.ended[0].partitions == {TopicPartition("orders", number) for number in range(3)}
        assert values(fake) == [b"v", b"w", b"x"]

    run(scenario, version)


@BOTH
def test_lost_connections_at_every_step_duplicate_neither_records_nor_commits(version: int) -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.script(INIT_PRODUCER_ID, InjectedFault.CLOSE)
        fake.script(PRODUCE, InjectedFault.CLOSE_AFTER, InjectedFault.CLOSE, answer_produce, InjectedFault.CLOSE_AFTER)
        fake.script(
            END_TXN, InjectedFault.CLOSE_AFTER, InjectedFault.CLOSE, answer_transaction, InjectedFault.CLOSE_AFTER
        )
        fake.script(TXN_OFFSET_COMMIT, InjectedFault.CLOSE_AFTER, InjectedFault.CLOSE)
        for number in range(5):
            async with producer.transaction():
                await producer.send("orders", b"%d" % number, partition=0)
                await producer.send_offsets({TopicPartition("in", 0): number}, Identity("g"))
        assert outcomes(fake) == [True] * 5
        assert values(fake) == [b"%d" % number for number in range(5)]
        assert [list(ended.offsets.values()) for ended in fake.transactions.ended] == [[n] for n in range(5)]

    run(scenario, version)


@BOTH
def test_a_failed_record_prevents_the_commit_even_if_its_delivery_is_not_awaited(version: int) -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        fake.script(PRODUCE, refusal(ErrorCode.INVALID_RECORD))
        with pytest.raises(AbortableError) as caught:
            await send_in_transaction(producer, b"v", b"w")
        assert caught.value.code is ErrorCode.INVALID_RECORD
        assert True not in outcomes(fake)
        async with producer.transaction():
            await producer.send("orders", b"x", partition=0)
        assert outcomes(fake)[-1:] == [True]

    run(scenario, version)


def test_a_send_that_raises_prevents_the_commit_even_if_the_error_is_ignored() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        await producer.begin()
        await producer.send("orders", b"v", partition=0)
        with pytest.raises(ClientError, match="MESSAGE_TOO_LARGE"):
            await producer.send("orders", b"x" * 2000)
        with pytest.raises(AbortableError, match="MESSAGE_TOO_LARGE"):
            await producer.commit()
        await producer.abort()
        assert True not in outcomes(fake)

    run(scenario, max_request_size=1000)


def test_outside_of_a_transaction_nothing_is_sent() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        for attempt in (producer.send("orders", b"v"), producer.commit(), producer.abort()):
            with pytest.raises(
                ClientError, match=r"INVALID_TXN_STATE t: no transaction is open -> call begin\(\) first"
            ):
                await attempt
        async with producer.transaction():
            with pytest.raises(ClientError, match="a transaction is already open"):
                await producer.begin()
        assert values(fake) == []

    run(scenario)


def test_a_record_that_waited_for_its_topic_never_joins_the_next_transaction() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        await producer.begin()
        waiting = asyncio.ensure_future(producer.send("late", b"v"))
        await asyncio.sleep(0)
        await producer.abort()
        await producer.begin()
        fake.add_topic("late")
        with pytest.raises(ClientError, match="ended while"):
            await waiting
        await producer.send("late", b"w")
        await producer.commit()
        assert values(fake, "late") == [b"w"]

    run(scenario)


def test_a_commit_includes_an_earlier_send_that_waits_for_metadata() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        await producer.begin()
        await producer.send("orders", b"v", partition=0)
        waiting = asyncio.ensure_future(producer.send("late", b"v"))
        await asyncio.sleep(0)
        fake.script(END_TXN, InjectedFault.CLOSE_AFTER)
        committing = asyncio.ensure_future(producer.commit())
        fake.add_topic("late")
        await waiting
        await committing
        assert outcomes(fake) == [True]
        assert values(fake, "late") == [b"v"]

    run(scenario)


def test_an_abort_drops_unsent_records_and_fails_their_deliveries() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        await producer.begin()
        delivery = await producer.send("orders", b"v", partition=0)
        await producer.abort()
        with pytest.raises(ClientError, match="aborted before the record was sent"):
            await delivery
        assert values(fake) == []

    run(scenario, linger_ms=60_000)


def test_a_timed_out_commit_can_be_retried() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        await producer.begin()
        await producer.send("orders", b"v", partition=0)
        fake.script(END_TXN, InjectedFault.SILENCE)
        with pytest.raises(
            ClientError, match=r"REQUEST_TIMED_OUT t: the outcome .* unknown .* -> call commit\(\) again"
        ):
            await producer.commit(timeout_ms=100)
        with pytest.raises(ClientError, match="INVALID_TXN_STATE"):
            await producer.begin()
        await producer.commit()
        assert outcomes(fake) == [True]

    run(scenario, request_timeout_ms=500)


def test_the_outcome_of_an_unawaited_commit_is_reported_before_the_next_transaction() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        await producer.begin()
        await producer.send("orders", b"v", partition=0)
        committing = asyncio.ensure_future(producer.commit())
        await asyncio.sleep(0)
        committing.cancel()
        with pytest.raises(ClientError, match=r"call commit\(\) again"):
            await producer.begin()
        await producer.commit()
        await producer.begin()
        assert outcomes(fake) == [True]

    run(scenario)


def test_a_concurrent_abort_is_reported_to_the_caller_waiting_for_the_commit() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        await producer.begin()
        await producer.send("orders", b"v", partition=0)
        fake.script(PRODUCE, InjectedFault.SILENCE)
        committing = asyncio.ensure_future(producer.commit())
        await asyncio.sleep(0.01)
        await producer.abort()
        with pytest.raises(ClientError, match="aborted before it could be committed"):
            await committing
        assert True not in outcomes(fake)

    run(scenario, request_timeout_ms=100)


def test_closing_the_producer_aborts_the_open_transaction() -> None:
    """Otherwise read_committed consumers would be blocked until the transaction times out."""

    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        await producer.begin()
        await producer.send_and_wait("orders", b"v")

    assert outcomes(run(scenario)) == [False]


@BOTH
def test_a_fenced_producer_raises_on_every_call(version: int) -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        async with Producer(bootstrap_servers=fake.bootstrap_servers, transactional_id="t") as successor:
            await producer.begin()
            await producer.send_and_wait("orders", b"old", partition=0)
            async with successor.transaction():
                await successor.send("orders", b"new", partition=0)
            await producer.send("orders", b"older", partition=0)
            with pytest.raises(ClientError):
                await producer.commit()
            with pytest.raises(FatalError, match="PRODUCER_FENCED"):
                await producer.abort()
            with pytest.raises(FatalError, match="PRODUCER_FENCED"):
                await producer.begin()
        assert outcomes(fake) == [False, True]

    run(scenario, version)


def test_transactions_need_an_id_and_idempotence() -> None:
    server = "127.0.0.1:1"
    with pytest.raises(ConfigError, match=r"transactional\.id needs acks=all"):
        Producer(bootstrap_servers=server, transactional_id="t", acks=1)
    with pytest.raises(ConfigError, match=r"transactional\.id needs enable\.idempotence=true"):
        Producer(bootstrap_servers=server, transactional_id="t", enable_idempotence=False)

    async def begin() -> None:
        async with Producer(bootstrap_servers=server) as producer:
            await producer.begin()

    with pytest.raises(ConfigError, match=r"transactions need transactional\.id"):
        asyncio.run(begin())


def test_the_sync_producer_has_the_same_transaction_block() -> None:
    async def scenario(fake: FakeCluster, _: Producer) -> None:
        def program() -> None:
            with sync.Producer(bootstrap_servers=fake.bootstrap_servers, transactional_id="s", linger_ms=0) as producer:
                with producer.transaction():
                    producer.send("orders", b"v", partition=0)
                with pytest.raises(KeyboardInterrupt):
                    interrupt(producer)
                with producer.transaction():
                    producer.send("orders", b"x", partition=0)

        await asyncio.to_thread(program)
        assert outcomes(fake) == [True, False, True]

    run(scenario)


def test_a_transaction_cannot_commit_after_a_crash_of_the_sender(monkeypatch) -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        await producer.begin()
        await producer.send_and_wait("orders", b"a")
        monkeypatch.setattr(producer.writer.sender, "_request", lambda *_: 1 / 0)
        with pytest.raises(ClientError, match="the sender task failed"):
            await producer.send_and_wait("orders", b"b")
        with pytest.raises(AbortableError):
            await producer.commit()

    assert outcomes(run(scenario)) == [False]


def test_a_block_whose_transaction_close_has_aborted_raises() -> None:
    async def scenario(fake: FakeCluster, producer: Producer) -> None:
        async def work() -> None:
            async with producer.transaction():
                await producer.send_and_wait("orders", b"a")
                await asyncio.create_task(producer.close())

        with pytest.raises(ValueError, match="closed"):
            await work()

    assert outcomes(run(scenario)) == [False]
