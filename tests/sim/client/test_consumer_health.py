"""A consumer reports trouble while it cannot work, and only then."""

import asyncio
import os
from functools import partial
from itertools import product

import pytest

from client import Consumer, ErrorCode, KafkaError, Producer, RebalanceListener
from tests.levels import ALL, LEVEL_VARIABLE
from tests.sim.applications.site import GROUP, Site
from tests.sim.applications.watched import FAULTS, INPUTS, PROGRAMS, watched

#: Each program meets each fault. Before a release, it does so with each input.
CASES = [
    (source, program, fault)
    for (i, source), (j, program), (k, fault) in product(*map(enumerate, (INPUTS, PROGRAMS, FAULTS)))
    if os.environ.get(LEVEL_VARIABLE) == ALL or (i + j + k) % len(INPUTS) == 0
]


async def ignore(_record):
    pass


async def stays_healthy(consumer, time_s):
    for _ in range(time_s * 10):
        assert consumer.trouble is None
        await asyncio.sleep(0.1)


def member(site, protocol="classic", **settings):
    return site.client(Consumer, **site.draw(GROUP) | {"group_protocol": protocol} | settings)


@pytest.mark.parametrize(("source", "program", "fault"), CASES)
def test_there_is_trouble_exactly_while_a_service_is_stuck(source, program, fault):
    Site(len(source + program + fault)).run(partial(watched, source=source, program=program, fault_name=fault))


@pytest.mark.parametrize("fault", ["kill", "cut", "topic denied", "group denied"])
@pytest.mark.parametrize("source", INPUTS)
def test_a_service_that_is_stuck_from_its_start_has_trouble(source, fault):
    Site(1).run(partial(watched, source=source, program="run", fault_name=fault, is_fault_first=True))


def test_a_slow_listener_and_slow_work_do_not_add_up():
    class Slow(RebalanceListener):
        async def on_partitions_assigned(self, _partitions):
            await stays_healthy(consumer, 7)

    async def application(site):
        nonlocal consumer
        site.start_cluster(1)
        await site.create("in", 1)
        async with member(site, max_poll_interval_ms=10_000) as consumer:
            consumer.subscribe("in", Slow())
            while not consumer.assignment:
                await consumer.poll()
                await stays_healthy(consumer, 4 if consumer.assignment else 1)

    consumer = None
    Site(1).run(application)


def test_a_failed_commit_is_no_lasting_trouble_for_a_program_with_nothing_more_to_commit():
    async def application(site):
        site.start_cluster(1)
        partitions = await site.create("in", 1)
        async with member(site, enable_auto_commit=False, max_poll_interval_ms=10_000) as consumer:
            consumer.assign(partitions)
            await consumer.poll(2000)
            site.world.network.cut("model", site.world.machines[1].name)
            with pytest.raises(KafkaError):
                await consumer.commit({partitions[0]: 0}, timeout_ms=7000)
            site.world.network.heal("model", site.world.machines[1].name)
            await consumer.poll(75_000)
            assert consumer.trouble is None

    Site(1).run(application)


@pytest.mark.parametrize("way", ["skip", "seek", "pause"])
def test_a_bad_record_is_trouble_only_until_the_program_goes_past_it(way):
    async def application(site):
        site.start_cluster(1)
        (partition,) = await site.create("in", 1)
        async with site.client(Producer) as producer:
            await producer.send("in", b"no number")
        async with member(site, arguments={"value_deserializer": int}) as consumer:
            consumer.assign([partition])
            with pytest.raises(KafkaError) as raised:
                await consumer.poll(10_000)
            await stays_healthy(consumer, 4)
            await asyncio.sleep(2)
            assert "in/0 at offset 0: a deserializer has stopped the reading: ValueError" in str(consumer.trouble)
            arguments = {"skip": [raised.value.record], "seek": [partition, 1], "pause": [partition]}
            getattr(consumer, way)(*arguments[way])
            await stays_healthy(consumer, 7)

    Site(1).run(application)


@pytest.mark.parametrize("failure", ["kill", "cut"])
@pytest.mark.parametrize("protocol", ["classic", "consumer", "assign"])
def test_an_idle_topic_is_healthy_and_a_lost_cluster_is_not(protocol, failure):
    async def application(site):
        site.start_cluster(1)
        partitions, machine = await site.create("in", 2), site.world.machines[1]
        async with site.client(Producer) as producer:
            await producer.send("in", b"", partition=0)

        async def work():
            async with consumer:
                consumer.assign(partitions) if protocol == "assign" else consumer.subscribe("in")
                await consumer.run(ignore, stall_ms=5000)

        consumer = member(site, protocol.replace("assign", "classic"))
        task = site.start(work())
        await stays_healthy(consumer, 20)
        health = consumer.health()
        assert health.membership == ("none" if protocol == "assign" else "stable")
        assert [each.lag for each in health.partitions.values()] == [0, 0]
        assert health.fetch_age_ms < 1000
        assert health.commit_age_ms < 6000
        if failure == "kill":
            machine.held_down.add("broker")
            site.world.kill(machine, "broker")
        else:
            site.world.network.cut("application", machine.name)
        await asyncio.sleep(17)
        for _ in range(400):
            health = consumer.health()
            assert health.trouble.code.retriable
            assert health.membership == ("none" if protocol == "assign" else "unknown")
            assert health.fetch_age_ms > 7000
            await asyncio.sleep(0.1)
        machine.held_down.clear()
        site.world.network.heal("application", machine.name)
        site.world.start()
        await site.until(lambda: consumer.trouble is None, "the trouble does not end")
        consumer.stop()
        await task

    Site(1).run(application)


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_pauses_and_slow_rebalances_are_healthy_but_a_program_that_stops_polling_is_not(protocol):
    async def application(site):
        site.start_cluster(1)
        await site.create("in", 2)
        async with member(site, protocol, max_poll_interval_ms=20_000) as slow, member(site, protocol) as consumer:
            slow.subscribe("in")
            while not slow.assignment:
                await slow.poll(100)
            consumer.subscribe("in")
            task = asyncio.create_task(consumer.run(ignore))
            await stays_healthy(consumer, 25)
            assert "has not polled" in str(slow.trouble)
            assert slow.health().membership == "joining"
            consumer.pause(*consumer.assignment)
            await stays_healthy(consumer, 10)
            assert [each.is_paused for each in consumer.health().partitions.values()] == [True, True]
            consumer.resume(*consumer.assignment)
            await stays_healthy(consumer, 3)
            consumer.stop()
            await task

    Site(1).run(application)


def test_a_missing_topic_and_a_partition_without_a_leader_are_trouble():
    async def application(site):
        site.start_cluster(3)
        async with site.client(Consumer) as consumer:
            consumer.assign([("single", 0)])
            await consumer.poll(4000)
            assert consumer.trouble.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            await site.create("single", 1, replication_factor=1)
            await consumer.poll(3000)
            assert consumer.trouble is None
            machine = site.world.machines[(await consumer.partitions_for("single")).partitions[0].leader_id]
            machine.held_down.add("broker")
            site.world.kill(machine, "broker")
            await consumer.poll(15_000)
            assert consumer.trouble.code is ErrorCode.LEADER_NOT_AVAILABLE

    Site(1).run(application)


@pytest.mark.parametrize("is_towards_broker", [True, False])
def test_a_coordinator_that_goes_silent_during_a_join_is_trouble(is_towards_broker):
    troubles = []

    async def application(site):
        site.start_cluster(1)
        await site.create("in", 2)
        async with member(site, max_poll_interval_ms=120_000) as slow, member(site) as consumer:
            slow.subscribe("in")
            while not slow.assignment:
                await slow.poll(100)
            consumer.subscribe("in")
            await consumer.poll(20_000)
            troubles.append(consumer.trouble)
            link = ("model", site.world.machines[1].name)[:: 1 if is_towards_broker else -1]
            site.world.network.cut(*link)
            await consumer.poll(20_000)
            troubles.append(consumer.trouble)
            site.world.network.heal(*link)

    Site(1).run(application)
    assert [each is not None for each in troubles] == [False, True]


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_rebalance_that_waits_for_a_handler_that_hangs_is_trouble_after_stall_ms(protocol):
    async def application(site):
        async def handle(record):
            await (released.wait() if record.key == b"hangs" else asyncio.sleep(20))

        site.start_cluster(1)
        await site.create("in", 2)
        released = asyncio.Event()
        async with site.client(Producer) as producer:
            for partition, key in product((0, 1), (b"hangs", None)):
                await producer.send("in", b"", key=key, partition=partition)
        async with member(site, protocol) as consumer, member(site, protocol) as other:
            consumer.subscribe("in")
            task = asyncio.create_task(consumer.run(handle, order="none"))
            await site.until(lambda: consumer.assignment, "no assignment")
            await asyncio.sleep(2)
            other.subscribe("in")
            await other.poll(60_000)
            troubles.append(consumer.trouble)
            released.set()
            await other.poll(15_000)
            troubles.append(consumer.trouble)
            consumer.stop()
            await task

    troubles = []
    Site(1).run(application)
    assert [each is not None for each in troubles] == [True, False]
