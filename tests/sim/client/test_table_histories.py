"""A table follows a generated history of its topic, for which a dict is the model.

A seed mixes values, tombstones, transactions, compaction, deleted records, new partitions and a recreated topic with
killed brokers and outages. These claims must hold:

- Without `trouble`, each key has a state that the model had within `STALE_S`. So no live key is ever missing.
- With `trouble`, each key has a state that the model once had.
- After the failures, the table equals the model and has no trouble, and ordinary writes cause none.
"""

import asyncio
import math
import os
from collections import defaultdict
from contextlib import suppress
from functools import partial

import pytest

from client import Admin, Producer, Table
from client.network.client import Cluster
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from tests.levels import ALL, LEVEL_VARIABLE
from tests.sim.applications.site import Site, WorkFailed
from tests.sim.simulator.host import SimClock, SimRng

#: In seeds 1 and 26, an outage ends while the table is behind. In seeds 10 and 14, it has hidden new partitions.
SEEDS = range(200) if os.environ.get(LEVEL_VARIABLE) == ALL else [1, 2, 3, 5, 10, 14, 26]
TOPIC = "prices"
KEYS = [b"%d" % number for number in range(10)]
#: The five seconds of `trouble`, and the table's polls before and after them.
STALE_S = 8
#: These stand for five minutes and for a day.
BEHIND_MS_MAX, DELETE_RETENTION_MS = 12_000, 14_000
PROPERTIES = {"log.cleaner.enable": "true", "log.cleaner.backoff.ms": "1000", "auto.create.topics.enable": "false"}
CONFIGS = {
    "cleanup.policy": "compact,delete",
    "segment.ms": "1000",
    "min.cleanable.dirty.ratio": "0",
    "max.compaction.lag.ms": "1000",
    "delete.retention.ms": str(DELETE_RETENTION_MS),
}
SETTINGS = {
    "max.poll.records": (1, 5000),
    "max.partition.fetch.bytes": (1, 2**20),
    "request.timeout.ms": (3000, 30_000),
}


class History:
    def __init__(self, site):
        self.site, self.rng, self.now = site, site.rng, site.loop.time
        self.model = {}
        #: The time until which a key may have a value, or None, in the topic.
        self.valid_until_s = defaultdict(lambda: -math.inf, {(key, None): math.inf for key in KEYS})
        #: The key, partition and offset of each committed record that has not been deleted.
        self.written = []
        self.partitions_of = defaultdict(set)
        self.is_calm = False
        self.outage = None

    # The model.

    def expect(self, changes):
        self.valid_until_s.update(dict.fromkeys(changes.items(), math.inf))

    def confirm(self, changes):
        for key, value in changes.items():
            self.valid_until_s[key, self.model.pop(key, None)] = self.now()
            self.valid_until_s[key, value] = math.inf
            if value is not None:
                self.model[key] = value

    async def watch(self):
        while True:
            trouble = self.table.trouble
            assert not (trouble and self.is_calm), f"the table has trouble although all is well: {trouble}"
            for key in KEYS:
                age_s = self.now() - self.valid_until_s[key, value := self.table.get(key)]
                assert age_s < (math.inf if trouble else STALE_S), f"{key} has been {value} for {age_s:.1f} s too long"
            await asyncio.sleep(0.1)

    # Writes.

    def draw_changes(self):
        keys = self.rng.sample(KEYS, self.rng.choice((1, 3, len(KEYS))))
        return {key: None if self.rng.random() < 0.3 else b"%d" % self.rng.getrandbits(40) for key in keys}

    async def send(self, producer, changes):
        """As the manual says, a tombstone also goes to its key's former partitions."""
        places = []
        for key, value in changes.items():
            former = sorted(self.partitions_of[key]) if value is None else []
            for partition in former or [None]:
                stored = await producer.send_and_wait(TOPIC, value, key=key, partition=partition)
                self.partitions_of[key].add(stored.partition)
                places.append((key, stored.partition, stored.offset))
        return places

    async def write(self):
        self.expect(changes := self.draw_changes())
        self.written += await self.send(self.producer, changes)
        self.confirm(changes)

    async def transact(self, open_s=0.2):
        changes, commits = self.draw_changes(), self.rng.random() < 0.5
        async with self.site.client(Producer, transactional_id="writer") as producer:
            with suppress(WorkFailed):
                async with producer.transaction():
                    places = await self.send(producer, changes)
                    if open_s > STALE_S:
                        behind = {key: value for key, value in self.draw_changes().items() if key not in changes}
                        self.expect(behind)
                        places_behind = await self.send(self.producer, behind)
                        self.confirm(behind)
                        self.written += places_behind
                    await asyncio.sleep(open_s)
                    if not commits:
                        raise WorkFailed
                    self.expect(changes)
                self.written += places
                self.confirm(changes)

    async def hold_transaction(self):
        await self.transact(STALE_S + 2)

    # Changes of the topic.

    async def create(self):
        self.count = self.rng.choice((1, 2, 3, 17))
        await self.site.create(TOPIC, self.count, configs=CONFIGS)
        self.producer = self.site.client(Producer, metadata_max_age_ms=1000, linger_ms=0)

    async def recreate(self):
        await self.producer.close()
        self.expect(emptied := dict.fromkeys(KEYS))
        await self.site.delete(TOPIC)
        self.confirm(emptied)
        self.written.clear()
        self.partitions_of.clear()
        await asyncio.sleep(self.rng.choice((0, 0, 3, STALE_S + 1)))
        await self.create()

    async def add_partitions(self):
        self.count += self.rng.randint(1, 2)
        await self.admin.create_partitions(TOPIC, self.count)

    async def delete_records(self):
        """Like retention, delete all records up to some moment."""
        older, before = self.written[: self.rng.randint(0, len(self.written))], {}
        for _, partition, offset in older:
            before[partition] = max(offset + 1, before.get(partition, 0))
        self.written = [each for each in self.written if each[2] >= before.get(each[1], 0)]
        self.expect(removed := dict.fromkeys(sorted(self.model.keys() - {key for key, _, _ in self.written})))
        starts = await self.admin.delete_records({TopicPartition(TOPIC, each): end for each, end in before.items()})
        assert not any(isinstance(each, KafkaError) for each in starts.values()), starts
        self.confirm(removed)

    # Failures.

    async def kill(self):
        self.site.world.kill(self.rng.choice(list(self.site.world.machines.values())), "broker")
        await asyncio.sleep(4)

    async def cut(self):
        """The table loses some or all brokers, while the history continues."""

        async def outage(names, length_s):
            for name in names:
                network.cut(name, "application")
            await asyncio.sleep(length_s)
            for name in names:
                network.heal(name, "application")

        network, names = self.site.world.network, [each.name for each in self.site.world.machines.values()]
        if self.outage is None or self.outage.done():
            length_s = self.rng.choice((1, STALE_S + 2, 2 * DELETE_RETENTION_MS / 1000))
            self.outage = asyncio.create_task(outage(self.rng.sample(names, self.rng.randint(1, len(names))), length_s))
            await self.write()

    async def settle(self):
        if self.outage is not None:
            await self.outage
        # A table needs this long to notice a failure.
        await asyncio.sleep(0 if self.is_calm else STALE_S)
        await self.site.until(lambda: self.table == self.model and not self.table.trouble, "the table differs")

    async def run(self):
        site, rng = self.site, self.rng
        site.start_cluster(3 if rng.random() < 0.25 else 1)
        await self.create()
        await self.write()
        self.table = Table(site.draw(SETTINGS) | {"bootstrap.servers": site.bootstrap}, TOPIC)
        await site.start(self.table.open())
        assert self.table == self.model, "the table has opened without all records"
        watcher = site.start(self.watch())
        ordinary = [self.write, self.write, self.transact]
        upsetting = [self.hold_transaction, self.recreate, self.delete_records, self.kill, self.cut, self.cut]
        async with site.client(Admin) as self.admin:
            for steps, count in ((ordinary, 4), ([*ordinary, self.add_partitions, *upsetting], 10)):
                self.is_calm = steps is ordinary
                for step in rng.choices(steps, k=count):
                    await step()
                    await asyncio.sleep(rng.choice((0.01, 0.3, 2)))
                await self.settle()
        watcher.cancel()
        await site.start(self.table.close())
        async with Table({"bootstrap.servers": site.bootstrap}, TOPIC) as reopened:
            assert reopened == self.model, "a new table differs"
        await self.producer.close()


@pytest.mark.parametrize("seed", SEEDS)
def test_a_table_equals_its_model_or_has_trouble(seed, monkeypatch):
    site = Site(seed, PROPERTIES)
    monkeypatch.setattr("client.table.table.Cluster", partial(Cluster, clock=SimClock(site.loop), rng=SimRng(seed)))
    monkeypatch.setattr("client.table.freshness._BEHIND_MS_MAX", BEHIND_MS_MAX)
    site.run(lambda site: History(site).run())
