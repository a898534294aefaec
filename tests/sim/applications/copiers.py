"""The manual's loop with transactions, which copies each record once and in order."""

import asyncio
from contextlib import suppress

from client import AbortableError, Consumer, Producer
from cluster.errors import KafkaError
from tests.sim.applications.cancellation import Cut
from tests.sim.applications.site import GROUP, READING, WRITING, WorkFailed
from tests.sim.applications.source import Source

_EXACTLY_ONCE = {"enable_auto_commit": (False,), "isolation_level": ("read_committed",), "max_poll_records": (9, 500)}


class _Copier:
    def __init__(self, site, consumer, producer):
        self.site, self.consumer, self.producer = site, consumer, producer
        #: Whether it computes its offsets, and keeps `group_metadata` until a transaction is aborted.
        self.keeps_identity, self.identity = site.chance(0.5), None

    async def copy(self, records):
        site, consumer, producer = self.site, self.consumer, self.producer
        async with producer.transaction():
            for record in records:
                await producer.send("out", record.value, partition=record.partition)
            if site.chance(0.1):
                await asyncio.sleep(3)
            if self.keeps_identity:
                self.identity = self.identity or consumer.group_metadata
                await producer.send_offsets({each[:2]: each.offset + 1 for each in records}, self.identity)
            else:
                await producer.send_offsets(consumer.consumed(), consumer.group_metadata)
            if site.chance(0.05):
                raise WorkFailed

    async def take_turn(self):
        """Copy the records of one poll. The work that follows the transaction may fail."""
        try:
            if records := await self.site.call(self.consumer.poll(500)):
                await self.site.call(self.copy(records))
        except (AbortableError, WorkFailed, Cut):
            self.identity = None
            self.consumer.seek_to_committed()
            await asyncio.sleep(0.01)
        if self.site.chance(0.3):
            raise WorkFailed


async def _work(site, name, group):
    while True:
        consumer = site.client(Consumer, **site.draw(READING | _EXACTLY_ONCE) | group)
        producer = site.client(Producer, transactional_id=name, transaction_timeout_ms=20_000, **site.draw(WRITING))
        copier = _Copier(site, consumer, producer)
        with suppress(KafkaError):
            async with consumer, producer:
                consumer.subscribe("in")
                while not site.chance(0.02):
                    with suppress(WorkFailed):
                        await site.delegate(copier.take_turn)


async def copiers(site):
    site.start_cluster()
    source, outputs, group = await Source(site).create(), await site.create("out", 3), site.draw(GROUP)
    for number in range(site.rng.randint(1, 2)):
        site.start(_work(site, f"copier-{number}", group))
    await asyncio.gather(site.storm(), source.feed())
    for _ in range(30):
        await asyncio.sleep(2)
        copies = [each.value for each in await site.stored(outputs)]
        if set(copies) >= source.places.keys():
            break
    assert copies == [each.value for each in await site.stored(source.partitions)], "the copy differs"
