"""The members of a group that call `run` or `run_batches`. Handlers fail, are slow and are cancelled; members die.

The model sees only the handlers, the committed offsets and the dead-letter topic. A record is settled once a handler
has returned for it, or the dead-letter topic has it. No commit passes an unsettled record, and no handler starts before
the earlier records of its key are settled. In the end, all records are settled and committed.
"""

import asyncio
from collections import Counter, defaultdict
from contextlib import suppress

from client import Consumer, DeserializationError
from cluster.errors import KafkaError
from tests.sim.applications.site import GROUP, READING, WorkFailed
from tests.sim.applications.source import Source
from tools.replay.dead_letters import dead_letter_of

_SETTINGS = {"acknowledgement_window_records": (3, 20, 10_000), "acknowledgement_wait_ms": (0, 300, 5000, None, None)}
_OPTIONS = {
    "concurrency": (1, 3, 100),
    "backoff_ms": (0, 100, 700),
    "backoff_max_ms": (700, 1500),
    "buffer_bytes": (1, 5000, 2**26),
}
_KEYS = [None, *(b"key %d" % number for number in range(6))]


class KeyedSource(Source):
    """Each key has one partition."""

    async def create(self):
        #: The values of each partition in the current topic, in the order of their offsets, with their keys.
        self.written = defaultdict(dict)
        return await super().create()

    async def write(self, producer, record_count):
        deliveries = {}
        for _ in range(record_count):
            value, key = b"%d" % next(self._numbers), self.site.rng.choice(_KEYS)
            partition = _KEYS.index(key) % len(self.partitions)
            self.written[partition][value] = key
            deliveries[value] = await producer.send("in", value, key=key, partition=partition)
        for value, delivery in deliveries.items():
            self.places[value] = await delivery


class Member:
    def __init__(self, group):
        self.group, self.site, self.rng = group, group.site, group.site.rng
        self.options = self.site.draw(_OPTIONS) | group.options
        settings = {name: it for name, it in self.site.draw(READING | _SETTINGS).items() if it is not None}
        settings |= group.settings
        self.consumer = self.site.client(Consumer, arguments={"value_deserializer": self.deserialize}, **settings)
        #: The task of each running handler, and what it must not share with another.
        self.running = {}
        #: None for `run`.
        self.batch_size = self.rng.choice((None, None, None, 4, 500))

    def deserialize(self, value):
        if self.group.is_poison(value, remainder=0):
            self.group.failures[value] += 1
            raise ValueError("not a number")
        return int(value)

    async def handle(self, given):
        group, site, records = self.group, self.site, given if self.batch_size else [given]
        record, values = records[0], [b"%d" % each.value for each in records]
        lanes = {"key": record.key, "partition": record.partition, "none": None}
        lane = "batch" if self.batch_size else lanes[self.options["order"]]
        assert_now(site, lane is None or lane not in self.running.values(), "two handlers of one key overlap")
        assert_now(site, len(self.running) < self.options["concurrency"], "too many handlers run")
        assert_now(site, not self.consumer.is_stopped, "a handler starts after a stop")
        assert_now(site, self.batch_size or not record.is_revoked, "a handler starts after a revocation")
        for index, each in enumerate(records):
            group.on_start(each, values[index], values[:index])
        self.running[task := asyncio.current_task()] = lane
        try:
            if site.chance(0.8):
                is_slow = record.key == _KEYS[1] and site.chance(0.3)
                await asyncio.sleep(self.rng.choice((2, 7) if is_slow else (0, 0.01, 0.1)))
            if any(group.is_poison(value, remainder=1) for value in values) or site.chance(0.08):
                raise WorkFailed
            group.handled.update(values)
        except BaseException:
            group.failures.update(values)
            raise
        finally:
            del self.running[task]

    async def disturb(self, run):
        site, consumer = self.site, self.consumer
        while not (await asyncio.wait([run], timeout=0.2))[0]:
            consumer.resume(*consumer.paused)
            if consumer.assignment and site.chance(0.05):
                consumer.pause(self.rng.choice(sorted(consumer.assignment)))
            if self.running and site.chance(0.1):
                self.rng.choice(list(self.running)).cancel()
            if self.group.is_done:
                # A cancelled run may still be making its last commit. Nothing polls after it, which is trouble.
                await site.until(lambda: run.done() or self.is_idle_and_healthy(), "an idle member is not healthy")
            if self.group.is_done or site.chance(0.02):
                consumer.stop()
            elif site.chance(0.03):
                run.cancel()
                if site.chance(0.3):
                    await asyncio.sleep(0.05)
                    run.cancel()
            elif site.chance(0.01):
                await consumer.close()

    def is_idle_and_healthy(self):
        health = self.consumer.health()
        has_lag = any(each.lag != 0 for each in health.partitions.values())
        return self.consumer.is_stopped or (not health.trouble and health.membership == "stable" and not has_lag)

    async def run(self):
        async with self.consumer:
            self.consumer.subscribe("in")
            while not self.consumer.is_stopped:
                run = asyncio.create_task(self.run_once())
                await self.disturb(run)
                if not run.cancelled():
                    run.result()
                if self.site.chance(0.5):
                    return

    async def run_once(self):
        expected = () if self.options["dead_letter_topic"] else (WorkFailed, DeserializationError)
        try:
            if not self.consumer.is_stopped:
                with suppress(KafkaError, *expected):
                    if self.batch_size:
                        options = {name: it for name, it in self.options.items() if name != "concurrency"}
                        await self.consumer.run_batches(self.handle, max_records=self.batch_size, **options)
                    else:
                        await self.consumer.run(self.handle, **self.options)
        except RuntimeError as error:
            if not isinstance(error.__cause__, asyncio.CancelledError):
                raise


def assert_now(site, condition, claim):
    """An assertion in a handler would only be retried."""
    if not condition:
        site.world.fail(claim)


class Group:
    def __init__(self, site, source):
        self.site, self.source, self.settings = site, source, site.draw(GROUP)
        self.options = site.draw(
            {"order": ("key", "key", "partition", "none"), "retries": (0, 2, 5), "dead_letter_topic": (None, "dead")}
        )
        self.handled, self.dead, self.failures, self.is_done = set(), set(), Counter(), False
        #: The values that must be settled by now, each with the reason.
        self.due = {}

    def is_poison(self, value, remainder):
        """Without a dead-letter topic, the program is repaired after the storm."""
        return int(value) % 37 == 20 + remainder and (self.site.is_storm or self.options["dead_letter_topic"])

    def on_start(self, record, value, earlier_in_batch):
        written, order = self.source.written[record.partition], self.options["order"]
        for earlier, key in written.items() if value in written else ():
            if earlier == value:
                break
            is_ordered = order == "partition" or (order == "key" and key is not None and key == record.key)
            if is_ordered and earlier not in self.handled and earlier not in earlier_in_batch:
                claim = self.due[earlier] = "a record has overtaken an earlier one"
                assert_now(self.site, self.may_be_dead(earlier), claim)

    def may_be_dead(self, value):
        """A record that cannot be decoded has no retries."""
        return self.failures[value] > (0 if int(value) % 37 == 20 else self.options["retries"])

    def unsettled(self):
        return self.source.places.keys() - self.handled - self.dead

    async def read_dead_letters(self):
        for record in await self.site.stored(self.dead_partitions):
            assert self.may_be_dead(record.value), "a dead letter had retries left"
            if (place := self.source.places.get(record.value)) is not None:
                letter = dead_letter_of(record)
                assert (*letter.origin, letter.offset) == place[:3], "a dead letter names another record"
                assert record.key == self.source.written[place.partition][record.value]
            self.dead.add(record.value)

    async def audit(self):
        async with self.site.client(Consumer, group_id="workers") as auditor:
            while not self.is_done:
                places = self.source.places.copy()
                committed = await auditor.committed(self.source.partitions)
                for value in places.keys() & self.unsettled():
                    if (found := committed.get(places[value][:2])) and found.offset > places[value].offset:
                        self.due[value] = "a commit has passed a record"
                if due := sorted(self.due.keys() - self.dead):
                    await self.read_dead_letters()
                    for value in due:
                        assert value in self.dead, self.due[value]
                await asyncio.sleep(0.1)

    async def run_members(self):
        site = self.site
        while not self.is_done:
            process = site.loop.new_process("member", "application")
            member = site.world.act(self.run_member(), "member", process)
            await asyncio.wait([member], timeout=site.rng.uniform(0.3, 3) if site.chance(0.3) else None)
            if not member.done():
                site.loop.kill(process)

    async def run_member(self):
        await Member(self).run()

    async def wait_for_commits(self):
        async with self.site.client(Consumer, group_id="workers") as auditor:
            ends = await auditor.end_offsets(self.source.partitions)
            for _ in range(120):
                found = await auditor.committed(self.source.partitions)
                if all(found[each] and found[each].offset == end for each, end in ends.items()):
                    return
                await asyncio.sleep(1)
        raise AssertionError("not everything is committed")


async def runners(site):
    site.start_cluster()
    source, recreates = await KeyedSource(site).create(), site.chance(0.15)
    group = Group(site, source)
    group.dead_partitions = await site.create("dead", 2)
    members = [site.start(group.run_members()) for _ in range(site.rng.randint(1, 3))]
    site.world.act(group.audit(), "audit")
    await asyncio.gather(source.feed(recreates=recreates), site.storm(["none"] if recreates else ["kill", "cut"]))
    await group.wait_for_commits()
    await group.read_dead_letters()
    assert not group.unsettled(), "a record is lost"
    group.is_done = True
    await site.until(lambda: all(each.done() for each in members), "a member does not end")
