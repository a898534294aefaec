"""The members of a group with acknowledgement.mode=explicit, which process each record in a task of its own.

Records finish in any order, fail and are cancelled. Members rebalance, seek, and are killed. No commit passes an
unprocessed record, no partition exceeds its window, and in the end everything is committed, also across offset gaps.
"""

import asyncio
from collections import defaultdict
from contextlib import suppress

from client import Consumer, Producer
from cluster.errors import KafkaError
from tests.sim.applications.cancellation import Cut
from tests.sim.applications.site import GROUP, READING, WorkFailed
from tests.sim.applications.source import Source

_OWN = {
    "acknowledgement_mode": ("explicit",),
    "acknowledgement_window_records": (1, 8, 10_000),
    "acknowledgement_wait_ms": (0, 300, 5000),
    "isolation_level": ("read_committed",),
}


class Member:
    def __init__(self, group):
        self.group, self.site, self.rng = group, group.site, group.site.rng
        self.settings = self.site.draw(READING | _OWN) | group.settings
        self.consumer = self.site.client(Consumer, **self.settings)
        self.tasks, self.has_given_up = {}, False
        #: The offsets that each partition has returned since it last went back, and whether each is acknowledged.
        self.returned = defaultdict(dict)

    async def process(self, record, acknowledged):
        site = self.site
        await asyncio.sleep(self.rng.choice((0, 0.01, 0.1, 0.1, 3 if site.chance(0.1) else 0.3)))
        while True:
            with suppress(WorkFailed):
                with record:
                    await asyncio.sleep(self.rng.choice((0, 0.05)))
                    if site.chance(0.05):
                        raise WorkFailed
                    self.group.processed.add(record.value)
                    acknowledged[record.offset] = True
                return
            if site.chance(0.3):
                raise WorkFailed

    def on_task_done(self, task):
        del self.tasks[task]
        self.has_given_up |= task.cancelled() or task.exception() is not None

    def start(self, record):
        self.group.returned.add(record.value)
        returned = self.returned[record[:2]]
        if returned and record.offset <= max(returned):
            returned = self.returned[record[:2]] = {}
        returned[record.offset] = False
        if self.group.is_alone:
            window = len(returned) - list(returned.values()).index(False)
            assert window <= self.settings["acknowledgement_window_records"], "a partition has exceeded its window"
        self.tasks[task := asyncio.create_task(self.process(record, returned))] = None
        task.add_done_callback(self.on_task_done)

    async def take(self):
        """A cancelled call returns no record, so none is left without a task."""
        with suppress(Cut, TimeoutError, KafkaError):
            if self.rng.random() < 0.5:
                return await self.site.call(self.consumer.poll(300))
            async with asyncio.timeout(0.3):
                return [await self.site.call(anext(self.consumer))]
        await asyncio.sleep(0.02)
        return []

    async def disturb(self, records):
        site, consumer = self.site, self.consumer
        consumer.resume(*consumer.paused)
        if consumer.assignment and site.chance(0.1):
            consumer.pause(self.rng.choice(sorted(consumer.assignment)))
        if self.tasks and site.chance(0.05):
            self.rng.choice(list(self.tasks)).cancel()
        if records and site.chance(0.2):
            record = self.rng.choice(records)
            consumer.seek(record[:2], record.offset)
            if site.chance(0.75):
                consumer.seek(record[:2], max(each.offset for each in records if each[:2] == record[:2]) + 1)
        if site.chance(0.02):
            consumer.seek_to_committed()
        if self.has_given_up and not site.chance(0.8):
            self.has_given_up = False
            consumer.rewind()
        if not self.settings["enable_auto_commit"] or site.chance(0.1):
            with suppress(Cut, KafkaError):
                await site.call(consumer.commit(self.rng.choice((None, consumer.consumed()))))

    async def run(self):
        async with self.consumer:
            self.consumer.subscribe("in")
            while not self.group.is_done and not self.site.chance(0.01):
                for record in (records := await self.take()):
                    self.start(record)
                await self.disturb(records)


class Group:
    def __init__(self, site, source, *, is_alone):
        self.site, self.source, self.is_alone = site, source, is_alone
        self.settings = site.draw(GROUP | {"enable_auto_commit": (True, True, False)})
        if self.settings["enable_auto_commit"] and site.chance(0.3):
            self.settings["auto_offset_reset"] = "latest"
        self.returned, self.processed, self.is_done = set(), set(), False

    def unprocessed(self):
        """With `latest`, the group may start after some records, but not after one that it has returned."""
        values = self.source.places.keys() - self.processed
        return values & self.returned if self.settings["auto_offset_reset"] == "latest" else values

    async def run_members(self):
        site = self.site
        while not self.is_done:
            process = site.loop.new_process("member", "application")
            member = site.world.act(self.run_member(), "member", process)
            await asyncio.wait([member], timeout=site.rng.uniform(0.3, 3) if site.chance(0.4) else None)
            if not member.done():
                site.loop.kill(process)

    async def run_member(self):
        await Member(self).run()

    async def abort_transactions(self):
        """Leave gaps between the offsets."""
        async with self.site.client(Producer, transactional_id="gaps") as producer:
            while self.site.is_storm:
                with suppress(WorkFailed, KafkaError):
                    async with producer.transaction():
                        await producer.send_and_wait("in", b"aborted")
                        raise WorkFailed
                await asyncio.sleep(0.5)

    async def audit(self):
        async with self.site.client(Consumer, group_id="workers") as auditor:
            while not self.is_done:
                places, values, returned = self.source.places.copy(), self.unprocessed(), self.returned.copy()
                committed = await auditor.committed(self.source.partitions)
                for value in values & self.unprocessed():
                    found = committed.get(places[value][:2])
                    assert found is None or found.offset <= places[value].offset, "a commit has passed a record"
                    if self.is_alone and self.settings["enable_auto_commit"]:
                        assert found or value not in returned, "a record has come before the start was committed"
                await asyncio.sleep(0.1)

    async def check_end(self):
        async with self.site.client(Consumer, group_id="workers") as auditor:
            for _ in range(60):
                ends, found = (
                    await auditor.end_offsets(self.source.partitions),
                    await auditor.committed(self.source.partitions),
                )
                if all(found[each] and found[each].offset == end for each, end in ends.items()):
                    return
                await asyncio.sleep(1)
        raise AssertionError("not everything is committed")


async def acknowledgers(site):
    site.start_cluster()
    source, recreates, count = await Source(site).create(), site.chance(0.2), site.rng.randint(1, 2)
    group = Group(site, source, is_alone=count == 1 and not recreates)
    members = [site.start(group.run_members()) for _ in range(count)]
    site.world.act(group.audit(), "audit")
    others = [site.storm(["none"])] if recreates else [site.storm(["kill", "cut"]), group.abort_transactions()]
    await asyncio.gather(source.feed(recreates=recreates), *others)
    await site.until(lambda: not group.unprocessed(), "a record is never processed")
    await group.check_end()
    group.is_done = True
    await site.until(lambda: all(each.done() for each in members), "a member does not end")
