"""Simulated brokers whose disks fill up."""

import math

from client.consumer.consumer import Consumer
from cluster.ids import TopicPartition
from tests.sim.replication.site import Site

KEY = TopicPartition("t", 0)


async def latest_values(site, key=KEY):
    async with site.client(Consumer, auto_offset_reset="earliest", isolation_level="read_uncommitted") as consumer:
        consumer.assign([key])
        end_offset, latest = (await consumer.end_offsets([key]))[key], {}
        while await consumer.position(key) < end_offset:
            latest |= {each.key: each.value for each in await consumer.poll(100)}
    return latest


def small_disks(size_bytes, settings=()):
    site = Site(seed=2, settings=settings)
    for machine in site.world.machines.values():
        machine.media["broker"].health.capacity, machine.disk_trouble_until_s = size_bytes, math.inf
    return site
