"""The event loop does not wait for a slow disk, which costs no record and no lease. A hung one costs leaderships."""

import asyncio
from contextlib import suppress
from dataclasses import replace

import pytest

from cluster.metadata.commands import AllocateProducerIds
from cluster.seams import NotLeader, UnknownOutcome
from cluster.wire.messages.topics import CreateTopicsRequest, DeleteTopicsRequest
from tests.known_faults import KNOWN_FAULT, known_fault
from tests.sim.run import RECOVERY_S, START_S, recover, run_story
from tests.sim.scenario import NODES, StoredPlan, draw_with_stored_topics
from tests.sim.simulator.clients import creatable
from tests.sim.simulator.wire import Weather
from tests.sim.simulator.world import World
from tests.sim.storage.stored_topics import StoredTopics
from tests.sim.tiering.tiered_cluster import TieredCluster
from tests.sim.workload import Workload


def calm_world(seed, **changes):
    stored = (StoredPlan(name="compacted", is_compacted=True), StoredPlan(name="trimmed", has_retention=True))
    drawn = replace(draw_with_stored_topics(seed, stored), **changes)
    topics = tuple(replace(topic, group_commit=False, segment_bytes=1500) for topic in drawn.topics)
    properties = drawn.properties | {"leader.imbalance.check.interval.seconds": "300"}
    return World(replace(drawn, weather=Weather(), faults=(), chores_s=None, topics=topics, properties=properties))


async def under_load(world):
    """Start the cluster and its clients, also those of a compacted and a trimmed topic."""
    workload = Workload(world)
    more = StoredTopics(world, workload)
    world.start()
    assert await workload.create_topics(START_S)
    workload.start()
    more.start_clients()
    await asyncio.sleep(8)
    return workload, more


def leaders(image):
    return {(topic.name, number): (state.leader, state.leader_epoch) for topic, number, state in image.partitions()}


@pytest.mark.parametrize("seed", range(1, 4))
def test_brokers_whose_disks_take_seconds_for_every_call_stay_in_service_and_lose_nothing(seed):
    world = calm_world(seed)
    media = [medium for machine in world.machines.values() for medium in machine.media.values()]

    async def story():
        workload, more = await under_load(world)
        before, acknowledged = world.observer.image, workload.history.acknowledged
        for medium in media:
            medium.health.delay_s = 3.0
            medium.blocking_calls.clear()
        for _ in range(10):
            for medium in media:
                medium.evict()
            await asyncio.sleep(4)
        assert world.observer.image.brokers == before.brokers
        assert leaders(world.observer.image) == leaders(before)
        assert workload.history.acknowledged > acknowledged
        assert [medium.blocking_calls for medium in media] == [{}] * len(media)
        for medium in media:
            medium.health.delay_s = 0.0
        await asyncio.sleep(5)
        more.calm()
        await more.finish(RECOVERY_S)
        await recover(world, workload)

    run_story(world, story())


def run_on_slow_disks(world, story):
    """Run `story(workload, more)` while the brokers' disks are slow. No loop may wait for a sync or for a job."""
    media = [machine.media["broker"] for machine in world.machines.values()]

    async def whole_story():
        workload = Workload(world)
        more = StoredTopics(world, workload)
        world.start()
        assert await workload.create_topics(START_S)
        workload.start()
        await asyncio.sleep(8)
        for medium in media:
            medium.health.delay_s = 1.0
            medium.blocking_calls.clear()
        await story(workload, more)
        # A truncation renames and unlinks files on the loop.
        assert {call for medium in media for call in medium.blocking_calls} <= {"rename", "unlink"}
        for medium in media:
            medium.health.delay_s = 0.0
        await asyncio.sleep(5)
        more.calm()
        await recover(world, workload)

    run_story(world, whole_story())


def logs_of(world, node):
    return world.machines[node].running["broker"].server._logs.logs


def test_the_first_compaction_of_a_log_waits_for_a_slow_disk_beside_the_loop():
    world = calm_world(1)

    async def story(_workload, more):
        more.start_clients()

        def is_compacted(node):
            return any(name.topic == "compacted" and log.clean_end_offset for name, log in logs_of(world, node).items())

        assert await world.wait_for(lambda: all(map(is_compacted, NODES)), 300)

    run_on_slow_disks(world, story)


def test_a_topic_that_is_created_again_waits_for_a_slow_disk_beside_the_loop():
    world = calm_world(1)
    plan = replace(world.scenario.topics[0], name="again", replication_factor=3)

    async def story(workload, _more):
        client, process = workload.client()

        async def delete():
            await (await client.any_connection()).call(
                DeleteTopicsRequest(topic_names=("again",), timeout_ms=2000), version_max=5
            )

        def is_open(node):
            topic = world.observer.image.topic("again")
            return sum(log.topic_id == topic.topic_id for log in logs_of(world, node).values()) == plan.partitions

        for _ in range(2):
            await world.act(delete(), "delete", process)
            create = client.ask_anybody(CreateTopicsRequest(topics=(creatable(plan),), timeout_ms=2000))
            await world.act(create, "create", process)
            assert await world.wait_for(lambda: all(map(is_open, NODES)), 60)
            await asyncio.sleep(30)

    run_on_slow_disks(world, story)


@pytest.mark.parametrize("seed", range(1, 4))
def test_a_follower_that_truncates_waits_for_a_slow_disk_beside_the_loop(seed):
    world = calm_world(seed)
    world.scenario.properties["log.flush.offset.checkpoint.interval.ms"] = "1000"

    async def story(_workload, _more):
        node = next(iter(leaders(world.observer.image).values()))[0]
        links = [(world.machines[node].name, world.machines[other].name) for other in NODES if other != node]
        for link in links:
            world.network.cut(*link)
        await asyncio.sleep(40)
        for link in links:
            world.network.heal(*link)

        def is_in_sync():
            return all(node in state.isr for _, _, state in world.observer.image.partitions() if node in state.replicas)

        assert await world.wait_for(is_in_sync, 120)
        assert any(log.generation for log in logs_of(world, node).values())

    run_on_slow_disks(world, story)


@known_fault
def test_a_repair_waits_for_the_disk_beside_the_loop():
    async def story(lab):
        await lab.create(remote_storage_enable=False)
        await lab.write(range(30))
        await asyncio.sleep(8)
        node = lab.state().replicas[-1]
        medium, path = lab.world.machines[node].media["broker"], lab.replica(node).log.segments.first.path(".log")
        medium.evict()
        medium.blocking_calls.clear()
        await asyncio.sleep(5)
        assert not medium.blocking_calls
        medium.find(path).rot[100] = 1
        await lab.until(lambda: not medium.find(path).rot)
        await asyncio.sleep(3)
        assert not medium.blocking_calls, KNOWN_FAULT

    properties = {"blumfeld.log.scrub.backoff.ms": "1000", "log.flush.offset.checkpoint.interval.ms": "1000"}
    TieredCluster(properties).run(story)


def test_after_a_crash_a_job_syncs_the_empty_segments():
    world = calm_world(1)

    async def story():
        workload = Workload(world)
        world.start()
        assert await workload.create_topics(START_S)
        await asyncio.sleep(2)
        for machine in world.machines.values():
            world.kill(machine, "broker")
        await asyncio.sleep(20)
        media = [machine.media["broker"] for machine in world.machines.values()]
        for medium in media:
            medium.blocking_calls.clear()
        workload.start()
        await asyncio.sleep(5)
        assert workload.history.acknowledged
        assert [medium.blocking_calls for medium in media] == [{}] * len(media)
        await recover(world, workload)

    run_story(world, story())


def active_controllers(world):
    servers = {node: machine.running["controller"].server for node, machine in world.machines.items()}
    return [node for node, server in servers.items() if server.is_active]


def keep_changing_metadata(world):
    """Make the active controller sync its journal again and again."""
    quorum = world.machines[active_controllers(world)[0]].running["controller"]

    async def commit():
        with suppress(NotLeader):
            while True:
                with suppress(UnknownOutcome):
                    await quorum.server._quorum.barrier(1000)
                await asyncio.sleep(0.1)

    return quorum.server._quorum, world.loop.spawn(quorum.process, commit(), "commits")


@pytest.mark.parametrize("seed", range(1, 4))
def test_controllers_whose_disks_take_seconds_keep_their_roles_and_fence_no_broker(seed):
    world = calm_world(seed, snapshot_entries=10)
    media = [machine.media["controller"] for machine in world.machines.values()]

    async def story():
        workload, more = await under_load(world)
        quorum, commits = keep_changing_metadata(world)
        before, term, index = world.observer.image, quorum.term, quorum.applied_index
        for medium in media:
            medium.blocking_calls.clear()
        for _ in range(15):
            for medium in media:
                medium.health.delay_s = world.random.uniform(1, 3)
            await asyncio.sleep(4)
        broker = world.machines[1].running["broker"]
        command = AllocateProducerIds(broker_id=1, broker_epoch=before.brokers[1].broker_epoch)
        await world.loop.spawn(broker.process, broker.server._link.submit(command, 30_000), "command")
        assert quorum.applied_index > index + 10, "commands commit, and a snapshot is due"
        assert (quorum.term, active_controllers(world)) == (term, [quorum.node_id])
        assert world.observer.image.brokers == before.brokers
        assert [medium.blocking_calls for medium in media] == [{}] * len(media)
        commits.cancel()
        for medium in media:
            medium.health.delay_s = 0.0
        more.calm()
        await more.finish(RECOVERY_S)
        await recover(world, workload)

    run_story(world, story())


def test_a_controller_whose_disk_hangs_gives_way_and_no_broker_is_fenced():
    world = calm_world(1)

    async def story():
        workload, more = await under_load(world)
        quorum, _ = keep_changing_metadata(world)
        before, medium = world.observer.image, world.machines[quorum.node_id].media["controller"]
        medium.health.delay_s = 40.0
        assert await world.wait_for(lambda: active_controllers(world) not in ([], [quorum.node_id]), 15)
        await asyncio.sleep(5)
        assert len(active_controllers(world)) == 1
        assert world.observer.image.brokers == before.brokers
        # Brokers that followed the metadata through the hung controller learn of a failover, too.
        victim = quorum.node_id % 3 + 1
        world.machines[victim].held_down.add("broker")
        world.kill(world.machines[victim], "broker")
        others = [machine.running["broker"].server for machine in world.machines.values() if machine.node != victim]
        assert await world.wait_for(lambda: all(server.image.brokers[victim].fenced for server in others), 5)
        world.machines[victim].held_down.clear()
        world.start_role(world.machines[victim], "broker")
        medium.health.delay_s = 0.0
        await asyncio.sleep(25)
        more.calm()
        await more.finish(RECOVERY_S)
        await recover(world, workload)

    run_story(world, story())


def test_a_broker_whose_disk_hangs_hands_over_its_leaderships_and_comes_back_with_the_disk():
    world = calm_world(1)

    async def story():
        workload, more = await under_load(world)
        node = next(iter(leaders(world.observer.image).values()))[0]
        machine = world.machines[node]
        machine.media["broker"].health.delay_s = 40.0
        machine.disk_trouble_until_s = world.loop.time() + 120

        def is_in_an_isr():
            return any(node in state.isr for _, _, state in world.observer.image.partitions())

        assert await world.wait_for(lambda: not is_in_an_isr(), 25)
        assert all(leader not in (node, -1) for leader, _ in leaders(world.observer.image).values())
        machine.media["broker"].health.delay_s = 0.0
        assert await world.wait_for(is_in_an_isr, 60)
        more.calm()
        await more.finish(RECOVERY_S)
        await recover(world, workload)

    run_story(world, story())
