"""A group's only member on a healthy cluster, for which the model knows each position and each committed offset."""

import asyncio
import re
from contextlib import suppress

from client import Consumer, Producer, RebalanceListener
from cluster.errors import KafkaError
from tests.sim.applications.cancellation import Cut
from tests.sim.applications.site import GROUP, READING
from tests.sim.applications.source import Source

_BATCH_BYTES = 1000


class LoneReader(RebalanceListener):
    def __init__(self, site, source, producer):
        self.site, self.rng, self.source, self.producer = site, site.rng, source, producer
        own = {
            "enable_auto_commit": (False,),
            "auto_offset_reset": ("earliest", "latest"),
            "max_poll_interval_ms": (5000,),
            "metadata_max_age_ms": (300_000,),
        }
        self.settings = site.draw(READING | GROUP | own)
        self.consumer = site.client(Consumer, **self.settings)
        self.positions = dict.fromkeys(source.partitions, 0)
        self.committed = {}

    async def join(self):
        consumer = self.consumer
        for name in [*self.rng.choices(("in", "other"), k=self.rng.randint(0, 2)), "in"]:
            consumer.subscribe(self.rng.choice((str, re.compile))(name), self)
            await asyncio.sleep(0.1)
        async with asyncio.timeout(20):
            while consumer.assignment != set(self.positions):
                await consumer.poll(100)
        await self.check()

    def on_partitions_revoked(self, partitions):
        self.consumer.commit_async()

    async def write(self):
        await self.source.write(self.producer, self.rng.choice((1, 5, 30)), b"x" * self.rng.choice((0, 400)))

    async def read(self):
        site, consumer, steps = self.site, self.consumer, self.site.loop.steps
        unread = {each[:2] for each in self.source.places.values() if each.offset >= self.positions[each[:2]]}
        is_due = bool(unread - consumer.paused)
        if is_due and site.chance(0.3):
            async with asyncio.timeout(4):
                records = [await site.call(anext(consumer))]
        else:
            records = await site.call(consumer.poll(4000 * is_due))
            assert site.loop.steps > steps, "a poll has let no other task run"
        assert bool(records) == is_due, "a poll has returned nothing, or records of a paused partition"
        size_max = self.settings["fetch_max_bytes"] + _BATCH_BYTES
        assert sum(len(each.value) for each in records) <= size_max, "a poll has decompressed too much"
        for record in records:
            assert record.offset == self.positions[record[:2]], "a record is missing or repeated"
            self.positions[record[:2]] += 1

    async def pause(self):
        self.consumer.resume(*self.consumer.paused)
        self.consumer.pause(*self.rng.sample(self.source.partitions, self.rng.randint(0, 1)))

    async def seek(self):
        partition = self.rng.choice(self.source.partitions)
        self.positions[partition] = self.rng.randint(0, self.positions[partition])
        self.consumer.seek(partition, self.positions[partition])

    async def rewind(self):
        self.consumer.seek_to_committed()
        self.positions = dict.fromkeys(self.positions, 0) | self.committed
        await self.check()

    async def commit(self):
        if self.site.chance(0.5):
            self.consumer.commit_async()
            await self.seek()
        await self.consumer.commit()
        self.committed = self.positions.copy()

    async def cancel_all(self):
        self.site.cancel_all()

    async def check(self):
        assert {each: await self.consumer.position(each) for each in self.positions} == self.positions
        await self.check_commits(self.consumer)

    async def check_commits(self, consumer):
        found = await consumer.committed(self.source.partitions)
        assert {each: at.offset for each, at in found.items() if at} == self.committed, "another offset is committed"

    async def run(self):
        steps = [self.write, self.pause, self.seek, self.rewind, self.commit, self.cancel_all, self.check]
        async with self.consumer:
            await self.join()
            for step in self.rng.choices(steps, k=30):
                await step()
                await asyncio.sleep(self.rng.choice((0, 0.02)))
                with suppress(Cut):
                    await self.read()
            if self.site.chance(0.2):
                await asyncio.sleep(6)
                with suppress(KafkaError):
                    await self.consumer.commit()
                    raise AssertionError("a consumer that has lost its membership has committed")
            else:
                await self.write()
                with suppress(Cut):
                    await self.site.delegate(self.read)
                # The listener's commit covers the last records only after a request for more.
                self.consumer.pause(*self.positions)
                await self.consumer.poll()
                await asyncio.wait_for(self.consumer.close(), 100)
                self.committed = self.positions
        async with self.site.client(Consumer, group_id="workers") as other:
            await self.check_commits(other)


async def lone_reader(site):
    site.start_cluster(1)
    source = await Source(site).create()
    await site.create("other", 1)
    async with site.client(Producer, batch_size=_BATCH_BYTES, compression_type="gzip") as producer:
        await site.start(LoneReader(site, source, producer).run())
