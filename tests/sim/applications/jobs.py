"""Programs that end well on a healthy cluster. They get no record twice, and `commit()` covers all that
they have got, in whichever task.
"""

import asyncio
import sys
from contextlib import suppress

from client import Consumer, Producer
from tests.sim.applications.cancellation import TIME_LIMITS
from tests.sim.applications.site import GROUP, READING, WorkFailed
from tests.sim.applications.source import Source


async def _fail():
    await asyncio.sleep(0)
    raise WorkFailed


class Job:
    """It reads until it has `goal` records."""

    def __init__(self, site, settings, goal):
        self.site, self.rng, self.goal = site, site.rng, goal
        self.is_automatic, self.iterates = site.chance(0.6), site.chance(0.5)
        self.consumer = site.client(Consumer, enable_auto_commit=self.is_automatic, **settings)
        self.records = []

    @property
    def is_done(self):
        return len(self.records) >= self.goal

    async def take(self):
        consumer = self.consumer
        taken = [await anext(consumer)] if self.iterates else await consumer.poll(100, max_records=3)
        self.records += taken
        await asyncio.sleep(0.01)

    async def take_all(self):
        while not self.is_done:
            await self.take()

    # Steps.

    async def skip_a_bad_record(self):
        async def step():
            await self.take()
            raise WorkFailed

        with suppress(WorkFailed):
            await self.site.delegate(step)

    async def collect_for_a_time(self):
        await self.rng.choice(TIME_LIMITS)(self.take_all, self.rng.uniform(0.005, 0.03))

    async def catch_the_error_of_a_child(self):
        with suppress(ExceptionGroup):
            async with asyncio.TaskGroup() as group:
                group.create_task(_fail())

    async def share(self):
        await asyncio.gather(*(self.take() for _ in range(3)))

    async def delegate(self):
        await self.site.delegate(self.take)

    async def work(self):
        steps = self.rng.sample(
            [self.skip_a_bad_record, self.collect_for_a_time, self.take, self.share, self.delegate], 2
        )
        self.consumer.subscribe("in")
        while not self.is_done:
            await self.rng.choice(steps)()
        if self.site.chance(0.3):
            await self.catch_the_error_of_a_child()
        await self.consumer.commit(self.consumer.consumed() if self.site.chance(0.3) else None)

    # Ends.

    async def in_block(self):
        async with self.consumer:
            await self.work()

    async def with_exit(self):
        with suppress(SystemExit):
            try:
                await self.work()
                sys.exit(self.rng.choice((0, None)))
            finally:
                await self.consumer.close()

    async def with_limited_close(self):
        await self.work()
        await asyncio.wait_for(self.consumer.close(), 100)


async def jobs(site):
    site.start_cluster(1)
    source, settings, values, ends = await Source(site).create(), site.draw(READING | GROUP), [], {}
    async with site.client(Producer, batch_size=200) as producer:
        await source.write(producer, 120)
    async with site.client(Consumer, group_id="workers") as auditor:
        for _ in range(5):
            job = Job(site, settings, site.rng.choice((1, 5, 15)))
            await site.start(site.rng.choice((job.in_block, job.with_exit, job.with_limited_close))())
            values += [each.value for each in job.records]
            assert len(set(values)) == len(values), "a record has come twice"
            ends |= {each[:2]: each.offset + 1 for each in job.records}
            found = await auditor.committed(source.partitions)
            assert {each: at.offset for each, at in found.items() if at and at.offset} == ends, "not all is committed"
