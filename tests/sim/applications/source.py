"""The topic `in`, which gets records during the storm, and may be deleted and created again."""

import asyncio
from itertools import count

from client import Producer


class Source:
    def __init__(self, site):
        self.site = site
        self._numbers = count()

    async def create(self):
        #: The metadata of each value in the current topic.
        self.places = {}
        self.partitions = await self.site.create("in", self.site.rng.randint(1, 3))
        return self

    async def write(self, producer, record_count, padding=b""):
        values = [b"%d" % next(self._numbers) + padding for _ in range(record_count)]
        deliveries = [
            await producer.send("in", each, partition=self.site.rng.choice(self.partitions).partition)
            for each in values
        ]
        for value, delivery in zip(values, deliveries, strict=True):
            self.places[value] = await delivery

    async def feed(self, *, recreates=False):
        site = self.site
        async with site.client(Producer) as producer:
            while site.is_storm:
                if recreates and site.chance(0.15):
                    self.places = {}
                    await site.delete("in")
                    await asyncio.sleep(site.rng.choice((0, 0, 1)))
                    await self.create()
                await self.write(producer, site.rng.randint(1, 10) if self.places else 60)
                await asyncio.sleep(0.3)
