"""A blocked link between brokers that are in service stops nothing that another leader could do."""

import asyncio
from contextlib import suppress

import pytest

from broker.replication.leadership import Leadership
from client.admin.admin import NewTopic
from client.admin.health import check_health
from client.producer.producer import Producer
from cluster.errors import KafkaError
from cluster.ids import Endpoint, TopicPartition
from tests.guarantees.rows import started
from tests.sim.replication.site import Site
from tests.sim.settings.differing_inputs import DAY_MS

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
        server = site.world.machines[state(site).leader].running["broker"].server
        assert server._replicas.partition(*KEY).log.log_start_offset == 1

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


async def write_large(site, **settings):
    async with site.client(Producer, **settings) as producer:
        await producer.send_and_wait(KEY.topic, bytes(5000))


def leaders(site):
    return {each.leader for _, _, each in site.image.partitions()}


@pytest.mark.parametrize("lag_ms", [2000, 30_000])
@pytest.mark.parametrize("replicas", [[1, 2, 3], [2, 3, 1], [3, 1]], ids=str)
def test_a_leader_whose_records_reach_no_follower_is_replaced_and_does_not_return_soon(replicas, lag_ms):
    async def story(site):
        configs = {"min.insync.replicas": "2"}
        await site.admin.create_topic(NewTopic(name=KEY.topic, assignments=[replicas], configs=configs))
        site.world.network.size_limits[f"node-{replicas[0]}"] = 4000
        await write_large(site)
        for _ in range(35):
            assert replicas[0] not in leaders(site)
            await asyncio.sleep(2)

    settings = {"replica.lag.time.max.ms": str(lag_ms), "leader.imbalance.check.interval.seconds": "5"}
    Site(seed=2, failing="brokers", settings=settings).run(story)


def test_a_broker_whose_link_has_dropped_records_replaces_a_leader_behind_a_blocked_link():
    async def story(site):
        await site.admin.create_topic(NewTopic(name=KEY.topic, assignments=[[1, 2, 3]]))
        site.world.network.size_limits["node-1"] = 4000
        await write_large(site)
        site.world.network.size_limits.clear()
        await site.until(lambda: len(state(site).isr) == 3)
        leader = state(site).leader
        assert leader != 1
        for node in (5 - leader, 1):
            await site.down({node: "stop"})
        await site.until(lambda: state(site).isr == (leader,))
        block(site, 1, leader)
        site.up(1)
        assert await site.world.wait_for(lambda: state(site).leader == 1, 60)

    run(story)


def active_controller(site):
    return next(node for node, each in site.world.machines.items() if each.running["controller"].server.is_active)


def applied_offset(site, node):
    return site.world.machines[node].running["broker"].server._replicas.image.offset


def test_brokers_get_metadata_that_is_too_large_for_the_link_of_the_active_controller():
    """The command is small, so the quorum keeps its leader."""

    async def story(site):
        site.world.network.size_limits[f"node-{active_controller(site)}"] = 1400
        await site.admin.create_topic(NewTopic(name=KEY.topic, partitions=60, replication_factor=3))
        await site.until(lambda: all(applied_offset(site, each) == site.image.offset for each in (1, 2, 3)), 10)

    run(story)


def test_a_broker_that_gets_no_metadata_leaves_the_service_until_it_does():
    async def story(site):
        deaf, *others = sorted((1, 2, 3), key=active_controller(site).__eq__)
        await site.admin.create_topic(NewTopic(name="old", assignments=[[deaf, *others]]))
        site.world.network.arrival_limits[f"node-{deaf}"] = 1400
        async with site.client(Producer, acks=1, enable_idempotence=False) as producer:
            await producer.send_and_wait("old", b"before")
            await site.admin.create_topic(NewTopic(name=KEY.topic, assignments=[[deaf, *others]] * 200))
            await site.until(lambda: deaf not in leaders(site), 20)
            await asyncio.sleep(5)
            await producer.send_and_wait("old", b"after")
        replicas = site.world.machines[others[0]].running["broker"].server._replicas
        assert replicas.partition("old", 0).log.log_end_offset == 2
        await write(site)
        site.world.network.arrival_limits.clear()
        await site.until(lambda: deaf in state(site).isr)

    run(story)


def test_leaders_do_not_keep_changing_while_no_broker_can_replicate():
    async def story(site):
        await create(site)
        site.world.network.size_limits |= {f"node-{each}": 4000 for each in (1, 2, 3)}
        for _ in range(30):
            with suppress(KafkaError):
                await write_large(site, acks=1, enable_idempotence=False)
            await asyncio.sleep(5)
        assert state(site).leader_epoch <= 2

    run(story)


def test_a_leader_with_two_slow_followers_stays(monkeypatch):
    """Each follower acknowledges one record in eight seconds, and gets eight in that time."""

    async def story(site):
        leader, *_ = await create(site)
        acknowledge, loop = Leadership.on_follower_end_offset, site.world.loop
        began_s = loop.time()

        def slowly(self, broker_id, broker_epoch, end_offset, now_ms):
            acknowledge(self, broker_id, broker_epoch, min(end_offset, int(loop.time() - began_s) // 8), now_ms)

        monkeypatch.setattr(Leadership, "on_follower_end_offset", slowly)
        for _ in range(70):
            await write_large(site, acks=1, enable_idempotence=False)
            await asyncio.sleep(1)
        assert (state(site).leader, state(site).leader_epoch, state(site).isr) == (leader, 0, (leader,))

    run(story)


def test_an_automatic_move_behind_a_blocked_link_stays_cancelled():
    async def story(site):
        await site.admin.create_topic(NewTopic(name=KEY.topic, assignments=[[1, 2]]))
        block(site, 3, 1)
        await site.down({2: "stop"})
        await site.until(lambda: state(site).is_automatic_move)
        assert await site.admin.alter_partition_reassignments({KEY: None}) == {KEY: None}
        await asyncio.sleep(5)
        assert set(state(site).replicas) == {1, 2}

    settings = {
        "node.port": PORT,
        "balance.enable": "true",
        "balance.settle.ms": 1000,
        "balance.replace.after.ms": 1000,
    }
    Site(seed=2, failing="brokers", settings={f"blumfeld.{key}": str(it) for key, it in settings.items()}).run(story)
