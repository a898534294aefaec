"""Runs a worker against a fake cluster in virtual time, adds its records, and waits for its results."""

import asyncio

from client import Consumer
from client.config import consumer_config
from client.network.client import Cluster
from cluster.records.record import NewRecord, build_batch
from tests.fakes import virtual_loop
from tests.fakes.clocks import LoopClock
from tests.unit.client.consumer.rig import fill, settings
from tests.unit.client.fake_cluster import FakeCluster

#: Few heartbeats and fetches make many virtual seconds cheap.
QUIET = {"heartbeat_interval_ms": 1000, "session_timeout_ms": 10_000, "fetch_max_wait_ms": 1000}


class _LoopWithSockets(virtual_loop.VirtualLoop):
    """Time also stands still while a socket has data. On loopback, data arrives before its `send` returns."""

    def _run_once(self):
        if not self._ready and self._selector.select(0):
            self.call_soon(lambda: None)
        super()._run_once()


def block_loop(time_s):
    """Stands for a blocking call."""
    asyncio.get_running_loop()._now += time_s


def run(scenario):
    async def main():
        async with FakeCluster(2) as fake:
            topic = fake.add_topic("orders", 2)
            fill(topic.logs[0], "a", "b", "c")
            fill(topic.logs[1], "d", "e", "f")
            await scenario(fake)

    virtual_loop.run(main, limit_s=400, loop_factory=_LoopWithSockets)


def new_consumer(fake, kind=Consumer, **more):
    functions = {name: more.pop(name) for name in list(more) if name.endswith("deserializer")}
    given = settings(fake, **more)
    config = consumer_config(given)
    cluster = Cluster(config, auto_create=config.allow_auto_create_topics, clock=LoopClock(), rng=fake.rng)
    return kind(given, cluster=cluster, **functions)


def add(fake, keys, value=b"v", partition=0):
    fake.topics["orders"].logs[partition].append(build_batch([NewRecord(key, value, 1000) for key in keys]))


async def until(condition):
    while not condition():  # noqa: ASYNC110
        await asyncio.sleep(0.002)
