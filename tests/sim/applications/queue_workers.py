"""The workers of a share group. Every record is handled, and none comes again after a commit has confirmed it."""

import asyncio
from contextlib import suppress

from client import Admin, ShareConsumer
from cluster.errors import KafkaError
from tests.sim.applications.cancellation import Cut
from tests.sim.applications.site import NETWORK, WorkFailed
from tests.sim.applications.source import Source

_SETTINGS = NETWORK | {"group_id": ("queue",), "max_poll_records": (1, 7, 500), "fetch_max_bytes": (1, 2**25)}


async def _take_turn(site, consumer, accepted, confirmed):
    known = confirmed.copy()
    records = [await site.call(anext(consumer))] if site.chance(0.3) else await site.call(consumer.poll(500))
    for record in records:
        # A cut link can delay an earlier delivery until its lock has expired, and another worker has finished it.
        is_new = record.value not in known or record.delivery_count < known[record.value]
        assert is_new, "a confirmed record has come again"
        with suppress(WorkFailed), record:
            await asyncio.sleep(0.02 * site.chance(0.3))
            if record.delivery_count < 3 and site.chance(0.05):
                raise WorkFailed
            accepted[record.value] = record.delivery_count


async def _work(site, handled, confirmed):
    while True:
        accepted = {}
        async with site.client(ShareConsumer, **site.draw(_SETTINGS)) as consumer:
            consumer.subscribe("in")
            while not site.chance(0.02):
                try:
                    await _take_turn(site, consumer, accepted, confirmed)
                    handled.update(accepted)
                    if site.chance(0.3):
                        await site.call(consumer.commit())
                        confirmed |= accepted
                except (Cut, KafkaError):
                    accepted.clear()


async def queue_workers(site):
    site.start_cluster()
    source, handled, confirmed = await Source(site).create(), set(), {}
    async with site.client(Admin) as admin:
        await admin.alter_share_group_offsets("queue", dict.fromkeys(source.partitions, 0))
    for _ in range(site.rng.randint(1, 2)):
        site.start(_work(site, handled, confirmed))
    await asyncio.gather(site.storm(), source.feed())
    await site.until(lambda: handled >= source.places.keys(), "a record is never handled")
