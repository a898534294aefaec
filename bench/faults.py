"""Measures with `blumfeld verify` what each fault costs, on Blumfeld and on Apache Kafka. Prints a Markdown table.

    python bench/faults.py [--rounds N] [--without-kafka]

Two runs of `verify`, with acks=all and with acks=1, write to three partitions each, so that every node is a leader.
Each round injects the fault into a different node. README.md describes the method.
"""

import argparse
import json
import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from statistics import median
from typing import Any

import clusters
import toolchain
from clusters import NODES, Cluster
from local import BLUMFELD

#: How long a single node stays down. It exceeds Apache Kafka's default session timeout of 9 s.
OUTAGE_S = 12.0
ACKS = ("all", "1")


class TunedKafka(clusters.Kafka):
    """Apache Kafka with the session timeout of `blumfeld up`."""

    name = "Apache Kafka, 2 s session"

    def _settings(self, node: int) -> Iterator[tuple[str, str]]:
        yield from super()._settings(node)
        yield "broker.session.timeout.ms", "2000"
        yield "broker.heartbeat.interval.ms", "500"


def kill(cluster: Cluster, node: int) -> None:
    clusters.kill(cluster, node)
    time.sleep(OUTAGE_S)
    cluster.start_again(node)


def pause(cluster: Cluster, node: int) -> None:
    os.killpg(cluster.process_groups()[node], signal.SIGSTOP)
    time.sleep(OUTAGE_S)
    os.killpg(cluster.process_groups()[node], signal.SIGCONT)


def stop(cluster: Cluster, node: int) -> None:
    os.kill(cluster.process_groups()[node], signal.SIGTERM)
    time.sleep(OUTAGE_S)
    cluster.start_again(node)


def kill_all(cluster: Cluster, node: int) -> None:
    for each in NODES:
        clusters.kill(cluster, each)
    time.sleep(1.0)
    for each in NODES:
        cluster.start_again(each)


FAULTS: dict[str, Callable[[Cluster, int], None]] = {
    "one node killed": kill,
    "one node frozen": pause,
    "one node stopped gracefully": stop,
    "all nodes killed, started 1 s later": kill_all,
}


def measure(cluster: Cluster, fault: Callable[[Cluster, int], None], node: int) -> dict[str, dict[str, Any]]:
    """Return the report of `verify` for each value of acks."""
    clusters.wait_in_sync(cluster)
    command = [*BLUMFELD, "verify", "-b", cluster.bootstrap, "--duration=10m", "--rate=100", "--format=json"]
    with ExitStack() as stack:
        runs = {}
        for acks in ACKS:
            runs[acks] = run = subprocess.Popen(
                [*command, f"--acks={acks}"], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
            )
            stack.callback(run.kill)
        for run in runs.values():
            next(line for line in run.stderr or () if "acknowledged" in line and "acknowledged 0" not in line)
        fault(cluster, node)
        clusters.wait_in_sync(cluster, timeout_s=120)
        for run in runs.values():
            run.send_signal(signal.SIGINT)
        outputs = {acks: run.communicate(timeout=180) for acks, run in runs.items()}
    for output, errors in outputs.values():
        if not output:
            raise RuntimeError(f"verify printed no report for {cluster.name}: {errors[-500:]}")
    return {acks: json.loads(output) for acks, (output, _) in outputs.items()}


def cell(rounds: list[dict[str, dict[str, Any]]]) -> str:
    stalls = [each["all"]["longest_stall_ms"] / 1000 for each in rounds]
    lost = " / ".join(str(sum(each[acks]["lost"] for each in rounds)) for acks in ACKS)
    return f"{median(stalls):.2f} s ({min(stalls):.2f} to {max(stalls):.2f}); lost {lost}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=len(NODES))
    parser.add_argument("--without-kafka", action="store_true")
    options = parser.parse_args()
    rounds, others = options.rounds, () if options.without_kafka else (clusters.Kafka, TunedKafka)
    if others:
        toolchain.provide(with_kafka=True)
    columns: dict[str, list[str]] = {}
    for kind in (clusters.BlumfeldServers, *others):
        with clusters.servers(kind, tls=False) as cluster:
            for name, fault in FAULTS.items():
                results = [measure(cluster, fault, NODES[number % len(NODES)]) for number in range(rounds)]
                columns.setdefault(kind.name, []).append(cell(results))
                print(f"{kind.name}, {name}: {cell(results)}", flush=True)
    print(f"\n| Fault | {' | '.join(columns)} |\n|{'---|' * (len(columns) + 1)}")
    for name, *cells in zip(FAULTS, *columns.values(), strict=True):
        print(f"| {name} | {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
