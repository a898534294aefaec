"""While all brokers run, full disks leave no partition without a leader, and compaction frees them."""

import asyncio
import errno
import math
from unittest.mock import Mock

import pytest

from client.admin.admin import HIGH_WATERMARK, NewTopic
from client.admin.cluster import ElectionType
from client.producer.producer import Producer
from tests.guarantees.rows import NODES, started
from tests.sim.replication.site import Site
from tests.sim.storage.small_disks import KEY, latest_values, small_disks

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
        machine.running["broker"].server._replicas.on_storage_error(OSError(errno.ENOSPC, "full"))
        await site.until(lambda node=node: not site.image.brokers[node].active)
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


def test_only_the_operator_starts_an_unclean_election_among_brokers_whose_disks_are_full():
    async def story(site):
        await fill_disks(site, configs={"unclean.leader.election.enable": "true"})
        await site.down({2: "stop"})
        await site.down({3: "stop"})
        await asyncio.sleep(10)
        assert state(site).leader == -1
        assert await site.admin.elect_leaders(ElectionType.UNCLEAN, [KEY]) == {KEY: None}
        await site.until(lambda: state(site).leader == 1)
        assert await site.admin.delete_records({KEY: HIGH_WATERMARK}) == {KEY: RECORDS}

    Site(seed=2, failing="brokers").run(story)


def test_an_eligible_replica_leads_although_its_disk_is_full():
    async def story(site):
        await fill_disks(site)
        await site.down({3: "stop"})
        await site.until(lambda: state(site).leader == 2)
        assert await site.admin.delete_records({KEY: HIGH_WATERMARK}) == {KEY: RECORDS}

    Site(seed=2).run(story)


def test_writes_that_failed_while_the_disk_was_full_do_not_make_it_count_as_full_again():
    async def story(site):
        application = await started(site)
        machine = site.world.machines[1]
        machine.media["broker"].health.full, machine.disk_trouble_until_s = True, math.inf
        await site.until(lambda: site.image.brokers[1].is_disk_full)
        await asyncio.sleep(10)
        machine.media["broker"].health.full = False
        await site.until(lambda: not site.image.brokers[1].is_disk_full)
        machine.running["broker"].server._replicas.storage.on_full.append(on_full := Mock())
        await asyncio.sleep(10)
        on_full.assert_not_called()
        await application.check()

    often = {"replica.high.watermark.checkpoint.interval.ms": "200", "log.flush.offset.checkpoint.interval.ms": "200"}
    Site(seed=2, settings=often).run(story)


def incarnations(site):
    return {each.incarnation_id for each in site.image.brokers.values()}


def test_brokers_resume_without_a_restart():
    async def story(site):
        await fill_disks(site)
        before = incarnations(site)
        for machine in site.world.machines.values():
            machine.media["broker"].health.capacity = None
        await site.until(lambda: len(state(site).isr) == 3)
        async with site.client(Producer) as producer:
            assert (await (await producer.send(KEY.topic, b"order"))).offset == RECORDS
        assert len(before & incarnations(site)) == 3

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


def test_a_leader_that_can_open_no_file_is_replaced():
    async def story(site):
        await site.admin.create_topic(NewTopic(name=KEY.topic, assignments=[[1, 2, 3]]))
        replicas = site.world.machines[1].running["broker"].server._replicas
        assert state(site).leader == 1
        for _ in range(60):
            replicas.on_storage_error(OSError(errno.EMFILE, "Too many open files"))
            await asyncio.sleep(1)
        assert state(site).leader != 1

    Site(seed=2).run(story)


def test_a_leader_with_free_space_again_does_not_wait_for_a_stopped_replica():
    async def story(site):
        await fill_disks(site)
        await site.down({2: "stop"})
        for machine in site.world.machines.values():
            machine.media["broker"].health.capacity = None
        await site.until(lambda: set(state(site).isr) == {1, 3})

    Site(seed=2, failing="brokers").run(story)


async def overwrite(site, rounds, keys, *, first_key=0, topic=KEY.topic):
    """Write 10 KB for each key in each round, and return the last values."""
    latest = {}
    async with site.client(Producer, delivery_timeout_ms=120_000) as producer:
        for number in range(rounds):
            latest = {b"%d" % key: b"%010000d" % number for key in range(first_key, first_key + keys)}
            deliveries = [await producer.send(topic, value, key=key) for key, value in latest.items()]
            await producer.flush()
            for each in deliveries:
                await each
    return latest


async def create_compacted(site, name=KEY.topic):
    configs = {"cleanup.policy": "compact"}
    await site.admin.create_topic(NewTopic(name=name, partitions=1, replication_factor=3, configs=configs))


def test_disks_that_a_compacted_topic_fills_free_themselves():
    async def story(site):
        await create_compacted(site)
        before = incarnations(site)
        latest = await overwrite(site, 150, 30)
        assert any(each.text.endswith("has a full disk") for each in await site.admin.describe_history(limit=1000))
        assert incarnations(site) == before
        assert await latest_values(site) == latest

    small_disks(16 * 2**20).run(story)


def test_a_segment_whose_live_records_do_not_fit_holds_up_no_other_compaction():
    async def story(site):
        await create_compacted(site)
        distinct = await overwrite(site, 1, 900)
        await asyncio.sleep(20)
        latest = await overwrite(site, 100, 10, first_key=900)
        assert await latest_values(site) == distinct | latest

    small_disks(16 * 2**20).run(story)


def test_a_full_disk_is_compacted_although_its_live_records_need_most_of_the_reserve():
    async def story(site):
        await create_compacted(site)
        latest = await overwrite(site, 14, 250)
        assert any(each.text.endswith("has a full disk") for each in await site.admin.describe_history(limit=1000))
        assert await latest_values(site) == latest

    small_disks(32 * 2**20).run(story)
