"""Runs the consumers of a group against a fake cluster."""

import asyncio
from collections.abc import Awaitable, Callable

from client import Consumer
from client.config import Setting
from cluster.ids import TopicPartition
from cluster.records.compression import CompressionType
from cluster.records.record import NewRecord, build_batch
from tests.unit.client.fake_cluster import FakeCluster, FakeLog

NEVER_MS = 10**8
A, B = TopicPartition("orders", 0), TopicPartition("orders", 1)


def fill(log: FakeLog, *values: str, compression: CompressionType = CompressionType.NONE) -> None:
    for value in values:
        log.append(build_batch([NewRecord(b"k", value.encode(), 1000 + log.end)], compression=compression))


def settings(fake: FakeCluster, **more: Setting) -> dict[str, Setting]:
    given = {name.replace("_", "."): value for name, value in more.items()}
    defaults: dict[str, Setting] = {
        "bootstrap.servers": fake.bootstrap_servers,
        "group.id": "billing",
        "auto.offset.reset": "earliest",
        "retry.backoff.ms": 1,
        "retry.backoff.max.ms": 2,
        "fetch.max.wait.ms": 20,
        "heartbeat.interval.ms": 5,
        "session.timeout.ms": 1000,
    }
    return defaults | given


def run(scenario: Callable[[FakeCluster], Awaitable[None]]) -> None:
    async def main() -> None:
        async with FakeCluster(2) as fake, asyncio.timeout(20):
            topic = fake.add_topic("orders", 2)
            fill(topic.logs[0], "a", "b", "c")
            fill(topic.logs[1], "d", "e", "f")
            await scenario(fake)

    asyncio.run(main())


def committed(fake):
    group = fake.groups.groups.get("billing")
    return group.committed[A][0] if group and A in group.committed else None


def explicit(fake, *partitions, wait_ms=0, reset="earliest", **more):
    consumer = Consumer(
        settings(fake, max_poll_interval_ms=NEVER_MS, auto_offset_reset=reset),
        acknowledgement_mode="explicit",
        acknowledgement_wait_ms=wait_ms,
        **more,
    )
    if partitions:
        consumer.assign(partitions)
    return consumer


async def take(consumer, count):
    return [await anext(consumer) for _ in range(count)]
