"""Calls do not wait for a broker that the cluster has fenced. All timeouts here are far longer than a test may take."""

import asyncio

import pytest

from client.admin.admin import Admin, ConfigResource, ResourceType
from client.consumer.consumer import Consumer
from client.network import stalls
from client.offsets import LATEST
from client.producer.producer import Producer
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.wire.messages.cluster_admin import DESCRIBE_CLUSTER
from tests.unit.client.fake_cluster import FakeCluster

ORDERS = TopicPartition("orders", 0)
HOUR_MS = 3_600_000


@pytest.fixture(autouse=True)
def quick_checks(monkeypatch):
    monkeypatch.setattr(stalls, "CHECK_INTERVAL_MS", 20)


def settings(fake):
    return {
        "bootstrap.servers": fake.bootstrap_servers,
        "socket.connection.setup.timeout.ms": HOUR_MS,
        "default.api.timeout.ms": HOUR_MS,
        "request.timeout.ms": 100_000,
        "retry.backoff.ms": 1,
    }


def run(scenario):
    async def main():
        async with FakeCluster(3) as fake, asyncio.timeout(30):
            fake.add_topic("orders", leader=3, rf=3)
            await scenario(fake)

    asyncio.run(main())


def fence_leader(fake):
    fake.fenced.add(3)
    log = fake.topics["orders"].logs[0]
    log.leader, log.leader_epoch = 2, 1


async def checks(fake, number):
    """Wait until the client has sent `number` more DescribeCluster requests."""
    number += len(fake.requests_of(DESCRIBE_CLUSTER))
    while len(fake.requests_of(DESCRIBE_CLUSTER)) < number:  # noqa: ASYNC110
        await asyncio.sleep(0.005)


CALLS = {
    "groups": lambda admin: admin.list_groups(),
    "transactions": lambda admin: admin.list_transactions(),
    "log dirs": lambda admin: admin.describe_log_dirs(),
    "offsets": lambda admin: admin.list_offsets({ORDERS: LATEST}),
}


@pytest.mark.long
@pytest.mark.parametrize("call", CALLS)
@pytest.mark.parametrize("fault", ["killed", "paused", "paused while connected"])
def test_an_admin_call_ends_when_the_broker_that_it_waits_for_is_fenced(call, fault):
    async def scenario(fake):
        async with Admin(settings(fake)) as admin:
            if fault == "paused while connected":
                await CALLS[call](admin)
            if fault == "killed":
                await fake.brokers[3].stop()
            fake.brokers[3].is_paused = True
            waiting = asyncio.ensure_future(CALLS[call](admin))
            await (asyncio.sleep(0.05) if fault == "killed" else checks(fake, 3))
            assert not waiting.done(), "a broker that is in service may only be slow"
            fence_leader(fake)
            found = await waiting
            if isinstance(found, dict):
                assert not any(isinstance(result, KafkaError) for key, result in found.items() if key != 3)

    run(scenario)


def test_a_request_to_a_fenced_broker_fails_without_retries():
    async def scenario(fake):
        await fake.brokers[3].stop()
        fence_leader(fake)
        async with Admin(settings(fake)) as admin:
            with pytest.raises(KafkaError, match="Connection refused"):
                await admin.describe_configs([ConfigResource(ResourceType.BROKER, "3")])

    run(scenario)


def test_producer_and_consumer_leave_a_paused_leader_when_it_is_fenced():
    async def scenario(fake):
        reading = {"auto.offset.reset": "earliest"}
        async with Producer(settings(fake)) as producer, Consumer(settings(fake) | reading) as consumer:
            consumer.assign([ORDERS])
            await (await producer.send("orders", b"before"))
            assert (await anext(aiter(consumer))).value == b"before"
            fake.brokers[3].is_paused = True
            delivery = await producer.send("orders", b"after")
            await checks(fake, 2)
            fence_leader(fake)
            assert (await delivery).offset == 1
            assert (await anext(aiter(consumer))).value == b"after"

    run(scenario)
