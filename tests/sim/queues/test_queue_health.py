"""A queue's worker is unhealthy while the broker holds jobs back, and healthy while it is only idle."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from client import BadRecord, NewTopic, Producer, ShareConsumer
from client.admin.admin import ConfigChange, ConfigResource, ResourceType
from cluster.metadata.topic_names import CONSUMER_OFFSETS, SHARE_GROUP_STATE
from tests.sim.simulator.story_cluster import StoryCluster

PROPERTIES = {"offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1"}
STALL_MS = 5000


@asynccontextmanager
async def working(lab, handled):
    async def handle(job):
        if job.value == b"bad":
            raise BadRecord("bad")
        handled.append(job.value)

    async with lab.client(ShareConsumer, group_id="g") as worker:
        worker.subscribe("jobs")
        task = asyncio.create_task(worker.run(handle, stall_ms=STALL_MS, handle_signals=False))
        yield worker
        worker.stop()
        await task


def test_jobs_behind_an_open_transaction_are_trouble_and_short_transactions_are_not():
    async def story(lab):
        await lab.admin.create_topic(NewTopic(name="jobs", partitions=1))
        handled = []
        async with (
            working(lab, handled) as worker,
            lab.client(Producer, transactional_id="t") as transactional,
            lab.client(Producer) as producer,
        ):
            for _ in range(5):
                async with transactional.transaction():
                    await transactional.send_and_wait("jobs", b"job")
                    await asyncio.sleep(2)
                    assert worker.trouble is None
            async with transactional.transaction():
                await transactional.send_and_wait("jobs", b"job")
                await producer.send_and_wait("jobs", b"job")
                await asyncio.sleep(10)
                assert (len(handled), worker.health().is_live) == (5, True)
                assert "open transaction" in str(worker.trouble)
            await asyncio.sleep(10)
            assert (len(handled), worker.trouble) == (7, None)

    StoryCluster(PROPERTIES).run(story)


def test_jobs_behind_unwritten_dead_letters_are_trouble():
    async def story(lab):
        await lab.admin.create_topics([NewTopic(name=name, partitions=1) for name in ("jobs", "dlq.g")])
        async with lab.client(Producer) as producer:
            for value in [b"bad"] * 100 + [b"good"]:
                await producer.send("jobs", value)
        async with working(lab, handled := []) as worker:
            await asyncio.sleep(15)
            assert handled == []
            assert "group.share.partition.max.record.locks" in str(worker.trouble)
            change = ConfigChange("errors.deadletterqueue.group.enable", "true")
            await lab.admin.alter_configs(ConfigResource(ResourceType.TOPIC, "dlq.g"), [change])
            await asyncio.sleep(10)
            assert (handled, worker.trouble) == ([b"good"], None)

    StoryCluster(PROPERTIES | {"group.share.partition.max.record.locks": "100"}).run(story)


@pytest.mark.parametrize("is_new_group", [True, False])
def test_a_worker_without_a_share_coordinator_has_trouble(is_new_group):
    async def story(lab):
        for name, broker in (("jobs", 1), (CONSUMER_OFFSETS, 1), (SHARE_GROUP_STATE, 2)):
            await lab.admin.create_topic(NewTopic(name=name, assignments=[(broker,)]))
        if not is_new_group:
            async with working(lab, []):
                await asyncio.sleep(10)
        machine = lab.world.machines[2]
        machine.held_down.add("broker")
        lab.world.kill(machine, "broker")
        async with lab.client(Producer) as producer:
            await producer.send("jobs", b"job")
        async with working(lab, handled := []) as worker:
            await asyncio.sleep(20)
            assert handled == []
            assert "share coordinator" in str(worker.trouble)
            machine.held_down.clear()
            lab.world.start_role(machine, "broker")
            await asyncio.sleep(30)
            assert (handled, worker.trouble) == ([b"job"], None)

    keys = "min.insync.replicas", "offsets.topic.replication.factor", "share.coordinator.state.topic.replication.factor"
    StoryCluster(PROPERTIES | dict.fromkeys((*keys, "share.coordinator.state.topic.min.isr"), "1")).run(story)
