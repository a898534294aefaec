"""A simulated cluster without faults, for tests that tell a story of their own."""

import asyncio
import logging
from dataclasses import replace

from client.backup.calls import BackupAdmin
from client.config import client_config, consumer_config, producer_config, share_consumer_config
from client.consumer.consumer import Consumer
from client.network.client import Cluster
from client.producer.producer import Producer
from client.share.consumer import ShareConsumer
from tests.sim.host import SimClock, SimRng
from tests.sim.run import run_story
from tests.sim.scenario import draw
from tests.sim.wire import Weather
from tests.sim.world import World, bootstrap

_CONFIGS = {
    BackupAdmin: client_config,
    Producer: producer_config,
    Consumer: consumer_config,
    ShareConsumer: share_consumer_config,
}


class StoryCluster:
    def __init__(self, properties, *, seed=1):
        self.properties = properties
        self.world = World(replace(draw(seed, 1.0), weather=Weather(), sync_s=(0.001, 0.002), properties=properties))
        self.clock = SimClock(self.world.loop)
        # The checks after each step know only the simulation's own workloads.
        self.world.observer.on_broker_step = self.world.observer._on_partition_change = lambda *_: None

    def run(self, story):
        async def main():
            self.world.start()
            await self.world.act(self._tell(story), "story", self.world.loop.new_process("client", "clients"))

        logging.disable(logging.CRITICAL)
        try:
            run_story(self.world, main())
        finally:
            logging.disable(logging.NOTSET)

    async def _tell(self, story):
        await self.until(lambda: sum(each.active for each in self.image.brokers.values()) == 3)
        await asyncio.sleep(0.2)
        self.admin = self.client(BackupAdmin)
        await story(self)

    def client(self, kind, **settings):
        settings = {name.replace("_", "."): each for name, each in settings.items()}
        settings["bootstrap.servers"] = ",".join(map(str, bootstrap()))
        rng = SimRng(self.world.random.randrange(1 << 30))
        return kind(settings, cluster=Cluster(_CONFIGS[kind](settings), clock=self.clock, rng=rng))

    async def until(self, condition, timeout_s=40):
        assert await self.world.wait_for(condition, timeout_s), self.image.topics

    @property
    def image(self):
        return self.world.observer.image
