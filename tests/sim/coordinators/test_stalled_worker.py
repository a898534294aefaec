"""A worker stalls before its commit, and another one takes over its records."""

import asyncio

import pytest

from client import AbortableError, Consumer, Producer
from client.admin.admin import NewTopic
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from tests.sim.simulator.story_cluster import StoryCluster

ORDERS, BILLS = TopicPartition("orders", 0), TopicPartition("bills", 0)
READING = {"auto_offset_reset": "earliest", "enable_auto_commit": "false", "isolation_level": "read_committed"}


async def bill(consumer, producer, meanwhile=lambda: asyncio.sleep(0)):
    orders = await consumer.poll(30_000)
    async with producer.transaction():
        for order in orders:
            await producer.send(BILLS.topic, order.value)
        await meanwhile()
        await producer.send_offsets(consumer.consumed(), consumer.group_metadata)


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
@pytest.mark.parametrize("successor_leaves", [False, True])
def test_a_worker_that_has_lost_its_membership_cannot_commit_its_transaction(protocol, successor_leaves):
    async def story(site):
        await site.admin.create_topics([NewTopic(name=key.topic, partitions=1) for key in (ORDERS, BILLS)])
        member = {"group_id": "billing", "group_protocol": protocol, "max_poll_interval_ms": 2000, **READING}
        stalled, successor = (site.client(Consumer, **member) for _ in range(2))
        first, second = (site.client(Producer, transactional_id=name) for name in ("first", "second"))
        source, reader = site.client(Producer), site.client(Consumer, **READING)

        async def take_over():
            await asyncio.sleep(3)
            successor.subscribe(ORDERS.topic)
            await bill(successor, second)
            if successor_leaves:
                await successor.close()

        async with stalled, successor, first, second, source, reader:
            await source.send_and_wait(ORDERS.topic, b"1")
            stalled.subscribe(ORDERS.topic)
            try:
                await bill(stalled, first, take_over)
            except AbortableError:
                stalled.seek_to_committed()
            await successor.close()
            await source.send_and_wait(ORDERS.topic, b"2")
            await bill(stalled, first)
            reader.assign([BILLS])
            bills = []
            while records := await reader.poll(1000):
                bills += [record.value for record in records]
            assert bills == [b"1", b"2"]

    StoryCluster({"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}).run(story)


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
@pytest.mark.parametrize("commits_automatically", [False, True])
def test_a_worker_that_has_lost_its_membership_cannot_commit_into_the_empty_group(protocol, commits_automatically):
    async def story(site):
        await site.admin.create_topics([NewTopic(name=ORDERS.topic, partitions=1)])
        member = {"group_id": "billing", "group_protocol": protocol, "max_poll_interval_ms": 2000, **READING}
        stalled = site.client(Consumer, **member | {"enable_auto_commit": commits_automatically})
        async with stalled, site.client(Producer) as source:
            await source.send_and_wait(ORDERS.topic, b"1")
            stalled.subscribe(ORDERS.topic)
            assert await stalled.poll(30_000)
            await asyncio.sleep(3)
            async with site.client(Consumer, **member) as successor:
                successor.subscribe(ORDERS.topic)
                assert await successor.poll(30_000)
                await source.send_and_wait(ORDERS.topic, b"2")
                assert await successor.poll(30_000)
                await successor.commit()
            if not commits_automatically:
                with pytest.raises(KafkaError, match="UNKNOWN_MEMBER_ID"):
                    await stalled.commit()
        async with site.client(Consumer, **member) as reader:
            assert (await reader.committed([ORDERS]))[ORDERS].offset == 2

    StoryCluster({"offsets.topic.num.partitions": "1"}).run(story)
