"""Three simulated nodes as the site of a row of the guarantees."""

import asyncio
import math
from functools import partial
from itertools import permutations

from cluster.ids import TopicPartition
from cluster.storage import replace_file
from tests.guarantees.rows import NODES
from tests.sim.settings.differing_inputs import give, set_clock
from tests.sim.simulator.disk import Folder, Medium, SimDisk
from tests.sim.simulator.story_cluster import StoryCluster

T0 = TopicPartition("t", 0)


class Site(StoryCluster):
    """With `failing="brokers"`, the controllers stay up, as if they had machines of their own."""

    def __init__(self, seed=1, failing="nodes", settings=()):
        super().__init__(dict(settings), seed=seed)
        #: How long after its controller a broker starts.
        self._loading_s = 3 * (seed % 2)
        self._roles = ("broker", "controller") if failing == "nodes" else ("broker",)

    async def down(self, ways):
        await asyncio.gather(*(self._down(self.world.machines[node], way) for node, way in ways.items()))

    async def _down(self, machine, way):
        machine.held_down.update(self._roles)
        if way in ("power", "disk") and "controller" in self._roles:
            self.world.power_off(machine)
        for role in self._roles:
            if way == "stop":
                await self.world.stop_role(machine, role)
            self.world.kill(machine, role)
        if way == "power":
            machine.media["broker"].lose_power()
        if way == "disk":
            machine.media["broker"] = Medium(machine.node)

    def up(self, *nodes):
        for machine in map(self.world.machines.get, nodes):
            self.world.power_on(machine)
            self.world.start_role(machine, "controller")
            at_s = self.world.loop.time() + self._loading_s
            self.world.network.at(at_s, partial(self.world.start_role, machine, "broker"))

    def cut_off(self, *nodes):
        """Return the links that were cut."""
        links = [[f"node-{each}" for each in pair] for pair in permutations(NODES, 2) if set(pair) & set(nodes)]
        for link in links:
            self.world.network.cut(*link)
        return links

    def hide_port(self, node, sources=NODES):
        for other in set(sources) - {node}:
            self.world.network.hide(f"node-{other}", self.image.brokers[node].node_endpoint)

    def shift_clock(self, node, skew_ms):
        set_clock(self.world.machines[node], skew_ms)

    def edit_file(self, node, settings):
        give(self.world, node, settings)

    def put_file(self, node, folder, name):
        files = SimDisk(self.world.machines[node].media["broker"], self.world.loop.new_process("operator", "clients"))
        files.mkdir(folder)
        replace_file(files, f"{folder}/{name}", b"content")

    def has_file(self, node, path):
        return path in self.world.machines[node].media["broker"].files()

    def sync(self, node):
        sync(self.world.machines[node].media["broker"].root)


def sync(entry):
    if isinstance(entry, Folder):
        entry.sync(entry.made)
        for each in entry.entries.values():
            sync(each)
    else:
        entry.sync(math.inf)
