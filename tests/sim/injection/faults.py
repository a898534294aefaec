"""Injects the faults of a scenario and undoes them.

A fault is skipped if it would lose acknowledged data by design. Without group commit, a power cut or a failed sync
loses unsynced data, so these are injected only while all replicas are in sync, and never on all machines at once.
"""

import asyncio
from typing import assert_never

from tests.sim.checks.invariants import Observer
from tests.sim.injection.file_faults import FileFaults
from tests.sim.injection.rot import Rot
from tests.sim.injection.schedule import FILE_FAULTS, Fault, FaultKind, Target
from tests.sim.scenario import NODES
from tests.sim.settings.differing_inputs import set_clock
from tests.sim.simulator.world import Machine, World

ROLES = ("controller", "broker")
#: How long after a disk fault a process may still exit because of it, since it hands over its partitions first.
DISK_TROUBLE_TAIL_S = 12.0
SLOWNESS = 100.0


class Injector:
    """Runs the fault schedule of a scenario. `heal` ends the faults that are still active."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._observer: Observer = world.observer
        self._running: list[asyncio.Task[None]] = []
        #: Machine -> its broker epoch when it lost power or a sync failed. Entries stay until the cluster has
        #: recovered.
        self._fragile: dict[int, int] = {}
        self._cuts: list[tuple[str, str]] = []
        self._capacities = {node: each.media["broker"].health.capacity for node, each in world.machines.items()}
        self._rot = Rot(world)
        self.files = FileFaults(world)

    async def run(self) -> None:
        """Start each fault at its time, and return when the last one has started."""
        world = self._world
        started_s = world.loop.time()
        for fault in world.scenario.faults:
            await asyncio.sleep(max(0.0, started_s + fault.at_s - world.loop.time()))
            self.strike(fault)

    def strike(self, fault: Fault) -> None:
        """Start `fault` now."""
        self._running.append(self._world.act(self._carry_out(fault), str(fault)))

    async def heal(self) -> None:
        """Undo all faults and start all stopped processes."""
        world = self._world
        for task in self._running:
            task.cancel()
        await asyncio.gather(*self._running, return_exceptions=True)
        for source, target in self._cuts:
            world.network.heal(source, target)
        self._cuts.clear()
        world.network.weather = type(world.network.weather)()
        for machine in world.machines.values():
            machine.held_down.clear()
            world.power_on(machine)
            for medium in machine.media.values():
                medium.health.full = medium.health.sync_fails = False
                medium.health.slowness = 1.0
            machine.media["broker"].health.capacity = self._capacities.get(machine.node)
            for role in ROLES:
                running = machine.running.get(role)
                if running is not None:
                    running.disk.countdown = None
                    if running.process.paused:
                        world.loop.resume(running.process)
                world.start_role(machine, role)

    async def _carry_out(self, fault: Fault) -> None:
        world = self._world
        machine = world.machines[self._node_of(fault)]
        if not self._may_happen(fault):
            self._count(fault, has_happened=False)
            return
        world.loop.note(fault.kind, machine.name)
        match fault.kind:
            case FaultKind.KILL_BROKER:
                await self._kill([machine], ("broker",), fault)
            case FaultKind.KILL_CONTROLLER:
                await self._kill([machine], ("controller",), fault)
            case FaultKind.KILL_NODE:
                await self._kill([machine], ROLES, fault)
            case FaultKind.KILL_ALL:
                await self._kill(list(world.machines.values()), ROLES, fault)
            case FaultKind.CRASH_BROKER:
                self._crash(machine, "broker", fault)
            case FaultKind.CRASH_CONTROLLER:
                self._crash(machine, "controller", fault)
            case FaultKind.STOP_BROKER:
                await self._stop(machine, fault)
            case FaultKind.POWER:
                await self._power([machine], fault)
            case FaultKind.POWER_ALL:
                await self._power(list(world.machines.values()), fault)
            case FaultKind.PAUSE_BROKER:
                await self._pause(machine, ("broker",), fault)
            case FaultKind.PAUSE_NODE:
                await self._pause(machine, ROLES, fault)
            case FaultKind.CUT:
                await self._cut([(machine.name, fault.other), (fault.other, machine.name)], fault)
            case FaultKind.CUT_ONE_WAY:
                await self._cut([(machine.name, fault.other)], fault)
            case FaultKind.ISOLATE:
                others = [other.name for other in world.machines.values() if other is not machine]
                await self._cut(
                    [pair for other in others for pair in ((machine.name, other), (other, machine.name))], fault
                )
            case FaultKind.SLOW_DISK | FaultKind.FULL_DISK | FaultKind.SYNC_ERROR:
                await self._disk(machine, fault)
            case FaultKind.FILL_ALL:
                await self._fill_all(fault)
            case FaultKind.BIT_ROT:
                flipped = self._rot.flip(machine)
                self._count(fault, has_happened=flipped is not None)
                self._observer.count(f"rot in: {flipped}")
            case FaultKind.LOSE_FILE | FaultKind.CUT_FILE | FaultKind.OLD_FILE | FaultKind.FLIP_FILE:
                self._count(fault, has_happened=self.files.harm(machine, fault.kind))
            case FaultKind.LOSE_ALL_COPIES:
                self._count(fault, has_happened=await world.wait_for(self.files.lose_all_copies, fault.duration_s))
            case FaultKind.CLOCK_JUMP:
                self._jump(machine, fault)
            case _:
                assert_never(fault.kind)

    def _node_of(self, fault: Fault) -> int:
        world = self._world
        if fault.target is Target.LEADER:
            leaders = [state.leader for _, _, state in world.observer.image.partitions() if state.leader >= 0]
            return leaders[0] if leaders else fault.node
        if fault.target is Target.CONTROLLER:
            for node in NODES:
                running = world.machines[node].running.get("controller")
                if running is not None and getattr(running.server, "is_active", False):
                    return node
        return fault.node

    def _count(self, fault: Fault, *, has_happened: bool = True) -> None:
        self._observer.count(f"fault {fault.kind}" if has_happened else f"left out: {fault.kind}")

    async def _kill(self, machines: list[Machine], roles: tuple[str, ...], fault: Fault) -> None:
        self._count(fault)
        for machine in machines:
            for role in roles:
                machine.held_down.add(role)
                self._world.kill(machine, role)
        await asyncio.sleep(fault.duration_s)
        self._bring_up(machines, roles)

    def _bring_up(self, machines: list[Machine], roles: tuple[str, ...]) -> None:
        for machine in machines:
            for role in roles:
                machine.held_down.discard(role)
                self._world.start_role(machine, role)

    def _crash(self, machine: Machine, role: str, fault: Fault) -> None:
        running = machine.running.get(role)
        if running is not None:
            self._count(fault)
            running.disk.countdown = fault.number

    async def _stop(self, machine: Machine, fault: Fault) -> None:
        self._count(fault)
        machine.held_down.add("broker")
        await self._world.stop_role(machine, "broker")
        await asyncio.sleep(fault.duration_s)
        self._bring_up([machine], ("broker",))

    async def _power(self, machines: list[Machine], fault: Fault) -> None:
        self._count(fault)
        for machine in machines:
            self._weaken(machine)
        for machine in machines:
            machine.held_down.update(ROLES)
            self._world.power_off(machine)
        await asyncio.sleep(fault.duration_s)
        for machine in machines:
            self._world.power_on(machine)
        self._bring_up(machines, ROLES)

    def _weaken(self, machine: Machine) -> None:
        """Record that the machine's broker may restart with less data than it had."""
        broker = self._observer.image.brokers.get(machine.node)
        self._fragile[machine.node] = -1 if broker is None else broker.broker_epoch

    def _may_happen(self, fault: Fault) -> bool:
        """Return whether `fault` can be injected without losing acknowledged data by design.

        Without group commit, only one machine at a time may lose its unsynced records. While a sync is yet to fail,
        that machine must not become the only one that acknowledges.
        """
        lazy = [topic for topic in self._world.scenario.topics if not topic.group_commit]
        if not lazy or fault.kind in (FaultKind.SLOW_DISK, FaultKind.CLOCK_JUMP, FaultKind.BIT_ROT, *FILE_FAULTS):
            return True
        image = self._observer.image
        whole = all(set(state.isr) == set(state.replicas) for _, _, state in image.partitions())
        back = all(
            node in image.brokers and image.brokers[node].broker_epoch > epoch for node, epoch in self._fragile.items()
        )
        if whole and back:
            self._fragile.clear()
        loses_data = fault.kind is FaultKind.POWER or (
            fault.kind is FaultKind.SYNC_ERROR and _role_of(fault) == "broker"
        )
        will_fail = any(each.media["broker"].health.sync_fails for each in self._world.machines.values())
        if will_fail and any(topic.min_insync_replicas == 1 for topic in lazy):
            return False
        if loses_data:
            others = bool(self._fragile) or sum(not task.done() for task in self._running) > 1
            return whole and not others and not any(map(self._is_dying, self._world.machines.values()))
        return fault.kind is not FaultKind.POWER_ALL

    def _is_dying(self, machine: Machine) -> bool:
        """Return whether the broker is down, or has restarted without the controllers noticing yet."""
        running, watched = machine.running.get("broker"), self._observer.brokers.get(machine.node)
        if running is None or watched is None or not self._observer.is_registered(watched):
            return True
        return running.disk.countdown is not None or self._world.has_disk_trouble(machine)

    async def _pause(self, machine: Machine, roles: tuple[str, ...], fault: Fault) -> None:
        self._count(fault)
        paused = [machine.running[role].process for role in roles if role in machine.running]
        for process in paused:
            self._world.loop.pause(process)
        try:
            await asyncio.sleep(fault.duration_s)
        finally:
            for process in paused:
                self._world.loop.resume(process)

    async def _cut(self, pairs: list[tuple[str, str]], fault: Fault) -> None:
        self._count(fault)
        for source, target in pairs:
            self._cuts.append((source, target))
            self._world.network.cut(source, target)
        await asyncio.sleep(fault.duration_s)
        for pair in pairs:
            self._cuts.remove(pair)
            self._world.network.heal(*pair)

    async def _disk(self, machine: Machine, fault: Fault) -> None:
        self._count(fault)
        if fault.kind is FaultKind.SYNC_ERROR:
            await self._fail_sync(machine, fault)
            return
        health = [medium.health for medium in machine.media.values()]
        if fault.kind is FaultKind.SLOW_DISK:
            machine.media["broker"].evict()
            for each in health:
                each.slowness = SLOWNESS
            await asyncio.sleep(fault.duration_s)
            for each in health:
                each.slowness = 1.0
            return
        self._expect_disk_trouble(machine, fault)
        for each in health:
            each.full = True
        await asyncio.sleep(fault.duration_s)
        for each in health:
            each.full = False

    async def _fill_all(self, fault: Fault) -> None:
        self._count(fault)
        media = [machine.media["broker"] for machine in self._world.machines.values()]
        for machine in self._world.machines.values():
            self._expect_disk_trouble(machine, fault)
        for medium in media:
            medium.health.capacity = medium.used_bytes()
        await asyncio.sleep(fault.duration_s)
        for medium in media:
            medium.health.capacity = None

    async def _fail_sync(self, machine: Machine, fault: Fault) -> None:
        """Fail the next sync of one role, if one happens during the fault."""
        self._expect_disk_trouble(machine, fault)
        role = _role_of(fault)
        health = machine.media[role].health
        health.sync_fails, health.loses_sectors = True, _loses_sectors(fault)
        if role == "broker":
            self._weaken(machine)
        await asyncio.sleep(fault.duration_s)
        if health.sync_fails:
            health.sync_fails = False
            if role == "broker":
                self._fragile.pop(machine.node, None)

    def _expect_disk_trouble(self, machine: Machine, fault: Fault) -> None:
        until_s = self._world.loop.time() + fault.duration_s + DISK_TROUBLE_TAIL_S
        machine.disk_trouble_until_s = max(machine.disk_trouble_until_s, until_s)

    def _jump(self, machine: Machine, fault: Fault) -> None:
        self._count(fault)
        set_clock(machine, fault.number)


def _role_of(fault: Fault) -> str:
    """Return the role whose sync fails."""
    return ROLES[round(fault.at_s * 1000) % len(ROLES)]


def _loses_sectors(fault: Fault) -> bool:
    """Return whether the failed sync's sectors become unreadable, rather than keeping their old content."""
    return round(fault.at_s * 1000) // len(ROLES) % 2 == 1
