"""Compares Blumfeld with Apache Kafka, each with and without a flush before every acknowledgement.

One cluster of each runs all workloads. Between the runs, a dynamic broker config turns flushing on or off, also for the
internal topics. The four take turns in rotating order, and each figure is the median of the rounds.
"""

import argparse
import os
import subprocess
import sys
import time
from contextlib import ExitStack
from itertools import product
from pathlib import Path
from statistics import median

import clusters
import plan
import toolchain
from clusters import NODES, BlumfeldServers, Cluster, Kafka
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType
from turns import in_turn
from workloads import WITH_TLS, Application, Workload

PICKED = "app-50-callers,app-1-caller,app-200b,app-2kb,app-100-partitions,whole-commits,whole-jobs"
_CALLERS_ON_1000 = Application("callers-on-1000", "50 waiting clients, 1,000 partitions", ("-callers=50",), 1000)
_RUN_S = 2.5
_SETTINGS = {"log.segment.delete.delay.ms": "1000"}


def set_flushing(cluster: Cluster, *, is_on: bool) -> None:
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap, **clusters.security(cluster)})
    value = "1" if is_on else str(2**63 - 1)
    entry = ConfigEntry("log.flush.interval.messages", value, incremental_operation=AlterConfigOpType.SET)
    for node in NODES:
        resource = ConfigResource(ResourceType.BROKER, str(node), incremental_configs=[entry])
        admin.incremental_alter_configs([resource])[resource].result(30)


def rate(cluster: Cluster, workload: Workload, seconds: float, *, is_flushed: bool) -> float:
    clusters.wait_for_removals(cluster)
    set_flushing(cluster, is_on=is_flushed)
    figures = workload.run(cluster, seconds)
    print(f"{workload.name}, {cluster.name}, flushed={is_flushed}: {figures}", file=sys.stderr, flush=True)
    return figures.get("records_s") or figures["operations_s"]


def compare(running: list[Cluster], workload: Workload, rounds: int, warm_up_s: float) -> None:
    """Print a row. Only Apache Kafka, which comes last, needs more than one run to warm up."""
    started_s = time.monotonic()
    for cluster in running:
        rate(cluster, workload, 1, is_flushed=True)
    while len(running) > 1 and (left_s := warm_up_s - (time.monotonic() - started_s)) > 0:
        rate(running[-1], workload, min(max(left_s, _RUN_S), 10), is_flushed=False)
    rates: dict[tuple[int, bool], list[float]] = {each: [] for each in product(range(len(running)), (True, False))}
    for number in range(rounds):
        for place, is_flushed in in_turn(rates, number):
            rates[place, is_flushed].append(rate(running[place], workload, _RUN_S, is_flushed=is_flushed))
    cells = [f"{median(each):,.0f} ({min(each):,.0f} to {max(each):,.0f})" for each in rates.values()]
    print(f"| {workload.about} | {' | '.join(cells)} |", flush=True)


def slow_syncs(delay_ms: int) -> None:
    """Delay the syncs of all processes that are started from now on."""
    library = toolchain.TOOLS / "slow_sync.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("slow_sync.c")], check=True)
    os.environ |= {"LD_PRELOAD": str(library), "SLOW_SYNC_MS": str(delay_ms)}


def main() -> None:
    workloads = {each.name: each for each in (*plan.PLAINTEXT, *WITH_TLS, _CALLERS_ON_1000)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pick", default=PICKED, help=f"some of: {', '.join(workloads)}")
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--warm-up", type=float, default=60, help="seconds for each workload")
    parser.add_argument("--sync-ms", type=int, default=0, help="added to each sync")
    parser.add_argument("--tls", action="store_true")
    parser.add_argument("--alone", action="store_true", help="leave out Apache Kafka")
    options = parser.parse_args()
    toolchain.provide(with_kafka=not options.alone, with_librdkafka=False)
    if options.sync_ms:
        slow_syncs(options.sync_ms)
    with ExitStack() as stack:
        kinds = [BlumfeldServers] if options.alone else [BlumfeldServers, Kafka]
        running = [stack.enter_context(clusters.servers(kind, tls=options.tls, settings=_SETTINGS)) for kind in kinds]
        titles = [f"{each.name}, {way}" for each in running for way in ("flushed", "not flushed")]
        print(f"| Records or operations a second | {' | '.join(titles)} |\n|{'---|' * (1 + len(titles))}")
        for cluster in running:
            clusters.wait_in_sync(cluster)
        for name in options.pick.split(","):
            compare(running, workloads[name], options.rounds, options.warm_up)


if __name__ == "__main__":
    main()
