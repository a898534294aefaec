"""A simulated cluster without faults, for tests that tell a story of their own."""

import asyncio
import logging
from dataclasses import replace

from tests.sim.run import run_story
from tests.sim.scenario import draw
from tests.sim.simulator.host import SimClock
from tests.sim.simulator.real_clients import connect
from tests.sim.simulator.wire import Weather
from tests.sim.simulator.world import World
from tools.copying.calls import BackupAdmin


class StoryCluster:
    def __init__(self, properties, *, seed=1):
        self.properties = properties
        self.world = World(replace(draw(seed, 1.0), weather=Weather(), sync_s=(0.001, 0.002), properties=properties))
        self.clock = SimClock(self.world.loop)
        # The checks after each step know only the simulation's own workloads.
        self.world.observer.checks_partitions = False

    def run(self, story):
        async def main():
            self.world.start()
            await self.world.act(self._tell(story), "story", self.world.loop.new_process("client", "clients"))

        disabled = logging.root.manager.disable
        logging.disable(logging.CRITICAL)
        try:
            run_story(self.world, main())
        finally:
            logging.disable(disabled)

    async def _tell(self, story):
        await self.until(lambda: sum(each.active for each in self.image.brokers.values()) == 3)
        await asyncio.sleep(0.2)
        self.admin = self.client(BackupAdmin)
        await story(self)

    def client(self, kind, **settings):
        return connect(self.world, self.world.random, kind, **settings)

    async def until(self, condition, timeout_s=40):
        assert await self.world.wait_for(condition, timeout_s), self.image.topics

    @property
    def image(self):
        return self.world.observer.image
