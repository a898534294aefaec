"""A group's progress does not apply to later records at the same offsets."""

import asyncio
import random

import pytest

from client.admin.admin import ConfigChange, ConfigResource, NewTopic, ResourceType
from client.admin.cluster import ElectionType
from client.offsets import OffsetAndMetadata
from client.producer.producer import Producer
from client.share.consumer import ShareConsumer
from cluster.ids import TopicPartition
from tests.sim.replication.site import T0, Site

KEPT = TopicPartition("kept", 0)


@pytest.mark.parametrize("way", ["stop", "kill"])
def test_a_topic_that_is_recreated_while_the_coordinator_is_down_inherits_no_offset(way):
    async def story(site):
        for name in ("t", "kept"):
            await site.admin.create_topic(NewTopic(name=name))
        await site.admin.alter_group_offsets("g", dict.fromkeys((T0, KEPT), OffsetAndMetadata(7)))
        coordinator = site.image.topic("__consumer_offsets").partitions[0].leader
        await site.down({coordinator: way})
        await site.admin.delete_topics(["t"])
        await site.admin.create_topic(NewTopic(name="t"))
        site.up(coordinator)
        assert set(await site.admin.list_group_offsets("g")) == {KEPT}

        await site.admin.alter_group_offsets("g", {T0: OffsetAndMetadata(1)})
        await site.down({coordinator: way})
        site.up(coordinator)
        assert set(await site.admin.list_group_offsets("g")) == {T0, KEPT}

    Site(2, "brokers", {"offsets.topic.num.partitions": "1", "offsets.topic.replication.factor": "1"}).run(story)


def test_a_coordinator_that_cannot_write_returns_no_offset_of_an_earlier_topic():
    async def story(site):
        await site.admin.create_topic(NewTopic(name="t"))
        await site.admin.alter_group_offsets("g", {T0: OffsetAndMetadata(7)})
        await site.down(dict.fromkeys(site.image.topic("__consumer_offsets").partitions[0].replicas[1:], "stop"))
        await site.admin.delete_topics(["t"])
        await site.admin.create_topic(NewTopic(name="t"))
        assert await site.admin.list_group_offsets("g") == await site.admin.list_group_offsets("g", [T0]) == {}

    Site(2, "brokers", {"offsets.topic.num.partitions": "1"}).run(story)


@pytest.mark.parametrize("seed", range(8))
def test_a_queue_delivers_each_record_once_across_clean_and_unclean_elections(seed):
    rng = random.Random(seed)

    async def story(site):
        def state():
            return site.image.topic("t").partitions[0]

        async def write_and_work(name, *, leaves_first=False):
            """With `leaves_first`, the group's start offset stays below finished records."""
            values, delivered = [f"{name} {n}".encode() for n in range(rng.randint(2, 9))], []
            async with site.client(Producer) as producer:
                for value in values:
                    await producer.send_and_wait("t", value)
            async with site.client(ShareConsumer, group_id="g") as worker:
                worker.subscribe("t")
                async with asyncio.timeout(20):
                    while len(delivered) < len(values):
                        for job in await worker.poll():
                            job.release() if leaves_first and not delivered else job.accept()
                            delivered.append(job.value)
            assert delivered == values

        await site.admin.create_topic(NewTopic(name="t", assignments=[(1, 2)], configs={"min.insync.replicas": "1"}))
        earliest = ConfigChange("share.auto.offset.reset", "earliest")
        no_retry = ConfigChange("blumfeld.share.retry.delay.ms", "60000")
        await site.admin.alter_configs(ConfigResource(ResourceType.GROUP, "g"), [earliest, no_retry])
        await write_and_work("replicated")
        await site.down({1: "stop"})
        await write_and_work("lost", leaves_first=bool(seed % 2))
        await site.down({2: "stop"})
        site.up(1)
        await site.until(lambda: site.image.brokers[1].active)
        await site.admin.elect_leaders(ElectionType.UNCLEAN, [T0])
        site.up(2)
        await site.until(lambda: len(state().isr) == 2)
        if rng.random() < 0.5:
            await write_and_work("after the loss")
        await site.down({1: "stop"})
        await write_and_work("after a clean election")

    few = {"offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1"}
    Site(2 * seed, "brokers", few).run(story)
