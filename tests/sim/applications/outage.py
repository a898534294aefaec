"""Calls for a partition without a leader. Each ends at its timeout, and says why it has waited."""

import asyncio

from client import Consumer, Producer
from cluster.errors import KafkaError


async def outage(site):
    site.start_cluster(3)
    partitions = await site.create("single", 1, replication_factor=1)
    async with site.client(Consumer) as consumer:
        machine = site.world.machines[(await consumer.partitions_for("single")).partitions[0].leader_id]
    machine.held_down.add("broker")
    site.world.kill(machine, "broker")
    await asyncio.sleep(4)
    settings = {"request_timeout_ms": 400, "delivery_timeout_ms": 500}
    async with (
        site.client(Consumer, retry_backoff_ms=5, retry_backoff_max_ms=5) as consumer,
        site.client(Producer, **settings) as producer,
    ):
        await consumer.partitions_for("single")
        await _expect_no_leader(site, producer.send_and_wait("single", b""), 500)
        for _ in range(6):
            timeout_ms = site.rng.randint(100, 150)
            lookup = site.rng.choice((consumer.beginning_offsets, consumer.end_offsets))
            await _expect_no_leader(site, lookup(partitions, timeout_ms=timeout_ms), timeout_ms)


async def _expect_no_leader(site, call, timeout_ms):
    began_s, reason = site.loop.time(), ""
    try:
        await call
    except KafkaError as error:
        reason = str(error)
    assert "LEADER_NOT_AVAILABLE" in reason, f"a call gives the wrong reason: {reason}"
    assert site.loop.time() - began_s < timeout_ms / 1000 + 0.5, "a call has outlasted its timeout"
