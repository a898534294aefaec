"""While all brokers run, full disks leave no partition without a leader, and so records can be deleted."""

import asyncio
import errno
import math

import pytest

from client.admin.admin import HIGH_WATERMARK, NewTopic
from client.admin.cluster import ElectionType
from client.producer.producer import Producer
from cluster.ids import TopicPartition
from tests.guarantees.rows import NODES, started
from tests.sim.test_guarantees import Site

KEY = TopicPartition("t", 0)
RECORDS = 5


def state(site):
    return site.image.topic(KEY.topic).partitions[0]


async def fill_disks(site, **topic):
    """Fill one disk after another, so that broker 1 is out of sync, broker 2 is in the ELR, and broker 3 leads."""
    await site.admin.create_topic(NewTopic(name=KEY.topic, partitions=1, replication_factor=3, **topic))
    async with site.client(Producer) as producer:
        for _ in range(RECORDS):
            await producer.send(KEY.topic, b"order")
    for node, machine in site.world.machines.items():
        medium, machine.disk_trouble_until_s = machine.media["broker"], math.inf
        medium.health.capacity = medium.used_bytes()
        machine.running["broker"].server._on_storage_error(OSError(errno.ENOSPC, "full"))
        await site.until(lambda node=node: site.image.brokers[node].in_controlled_shutdown)
    assert (state(site).isr, state(site).elr) == ((3,), (2,))


async def interrupt(site, nodes, way):
    if way == "cut":
        links = site.cut_off(*nodes)
        await asyncio.sleep(6)
        for link in links:
            site.world.network.heal(*link)
    else:
        await site.down(dict.fromkeys(nodes, way))
        for node in nodes:
            await asyncio.sleep(3)
            site.up(node)


@pytest.mark.parametrize("nodes", [(1,), (2,), (3,), (2, 3), (3, 1), (3, 2, 1)], ids=str)
@pytest.mark.parametrize("way", ["stop", "kill", "cut"])
def test_records_can_be_deleted_after_an_outage(way, nodes):
    async def story(site):
        await fill_disks(site)
        await interrupt(site, nodes, way)
        await asyncio.sleep(5)
        await site.until(
            lambda: state(site).leader >= 0 and not any(each.fenced for each in site.image.brokers.values())
        )
        assert await site.admin.delete_records({KEY: HIGH_WATERMARK}) == {KEY: RECORDS}
        for machine in site.world.machines.values():
            machine.media["broker"].health.capacity = None
        await site.until(lambda: len(state(site).isr) == 3)

    Site(seed=2).run(story)


def test_only_the_operator_starts_an_unclean_election_among_brokers_that_are_all_shutting_down():
    async def story(site):
        await fill_disks(site, configs={"unclean.leader.election.enable": "true"})
        await site.down({3: "stop"})
        await asyncio.sleep(5)
        assert state(site).leader == -1
        assert await site.admin.elect_leaders(ElectionType.UNCLEAN, [KEY]) == {KEY: None}
        await site.until(lambda: state(site).leader == 2)
        assert await site.admin.delete_records({KEY: HIGH_WATERMARK}) == {KEY: RECORDS}

    Site(seed=2).run(story)


@pytest.mark.parametrize("hung", NODES)
def test_writes_resume_after_a_crash_of_two_brokers_while_the_disk_of_the_third_hangs(hung):
    async def story(site):
        application = await started(site)
        site.world.machines[hung].media["broker"].health.delay_s = 3600
        await site.until(lambda: site.image.brokers[hung].in_controlled_shutdown, 200)
        await interrupt(site, [node for node in NODES if node != hung], "kill")
        await application.check()

    Site(seed=2, failing="brokers").run(story)
