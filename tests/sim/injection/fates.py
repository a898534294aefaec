"""Faults of simulated group members: they leave, crash, pause and lose the network until the fault phase ends."""

import asyncio
import random
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Any, Final

from tests.sim.injection.strikes import Strikes
from tests.sim.scenario import NODES, GroupPlan, SharePlan
from tests.sim.simulator.loop import Process
from tests.sim.simulator.world import World

_APART_S: Final = (0.5, 6.0)
_DEPARTURE_S: Final = 4.0


class MemberFates(ABC):
    """The base of a simulated group. A member has `process`, `run`, `depart` and `is_gone`.

    `watch` runs a coroutine in a process.
    """

    def __init__(
        self, world: World, plan: GroupPlan | SharePlan, seed: int, watch: Callable[[Process, Any], "asyncio.Task[Any]"]
    ) -> None:
        self._world = world
        self.plan = plan
        self._random = random.Random(seed)
        self._watch = watch
        self._strikes: Strikes
        self._members: dict[int, Any] = {}
        self._tasks: dict[int, asyncio.Task[Any]] = {}
        self._cuts: list[tuple[str, str]] = []
        self._fates: list[asyncio.Task[None]] = []
        self._lives = 0

    def start(self) -> None:
        for slot in range(self.plan.members):
            self._fates.append(self._world.act(self._run_incarnations(slot), f"{self.plan.group_id} member {slot}"))

    async def calm(self) -> None:
        """Stop the member faults, and keep every member running from now on."""
        self._strikes.is_calm = True
        for fate in self._fates:
            fate.cancel()
        await asyncio.gather(*self._fates, return_exceptions=True)
        for pair in self._cuts:
            self._world.network.heal(*pair)
        self._cuts.clear()
        for slot in range(self.plan.members):
            member = self._members.get(slot)
            if member is None:
                self._enter(slot)
            elif member.process.paused:
                self._world.loop.resume(member.process)

    def leave(self) -> None:
        for slot in tuple(self._members):
            self._kill(slot)

    @abstractmethod
    def _new_member(self, slot: int, process: Process) -> Any:
        """Return the next incarnation of the member in `slot`."""

    def _enter(self, slot: int) -> None:
        self._lives += 1
        name = f"{self.plan.group_id}-{slot}-{self._lives}"
        process = self._world.loop.new_process(name, f"{self.plan.group_id}-{slot}")
        member = self._members[slot] = self._new_member(slot, process)
        self._tasks[slot] = self._watch(process, member.run())
        self._count("member joins")

    async def _run_incarnations(self, slot: int) -> None:
        """Run one incarnation of the member after another, until cancelled."""
        rng = self._random
        while True:
            await asyncio.sleep(rng.uniform(0.0, 1.0))
            if slot not in self._members:
                self._enter(slot)
            await asyncio.sleep(rng.uniform(*self.plan.stay_s))
            await rng.choice((self._depart, self._die, self._pause, self._disconnect))(slot)

    def _kill(self, slot: int) -> None:
        member = self._members.pop(slot)
        member.is_gone()
        self._world.loop.kill(member.process)

    async def _die(self, slot: int) -> None:
        self._count("member dies")
        self._kill(slot)

    async def _depart(self, slot: int) -> None:
        self._count("member leaves")
        member = self._members[slot]
        self._tasks[slot].cancel()
        try:
            await asyncio.wait([self._watch(member.process, member.depart())], timeout=_DEPARTURE_S)
        finally:
            self._kill(slot)

    async def _pause(self, slot: int) -> None:
        self._count("member pauses")
        process = self._members[slot].process
        self._world.loop.pause(process)
        await asyncio.sleep(self._random.uniform(*_APART_S))
        self._world.loop.resume(process)

    async def _disconnect(self, slot: int) -> None:
        """Disconnect the member from the network for a while."""
        self._count("member loses the network")
        machine = self._members[slot].process.machine
        pairs = [pair for node in NODES for pair in ((machine, f"node-{node}"), (f"node-{node}", machine))]
        for pair in pairs:
            self._cuts.append(pair)
            self._world.network.cut(*pair)
        await asyncio.sleep(self._random.uniform(*_APART_S))
        for pair in pairs:
            self._cuts.remove(pair)
            self._world.network.heal(*pair)

    def _count(self, what: str) -> None:
        self._world.observer.count(f"groups {what}")
