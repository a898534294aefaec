"""Runs one scenario.

A run has two phases. In the first the faults of the scenario strike while clients write and read; in the second all of
them are taken back, and within thirty simulated seconds every partition must have its leader (L1) and its full ISR
(L2), take writes (L3) and commits of offsets (L5), and have equal replicas (L4)
without damage (H2, H3). At the end everything that was
acknowledged must be there, and nothing be left in the servers of clients that are gone (L6, L7).

A seed with lasting faults has a third phase between the two: see `lasting/phase.py`.
"""

import gc
import time
import traceback
import warnings
from collections.abc import Coroutine, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

from broker.metadata.link import watch
from client.admin import users
from cluster.ids import TopicIdPartition
from tests.invariants import fail_on_violations
from tests.sim.checks.bounds import idle_tasks_max, running_tasks
from tests.sim.checks.counters import leaks
from tests.sim.controller.access_changes import AccessChanges
from tests.sim.controller.balancing import Balancing
from tests.sim.coordinators.groups import REST_S
from tests.sim.coordinators.streams_group import StreamsApplication
from tests.sim.injection.faults import Injector
from tests.sim.injection.rot import changed_batches, remaining_rot
from tests.sim.lasting.phase import LastingPhase
from tests.sim.replication.late_news import LateNews
from tests.sim.replication.unclean_elections import UncleanElections
from tests.sim.scenario import Scenario
from tests.sim.settings.differing_inputs import DifferingNodes
from tests.sim.simulator.loop import Violation
from tests.sim.simulator.world import World
from tests.sim.storage.stored_topics import StoredTopics
from tests.sim.tiering.tiering import Tiering
from tests.sim.tools.mirroring import Mirroring
from tests.sim.workload import Workload
from tools.mirror import switch
from tools.verify.history import EXAMPLES_MAX, analyse

START_S = 30.0
RECOVERY_S = 30.0


@dataclass(slots=True)
class Result:
    """The result of one run. `violation` is None, or a message that begins with an invariant's name."""

    seed: int
    violation: str | None
    trace: int
    steps: int
    simulated_s: float
    cpu_s: float
    messages: int
    acknowledged: int
    reads: int
    coverage: dict[str, int] = field(default_factory=dict)

    @property
    def faults(self) -> int:
        return sum(count for what, count in self.coverage.items() if what.startswith("fault "))

    def __str__(self) -> str:
        verdict = "ok" if self.violation is None else f"VIOLATION {self.violation}"
        return (
            f"seed {self.seed}: {self.simulated_s:.1f} s in {self.cpu_s:.1f} s of processor time, {self.steps} steps, "
            f"{self.messages} messages, {self.acknowledged} acknowledged, {self.reads} read, "
            f"trace {self.trace:08x}: {verdict}"
        )


def run(scenario: Scenario) -> Result:
    """Run one scenario to its end or to its first violation."""
    with _simulation_settings():
        return _run(scenario)


def run_story(world: World, story: Coroutine[Any, Any, None]) -> None:
    """Run a test's own coroutine instead of a scenario's steps. Raises Violation."""
    with _simulation_settings():
        try:
            world.loop.run_until_complete(story)
        finally:
            world.loop.dispose()


@contextmanager
def _simulation_settings() -> Iterator[None]:
    fail_on_violations()
    with (
        warnings.catch_warnings(),
        # Small clusters have no large metadata updates, so lower the threshold to exercise decoding off the loop.
        patch.object(watch, "LARGE_UPDATE_BYTES", 512),
        # With its usual pauses, a switch would hardly ever get to its end between two faults.
        patch.object(switch, "_QUIET_S", 0.5),
        # A random salt would change the checksums of the metadata, and with them the sizes of messages.
        patch.object(users, "secrets", SimpleNamespace(token_bytes=bytes)),
    ):
        # Their task was cancelled before its first step, or their process died.
        warnings.filterwarnings("ignore", "coroutine .* was never awaited", RuntimeWarning)
        # Garbage collection during a run is slow, and finalizers would make runs nondeterministic.
        collects = gc.isenabled()
        gc.disable()
        try:
            yield
        finally:
            if collects:
                gc.collect()
                gc.enable()


def _run(scenario: Scenario) -> Result:
    started_s = time.process_time()
    world = World(scenario)
    workload = Workload(world)
    tiering = Tiering(world, workload)
    violation: str | None = None
    try:
        world.loop.run_until_complete(_story(world, workload, tiering))
    except Violation as error:
        violation = str(error)
    except Exception as error:
        violation = "".join(["unforeseen: ", *traceback.format_exception(error)])
    anomalies = analyse(workload.history.all(world.loop.time()))
    if anomalies and violation is None:
        violation = "; ".join(map(str, anomalies[:EXAMPLES_MAX]))
    result = Result(
        seed=scenario.seed,
        violation=violation,
        trace=world.loop.trace,
        steps=world.loop.steps,
        simulated_s=world.loop.time(),
        cpu_s=time.process_time() - started_s,
        messages=world.network.messages,
        acknowledged=workload.history.acknowledged,
        reads=workload.history.reads,
        coverage=dict(sorted(world.observer.coverage.items())),
    )
    world.loop.dispose()
    if violation is None and tiering.moments:
        _restore(tiering, result)
    return result


def _restore(tiering: Tiering, result: Result) -> None:
    # That module runs its clusters with this one.
    from tests.sim.tiering.restores import restore_job

    try:
        for is_consistent, (objects, was_swapped) in tiering.moments.items():
            if restore_job(objects, is_consistent=is_consistent, may_lack_objects=was_swapped):
                result.coverage["restores of a point" if is_consistent else "restores of all records"] = 1
    except Violation as error:
        result.violation = str(error)
    except Exception as error:
        result.violation = "".join(["unforeseen in a restore: ", *traceback.format_exception(error)])


async def _story(world: World, workload: Workload, tiering: Tiering) -> None:
    stored_topics = StoredTopics(world, workload)
    lasting = LastingPhase(world, workload)
    world.start()
    watching = world.act(world.watch_bounds(), "bounds")
    if not await workload.create_topics(START_S):
        raise Violation(f"L0: no topics {START_S} s after the start")
    await lasting.prepare()
    injector = Injector(world)
    await workload.start_share_group(injector, START_S)
    workload.start()
    workload.groups.start(injector)
    workload.copying.start(injector)
    scripts = (
        Balancing(world, workload),
        UncleanElections(world, workload),
        stored_topics,
        tiering,
        DifferingNodes(world),
    )
    for script in scripts:
        script.start(injector)
    applications = list(_applications(world, workload, injector))
    for application in applications:
        application.start()
    await injector.run()
    await world.wait_for(lambda: world.loop.time() >= world.scenario.duration_s, world.scenario.duration_s)
    await workload.groups.calm()
    if workload.share_group is not None:
        await workload.share_group.calm()
    workload.copying.calm()
    for script in scripts:
        script.calm()
    for application in applications:
        await application.calm()
    await injector.heal()
    workload.end_chores()
    await lasting.run(injector)
    for script in (*scripts, *applications):
        await script.finish(2 * RECOVERY_S)
    await recover(world, workload)
    workload.leave()
    if not await world.wait_for(lambda: _is_idle(world), RECOVERY_S):
        tasks = {process.name: running_tasks(process) for process in world.processes()}
        raise Violation(f"L6: {RECOVERY_S} s after the last client left there are {tasks} tasks")
    if not await world.wait_for(lambda: not _leaks(world), RECOVERY_S):
        raise Violation(f"L7: {RECOVERY_S} s after the last client left, {'; '.join(_leaks(world))}")
    watching.cancel()


def _applications(world: World, workload: Workload, injector: Injector) -> Iterator[Any]:
    if world.scenario.streams is not None:
        yield StreamsApplication(world, injector)
    if world.scenario.changes_access:
        yield AccessChanges(world, workload)
    if world.scenario.mirror_destination is not None:
        yield Mirroring(world, workload)
    if world.scenario.has_late_news:
        yield LateNews(world, workload)


async def recover(world: World, workload: Workload) -> None:
    """Check that the cluster becomes whole now that the faults are over. Raises Violation."""
    healed_s = world.loop.time()
    observer = world.observer
    # A hiccup can last for 2 s. The disk then counts as slow, which keeps its replicas out of their ISRs for 15 s.
    for machine in world.machines.values():
        machine.media["broker"].health.hiccup = 0

    def led() -> bool:
        return all(state.leader >= 0 for _, _, state in observer.image.partitions())

    def whole() -> bool:
        return all(set(state.isr) == set(state.replicas) for _, _, state in observer.image.partitions())

    if not await world.wait_for(led, RECOVERY_S):
        raise Violation(f"L1: no leader {RECOVERY_S} s after all faults: {_state(world)}")
    if not await world.wait_for(whole, healed_s + RECOVERY_S - world.loop.time()):
        raise Violation(f"L2: the ISR is not whole {RECOVERY_S} s after all faults: {_state(world)}")
    is_written = await world.wait_for(
        lambda: workload.written_since(healed_s), healed_s + RECOVERY_S - world.loop.time()
    )
    if not is_written and workload.unwritten_only_by_chance(healed_s):
        is_written = await world.wait_for(lambda: workload.written_since(healed_s), RECOVERY_S)
    if not is_written:
        raise Violation(f"L3: no write is acknowledged {RECOVERY_S} s after all faults: {_state(world)}")
    if not await world.wait_for(lambda: workload.committed_since(healed_s), healed_s + RECOVERY_S - world.loop.time()):
        raise Violation(f"L5: no offset is committed {RECOVERY_S} s after all faults: {_state(world)}")
    if not await world.wait_for(lambda: workload.copying.committed_since(healed_s), RECOVERY_S):
        raise Violation(f"T3: nothing is copied {RECOVERY_S} s after everything else is well: {_state(world)}")
    if not await world.wait_for(lambda: workload.groups.is_at_rest(healed_s), REST_S):
        raise Violation(f"L5: groups are not at rest {REST_S} s after everything else is: {workload.groups}")
    await workload.copying.finish(RECOVERY_S)
    await workload.stop_writing()
    if not await world.wait_for(lambda: _equal(world), RECOVERY_S):
        raise Violation(f"L4: replicas differ {RECOVERY_S} s after the last write")
    if not await world.wait_for(lambda: not remaining_rot(world), RECOVERY_S, every_s=0.5):
        raise Violation(f"H2: still damaged {RECOVERY_S} s after the last write: {remaining_rot(world)}")
    if changed := changed_batches(world):
        raise Violation(f"H3: a repair changed {changed[0]}")
    if not await workload.read_all(RECOVERY_S):
        raise Violation(f"L4: not everything can be read within {RECOVERY_S} s")
    await workload.finish_share_group(RECOVERY_S)


def _is_idle(world: World) -> bool:
    """Return whether the servers have released all resources used for clients and faults."""
    limit = idle_tasks_max(sum("broker" in machine.running for machine in world.machines.values()))
    return all(running_tasks(process) <= limit for process in world.processes())


def _leaks(world: World) -> list[str]:
    servers = [running for machine in world.machines.values() for running in machine.running.values()]
    return [f"{running.process.name}: {leak}" for running in servers for leak in leaks(running.server)]


def _equal(world: World) -> bool:
    """Return whether every replica has all committed records."""
    observer = world.observer
    for topic, number, state in observer.image.partitions():
        for broker_id in () if topic.name in observer.lossy_topics else state.replicas:
            broker = observer.brokers.get(broker_id)
            watched = None if broker is None else broker.replicas.get(TopicIdPartition(topic.topic_id, number))
            if watched is None or watched.mirror.verified < observer.committed[watched.partition.key].end:
                return False
    return True


def _state(world: World) -> str:
    image = world.observer.image
    partitions = [f"{topic.name}-{number}: {state}" for topic, number, state in image.partitions()]
    return "; ".join([*(str(broker) for broker in image.brokers.values()), *partitions])
