"""Two groups add up the same orders, while their databases and the registry each fail for a while.

An outage makes at most ten valid records dead letters, and none if the handler raises `RetryLater`. Health is red
during an outage, and green after it. After a replay, each group has counted each valid order exactly once.
"""

import asyncio
import os
from contextlib import aclosing
from functools import partial

import pytest

from client import BadRecord, Consumer, Producer, RetryLater, SchemaRegistryError
from client.network.client import Cluster
from tests.levels import ALL, LEVEL_VARIABLE
from tests.sim.applications.site import GROUP, Site
from tests.sim.simulator.host import SimClock, SimRng
from tools.registry_target import RegistryTarget
from tools.replay import replay
from tools.replay.audience import Audience
from tools.search.decoding import RecordDecoding
from tools.target import Target

#: Trouble begins within this time after an outage has begun, and ends within it after the outage.
_SETTLE_S = 30


class Shop:
    """Each order's value is its number. `garbled` ones cannot be decoded, and `refused` ones fail until a repair."""

    def __init__(self, site):
        self.site, self.valid, self.garbled, self.refused = site, set(), set(), set()
        self.is_registry_down, self.is_open = False, True

    async def take_orders(self):
        site, rng = self.site, self.site.rng
        (pause_s, burst), key_count = rng.choice(((0.3, 1), (1, 1), (2, 8))), rng.choice((3, 1000))
        async with site.client(Producer) as producer:
            while self.is_open:
                for _ in range(burst):
                    number = len(self.valid) + len(self.garbled) + len(self.refused)
                    kinds = self.valid, self.garbled, self.refused
                    # Two bad records in a row on a slow topic would be trouble.
                    (rng.choices(kinds, (6, 1, 1))[0] if number % 2 else self.valid).add(number)
                    await producer.send("orders", b"%d" % number, key=b"%d" % rng.randrange(key_count))
                await asyncio.sleep(pause_s)

    def deserialize(self, value):
        if self.is_registry_down:
            raise SchemaRegistryError("the registry does not respond")
        if int(value) in self.garbled:
            raise ValueError("not Avro")
        return int(value)


class Group:
    """Its database ignores an offset that it has seen, which covers every redelivery that `run` promises."""

    def __init__(self, shop, name):
        self.shop, self.site, self.name = shop, shop.site, name
        choices = {
            "method": ("run", "run_batches"),
            "down": (OSError, OSError, RetryLater),
            "bad": (BadRecord, KeyError),
        }
        self.choices, self.settings = self.site.draw(choices), self.site.draw(GROUP) | {"group_id": name}
        self.rows, self.is_down, self.is_repaired, self.was_restarted = {}, False, False, False

    async def handle(self, given):
        records = given if isinstance(given, list) else [given]
        await asyncio.sleep(self.site.rng.choice((0, 0.01, 0.05)))
        if self.is_down:
            raise self.choices["down"]("the database is down")
        if not self.is_repaired and any(record.value in self.shop.refused for record in records):
            raise self.choices["bad"]("no such customer")
        self.rows |= {record[:3]: record.value for record in records}

    def start(self):
        arguments = {"value_deserializer": self.shop.deserialize}
        self.consumer = self.site.client(Consumer, arguments=arguments, **self.settings)
        self.task = self.site.start(self._work(self.consumer))

    async def _work(self, consumer):
        async with consumer:
            consumer.subscribe("orders")
            work = getattr(consumer, self.choices["method"])
            await work(self.handle, dead_letter_topic="dead", backoff_max_ms=3000, stall_ms=6000, handle_signals=False)

    async def stop(self):
        self.consumer.stop()
        await asyncio.wait([self.task])

    @property
    def is_idle(self):
        health = self.consumer.health()
        return health.trouble is None and {each.lag for each in health.partitions.values()} == {0}


async def expect_trouble(groups, troubled):
    for _ in range(_SETTLE_S):
        await asyncio.sleep(1)
        if troubled == [group for group in groups if group.consumer.trouble is not None]:
            break
    for _ in range(10):
        for group in groups:
            assert (group.consumer.trouble is not None) == (group in troubled), (group.name, group.consumer.trouble)
        await asyncio.sleep(0.3)


async def replay_for_failed_groups(site, monkeypatch):
    def cluster(config, **options):
        return Cluster(config, clock=SimClock(site.loop), rng=SimRng(site.rng.getrandbits(30)), **options)

    monkeypatch.setattr(replay, "Cluster", cluster)
    monkeypatch.setattr(replay, "_new_producer", lambda config, _limits: site.client(Producer, **config))
    target, choice = (
        Target(bootstrap_servers=site.bootstrap, timeout_ms=60_000, settings={}),
        replay.Choice(topic="dead", audience=Audience.FAILED_GROUP),
    )
    async with replay.open_replay(target.config(), RecordDecoding(RegistryTarget(target=target)), choice) as running:
        for steps in (running.survey(), running.send()):
            async with aclosing(steps):
                async for _ in steps:
                    pass


async def application(site, monkeypatch):
    async def valid_dead_letters(group):
        own = ("__dlq.errors.consumer.group", group.name.encode())
        return {int(each.value) for each in await site.stored(dead) if own in each.headers} & shop.valid

    site.start_cluster(1)
    await site.create("orders", site.rng.choice((1, 4)))
    dead, shop = await site.create("dead", 1), Shop(site)
    groups = [Group(shop, name) for name in ("billing", "totals")]
    for group in groups:
        group.start()
    orders = asyncio.create_task(shop.take_orders())
    await asyncio.sleep(3)
    for failing in site.rng.sample([*groups, None], 3):
        troubled = groups if failing is None else [failing]
        before = [await valid_dead_letters(group) for group in groups]
        set_down = (
            partial(setattr, shop, "is_registry_down") if failing is None else partial(setattr, failing, "is_down")
        )
        set_down(True)
        await expect_trouble(groups, troubled)
        if site.chance(0.5):
            await troubled[0].stop()
            troubled[0].start()
            troubled[0].was_restarted = True
            await expect_trouble(groups, troubled)
        set_down(False)
        # Each record that has failed gets its next attempt.
        await asyncio.sleep(5)
        await expect_trouble(groups, [])
        for group, earlier in zip(groups, before, strict=True):
            letters_max = 10 if group is failing and group.choices["down"] is OSError else 0
            assert len(await valid_dead_letters(group) - earlier) <= letters_max
    shop.is_open = False
    await orders
    await asyncio.sleep(2)
    await site.until(lambda: all(group.is_idle for group in groups), "a group does not finish")

    missing = [(shop.valid | shop.refused) - set(group.rows.values()) for group in groups]
    # After a restart, a group may have handled a record that it had also given up.
    repeats = [await valid_dead_letters(group) - lacking for group, lacking in zip(groups, missing, strict=True)]
    for group in groups:
        group.is_repaired = True
    await replay_for_failed_groups(site, monkeypatch)
    await asyncio.sleep(2)
    await site.until(lambda: all(group.is_idle for group in groups), "a group does not finish the replay")
    for group, repeated in zip(groups, repeats, strict=True):
        assert sorted(group.rows.values()) == sorted([*shop.valid, *shop.refused, *repeated])
        assert group.was_restarted or not repeated
        await group.stop()


@pytest.mark.parametrize("seed", range(60 if os.environ.get(LEVEL_VARIABLE) == ALL else 8))
def test_outages_cost_few_dead_letters_show_in_health_and_are_repaired_by_a_replay(seed, monkeypatch):
    Site(seed).run(partial(application, monkeypatch=monkeypatch))
