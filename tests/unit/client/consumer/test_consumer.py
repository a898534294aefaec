"""Tests that the consumer returns every record of its assigned partitions in order, even across leader changes."""

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from client.config import Setting
from client.consumer.consumer import Consumer
from client.errors import ClientError
from client.offsets import OffsetAndTimestamp
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.records.compression import CompressionType
from cluster.wire.messages.fetch import FETCH
from cluster.wire.messages.list_offsets import LIST_OFFSETS
from cluster.wire.messages.metadata import METADATA
from cluster.wire.schema import Api
from tests.unit.client.consumer.rig import fill
from tests.unit.client.fake_cluster import FakeCluster, InjectedFault

A, B = TopicPartition("orders", 0), TopicPartition("orders", 1)


def run(
    scenario: Callable[[FakeCluster, Consumer], Awaitable[None]],
    *,
    brokers: int = 3,
    versions: dict[Api, range] | None = None,
    **settings: Setting,
) -> None:
    async def main() -> None:
        async with FakeCluster(brokers, versions) as fake, asyncio.timeout(10):
            defaults: dict[str, Setting] = {"retry.backoff.ms": 1, "retry.backoff.max.ms": 2, "fetch.max.wait.ms": 20}
            given = {name.replace("_", "."): value for name, value in settings.items()}
            earliest: dict[str, Setting] = {"auto.offset.reset": "earliest"}
            config = {"bootstrap.servers": fake.bootstrap_servers} | defaults | earliest | given
            async with Consumer(config) as consumer:
                await scenario(fake, consumer)

    asyncio.run(main())


async def read(consumer: Consumer, count: int) -> list[str]:
    found: list[str] = []
    while len(found) < count:
        found += [(record.value or b"").decode() for record in await consumer.poll(5000)]
    return found


@pytest.mark.parametrize("codec", list(CompressionType))
def test_existing_records_are_read_from_the_beginning(codec: CompressionType) -> None:
    async def scenario(fake: FakeCluster, consumer: Consumer) -> None:
        topic = fake.add_topic("orders", 2)
        fill(topic.logs[0], "a", "b", compression=codec)
        fill(topic.logs[1], "c", compression=codec)
        consumer.assign([A, B])
        assert sorted(await read(consumer, 3)) == ["a", "b", "c"]
        assert (await consumer.position(A), await consumer.position(B)) == (2, 1)
        assert consumer.high_watermark(A) == 2

    run(scenario)


def test_records_written_later_are_delivered() -> None:
    async def scenario(fake: FakeCluster, consumer: Consumer) -> None:
        log = fake.add_topic("orders").logs[0]
        fill(log, "old")
        consumer.assign([A])
        assert await consumer.position(A) == 1
        polling = asyncio.create_task(consumer.poll(5000))
        await asyncio.sleep(0)
        fill(log, "new")
        fake.appended.set()
        assert [record.value for record in await polling] == [b"new"]

    run(scenario, auto_offset_reset="latest")


def test_a_poll_returns_no_more_than_max_poll_records() -> None:
    async def scenario(fake: FakeCluster, consumer: Consumer) -> None:
        fill(fake.add_topic("orders").logs[0], *map(str, range(7)))
        consumer.assign([A])
        assert [len(await consumer.poll(5000)) for _ in range(3)] == [3, 3, 1]
        assert await consumer.poll() == []

    run(scenario, max_poll_records=3)


def test_iteration_is_unbounded_and_ordered() -> None:
    async def scenario(fake: FakeCluster, consumer: Consumer) -> None:
        fill(fake.add_topic("orders").logs[0], "a", "b", "c")
        consumer.assign([A])
        found = []
        async for record in consumer:
            found.append(record.value)
            if len(found) == 3:
                break
        assert found == [b"a", b"b", b"c"]

    run(scenario)


def test_pausing_holds_back_records_that_the_iterator_has_buffered() -> None:
    async def scenario(fake: FakeCluster, consumer: Consumer) -> None:
        fill(fake.add_topic("orders").logs[0], *"abc")
        consumer.assign([A])
        assert (await anext(consumer)).value == b"a"
        consumer.pause(A)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(anext(consumer), 0.05)
        consumer.resume(A)
        assert [(await anext(consumer)).value for _ in range(2)] == [b"b", b"c"]

    run(scenario)


def test_seeking_takes_effect_at_once_also_in_the_middle_of_an_iteration() -> None:
    async def scenario(fake: FakeCluster, consumer: Consumer) -> None:
        fill(fake.add_topic("orders").logs[0], *"abcdef")
        consumer.assign([A])
        assert (await anext(consumer)).value == b"a"
        consumer.seek(A, 4)
        assert (await anext(consumer)).value == b"e"
        consumer.seek_to_beginning()
        assert (await anext(consumer)).value == b"a"
        consumer.seek_to_end(A)
        assert await consumer.position(A) == 6

    run(scenario)


def test_beginning_end_and_timestamp_offsets_are_looked_up() -> None:
    async def scenario(fake: FakeCluster, consumer: Consumer) -> None:
        topic = fake.add_topic("orders", 2)
        fill(topic.logs[0], *"abc")
        topic.logs[1].start = topic.logs[1].end = 9
        assert await consumer.beginning_offsets([A, B]) == {A: 0, B: 9}
        assert await consumer.end_offsets([A, B]) == {A: 3, B: 9}
        found = await consumer.offsets_for_times({A: 1001, B: 0})
        assert found == {A: OffsetAndTimestamp(1, 1001, -1), B: None}
        with pytest.raises(KafkaError):
            await consumer.end_offsets([TopicPartition("absent", 0)])

    run(scenario, allow_auto_create_topics=False)


def test_reading_continues_at_the_new_leader() -> None:
    async def scenario(fake: FakeCluster, consumer: Consumer) -> None:
        log = fake.add_topic("orders").logs[0]
        fill(log, "a")
        consumer.assign([A])
        assert await read(consumer, 1) == ["a"]
        log.leader, log.leader_epoch = 2, 1
        await fake.brokers[1].stop()
        del fake.brokers[1]
        fill(log, "b")
        assert await read(consumer, 1) == ["b"]

    run(scenario)


def test_lost_connections_and_responses_lose_no_records() -> None:
    async def scenario(fake: FakeCluster, consumer: Consumer) -> None:
        fake.script(FETCH, InjectedFault.CLOSE, InjectedFault.CLOSE_AFTER, InjectedFault.CLOSE)
        fake.script(LIST_OFFSETS, InjectedFault.CLOSE)
        fill(fake.add_topic("orders").logs[0], *"abcdef")
        consumer.assign([A])
        assert await read(consumer, 6) == list("abcdef")

    run(scenario)


def test_a_truncated_log_is_reread_from_the_truncation_point() -> None:
    """KIP-320."""

    async def scenario(fake: FakeCluster, consumer: Consumer) -> None:
        log = fake.add_topic("orders").logs[0]
        fill(log, "a", "b", "lost")
        consumer.assign([A])
        assert await read(consumer, 3) == ["a", "b", "lost"]
        del log.batches[2:]
        log.end, log.leader_epoch, log.diverged = 2, 1, {0: 2}
        fill(log, "c", "d")
        assert await read(consumer, 2) == ["c", "d"]
        assert await consumer.position(A) == 4

    run(scenario)


def test_deleted_records_are_skipped_according_to_the_reset_policy() -> None:
    async def scenario(fake: FakeCluster, consumer: Consumer) -> None:
        log = fake.add_topic("orders").logs[0]
        fill(log, "a", "b", "c")
        del log.batches[:2]
        log.start = 2
        consumer.assign([A])
        consumer.seek(A, 0)
        assert await read(consumer, 1) == ["c"]

    run(scenario)


def test_a_partition_without_a_valid_position_raises_on_every_poll_until_a_seek() -> None:
    async def scenario(fake: FakeCluster, consumer: Consumer) -> None:
        fill(fake.add_topic("orders").logs[0], "a")
        consumer.assign([A])
        for _ in range(2):
            with pytest.raises(ClientError, match=r"auto\.offset\.reset=none") as raised:
                await consumer.poll(5000)
            assert raised.value.code is ErrorCode.OFFSET_OUT_OF_RANGE
        consumer.seek(A, 0)
        assert await read(consumer, 1) == ["a"]

    run(scenario, auto_offset_reset="none")


def test_fetches_use_dedicated_connections() -> None:
    """A broker handles one request per connection at a time, and a fetch may wait for a long time."""

    async def scenario(fake: FakeCluster, consumer: Consumer) -> None:
        fake.add_topic("orders")
        consumer.assign([A])
        await consumer.position(A)
        while not fake.requests_of(FETCH):
            await consumer.poll(1)
        async with asyncio.timeout(2):
            assert await consumer.end_offsets([A]) == {A: 0}

    run(scenario, fetch_max_wait_ms=5000)


@pytest.mark.parametrize("highest", [4, 11, 12, 13, 16, 18])
def test_fetch_uses_the_highest_version_that_the_broker_supports(highest: int) -> None:
    async def scenario(fake: FakeCluster, consumer: Consumer) -> None:
        fill(fake.add_topic("orders").logs[0], "a")
        consumer.assign([A])
        assert await read(consumer, 1) == ["a"]

    run(scenario, versions={FETCH: range(4, highest + 1)})


def test_topic_names_are_used_with_a_broker_without_topic_ids() -> None:
    async def scenario(fake: FakeCluster, consumer: Consumer) -> None:
        fill(fake.add_topic("orders").logs[0], "a")
        consumer.assign([A])
        assert await read(consumer, 1) == ["a"]
        assert fake.requests_of(FETCH)[0].topics[0].topic == "orders"

    run(scenario, versions={METADATA: range(9)})


def test_looking_up_a_missing_topic_raises_and_does_not_create_it() -> None:
    async def scenario(fake: FakeCluster, consumer: Consumer) -> None:
        fake.auto_create = True
        consumer.assign([TopicPartition("assigned", 0)])
        with pytest.raises(ClientError, match="UNKNOWN_TOPIC_OR_PARTITION absent"):
            await consumer.end_offsets([TopicPartition("absent", 0)])
        with pytest.raises(ClientError, match="UNKNOWN_TOPIC_OR_PARTITION absent"):
            await consumer.partitions_for("absent")
        fake.add_topic("orders", 4)
        assert len((await consumer.partitions_for("orders")).partitions) == 4
        assert sorted(fake.topics) == ["assigned", "orders"]

    run(scenario)
