"""A blocked link between brokers that are in service stops nothing that another leader could do."""

import asyncio

import pytest

from client.admin.admin import NewTopic
from client.admin.health import check_health
from client.producer.producer import Producer
from cluster.ids import Endpoint, TopicPartition
from tests.guarantees.rows import started
from tests.sim.differing_inputs import DAY_MS
from tests.sim.test_guarantees import Site

KEY = TopicPartition("t", 0)
PORT = 9094


def run(story):
    Site(
        seed=2, failing="brokers", settings={"blumfeld.node.port": str(PORT), "log.retention.check.interval.ms": "1000"}
    ).run(story)


def block(site, source, target):
    site.world.network.hide(f"node-{source}", Endpoint(f"node-{target}", PORT))


def state(site):
    return site.image.topic(KEY.topic).partitions[0]


async def create(site, **configs):
    """Return the leader and the followers."""
    await site.admin.create_topic(NewTopic(name=KEY.topic, partitions=1, replication_factor=3, configs=configs))
    return state(site).replicas


async def write(site):
    async with site.client(Producer) as producer:
        await producer.send_and_wait(KEY.topic, b"order")


@pytest.mark.parametrize("target", [1, 2, 3])
def test_transactions_go_on_although_one_broker_cannot_reach_another(target):
    async def story(site):
        application = await started(site)
        block(site, target % 3 + 1, target)
        await asyncio.sleep(5)
        await application.check()

    run(story)


def test_retention_goes_on_although_the_leader_reaches_no_other_broker():
    async def story(site):
        leader, *followers = await create(site, **{"retention.ms": "10000"})
        await write(site)
        for each in followers:
            block(site, leader, each)
        await asyncio.sleep(40)
        assert state(site).leader != leader
        assert (
            site.world.machines[state(site).leader]
            .running["broker"]
            .server._replicas.partition(*KEY)
            .log.log_start_offset
            == 1
        )

    run(story)


@pytest.mark.parametrize("way", ["stop", "kill"])
def test_a_hidden_leader_that_is_alone_in_sync_is_replaced_or_the_status_names_the_link(way):
    async def story(site):
        leader, *followers = await create(site)
        await write(site)
        await site.down(dict.fromkeys(followers, way))
        await site.until(lambda: state(site).isr == (leader,))
        for each in followers:
            block(site, each, leader)
        site.up(*followers)
        await asyncio.sleep(30)
        if way == "kill":
            assert f"cannot reach broker {leader}" in (await check_health(site.admin, 10_000)).advice()
            for each in followers:
                site.world.network.reveal(f"node-{each}", Endpoint(f"node-{leader}", PORT))
        await write(site)

    run(story)


def test_retention_goes_on_by_the_running_time_while_two_clocks_disagree():
    async def story(site):
        leader, follower, _ = await create(site, **{"retention.ms": "10000"})
        await write(site)
        await site.down({follower: "stop"})
        site.shift_clock(leader, -DAY_MS)
        log = site.world.machines[leader].running["broker"].server._replicas.partition(*KEY).log
        await site.until(lambda: log.log_start_offset == 1, 15)

    run(story)
