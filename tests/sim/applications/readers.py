"""The members of a group, which come and go in each of the ways in which programs are written.

No commit passes a record that was not handled, the group handles every record, and no record comes before the
listener has finished with its partition. Members are cut short in any way, and rewind only when the
consumer refuses to continue, or when no `for` loop shows how far they have got.
"""

import asyncio
from contextlib import suppress

from client import Consumer, RebalanceListener
from cluster.errors import KafkaError
from tests.sim.applications.cancellation import Cut, by_anyio, by_timeout
from tests.sim.applications.delegation import WAYS, directly, unseen
from tests.sim.applications.site import GROUP, READING, WorkFailed
from tests.sim.applications.source import Source


class Member(RebalanceListener):
    def __init__(self, group):
        self.group, self.site, self.rng = group, group.site, group.site.rng
        self.marks = self.rng.random() < 0.5
        settings = self.site.draw(READING) | group.settings
        self.consumer = self.site.client(Consumer, enable_auto_offset_store=not self.marks, **settings)
        self.consumer.subscribe("in", self)
        self.prepared, self.work_s = set(), self.rng.choice((0.03, 0.1))
        self.iterates = self.rng.random() < 0.5
        #: Whether the consumer can see that the work on the last records was cut short, and then refuses to continue.
        self.is_protected = group.settings["enable_auto_commit"] and not self.marks and not self.iterates

    async def on_partitions_assigned(self, partitions):
        self.prepared -= set(partitions)
        await asyncio.sleep(0.1 * self.site.chance(0.7))
        self.prepared |= set(partitions)

    async def take(self):
        site, consumer = self.site, self.consumer
        request = anext(consumer) if self.iterates else consumer.poll(300)
        if site.chance(0.2):
            # As `wait_for` does in Python 3.11.
            request = site.spare(asyncio.ensure_future(request))
            try:
                await asyncio.wait([request], timeout=0.3)
            finally:
                request.cancel()
                await asyncio.gather(request, return_exceptions=True)
            if request.cancelled():
                raise Cut
            return [request.result()] if self.iterates else request.result()
        async with asyncio.timeout(0.5):
            taken = await site.call(request, 0.4)
        return [taken] if self.iterates else taken

    async def work(self, ways):
        """Each request for records is made in one of these ways."""
        site, consumer = self.site, self.consumer
        while not self.group.is_done and not site.chance(0.01):
            if not site.chance(0.7):
                consumer.resume(*consumer.paused)
            try:
                records = await site.delegate(self.take, self.rng.choice(ways))
            except (Cut, TimeoutError, KafkaError):
                await asyncio.sleep(0.02)
                continue
            except RuntimeError as refusal:
                if not self.is_protected or "rewind()" not in str(refusal):
                    raise
                consumer.rewind()
                continue
            assert {each[:2] for each in records[:]} <= self.prepared, "a listener was cut short"
            if consumer.assignment and site.chance(0.2):
                consumer.pause(self.rng.choice(sorted(consumer.assignment)))
            for record in records:
                if site.chance(0.5):
                    await asyncio.sleep(2 if site.chance(0.01) else self.work_s)
                if site.chance(0.02):
                    raise WorkFailed
                if self.is_protected and site.chance(0.1):
                    break
                self.group.handled.add(record.value)
                if self.marks:
                    consumer.store_offsets(record)
                if site.chance(0.05):
                    consumer.commit_async()
            else:
                if site.chance(0.2):
                    await self.commit_or_leave(records)

    async def commit_or_leave(self, records):
        site, consumer = self.site, self.consumer
        offsets = self.rng.choice((None, {each[:2]: each.offset + 1 for each in records}))
        with suppress(Cut, KafkaError):
            if site.chance(0.4):
                consumer.commit_async(offsets)
            elif site.chance(0.05):
                try:
                    await site.call(consumer.unsubscribe(), 0.5)
                finally:
                    consumer.subscribe("in", self)
            else:
                await site.call(consumer.commit(offsets))

    async def in_block(self):
        async with self.consumer:
            await self.work(self.rng.choice(([directly], [unseen], WAYS)))

    async def with_finally(self):
        try:
            await self.work(self.rng.choice(([directly], [unseen], WAYS)))
        finally:
            await self.site.delegate(self.close)

    async def close(self):
        await self.site.call(self.consumer.close())

    async def in_lifespan(self):
        """The block holds a task, which is cancelled and may be started again."""
        # A helper task may get records and be cancelled before a loop over them begins.
        ways = [directly] if self.is_protected else self.rng.choice(([directly], WAYS))
        async with self.consumer:
            for _ in range(self.rng.randint(1, 3)):
                if not self.is_protected:
                    self.consumer.rewind()
                task = asyncio.create_task(self.work(ways))
                await asyncio.wait([task], timeout=self.rng.uniform(0.2, 1.5) if self.site.is_storm else None)
                task.cancel()
                (outcome,) = await asyncio.gather(task, return_exceptions=True)
                if not isinstance(outcome, WorkFailed | asyncio.CancelledError | None):
                    raise outcome

    async def for_a_time(self):
        """The consumer sees nothing of the time limit."""
        async with self.consumer:
            with suppress(WorkFailed):
                time_s = self.rng.uniform(0.2, 1.5) if self.site.is_storm else None
                await self.rng.choice((by_timeout, by_anyio))(lambda: self.work([directly]), time_s)


class Group:
    def __init__(self, site, source):
        self.site, self.source = site, source
        self.settings = site.draw(GROUP | {"enable_auto_commit": (True, True, False)})
        self.handled, self.is_done = set(), False

    async def run_members(self):
        while not self.is_done:
            member = Member(self)
            with suppress(WorkFailed, Cut):
                await self.site.rng.choice(
                    (member.in_block, member.with_finally, member.in_lifespan, member.for_a_time)
                )()

    async def audit(self):
        async with self.site.client(Consumer, group_id="workers") as auditor:
            while not self.is_done:
                places = self.source.places.copy()
                committed = await auditor.committed(self.source.partitions)
                for value in (places.keys() & self.source.places.keys()) - self.handled:
                    found = committed.get(places[value][:2])
                    assert found is None or found.offset <= places[value].offset, "a commit has passed a record"
                await asyncio.sleep(0.3)


async def readers(site):
    site.start_cluster()
    source, recreates = await Source(site).create(), site.chance(0.3)
    group = Group(site, source)
    members = [site.start(group.run_members()) for _ in range(site.rng.randint(1, 2))]
    site.world.act(group.audit(), "audit")
    await asyncio.gather(site.storm(["cancel"]) if recreates else site.storm(), source.feed(recreates=recreates))
    await site.until(lambda: group.handled >= source.places.keys(), "a record is never handled")
    group.is_done = True
    await site.until(lambda: all(each.done() for each in members), "a member does not end")
