"""The table of guarantees, and the ways and orders in which three nodes go down and come back.

The nodes have only their addresses, and otherwise the defaults. BLUMFELD_OUTAGES=n runs n of the outages,
from the number BLUMFELD_FIRST_OUTAGE on.
"""

import asyncio
import logging
import os
import random
from itertools import permutations, product

import pytest

from client.admin.admin import ConfigChange, ConfigResource, NewTopic, ResourceType
from client.consumer.consumer import Consumer
from client.producer.producer import Producer
from cluster.ids import TopicPartition
from tests.guarantees.rows import NODES, ROWS, SLOW_START_S, UNFLUSHED, in_sync, started, until_named_in
from tests.sim.replication.site import T0, Site
from tests.sim.simulator import disk
from tests.sim.simulator.disk import Medium

CLIENT_LOG = "blumfeld.client"
WAYS = [ways for ways in product(("stop", "kill", "power", "disk"), repeat=3) if ways.count("disk") < 2]
#: Each node leads a partition, so one order of going down stands for all. It has a pause between two failures.
OUTAGES = list(product(WAYS, (0, 0.05, 3), permutations(NODES), ("flushed", "unflushed"), ("nodes", "brokers")))
random.Random(1).shuffle(OUTAGES)
FIRST_OUTAGE = int(os.environ.get("BLUMFELD_FIRST_OUTAGE", "0"))
OUTAGE_COUNT = min(int(os.environ.get("BLUMFELD_OUTAGES", "6")), len(OUTAGES))


@pytest.mark.parametrize("row", ROWS)
def test_the_guarantee_holds_and_a_warning_names_the_failure(row, monkeypatch, caplog):
    async def story(site):
        logging.disable(logging.INFO)
        await row(site)
        await until_named_in(lambda: [each.getMessage() for each in caplog.records if each.name != CLIENT_LOG], row)

    monkeypatch.setattr(disk, "POWER_CUT_EFFECTS", disk.POWER_CUT_EFFECTS[:1])
    # With this seed, the new controller finds the stopped broker dead before those that lost power.
    Site(seed=5).run(story)


@pytest.mark.parametrize("is_lost", [False, True])
@pytest.mark.parametrize("role", ["broker", "controller"])
def test_a_role_that_stopped_cleanly_warns_only_if_it_returns_without_its_disk(role, is_lost, caplog):
    async def story(site):
        await site.admin.create_topic(NewTopic(name="t"))
        await site.down({3: "stop"})
        if is_lost:
            site.world.machines[3].media[role] = Medium(3)
        logging.disable(logging.INFO)
        site.up(3)
        await asyncio.sleep(SLOW_START_S)

    Site(seed=2).run(story)
    assert len([each for each in caplog.messages if "empty" in each]) == is_lost


@pytest.mark.parametrize("number", [(FIRST_OUTAGE + each) % len(OUTAGES) for each in range(OUTAGE_COUNT)])
def test_no_outage_loses_an_order_that_a_replica_has_kept(number):
    ways, pause_s, order, topics, failing = OUTAGES[number]
    print(OUTAGES[number])
    keeps = [way in ("stop", "kill") or (way == "power" and topics == "flushed") for way in ways]

    async def story(site):
        application, required = await started(site, {} if topics == "flushed" else UNFLUSHED), []
        # Each acknowledged record is on the last two nodes.
        keeps_all = any(keeps[1:])
        if not keeps_all:
            await application.crash_in_a_transaction()
            required = list(application.acknowledged) if keeps[0] else []
        for node, way in zip(NODES, ways, strict=True):
            await site.down({node: way})
            await asyncio.sleep(pause_s)
        for node in order:
            await asyncio.sleep(SLOW_START_S)
            site.up(node)
        await in_sync(application)
        await (application.check() if keeps_all else application.check_orders(required))

    Site(number, failing).run(story)


@pytest.mark.parametrize("load", ["idle", "busy"])
@pytest.mark.parametrize(("before", "after"), [((1,), (2,)), ((1,), (2, 3)), ((1, 2), (3,))], ids=str)
def test_a_power_cut_after_a_move_loses_no_record_that_was_on_a_disk(before, after, load, monkeypatch):
    monkeypatch.setattr(disk, "POWER_CUT_EFFECTS", disk.POWER_CUT_EFFECTS[:1])

    async def story(site):
        def state():
            return site.image.topic("t").partitions[0]

        await site.admin.create_topic(NewTopic(name="t", assignments=[before]))
        async with site.client(Producer) as producer:
            for _ in range(20):
                await producer.send_and_wait("t", b"order")
            for node in before:
                site.sync(node)
            await site.admin.alter_partition_reassignments({TopicPartition("t", 0): after})
            for _ in range(200):
                if load == "busy" and state().replicas != after:
                    await producer.send_and_wait("t", b"later")
            await site.until(lambda: state().replicas == after)
        await site.down(dict.fromkeys(NODES, "power"))
        site.up(*NODES)
        epoch = state().leader_epoch
        await site.until(lambda: state().leader_epoch > epoch and len(state().isr) == len(after))
        await asyncio.sleep(1)
        replicas = site.world.machines[state().leader].running["broker"].server._replicas
        assert replicas.partition("t", 0).high_watermark >= 20

    Site(seed=2).run(story)


@pytest.mark.parametrize("absence", ["before the move", "during its sync"])
@pytest.mark.parametrize("is_in_sync_first", [False, True])
def test_a_power_cut_after_a_move_loses_no_record_that_its_target_had_missed(absence, is_in_sync_first, monkeypatch):
    monkeypatch.setattr(disk, "POWER_CUT_EFFECTS", disk.POWER_CUT_EFFECTS[:1])

    async def story(site):
        def state():
            return site.image.topic("t").partitions[0]

        def replica():
            return site.world.machines[2].running["broker"].server._replicas.partition("t", 0)

        is_new, health = absence == "during its sync", site.world.machines[2].media["broker"].health
        replicas = (1,) if is_new else (1, 2)
        await site.admin.create_topic(NewTopic(name="t", assignments=[replicas], configs={"min.insync.replicas": "1"}))
        async with site.client(Producer) as producer:
            await producer.send_and_wait("t", b"first")
            if is_new:
                health.delay_s = 0.3
                await site.admin.alter_partition_reassignments({T0: (2,)})
                await asyncio.sleep(0.3)
                assert replica().log.log_end_offset == 1
            links = site.cut_off(2)
            await site.until(lambda: site.image.brokers[2].fenced)
            await asyncio.sleep(3)
            health.delay_s = 0
            for _ in range(19):
                await producer.send_and_wait("t", b"missed")
        site.sync(1)
        if not is_in_sync_first:
            await site.admin.alter_partition_reassignments({T0: (2,)})
        assert state().isr == (1,)
        for link in links:
            site.world.network.heal(*link)
        await site.until(lambda: 2 in state().isr)
        await site.admin.alter_partition_reassignments({T0: (2,)})
        await site.until(lambda: state().replicas == (2,))
        await site.down(dict.fromkeys(NODES, "power"))
        site.up(*NODES)
        epoch = state().leader_epoch
        await site.until(lambda: state().leader_epoch > epoch and state().leader == 2)
        await asyncio.sleep(1)
        assert replica().high_watermark == 20

    Site(seed=2).run(story)


@pytest.mark.parametrize(("sync_s", "warnings"), [(0, 0), (4, 1)])
def test_replicas_that_rejoin_the_isr_before_their_sync_cause_one_warning(sync_s, warnings, caplog):
    async def story(site):
        logging.disable(logging.NOTSET)
        topic = NewTopic(name="t", assignments=[(1, 2)] * 3, configs={"min.insync.replicas": "1", **UNFLUSHED})
        await site.admin.create_topic(topic)
        await asyncio.sleep(1)
        links = site.cut_off(2)
        await site.until(lambda: site.image.brokers[2].fenced)
        await asyncio.sleep(3)
        async with site.client(Producer) as producer:
            for partition in range(3):
                await producer.send_and_wait("t", b"missed", partition=partition)
        site.world.machines[2].media["broker"].health.delay_s = sync_s
        for link in links:
            site.world.network.heal(*link)
        await site.until(lambda: all(2 in each.isr for each in site.image.topic("t").partitions))

    Site(seed=2).run(story)
    assert caplog.text.count("may join the ISR before") == warnings


def test_a_power_cut_during_a_compaction_leaves_each_key_that_was_on_a_disk(monkeypatch):
    monkeypatch.setattr(disk, "POWER_CUT_EFFECTS", disk.POWER_CUT_EFFECTS[:1])
    keys = {b"%d" % number for number in range(12)}

    async def story(site):
        def state():
            return site.image.topic("t").partitions[0]

        def log():
            return site.world.machines[state().leader].running["broker"].server._replicas.partition("t", 0).log

        configs = {"cleanup.policy": "compact", "segment.bytes": "1024", "min.cleanable.dirty.ratio": "0.1"}
        await site.admin.create_topic(NewTopic(name="t", assignments=[NODES], configs=configs))
        async with site.client(Producer) as producer:
            for key in sorted(keys):
                await producer.send_and_wait("t", bytes(100), key=key)
            await site.until(lambda: log().clean_end_offset and not log().unflushed_records)
            first_size = log().segments.first.size
            for key in sorted(keys):
                await producer.send_and_wait("t", bytes(100), key=key)
        catalog = log().listing.catalog
        assert await site.world.wait_for(lambda: catalog.stored.logs["t-0"].segments[0].size < first_size, 20, 0.001)
        epoch = state().leader_epoch
        await site.down(dict.fromkeys(NODES, "power"))
        site.up(*NODES)
        await site.until(lambda: state().leader_epoch > epoch and len(state().isr) == 3)
        async with site.client(Consumer, auto_offset_reset="earliest") as consumer, asyncio.timeout(60):
            consumer.assign([T0])
            found = set()
            while await consumer.position(T0) < log().log_end_offset:
                found |= {record.key for record in await consumer.poll(100)}
        assert found == keys

    Site(seed=2, settings={"log.cleaner.backoff.ms": "1000"}).run(story)


def test_a_replica_flushes_until_its_catalog_no_longer_says_so():
    async def story(site):
        await site.admin.create_topic(NewTopic(name="t", partitions=1, replication_factor=3, configs=UNFLUSHED))
        await asyncio.sleep(0.1)
        replicas = site.world.machines[1].running["broker"].server._replicas
        seen = {}

        def observe():
            entry = replicas.logs._logs.catalog.stored.logs.get("t-0")
            is_stored = entry is not None and entry.sync_state.is_flushed
            seen[replicas.partition("t", 0).config.group_commit, is_stored] = None

        site.world.machines[1].running["broker"].process.on_step = observe
        for value, expected in (
            ("1", [(False, False), (True, False), (True, True)]),
            ("9", [(True, True), (True, False), (False, False)]),
        ):
            seen.clear()
            await site.admin.alter_configs(
                ConfigResource(ResourceType.TOPIC, "t"), [ConfigChange("flush.messages", value)]
            )
            await asyncio.sleep(1)
            assert list(seen) == expected

    Site().run(story)
