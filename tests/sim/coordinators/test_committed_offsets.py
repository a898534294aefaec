"""Acknowledged offset commits survive the faults of a few seeds (S19)."""

import asyncio
from contextlib import suppress
from dataclasses import replace
from typing import Any

import pytest

from client.errors import ClientError
from tests.sim.coordinators.committers import Committer
from tests.sim.coordinators.coordinators import STALE_ANSWERS, coordinates
from tests.sim.injection.faults import Injector
from tests.sim.run import run_story
from tests.sim.scenario import Scenario, draw_without_share_group
from tests.sim.simulator.loop import Process, Violation
from tests.sim.simulator.wire import Weather
from tests.sim.simulator.world import World
from tests.sim.workload import Workload

DURATION_S = 15.0
START_S = 30.0
RECOVERY_S = 30.0
COMMITTERS = 4
#: Few partitions, so that every coordinator is used, and durability settings that no fault may defeat.
PROPERTIES = {
    "offsets.topic.num.partitions": "2",
    "min.insync.replicas": "2",
    "log.flush.interval.messages": "1",
}


@pytest.mark.parametrize("seed", range(1, 6))
def test_an_acknowledged_commit_survives_all_faults(seed: int) -> None:
    drawn = draw_without_share_group(seed, DURATION_S)
    commits = run(replace(drawn, properties={**drawn.properties, **PROPERTIES}, chores_s=None))
    assert commits > 0


def test_a_paused_and_deposed_coordinator_responds_from_stale_state() -> None:
    """Kafka does the same. A stale response from the new coordinator, however, is a violation."""
    drawn = draw_without_share_group(3, DURATION_S)
    world = World(replace(drawn, properties={**drawn.properties, **PROPERTIES}, weather=Weather(), faults=()))
    run_story(world, _deposition(world, Workload(world)))
    assert world.observer.coverage[STALE_ANSWERS] == 1


async def _deposition(world: World, workload: Workload) -> None:
    world.start()
    assert await workload.create_topics(START_S), "no topics"
    client, process = workload.client()
    committer = Committer(client, world.scenario.topics[0].name)
    await world.loop.spawn(process, _depose(world, committer), process.name)


async def _depose(world: World, committer: Committer) -> None:
    """Pause a coordinator until it is replaced, and then query both."""
    await _commit(committer)
    deposed = committer.coordinator
    assert deposed is not None
    old = world.machines[deposed.broker_id]
    sleeper = old.running["broker"].process
    # Otherwise the metadata update would be waiting in its sockets when it resumes.
    for other in world.machines.values():
        world.network.cut(other.name, old.name)
    world.loop.pause(sleeper)
    # A queued commit could never complete there, and would block the old coordinator's later responses.
    assert await world.wait_for(lambda: not coordinates(world.observer, old.node, committer.group_id), START_S)
    committer.coordinator = None
    await _commit(committer)
    world.loop.resume(sleeper)
    successor, committer.coordinator = committer.coordinator, deposed
    await committer.fetch()
    committer.coordinator = successor
    await committer.fetch()
    committer.acknowledged += 1
    with pytest.raises(Violation, match="S19"):
        await committer.fetch()


async def _commit(committer: Committer) -> None:
    """Retry until one more commit is acknowledged."""
    before = committer.commits
    while committer.commits == before:
        await asyncio.sleep(0.05)
        with suppress(ClientError):
            await committer.commit()


def run(scenario: Scenario) -> int:
    """Run the scenario and return the number of acknowledged commits. Raises Violation."""
    world = World(scenario)
    committers: list[Committer] = []
    run_story(world, _story(world, Workload(world), committers))
    return sum(committer.commits for committer in committers)


async def _story(world: World, workload: Workload, committers: list[Committer]) -> None:
    world.start()
    assert await workload.create_topics(START_S), "no topics"
    for _ in range(COMMITTERS):
        client, process = workload.client()
        committer = Committer(client, world.scenario.topics[0].name)
        committers.append(committer)
        _run(world, process, committer)
    injector = Injector(world)
    await injector.run()
    await world.wait_for(lambda: world.loop.time() >= world.scenario.duration_s, world.scenario.duration_s)
    await injector.heal()
    healed_s = world.loop.time()
    assert await world.wait_for(
        lambda: all(committer.last_success_s > healed_s for committer in committers), RECOVERY_S
    ), "L5: no commit is acknowledged after all faults"
    assert all(committer.fetches for committer in committers)
    workload.leave()


def _run(world: World, process: Process, committer: Committer) -> None:
    task = world.loop.spawn(process, committer.run(), process.name)

    def done(_task: "asyncio.Task[Any]") -> None:
        if not task.cancelled() and (error := task.exception()) is not None:
            world.loop.failure = world.loop.failure or error

    task.add_done_callback(done)
