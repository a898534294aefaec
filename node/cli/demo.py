"""`blumfeld demo`: runs three nodes under load, kills the leader with kill -9 and checks for lost records.

Each step is printed as it happens. The nodes are started with `blumfeld up`, and the load uses Blumfeld's own client.
"""

import asyncio
import itertools
import signal
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass, field
from pathlib import Path

import click

from client.admin.admin import Admin, NewTopic
from client.consumer.consumer import Consumer
from client.producer.producer import Delivery, Producer
from cluster.errors import KafkaError
from cluster.ids import Endpoint, TopicPartition
from node.local.cluster import CONTROLLER_PORT_OFFSET, DEFAULT_PORT, HOST, LocalCluster, load, signal_node
from node.local.up import start_nodes
from node.runtime.serving import check_port

NODES = 3
TOPIC = "orders"
PARTITION = TopicPartition(TOPIC, 0)
RECORDS_PER_SECOND = 500
#: How long the load runs before the kill, and again after the failover.
LOAD_S = 3.0
RECOVERY_S = 30.0


class DemoFailed(Exception):
    """The demo could not finish. The message gives the reason."""


def run_demo(port: int | None) -> int:
    """Run the demo and return 0 if no record was lost, duplicated or reordered. Raises DemoFailed and OSError."""
    started_at = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="blumfeld-demo-") as directory:
        _print_step(started_at, "starting three nodes, each a controller and a broker")
        blumfeld = [sys.executable, "-P", "-m", "blumfeld"]
        up = [*blumfeld, "up", "-n", str(NODES), "--dir", directory, "--port", str(port or _free_ports()), "--detach"]
        started = subprocess.run(up, capture_output=True, text=True, check=False)
        if started.returncode:
            raise DemoFailed(started.stderr.strip() or started.stdout.strip())
        try:
            cluster = load(Path(directory))
            _print_step(started_at, f"the nodes are up: {cluster.bootstrap_servers}")
            return asyncio.run(_Demo(cluster, started_at).run())
        finally:
            subprocess.run([*blumfeld, "down", "--dir", directory], capture_output=True, check=False)


def _free_ports() -> int:
    """Return the first port of a free range, preferring the default port."""
    for first in range(DEFAULT_PORT, 60_000, 1000):
        try:
            for port in range(first, first + NODES):
                check_port("demo", Endpoint(HOST, port))
                check_port("demo", Endpoint(HOST, port + CONTROLLER_PORT_OFFSET))
        except OSError:
            continue
        return first
    raise DemoFailed("no ports are free on this machine")


def _print_step(started_at: float, text: str) -> None:
    click.echo(f"{time.monotonic() - started_at:6.2f} s  {text}")


@dataclass
class _Demo:
    cluster: LocalCluster
    started_at: float
    #: Acknowledged offset -> the record's value.
    acknowledged: dict[int, bytes] = field(default_factory=dict)
    ack_times: list[float] = field(default_factory=list)
    failed: int = 0
    pending: set[asyncio.Task[None]] = field(default_factory=set)
    progress: asyncio.Condition = field(default_factory=asyncio.Condition)

    async def run(self) -> int:
        async with (
            Admin(bootstrap_servers=self.cluster.bootstrap_servers) as admin,
            Producer(bootstrap_servers=self.cluster.bootstrap_servers, acks="all", linger_ms=0) as producer,
        ):
            await admin.create_topic(
                NewTopic(name=TOPIC, partitions=1, replication_factor=3, configs={"min.insync.replicas": "2"})
            )
            leader, isr = await self._leader(admin)
            self.report(f"topic {TOPIC}: 1 partition, 3 replicas, leader node {leader}, in sync {isr}")
            load = asyncio.create_task(self._produce(producer))
            await self._wait_for_acks(1)
            self.report("the first record is acknowledged by all in-sync replicas (acks=all, min.insync.replicas=2)")
            await asyncio.sleep(LOAD_S)
            self.report(f"{len(self.ack_times)} records acknowledged, {RECORDS_PER_SECOND} a second")
            await self._kill(admin, leader)
            await asyncio.sleep(LOAD_S)
            await self._restart(admin, leader)
            await asyncio.sleep(1.0)
            load.cancel()
            await asyncio.wait([load])
            await producer.flush()
        return await self._verify_records()

    def report(self, text: str) -> None:
        _print_step(self.started_at, text)

    async def _leader(self, admin: Admin) -> tuple[int, list[int]]:
        partition = (await admin.wait_for_topic(TOPIC)).partitions[0]
        return partition.leader_id, sorted(partition.isr)

    async def _produce(self, producer: Producer) -> None:
        start = time.monotonic()
        for number in itertools.count():
            delivery = await producer.send(TOPIC, b"order %d" % number, partition=0)
            task = asyncio.create_task(self._record_delivery(number, delivery))
            self.pending.add(task)
            task.add_done_callback(self.pending.discard)
            await asyncio.sleep(max(0.0, start + number / RECORDS_PER_SECOND - time.monotonic()))

    async def _record_delivery(self, number: int, delivery: Delivery) -> None:
        try:
            written = await delivery
        except KafkaError:
            self.failed += 1
            return
        self.acknowledged[written.offset] = b"order %d" % number
        self.ack_times.append(time.monotonic())
        async with self.progress:
            self.progress.notify_all()

    async def _wait_for_acks(self, more: int) -> None:
        """Wait for `more` additional acknowledgements."""
        total = len(self.ack_times) + more
        async with asyncio.timeout(RECOVERY_S), self.progress:
            await self.progress.wait_for(lambda: len(self.ack_times) >= total)

    async def _kill(self, admin: Admin, leader: int) -> None:
        self.report(f"kill -9 node {leader}, its broker and its controller")
        killed = time.monotonic()
        await asyncio.to_thread(signal_node, self.cluster.node(leader), signal.SIGKILL, whole_group=True)
        await self._wait_for_acks(RECORDS_PER_SECOND // 2)
        new_leader, isr = await self._leader(admin)
        longest_gap = max(b - a for a, b in itertools.pairwise(t for t in self.ack_times if t > killed - 1.0))
        self.report(f"writes continue: leader node {new_leader}, in sync {isr}")
        self.report(f"the longest time without an acknowledgement was {longest_gap:.2f} s")

    async def _restart(self, admin: Admin, node_id: int) -> None:
        self.report(f"starting node {node_id} again, under load")
        await asyncio.to_thread(start_nodes, self.cluster, [self.cluster.node(node_id)])
        isr: list[int] = []
        async with asyncio.timeout(RECOVERY_S):
            while len(isr) < len(self.cluster.nodes):
                _, isr = await self._leader(admin)
                await self._wait_for_acks(1)
        self.report(f"the node has caught up: in sync {isr}")

    async def _verify_records(self) -> int:
        self.report("reading everything back")
        stored: dict[int, bytes] = {}
        async with Consumer(bootstrap_servers=self.cluster.bootstrap_servers, auto_offset_reset="earliest") as consumer:
            consumer.assign([PARTITION])
            end = (await consumer.end_offsets([PARTITION]))[PARTITION]
            async with asyncio.timeout(RECOVERY_S):
                while len(stored) < end:
                    stored.update({r.offset: r.value or b"" for r in await consumer.poll(1000)})
        lost = sum(stored.get(offset) != value for offset, value in self.acknowledged.items())
        values = list(stored.values())
        duplicated = len(values) - len(set(values))
        reordered = sum(int(b.split()[1]) < int(a.split()[1]) for a, b in itertools.pairwise(values))
        self.report(f"{len(self.acknowledged)} records were acknowledged, {len(stored)} were read back")
        click.echo(f"\n          lost {lost}   twice {duplicated}   out of order {reordered}   refused {self.failed}")
        return 0 if not (lost or duplicated or reordered) else 11
