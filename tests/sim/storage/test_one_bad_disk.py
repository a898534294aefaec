"""Flushed writes take one round of syncs, whatever the number of busy partitions, and wait for no single bad disk."""

import asyncio
from statistics import median

import pytest

from client.admin.admin import NewTopic
from client.admin.health import check_health
from client.producer.producer import Producer
from tests.guarantees.rows import NODES, UNFLUSHED
from tests.sim.replication.site import Site

LARGE = b"large" * 60_000


def health_of(site, node):
    return site.world.machines[node].media["broker"].health


def states(site, topic="t"):
    return site.image.topic(topic).partitions


async def create(site, partitions=3, name="t", configs=None):
    await site.admin.create_topic(NewTopic(name=name, partitions=partitions, configs=configs or {}))
    await asyncio.sleep(3)
    for node in NODES:
        health_of(site, node).hiccup = 0


class Load:
    """A client for each of `partitions`, which waits for each acknowledgement."""

    def __init__(self, site, partitions=range(3), value=b"x", topic="t"):
        self.site, self.latencies_s = site, []
        self._tasks = [asyncio.ensure_future(self._write(topic, each, value)) for each in partitions]

    async def _write(self, topic, partition, value):
        now_s = self.site.world.loop.time
        async with self.site.client(Producer, linger_ms=0) as producer:
            while True:
                sent_s = now_s()
                await producer.send_and_wait(topic, value, partition=partition)
                self.latencies_s.append(now_s() - sent_s)
                await asyncio.sleep(0.02)

    async def during(self, seconds):
        self.latencies_s.clear()
        await asyncio.sleep(seconds)
        return self.latencies_s

    async def stop(self):
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)


@pytest.mark.parametrize("busy_count", [1, 300])
def test_a_small_write_takes_three_syncs_at_most_beside_any_number_of_busy_partitions(busy_count):
    async def story(site):
        await create(site, busy_count)
        for node in NODES:
            health_of(site, node).delay_s = 0.01
        load = Load(site, [0])
        async with site.client(Producer, linger_ms=0) as producer:
            for _ in range(10):
                await asyncio.gather(*(producer.send_and_wait("t", b"x", partition=n) for n in range(busy_count)))
        assert median(load.latencies_s) <= 0.03
        await load.stop()

    Site(settings={"blumfeld.journal.bytes": str(2**22)}).run(story)


def test_a_large_append_is_not_copied_and_delays_no_small_one():
    async def story(site):
        await create(site)
        await create(site, name="bulk")
        for node in NODES:
            health_of(site, node).delay_s = 0.01
        small, bulk = Load(site), Load(site, value=LARGE, topic="bulk")
        assert median(await small.during(1)) <= 0.03
        assert bulk.latencies_s
        for machine in site.world.machines.values():
            assert b"large" not in machine.media["broker"].files()[".blumfeld-journal"].content
        await asyncio.gather(small.stop(), bulk.stop())

    Site().run(story)


@pytest.mark.parametrize(
    ("delay_s", "value"), [(0.2, b"x"), (15, b"x"), (15, b"x" * 300_000)], ids=["slow", "hung", "bulk"]
)
def test_a_bad_disk_leaves_within_three_seconds_and_returns_once(delay_s, value):
    async def story(site):
        await create(site)
        load = Load(site, value=value)
        await asyncio.sleep(0.3)
        health_of(site, 2).delay_s = delay_s
        await asyncio.sleep(3)
        assert all(2 not in each.isr and each.leader in (1, 3) for each in states(site))
        await asyncio.sleep(0.5)
        assert max(await load.during(0.3)) < 0.1
        await load.stop()
        health = await check_health(site.admin, 10_000)
        assert any("each sync of broker 2's disk took at least" in each for each in health.problems())
        # The disk is well for a while, and then slow again.
        epochs = [each.partition_epoch for each in states(site)]
        for phase_delay_s, phase_s in ((0, 10), (0.2, 10), (0, 12)):
            health_of(site, 2).delay_s = phase_delay_s
            await asyncio.sleep(phase_s)
        assert [each.partition_epoch for each in states(site)] == epochs
        await asyncio.sleep(10)
        assert all(len(each.isr) == 3 for each in states(site))

    Site().run(story)


@pytest.mark.parametrize("delay_s", [0.2, 0.32, 1, 15])
@pytest.mark.parametrize("node", NODES)
def test_a_bad_disk_leaves_as_quickly_if_it_also_holds_a_controller(node, delay_s):
    async def story(site):
        await create(site)
        load = Load(site)
        await asyncio.sleep(0.3)
        for medium in site.world.machines[node].media.values():
            medium.health.delay_s = delay_s
        await asyncio.sleep(3)
        assert all(node not in each.isr for each in states(site))
        await asyncio.sleep(0.5)
        assert max(await load.during(0.3)) < 0.1
        assert not any(each.fenced for each in site.image.brokers.values())
        await load.stop()

    Site().run(story)


@pytest.mark.parametrize("node", NODES)
def test_a_bad_disk_leaves_although_the_quorum_needs_its_controller(node):
    async def story(site):
        other = site.world.machines[node % 3 + 1]
        await create(site)
        other.held_down.add("controller")
        site.world.kill(other, "controller")
        load = Load(site)
        await asyncio.sleep(1)
        for medium in site.world.machines[node].media.values():
            medium.health.delay_s = 1
        await site.until(lambda: all(node not in each.isr for each in states(site)), timeout_s=8)
        await load.stop()

    Site().run(story)


@pytest.mark.parametrize("slow", [NODES, (2, 3)], ids=str)
def test_no_replica_leaves_unless_min_insync_replicas_others_are_far_faster(slow):
    async def story(site):
        await create(site)
        load, before = Load(site), states(site)
        await asyncio.sleep(1)
        for node in slow:
            health_of(site, node).delay_s = 0.1 * (node + 1)
        assert await load.during(10)
        assert states(site) == before
        health = await check_health(site.admin, 10_000)
        assert any("each sync of broker 2's disk" in each for each in (*health.problems(), *health.warnings()))
        await load.stop()

    Site().run(story)


def test_a_slow_replica_returns_when_writes_need_it_and_never_leaves_an_unflushed_topic():
    async def story(site):
        await create(site)
        await create(site, name="unflushed", configs=UNFLUSHED)
        load, unflushed, before = Load(site), Load(site, topic="unflushed"), states(site, "unflushed")
        health_of(site, 2).delay_s = 0.2
        await asyncio.sleep(4)
        assert (states(site)[0].isr, states(site, "unflushed")) == ((1, 3), before)
        await site.down({3: "kill"})
        await asyncio.sleep(5)
        assert await load.during(2)
        assert all(sorted(each.isr) == [1, 2] for each in states(site))
        await asyncio.gather(load.stop(), unflushed.stop())

    Site(failing="brokers").run(story)


def test_the_next_transaction_waits_for_markers_on_slow_disks_without_a_retry():
    async def story(site):
        await create(site)
        async with site.client(Producer, transactional_id="job", retry_backoff_ms=1000) as producer:

            async def transaction():
                async with producer.transaction():
                    await producer.send("t", b"x", partition=0)

            await transaction()
            for node in NODES:
                health_of(site, node).delay_s = 0.2
            for _ in range(4):
                await transaction()
            started_s = site.world.loop.time()
            for _ in range(5):
                await transaction()
            assert (site.world.loop.time() - started_s) / 5 < 5 * 0.2

    Site().run(story)
