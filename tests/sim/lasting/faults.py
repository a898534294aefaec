"""Begins and ends the lasting faults of one node."""

import asyncio
import math
from contextlib import ExitStack

from cluster.ids import Endpoint
from tests.sim.injection.faults import DISK_TROUBLE_TAIL_S, ROLES, SLOWNESS
from tests.sim.injection.schedule import LastingKind
from tests.sim.lasting.scenario import NODE_PORT
from tests.sim.scenario import NODES
from tests.sim.settings.differing_inputs import set_clock
from tests.sim.simulator.world import CONTROLLER_PORT

SMALL_DISK_BYTES = 16 * 2**20
LINKS = (LastingKind.CUT, LastingKind.BROKER_PORT, LastingKind.CONTROLLER_PORT)
PROCESSES = (LastingKind.GONE, LastingKind.PAUSED, LastingKind.RESTARTS)
_HARMLESS = (LastingKind.SLOW_DISK, LastingKind.SMALL_DISKS, LastingKind.WRONG_CLOCK)
_DISK_STATES = {
    LastingKind.DEAD_DISK: ("is_dead", True),
    LastingKind.HUNG_DISK: ("hangs", True),
    LastingKind.SLOW_DISK: ("slowness", SLOWNESS),
    LastingKind.FULL_DISK: ("full", True),
}


def shrink_disks(world):
    for machine in world.machines.values():
        machine.media["broker"].health.capacity, machine.disk_trouble_until_s = SMALL_DISK_BYTES, math.inf


class LastingFaults:
    """The faults of `node`. Only `end` takes one back."""

    def __init__(self, world, node):
        self._world = world
        self.node = node
        self._machine = world.machines[node]
        #: Each fault that is in effect, with the steps that end it.
        self._active = {}

    def has(self, *kinds, role=None):
        return any(fault.kind in kinds and role in (None, *fault.roles) for fault in self._active)

    @property
    def impairs_broker(self):
        """Whether the node's broker may be unable to keep a replica in sync."""
        return any(
            fault.kind in LINKS or (fault.kind not in _HARMLESS and ("broker" in fault.roles or _is_silent(fault)))
            for fault in self._active
        )

    def begin(self, fault):
        world, undo = self._world, ExitStack()
        world.loop.note(fault.kind, self._machine.name)
        world.observer.count(f"fault that lasts: {fault.kind}")
        self._active[fault] = undo
        if fault.kind in LINKS:
            self._block_links(fault, undo)
        elif fault.kind in _DISK_STATES:
            self._harm_disks(fault, undo)
        elif fault.kind is LastingKind.SMALL_DISKS:
            for machine in world.machines.values():
                undo.callback(setattr, machine.media["broker"].health, "capacity", None)
        elif fault.kind is LastingKind.WRONG_CLOCK:
            set_clock(self._machine, fault.skew_ms)
            undo.callback(set_clock, self._machine, 0)
        elif fault.kind is LastingKind.GONE:
            self._remove(fault, undo)
        elif fault.kind is LastingKind.PAUSED:
            for role in fault.roles:
                if (running := self._machine.running.get(role)) is not None:
                    world.loop.pause(running.process)
                    undo.callback(world.loop.resume, running.process)
        else:
            undo.callback(world.act(self._kill_again_and_again(fault), "restarts").cancel)

    def end(self, *kinds):
        for fault in [each for each in self._active if each.kind in kinds]:
            self._active.pop(fault).close()

    def reconnect(self, *nodes):
        """End the faults of links that have all of `nodes` among their ends."""
        for fault in list(self._active):
            if fault.kind in LINKS and {self.node, *self._peers(fault)}.issuperset(nodes):
                self.end(fault.kind)

    def peer(self, distance):
        return NODES[(NODES.index(self.node) + distance) % len(NODES)]

    def _peers(self, fault):
        return map(self.peer, fault.peers)

    def _block_links(self, fault, undo):
        network = self._world.network
        for peer in self._peers(fault):
            ends = (f"node-{peer}", self._machine.name)
            source, target = ends if fault.is_inward else reversed(ends)
            if fault.kind is LastingKind.CUT:
                network.cut(source, target)
                undo.callback(network.heal, source, target)
            else:
                port = Endpoint(target, NODE_PORT if fault.kind is LastingKind.BROKER_PORT else CONTROLLER_PORT)
                network.hide(source, port)
                undo.callback(network.reveal, source, port)

    def _harm_disks(self, fault, undo):
        machine, (name, value) = self._machine, _DISK_STATES[fault.kind]
        if fault.kind in (LastingKind.DEAD_DISK, LastingKind.FULL_DISK, LastingKind.HUNG_DISK):
            machine.disk_trouble_until_s = math.inf
            undo.callback(self._end_disk_trouble)
        for role in fault.roles:
            health = machine.media[role].health
            undo.callback(setattr, health, name, getattr(health, name))
            setattr(health, name, value)

    def _end_disk_trouble(self):
        if not self.has(LastingKind.SMALL_DISKS, *_DISK_STATES):
            self._machine.disk_trouble_until_s = self._world.loop.time() + DISK_TROUBLE_TAIL_S

    def _remove(self, fault, undo):
        world, machine = self._world, self._machine
        roles = ROLES if fault.is_silent else fault.roles
        for role in roles:
            undo.callback(world.start_role, machine, role)
        if fault.is_silent:
            # The disks keep their unsynced data: another machine may just have lost its own.
            world.network.switch_off(machine.name)
            undo.callback(world.power_on, machine)
        for role in roles:
            machine.held_down.add(role)
            undo.callback(machine.held_down.discard, role)
            world.kill(machine, role)

    async def _kill_again_and_again(self, fault):
        while True:
            for role in fault.roles:
                self._world.kill(self._machine, role)
            await asyncio.sleep(0.5 + fault.life_s)


def _is_silent(fault):
    return fault.kind is LastingKind.GONE and fault.is_silent
