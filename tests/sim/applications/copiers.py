"""The manual's loop with transactions, which copies each record once and in order."""

import asyncio
from contextlib import suppress

from client import AbortableError, Consumer, Producer
from cluster.errors import KafkaError
from tests.sim.applications.cancellation import Cut
from tests.sim.applications.site import GROUP, READING, WRITING, WorkFailed
from tests.sim.applications.source import Source

_EXACTLY_ONCE = {"enable_auto_commit": (False,), "isolation_level": ("read_committed",), "max_poll_records": (9, 500)}


async def _copy(site, consumer, producer, records):
    async with producer.transaction():
        for record in records:
            await producer.send("out", record.value, partition=record.partition)
        if site.chance(0.1):
            await asyncio.sleep(3)
        await producer.send_offsets(consumer.consumed(), consumer.group_metadata)
        if site.chance(0.05):
            raise WorkFailed


async def _take_turn(site, consumer, producer):
    """Copy the records of one poll. The work that follows the transaction may fail."""
    try:
        if records := await site.call(consumer.poll(500)):
            await site.call(_copy(site, consumer, producer, records))
    except (AbortableError, WorkFailed, Cut):
        consumer.seek_to_committed()
        await asyncio.sleep(0.01)
    if site.chance(0.3):
        raise WorkFailed


async def _work(site, name, group):
    while True:
        consumer = site.client(Consumer, **site.draw(READING | _EXACTLY_ONCE) | group)
        producer = site.client(Producer, transactional_id=name, transaction_timeout_ms=20_000, **site.draw(WRITING))
        with suppress(KafkaError):
            async with consumer, producer:
                consumer.subscribe("in")
                while not site.chance(0.02):
                    turn = _take_turn(site, consumer, producer)
                    with suppress(WorkFailed):
                        await (site.spare(asyncio.create_task(turn)) if site.chance(0.5) else turn)


async def copiers(site):
    site.start_cluster()
    source, outputs, group = await Source(site).create(), await site.create("out", 3), site.draw(GROUP)
    for number in range(site.rng.randint(1, 2)):
        site.start(_work(site, f"copier-{number}", group))
    await asyncio.gather(site.storm(), source.feed())
    for _ in range(30):
        await asyncio.sleep(2)
        copies = [each.value for each in await site.stored(outputs)]
        if set(copies) >= source.places.keys():
            break
    assert copies == [each.value for each in await site.stored(source.partitions)], "the copy differs"
