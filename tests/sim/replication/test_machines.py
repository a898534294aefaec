"""Three hosts with three brokers each lose one host for good. Every partition keeps its records and takes writes."""

import asyncio
from dataclasses import replace

import pytest

from tests.sim.run import RECOVERY_S, START_S, run_story
from tests.sim.scenario import NODES, draw_without_share_group
from tests.sim.simulator.wire import Weather
from tests.sim.simulator.world import CLIENT_PORT, World, _config
from tests.sim.workload import Workload
from tools.verify.history import analyse

#: The host of each node. Each host has one controller.
HOSTS = {host + 3 * index: host for index in range(3) for host in NODES}


class SharedHosts(World):
    def __init__(self, scenario):
        super().__init__(scenario)
        for node, host in HOSTS.items():
            properties = {**scenario.properties, "blumfeld.machine": f"host-{host}"}
            if node not in NODES:
                properties |= {"process.roles": "broker", "listeners": f"PLAINTEXT://node-{node}:{CLIENT_PORT}"}
            config = _config(node, properties)
            self.machines[node] = replace(self._machine(host), node=node, name=f"node-{node}", config=config)


@pytest.mark.parametrize("lost", NODES)
def test_any_host_may_be_lost_with_its_disks(lost):
    drawn = draw_without_share_group(lost, 5.0)
    topic = replace(drawn.topics[0], partitions=12, replication_factor=3, min_insync_replicas=2)
    world = SharedHosts(replace(drawn, topics=(topic,), weather=Weather(), faults=(), chores_s=None, copying=None))
    workload = Workload(world)

    def writable():
        partitions = world.observer.image.topic(topic.name).partitions
        return all({HOSTS[node] for node in each.isr} == set(NODES) - {lost} for each in partitions)

    async def story():
        world.start()
        assert await world.wait_for(lambda: sum(b.active for b in world.observer.image.brokers.values()) == 9, START_S)
        assert await workload.create_topics(START_S)
        workload.start()
        await asyncio.sleep(2.0)
        for node, host in HOSTS.items():
            if host == lost:
                world.power_off(world.machines[node])
        assert await world.wait_for(writable, RECOVERY_S)
        since_s = world.loop.time()
        assert await world.wait_for(lambda: workload.written_since(since_s), RECOVERY_S)
        await workload.stop_writing()
        assert await workload.read_all(RECOVERY_S)
        assert not analyse(workload.history.all(world.loop.time()))

    run_story(world, story())
