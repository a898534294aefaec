"""Long-lived clients of one broker, which is stopped and created again, as on a developer's machine.

The broker may be behind a mapped port, while its advertised address leads to another cluster. Every acknowledged
record is stored in the cluster of the bootstrap address, and reaches the consumer.
"""

import asyncio
from contextlib import suppress
from itertools import count

from client import AbortableError, Admin, Consumer, Producer
from cluster.ids import Uuid, format_uuid
from tests.sim.applications.site import GROUP
from tests.sim.simulator.world import CLIENT_PORT

_MAPPED_PORT = 19092
_IDLE_MS = 5000


class Developer:
    def __init__(self, site):
        self.site, self.rng, self.numbers = site, site.rng, count()
        self.is_mapped, self.keeps_id = site.chance(0.5), site.chance(0.5)
        self.is_transactional = not self.is_mapped and site.chance(0.4)
        # Only on this machine can a client tell a copy with the same cluster id.
        self.host = "localhost" if self.keeps_id else self.rng.choice(("localhost", "kafka"))
        self.received = set()
        site.world.machines.clear()
        site.bootstrap = f"localhost:{_MAPPED_PORT}" if self.is_mapped else f"node-1:{CLIENT_PORT}"
        if self.is_mapped:
            site.start_single(2, self.properties())
            connect = site.loop.tcp.create_connection
            site.loop.tcp.create_connection = lambda factory, host, port: connect(
                factory, "node-1" if port == _MAPPED_PORT else "node-2", CLIENT_PORT
            )

    def properties(self):
        properties = {"auto.create.topics.enable": "true", "num.partitions": "1"}
        if self.is_mapped:
            properties["advertised.listeners"] = f"PLAINTEXT://{self.host}:{CLIENT_PORT}"
        if not self.keeps_id:
            properties["blumfeld.cluster.id"] = format_uuid(Uuid(self.rng.randbytes(16)))
        return properties

    async def create_cluster(self):
        """Another producer then gets the id that ours had in the former cluster."""
        self.site.start_single(1, self.properties())
        self.partitions, self.acknowledged = await self.site.create("orders", 1), []
        if next(self.numbers):
            async with self.site.client(Producer) as rival:
                for _ in range(5):
                    await rival.send_and_wait("orders", b"")

    async def send(self, topic="orders"):
        value = b"%d" % next(self.numbers)
        while self.is_transactional:
            with suppress(AbortableError):
                async with self.producer.transaction():
                    await self.producer.send(topic, value)
                return value
        await self.producer.send_and_wait(topic, value)
        return value

    async def write(self):
        self.acknowledged.append(await self.site.call(self.send(), 0))
        stored = [each.value for each in await self.site.stored(self.partitions) if each.value]
        assert stored == self.acknowledged, "an acknowledged record is not stored"
        await self.site.until(lambda: self.received >= set(stored), "a record does not reach the consumer")

    async def stop_broker(self):
        """A known topic's records are buffered, however long it has been idle since the broker stopped."""
        world, machine = self.site.world, self.site.world.machines[1]
        self.acknowledged.append(await self.send())
        machine.held_down.add("broker")
        world.kill(machine, "broker")
        await asyncio.sleep(self.rng.choice((0.1, 2 + _IDLE_MS / 1000)))
        if not self.is_transactional:
            self.acknowledged.append(b"%d" % next(self.numbers))
            async with asyncio.timeout(1):
                await self.producer.send("orders", self.acknowledged[-1])
            await asyncio.sleep(1)
        machine.held_down.clear()
        world.start()

    async def delete_topic(self):
        await self.send(name := f"scratch-{next(self.numbers)}")
        await self.site.delete(name)
        await asyncio.sleep(1.5)
        async with self.site.client(Admin) as admin:
            assert name not in [each.name for each in await admin.list_topics()], "a deleted topic is back"

    async def read(self):
        async with self.site.client(Consumer, **self.site.draw(GROUP)) as consumer:
            consumer.subscribe("orders")
            async for record in consumer:
                self.received.add(record.value)


async def developer(site):
    program = Developer(site)
    await program.create_cluster()
    site.start(program.read())
    settings = {"metadata_max_idle_ms": _IDLE_MS, "metadata_max_age_ms": 1000}
    program.producer = site.client(
        Producer, creates_topics=True, transactional_id="job" * program.is_transactional, **settings
    )
    await program.write()
    for step in site.rng.choices((program.create_cluster, program.stop_broker, program.delete_topic), k=2):
        await step()
        await program.write()
