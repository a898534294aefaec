"""The phase of a run in which two nodes are healthy, and the third keeps its faults. In bounded time:

- L8: each partition takes writes and is read to its end, groups come to rest, transactions are committed, and retention
  and compaction remove what is due. Only what depends on a partition with a reason to wait (`waits.py`) is excused.
- L9: the leaders of the partitions and of the controllers stop changing.
- L10: an operator who follows the advice of the status ends every wait.

Then the faults end, and the run has the same final checks as any other.
"""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from cluster.ids import TopicPartition
from cluster.metadata.records import NO_LEADER
from cluster.metadata.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from tests.sim.coordinators.copiers import TARGET
from tests.sim.injection.schedule import LastingKind
from tests.sim.lasting.faults import LastingFaults, shrink_disks
from tests.sim.lasting.operator import Operator
from tests.sim.lasting.probes import COMPACTED, EXPIRING, FILLING, Probes
from tests.sim.lasting.waits import active_controller, reason_to_wait
from tests.sim.simulator.loop import Violation

#: The limit for all that must go on, and for the end of all waits.
PROGRESS_S = 90.0
#: No leader may change for this long, which must begin within `SETTLING_S`.
QUIET_S = 30.0
SETTLING_S = 120.0
#: The pause between two looks at the status.
_STATUS_S = 10.0


class _Goal(NamedTuple):
    name: str
    is_reached: Callable[[], bool]
    #: The partitions that must take writes for it.
    needs: list[TopicPartition]


class LastingPhase:
    """Does nothing unless the scenario has lasting faults."""

    def __init__(self, world, workload):
        self._world = world
        self._workload = workload
        self._plan = world.scenario.lasting
        if self._plan is None:
            return
        self._probes = Probes(world, workload)
        self._changed_s, self._last_change = 0.0, ""
        self._fills_disks = any(fault.kind is LastingKind.SMALL_DISKS for fault in self._plan.faults)
        if self._fills_disks:
            # A broker chooses the size of its reserve when it starts.
            shrink_disks(world)

    async def prepare(self):
        if self._plan is not None:
            await self._probes.create_topics()

    async def run(self, injector):
        """Call this at the moment at which the other faults have ended. Raises Violation."""
        world, plan = self._world, self._plan
        if plan is None:
            return
        if plan.delay_s:
            await asyncio.sleep(plan.delay_s)
        self._faults = faults = LastingFaults(world, plan.node or active_controller(world))
        self._operator = Operator(world, faults)
        for fault in plan.faults:
            faults.begin(fault)
        world.observer.image_listeners.append(self._on_image)
        self._probes.start(fills_disks=self._fills_disks)
        if (restart := plan.restart) is not None:
            await asyncio.sleep(restart.at_s)
            injector.strike(replace(restart, node=faults.peer(restart.node)))
        await self._fill_disks()
        await self._await_quiet(QUIET_S, SETTLING_S)
        if plan.idle_s:
            with self._workload.paused():
                await self._await_quiet(plan.idle_s, 1.0)
        await self._end_waits(await self._await_progress())
        self._probes.stop()
        faults.end(*LastingKind)

    async def _fill_disks(self):
        probes = self._probes
        while left := probes.left_to_fill:
            if not await self._world.wait_for(lambda: probes.left_to_fill < left, PROGRESS_S, 1.0):
                if reason_to_wait(self._world, self._faults, FILLING):
                    return
                await self._fail(f"L8: for {PROGRESS_S} s there is no write to {FILLING}", [FILLING])

    async def _await_quiet(self, quiet_s, settling_s):
        world = self._world
        self._changed_s, term = world.loop.time(), max(world.observer._terms)

        def is_quiet():
            nonlocal term
            if term != (term := max(world.observer._terms)):
                self._changed_s, self._last_change = world.loop.time(), f"the controllers have term {term}"
            return world.loop.time() >= self._changed_s + quiet_s

        if not await world.wait_for(is_quiet, settling_s + quiet_s, 1.0):
            await self._fail(f"L9: leaders do not stop changing, at last {self._last_change}", [])

    def _on_image(self, old, image):
        for topic, number, state in image.partitions():
            before = old.partition(topic.topic_id, number)
            if before is None or before.leader == state.leader:
                continue
            # A broker that restarts for ever may be the only one that can lead.
            if self._faults.has(LastingKind.RESTARTS) and {before.leader, state.leader} == {
                self._faults.node,
                NO_LEADER,
            }:
                continue
            self._changed_s = self._world.loop.time()
            self._last_change = f"{topic.name}-{number} from {before.leader} to {state.leader}"

    async def _await_progress(self):
        """Return the goals that are not reached, all of which are excused."""
        goals = self._goals()

        def overdue():
            goals[:] = [goal for goal in goals if not goal.is_reached()]
            return [goal for goal in goals if not self._excuses(goal)]

        if not await self._world.wait_for(lambda: not overdue(), PROGRESS_S, 0.5):
            await self._fail_goals(f"L8: for {PROGRESS_S} s there is no", overdue())
        return goals

    async def _end_waits(self, goals):
        world = self._world

        def is_over():
            goals[:] = [goal for goal in goals if not goal.is_reached()]
            return not goals

        deadline_s = world.loop.time() + PROGRESS_S
        while not await world.wait_for(is_over, _STATUS_S, 0.5):
            if world.loop.time() > deadline_s:
                await self._fail_goals(f"L10: after {PROGRESS_S} s of following the advice there is no", goals)
            for reason in set().union(*map(self._excuses, goals)):
                world.observer.coverage[f"wait: {reason}"] = 1
            await self._operator.look(acts=True)

    def _goals(self):
        """Return what must happen from now on."""
        workload, probes, since_s = self._workload, self._probes, self._world.loop.time()
        goals = []
        for each in workload.partitions:
            goals.append(_Goal(f"write to {each}", partial(self._is_written, each, since_s), [each]))
            end = self._world.observer.committed_end(each)
            goals.append(_Goal(f"read of {each} up to {end}", partial(self._is_read, each, end), [each]))
        for each in (*EXPIRING, COMPACTED):
            goals.append(
                _Goal(f"write to {each}", lambda each=each: probes.first_write(each, since_s) is not None, [each])
            )
            work = "compaction" if each == COMPACTED else "retention"
            goals.append(_Goal(f"{work} of {each}", partial(self._is_cleaned, each, since_s), [each]))
        goals.append(_Goal(f"end of the writes to {FILLING}", lambda: not probes.left_to_fill, [FILLING]))
        offsets = self._partitions_of(CONSUMER_OFFSETS)
        goals.append(_Goal("group at rest", partial(workload.groups.is_at_rest, since_s), offsets))
        copied = [workload.partitions[0], *offsets, *self._partitions_of(TRANSACTION_STATE, TARGET)]
        goals.append(_Goal("committed transaction", partial(workload.copying.committed_since, since_s), copied))
        return goals

    def _is_written(self, partition, since_s):
        return any(producer.acknowledged_s.get(partition, -1.0) > since_s for producer in self._workload.producers)

    def _is_read(self, partition, end):
        return self._probes.positions[partition] >= end

    def _is_cleaned(self, partition, since_s):
        """Return whether each healthy in-sync replica has removed or compacted a record from after `since_s`."""
        offset, state = self._probes.first_write(partition, since_s), self._state(partition)
        if offset is None or state.leader < 0:
            return False
        for node in {state.leader, *(each for each in state.isr if each != self._faults.node)}:
            running = self._world.machines[node].running.get("broker")
            replicas = running and running.server._replicas
            logs = [each.log for each in (replicas.partitions() if replicas else ()) if each.log.partition == partition]
            if not logs or (logs[0].clean_end_offset if partition == COMPACTED else logs[0].log_start_offset) <= offset:
                return False
        return True

    def _partitions_of(self, *names):
        topics = filter(None, map(self._world.observer.image.topic, names))
        return [TopicPartition(topic.name, number) for topic in topics for number in range(len(topic.partitions))]

    def _state(self, partition):
        return self._world.observer.image.topic(partition.topic).partitions[partition.partition]

    def _excuses(self, goal):
        return {reason_to_wait(self._world, self._faults, each) for each in goal.needs} - {None}

    async def _fail_goals(self, text, goals):
        await self._fail(f"{text} {', '.join(goal.name for goal in goals)}", goals[0].needs)

    async def _fail(self, text, partitions):
        states = [f"{each}: {_describe(self._state(each))}" for each in partitions]
        await self._operator.look(acts=False)
        where = f"node {self._faults.node} has {[str(fault.kind) for fault in self._plan.faults]}"
        raise Violation("; ".join([text, where, *states, f"the status is: {self._operator.status}"]))


def _describe(state):
    return f"leader {state.leader} of {state.replicas}, ISR {state.isr}, ELR {state.elr} {state.last_known_elr}"
