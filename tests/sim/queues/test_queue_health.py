"""A queue's worker is unhealthy while the broker holds jobs back, and healthy while it is only idle."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from client import BadRecord, NewTopic, Producer, ShareConsumer
from client.admin.admin import ConfigChange, ConfigResource, ResourceType
from cluster.metadata.topic_names import CONSUMER_OFFSETS, SHARE_GROUP_STATE
from tests.sim.simulator.story_cluster import StoryCluster

PROPERTIES = {"offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1"}
ONE_REPLICA = dict.fromkeys(
    (
        "min.insync.replicas",
        "offsets.topic.replication.factor",
        "share.coordinator.state.topic.replication.factor",
        "share.coordinator.state.topic.min.isr",
    ),
    "1",
)
STALL_MS = 5000


async def place_on_brokers(lab, *, jobs, share_coordinator):
    for name, broker in (("jobs", jobs), (CONSUMER_OFFSETS, 1), (SHARE_GROUP_STATE, share_coordinator)):
        await lab.admin.create_topic(NewTopic(name=name, assignments=[(broker,)]))


def kill_broker(lab, node):
    """Return the function that restarts it."""

    def restart():
        machine.held_down.clear()
        lab.world.start_role(machine, "broker")

    machine = lab.world.machines[node]
    machine.held_down.add("broker")
    lab.world.kill(machine, "broker")
    return restart


@asynccontextmanager
async def working(lab, handled, outage=()):
    async def handle(job):
        if job.value == b"bad":
            raise BadRecord("bad")
        if job.value == b"slow":
            await asyncio.sleep(2)
        if outage:
            raise outage[0]
        handled.append(job.value)

    async with lab.client(ShareConsumer, group_id="g") as worker:
        worker.subscribe("jobs")
        task = asyncio.create_task(worker.run(handle, stall_ms=STALL_MS, concurrency=8, handle_signals=False))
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


@pytest.mark.parametrize("limit", ["2", "3"])
def test_an_outage_gives_up_only_ten_jobs_with_a_low_delivery_limit(limit):
    async def story(lab):
        await lab.admin.create_topic(NewTopic(name="jobs", partitions=1))
        async with lab.client(Producer) as producer:
            for _ in range(20):
                await producer.send("jobs", b"good")
        async with working(lab, handled := [], outage := [OSError]) as worker:
            await asyncio.sleep(25)
            assert "raise BadRecord" in str(worker.trouble)
            outage.clear()
            await asyncio.sleep(15)
            assert (len(handled), worker.health().dead_records) == (10, 10)

    StoryCluster(PROPERTIES | {"group.share.delivery.count.limit": limit}).run(story)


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
        await place_on_brokers(lab, jobs=1, share_coordinator=2)
        if not is_new_group:
            async with working(lab, []):
                await asyncio.sleep(10)
        restart = kill_broker(lab, 2)
        async with lab.client(Producer) as producer:
            await producer.send("jobs", b"job")
        async with working(lab, handled := []) as worker:
            await asyncio.sleep(20)
            assert handled == []
            assert "share coordinator" in str(worker.trouble)
            restart()
            await asyncio.sleep(30)
            assert (handled, worker.trouble) == ([b"job"], None)

    StoryCluster(PROPERTIES | ONE_REPLICA).run(story)


def test_a_new_partition_that_cannot_be_initialized_is_trouble():
    async def story(lab):
        await place_on_brokers(lab, jobs=1, share_coordinator=2)
        await lab.admin.create_topic(NewTopic(name="more", assignments=[(1,)]))
        async with working(lab, handled := []) as worker, lab.client(Producer) as producer:
            await asyncio.sleep(10)
            restart = kill_broker(lab, 2)
            worker.subscribe(["jobs", "more"])
            await producer.send("more", b"job")
            await asyncio.sleep(20)
            assert handled == []
            assert "share coordinator" in str(worker.trouble)
            restart()
            await asyncio.sleep(30)
            assert (handled, worker.trouble) == ([b"job"], None)

    StoryCluster(PROPERTIES | ONE_REPLICA).run(story)


def test_a_worker_whose_acknowledgements_cannot_be_stored_has_trouble():
    async def story(lab):
        await place_on_brokers(lab, jobs=1, share_coordinator=2)
        async with lab.client(Producer) as producer:
            for _ in range(1000):
                await producer.send("jobs", b"slow")
        async with working(lab, []) as worker:
            await asyncio.sleep(5)
            kill_broker(lab, 2)
            await asyncio.sleep(15)
            for _ in range(20):
                await asyncio.sleep(1)
                assert "share coordinator" in str(worker.trouble)

    StoryCluster(PROPERTIES | ONE_REPLICA).run(story)


def test_jobs_that_a_disk_does_not_return_are_trouble():
    async def story(lab):
        await place_on_brokers(lab, jobs=2, share_coordinator=1)
        async with lab.client(Producer) as producer:
            await producer.send("jobs", b"job")
        machine = lab.world.machines[2]
        kill_broker(lab, 2)()
        await asyncio.sleep(60)
        for medium in machine.media.values():
            medium.evict()
            medium.health.hangs = True
        async with working(lab, handled := []) as worker:
            await asyncio.sleep(15)
            assert handled == []
            assert "has not read" in str(worker.trouble)
            for medium in machine.media.values():
                medium.health.hangs = False
            await asyncio.sleep(20)
            assert (handled, worker.trouble) == ([b"job"], None)

    StoryCluster(PROPERTIES | ONE_REPLICA).run(story)


def test_a_worker_whose_attempts_all_time_out_has_trouble_until_a_job_succeeds():
    async def story(lab):
        await lab.admin.create_topic(NewTopic(name="jobs", partitions=1))
        async with lab.client(Producer) as producer:
            for _ in range(200):
                await producer.send("jobs", b"slow")
        outage = [TimeoutError("the database")]
        async with working(lab, [], outage) as worker:
            await asyncio.sleep(8)
            for _ in range(40):
                await asyncio.sleep(1)
                assert "TimeoutError: the database" in str(worker.trouble)
            assert worker.health().dead_records
            outage.clear()
            await asyncio.sleep(5)
            assert worker.trouble is None

    StoryCluster(PROPERTIES).run(story)


def test_a_worker_leaves_a_leader_that_is_cut_off_from_the_cluster():
    async def story(lab):
        await lab.admin.create_topic(NewTopic(name="jobs", assignments=[(2, 1, 3)]))
        async with working(lab, handled := []) as worker:
            await asyncio.sleep(10)
            names = {node: machine.name for node, machine in lab.world.machines.items()}
            for other in (1, 3):
                lab.world.network.cut(names[2], names[other])
                lab.world.network.cut(names[other], names[2])
            await asyncio.sleep(20)
            async with lab.client(Producer) as producer:
                await producer.send("jobs", b"job")
            await asyncio.sleep(20)
            assert (handled, worker.trouble) == ([b"job"], None)

    StoryCluster(PROPERTIES).run(story)
