"""Small requests fill a broker's core with Python calls, so their number must not grow unnoticed."""

import asyncio
import sys
from collections import Counter

import pytest

from client.admin.admin import NewTopic
from client.consumer.consumer import Consumer
from client.producer.producer import Producer
from cluster.ids import TopicPartition
from cluster.wire.layouts import HAS_C_MESSAGES
from tests.sim.simulator.loop import PROCESS
from tests.sim.tiering.tiered_cluster import TieredCluster

REQUESTS = 200


async def count_calls(work):
    """Return the calls of the product's functions in one second, by process and function."""
    calls = Counter()

    def on_event(frame, event, _):
        if event == "call" and frame.f_globals.get("__name__", "cluster.").startswith(("broker.", "cluster.")):
            calls[getattr(PROCESS.get(), "name", ""), frame.f_code.co_qualname] += 1

    sys.setprofile(on_event)
    try:
        await asyncio.gather(asyncio.sleep(1), *work)
    finally:
        sys.setprofile(None)
    return calls


@pytest.mark.skipif(not HAS_C_MESSAGES, reason="the limits are those of the default build")
@pytest.mark.parametrize(
    ("flush_messages", "clients", "leader_max", "follower_max"),
    [(10**9, 1, 180, 38), (10**9, 20, 118, 14), (1, 1, 220, 80), (1, 20, 128, 23)],
)
def test_the_calls_for_a_produce_request(flush_messages, clients, leader_max, follower_max):
    async def story(cluster):
        await cluster.create(remote_storage_enable="false", segment_bytes=2**30, flush_messages=flush_messages)
        producers = [cluster.client(Producer, linger_ms=0) for _ in range(clients)]

        async def write(producer, count):
            for number in range(count):
                await cluster.write([number], producer=producer, batch=1)

        await asyncio.gather(*(write(each, 2) for each in producers))
        idle = await count_calls([])
        calls = await count_calls([write(each, REQUESTS // clients) for each in producers]) - idle
        leader = cluster.state().leader
        assert calls[f"broker-{leader}", "ProduceApi.produce"] == REQUESTS
        for node in cluster.state().replicas:
            own = Counter({name: n / REQUESTS for (process, name), n in calls.items() if process == f"broker-{node}"})
            assert own.total() <= (leader_max if node == leader else follower_max), own.most_common(30)

    TieredCluster().run(story)


@pytest.mark.skipif(not HAS_C_MESSAGES, reason="the limit is that of the default build")
def test_the_calls_for_a_fetch_that_waits_for_one_record():
    readers, records = 20, 20

    async def story(cluster):
        await cluster.admin.create_topic(NewTopic(name="t", assignments=[(1,)] * 20))
        producer = cluster.client(Producer, linger_ms=0)
        consumers = [cluster.client(Consumer) for _ in range(readers)]

        async def relay(consumers, count):
            for number in range(count):
                polls = asyncio.gather(*(each.poll(5000) for each in consumers))
                await asyncio.sleep(0.02)
                await cluster.write([number], producer=producer, batch=1)
                assert all(len(each) == 1 for each in await polls)

        await relay([], 1)
        writes = await count_calls([relay([], records)])
        for consumer in consumers:
            consumer.assign([TopicPartition("t", number) for number in range(20)])
        await asyncio.gather(*(each.poll(2000) for each in consumers))
        await relay(consumers, 2)
        calls = await count_calls([relay(consumers, records)]) - writes
        own = Counter({name: n / readers / records for (process, name), n in calls.items() if process == "broker-1"})
        assert own["LogReader._verify"] <= 1 / readers
        assert own.total() <= 110, own.most_common(30)

    TieredCluster({"log.retention.check.interval.ms": "300000"}).run(story)


def test_idle_partitions_add_little_to_the_calls_for_a_consumer():
    async def story(cluster):
        await cluster.admin.create_topic(NewTopic(name="t", assignments=[(1,)] * 200))
        producer = cluster.client(Producer, linger_ms=0)

        async def relay(consumer, count):
            for number in range(count):
                await cluster.write([number], producer=producer, batch=1)
                assert len(await consumer.poll(5000)) == 1

        totals = []
        for count in (1, 200):
            consumer = cluster.client(Consumer)
            consumer.assign([TopicPartition("t", number) for number in range(count)])
            await consumer.poll(2000)
            calls = await count_calls([relay(consumer, 50)])
            totals.append(sum(n for (process, _), n in calls.items() if process == "broker-1"))
            await consumer.close()
        assert totals[1] <= 1.5 * totals[0]

    TieredCluster({"log.retention.check.interval.ms": "300000"}).run(story)
