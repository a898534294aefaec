"""`blumfeld demo`: runs three nodes under load, kills the leader with kill -9 and checks for lost records.

Each step is printed as it happens. The nodes are started with `blumfeld up`, and the load is that of `blumfeld verify`.
"""

import asyncio
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

import click

from cli.failures import EXIT_LOST
from client.admin.admin import Admin
from client.network import problem_log
from cluster.ids import Endpoint
from node.runtime.serving import check_port
from testkit.local import faults
from testkit.local.cluster import CONTROLLER_PORT_OFFSET, DEFAULT_PORT, HOST, LocalCluster, load
from tools.verify.workload import Workload, WorkloadSettings

NODES = 3
TOPIC = "orders"
RECORDS_PER_SECOND = 500
#: How long the load runs before the kill, and again after the failover.
LOAD_S = 3.0
RECOVERY_S = 30.0
_POLL_S = 0.01


class DemoFailed(Exception):
    """The demo could not finish. The message gives the reason."""


def run_demo(port: int | None) -> int:
    """Run the demo and return 0 if no record was lost, duplicated or reordered. Raises DemoFailed and OSError."""
    directory, has_failed = tempfile.mkdtemp(prefix="blumfeld-demo-"), False
    try:
        code = _run_nodes(directory, port)
        has_failed = code == EXIT_LOST
        return code
    except Exception as error:
        has_failed = not isinstance(error, BrokenPipeError)
        raise
    finally:
        if has_failed and any(Path(directory).glob("node-*/node.log")):
            click.echo(f"the logs of the nodes are kept in {directory}", err=True)
        else:
            shutil.rmtree(directory, ignore_errors=True)


def _run_nodes(directory: str, port: int | None) -> int:
    # The clients would warn of the node that the demo kills.
    problem_log.silence()
    started_at = time.monotonic()
    # The nodes are detached, so only the `finally` below stops them.
    signals: list[int] = []
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: signals.append(received))
    _print_step(started_at, "starting three nodes, each a controller and a broker")
    blumfeld = [sys.executable, "-P", "-m", "blumfeld"]
    up = [
        *blumfeld,
        "up",
        "-n",
        str(NODES),
        "--dir",
        directory,
        "--port",
        str(port or _free_ports()),
        "--detach",
        "--no-console",
    ]
    try:
        started = subprocess.run(up, capture_output=True, text=True, check=False)
        if started.returncode:
            raise DemoFailed(started.stderr.strip() or started.stdout.strip())
        cluster = load(Path(directory))
        _print_step(started_at, f"the nodes are up: {cluster.bootstrap_servers}")
        return asyncio.run(_run_until_signal(_Demo(cluster, started_at), signals))
    finally:
        subprocess.run([*blumfeld, "down", "--dir", directory], capture_output=True, check=False)


async def _run_until_signal(demo: "_Demo", signals: list[int]) -> int:
    """Cancel only this task at a signal: the clients need their own tasks to close."""
    task = asyncio.current_task()
    assert task is not None

    async def watch() -> None:
        while not signals:  # noqa: ASYNC110
            await asyncio.sleep(_POLL_S)
        task.cancel()

    watcher = asyncio.create_task(watch())
    try:
        return await demo.run()
    except asyncio.CancelledError:
        if not signals:
            raise
        return 128 + signals[0]
    finally:
        watcher.cancel()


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

    async def run(self) -> int:
        config = {"bootstrap.servers": self.cluster.bootstrap_servers}
        settings = WorkloadSettings(topic=TOPIC, partitions=1, readers=0, records_per_second=RECORDS_PER_SECOND)
        async with Admin(config) as admin, Workload(config, settings) as workload:
            leader, isr = await _leader_and_isr(admin)
            self._print(f"topic {TOPIC}: 1 partition, 3 replicas, leader node {leader}, in sync {isr}")
            await _wait_for_acks(workload, 1)
            self._print("the first record is acknowledged by all in-sync replicas (acks=all, min.insync.replicas=2)")
            await asyncio.sleep(LOAD_S)
            self._print(f"{workload.acknowledged} records acknowledged, {RECORDS_PER_SECOND} a second")
            await self._kill(admin, workload, leader)
            await asyncio.sleep(LOAD_S)
            await self._restart(admin, leader)
            await asyncio.sleep(1.0)
            self._print("reading everything back")
            report = await workload.finish()
        self._print(f"{report.acknowledged} records were acknowledged, {report.stored} were read back")
        click.echo(f"\n          {report.summary()}   failed {report.sent - report.acknowledged}")
        return EXIT_LOST if report.lost or report.violations else 0

    def _print(self, text: str) -> None:
        _print_step(self.started_at, text)

    async def _kill(self, admin: Admin, workload: Workload, leader: int) -> None:
        self._print(f"kill -9 node {leader}, its broker and its controller")
        await asyncio.to_thread(faults.kill, self.cluster.node(leader))
        await _wait_for_acks(workload, RECORDS_PER_SECOND // 2)
        new_leader, isr = await _leader_and_isr(admin)
        self._print(f"writes continue: leader node {new_leader}, in sync {isr}")
        self._print(f"the longest time without an acknowledgement was {workload.longest_stall_s:.2f} s")

    async def _restart(self, admin: Admin, node_id: int) -> None:
        self._print(f"starting node {node_id} again, under load")
        await asyncio.to_thread(faults.start, self.cluster, self.cluster.node(node_id))
        async with asyncio.timeout(RECOVERY_S):
            while len(isr := (await _leader_and_isr(admin))[1]) < NODES:  # noqa: ASYNC110
                await asyncio.sleep(_POLL_S)
        self._print(f"the node has caught up: in sync {isr}")


async def _leader_and_isr(admin: Admin) -> tuple[int, list[int]]:
    partition = (await admin.wait_for_topic(TOPIC)).partitions[0]
    return partition.leader_id, sorted(partition.isr)


async def _wait_for_acks(workload: Workload, more: int) -> None:
    """Wait for `more` additional acknowledgements."""
    total = workload.acknowledged + more
    async with asyncio.timeout(RECOVERY_S):
        while workload.acknowledged < total:  # noqa: ASYNC110
            await asyncio.sleep(_POLL_S)
