"""Clients find the current leader although the broker that they know is cut off and still names itself."""

import asyncio
from copy import deepcopy

from client.config import client_config
from client.consumer import fetch_loop
from client.consumer.consumer import Consumer
from client.network.client import Cluster
from client.network.current_leaders import confirm_leaders
from client.network.metadata import Leader
from cluster.ids import TopicPartition
from cluster.records.record import NewRecord, build_batch
from tests.unit.client.fake_cluster import FakeCluster

KEY = TopicPartition("t", 0)


def replace_leader_unnoticed(fake):
    """Make broker 2 the leader and give it a record. Broker 1 keeps the earlier state."""
    stale = FakeCluster(0)
    stale.brokers, stale.topics = fake.brokers, deepcopy(fake.topics)
    fake.brokers[1].cluster = stale
    log = fake.topics["t"].logs[0]
    log.leader, log.leader_epoch = 2, 1
    log.append(build_batch([NewRecord(None, b"new", 0)]))


def run(scenario):
    async def main():
        async with FakeCluster(3) as fake, asyncio.timeout(30):
            fake.add_topic("t", leader=1, rf=3)
            return await scenario(fake, {"bootstrap.servers": str(fake.brokers[1].endpoint)})

    return asyncio.run(main())


async def confirm(config):
    cluster = Cluster(client_config(config))
    try:
        return await confirm_leaders(cluster, ["t"]), cluster.metadata.leader(KEY)
    finally:
        await cluster.close()


def test_the_highest_leader_epoch_in_the_isr_wins():
    async def scenario(fake, config):
        replace_leader_unnoticed(fake)
        return await confirm(config)

    assert run(scenario) == ({}, Leader(2, 1))


def test_a_leader_is_unconfirmed_while_a_member_of_its_isr_does_not_respond():
    async def scenario(fake, config):
        await fake.brokers[3].stop()
        return await confirm(config)

    assert run(scenario) == ({KEY: [3]}, Leader(1, 0))


def test_a_consumer_leaves_a_leader_that_is_silent_without_an_error(monkeypatch):
    monkeypatch.setattr(fetch_loop, "SILENCE_MS", 0)

    async def scenario(fake, config):
        replace_leader_unnoticed(fake)
        async with Consumer(config, fetch_max_wait_ms=10) as consumer:
            consumer.assign([KEY])
            consumer.seek(KEY, 0)
            return [record.value for record in await consumer.poll(20_000)]

    assert run(scenario) == [b"new"]
