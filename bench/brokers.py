"""Compares a node with one broker and a node with two, with each broker held to the same share of a core (Linux).

A broker is paused whenever its processor time exceeds its share, so that a small machine has time left for the client.
"""

import os
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from confluent_kafka import Producer

from testkit.local.free_ports import free_ports

SHARE = 0.05
DURATION_S = 8.0
BACKLOG = 20_000
BLUMFELD = [sys.executable, "-m", "blumfeld"]


def processor_s(pid: int) -> float:
    return sum(int(each.read_text().split()[0]) for each in Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e9


def write(address: str, pids: list[int]) -> float:
    """Keep one partition of each broker busy, and return the acknowledged records per second."""
    settings = {"bootstrap.servers": address, "batch.num.messages": 10, "max.in.flight": 5}
    producers, outcomes = [Producer(settings) for _ in pids], []
    before, start = {pid: processor_s(pid) for pid in pids}, time.monotonic()
    while (elapsed := time.monotonic() - start) < DURATION_S:
        for partition, producer in enumerate(producers):
            for _ in range(min(500, BACKLOG - len(producer))):
                producer.produce(
                    "t", bytes(200), partition=partition, on_delivery=lambda error, _: outcomes.append(error)
                )
            producer.poll(0)
        for pid in pids:
            os.kill(pid, signal.SIGSTOP if processor_s(pid) - before[pid] > SHARE * elapsed else signal.SIGCONT)
        time.sleep(0.005)
    rate = outcomes.count(None) / elapsed
    shares = ", ".join(f"{(processor_s(pid) - before[pid]) / elapsed:.1%}" for pid in pids)
    print(f"{rate:,.0f} records/s from brokers with {shares} of a core")
    for producer in producers:
        producer.purge()
        producer.flush(1)
    return rate


def measure(brokers: int) -> float:
    port = free_ports(11)
    address = f"127.0.0.1:{port}"
    with tempfile.TemporaryDirectory() as directory:
        ready = Path(directory, "ready")
        settings = [
            f"--set=blumfeld.brokers={brokers}",
            f"--set=listeners=PLAINTEXT://{address},CONTROLLER://127.0.0.1:{port + 1}",
            f"--set=log.dir={directory}/data",
            f"--set=blumfeld.readiness.file={ready}",
        ]
        with subprocess.Popen(
            [*BLUMFELD, "serve", *settings], stderr=subprocess.DEVNULL, start_new_session=True
        ) as node:
            try:
                while node.poll() is None and not (ready.exists() and ready.read_text() == "ready\n"):
                    time.sleep(0.1)
                create = ["topic", "create", "t", "-p", str(brokers), "-r", "1", "-b", address]
                subprocess.run([*BLUMFELD, *create], check=True, stdout=subprocess.DEVNULL)
                _controller, *pids = Path(f"/proc/{node.pid}/task/{node.pid}/children").read_text().split()
                return write(address, list(map(int, pids)))
            finally:
                os.killpg(node.pid, signal.SIGKILL)


if __name__ == "__main__":
    one, two = measure(1), measure(2)
    print(f"two brokers: {two / one:.2f} times one")
