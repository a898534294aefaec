"""Once all three brokers are in service, any one node may die."""

from dataclasses import replace

import pytest

from tests.sim.run import START_S, run_story
from tests.sim.scenario import NODES, draw
from tests.sim.simulator.disk import Medium
from tests.sim.simulator.wire import Weather
from tests.sim.simulator.world import World
from tests.sim.workload import Workload

ROLES = ("controller", "broker")


def calm_world(seed):
    return World(replace(draw(seed), weather=Weather(), faults=()))


def start_with_a_late_controller(world, late_s):
    """Start all stopped processes now, except the controller of node 3."""
    for machine in world.machines.values():
        world.start_role(machine, "broker")
        if machine.node != 3:
            world.start_role(machine, "controller")
    world.loop.call_later(late_s, world.start_role, world.machines[3], "controller")


def kill_for_good(world, node):
    machine = world.machines[node]
    machine.held_down.update(ROLES)
    for role in ROLES:
        world.kill(machine, role)


async def until_in_service(world, nodes):
    def in_service():
        return {node for node, broker in world.observer.image.brokers.items() if not broker.fenced}

    assert await world.wait_for(lambda: in_service() == set(nodes), START_S, every_s=0.001)


@pytest.mark.parametrize("victim", [1, 2])
@pytest.mark.parametrize(("number", "late_s"), list(enumerate([0.1, 0.15, 0.2, 0.25, 0.3, 0.5, 3.0])))
def test_a_controller_missed_the_first_election(number, late_s, victim):
    world = calm_world(number)

    async def story():
        start_with_a_late_controller(world, late_s)
        await until_in_service(world, NODES)
        kill_for_good(world, victim)
        assert await Workload(world).create_topics(START_S)

    run_story(world, story())


@pytest.mark.parametrize("victim", [1, 2])
@pytest.mark.parametrize("late_s", [0.0, 1.0])
def test_a_controller_came_back_with_an_empty_and_slow_disk(late_s, victim):
    world = calm_world(1)

    async def story():
        world.start()
        await until_in_service(world, NODES)
        kill_for_good(world, 3)
        await until_in_service(world, (1, 2))
        disk = world.machines[3].media["controller"] = Medium(1)
        # The controller responds to requests long before it may vote.
        disk.health.sync_s = (0.3, 0.3)
        start_with_a_late_controller(world, late_s)
        await until_in_service(world, NODES)
        kill_for_good(world, victim)
        assert await Workload(world).create_topics(START_S)

    run_story(world, story())


def test_a_broker_does_not_wait_for_ever_for_the_controller_of_its_node():
    world = calm_world(1)

    async def story():
        start_with_a_late_controller(world, 10 * START_S)
        await until_in_service(world, NODES)
        assert await Workload(world).create_topics(START_S)

    run_story(world, story())
