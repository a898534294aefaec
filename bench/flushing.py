"""Compares Blumfeld with Apache Kafka, each with and without a flush before every acknowledgement.

One cluster of each runs all workloads. Between the runs, a dynamic broker config turns flushing on or off, also for the
internal topics. The four take turns in rotating order, and each figure is the median of the rounds. The first
table is that of docs/performance.md, and the second has the ratios of README.md.
"""

import argparse
import os
import signal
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
from results import COMPILING, COMPILING_MAX, Figures, rounded
from turns import in_turn
from warm_up import FIRST_FACTOR
from workloads import WITH_TLS, Application, Workload

PICKED = "app-50-callers,app-1-caller,app-200b,app-2kb,app-100-partitions,whole-commits,whole-jobs"
_CALLERS_ON_1000 = Application("callers-on-1000", "50 waiting clients, 1,000 partitions", ("-callers=50",), 1000)
_RUN_S = 2.5
_WARM_UP_RUN_S = 10
_SETTINGS = {"log.segment.delete.delay.ms": "1000"}
#: For each ratio, whether Blumfeld and Apache Kafka flush.
_RATIOS = {"Both flush": (True, True), "Neither flushes": (False, False), "The defaults": (True, False)}

#: The rounds of a workload, by the index of the cluster and by whether it flushes.
Runs = dict[tuple[int, bool], list[Figures]]


def set_flushing(cluster: Cluster, *, is_on: bool) -> None:
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap, **clusters.security(cluster)})
    value = "1" if is_on else clusters.NEVER_FLUSH
    entry = ConfigEntry("log.flush.interval.messages", value, incremental_operation=AlterConfigOpType.SET)
    for node in NODES:
        resource = ConfigResource(ResourceType.BROKER, str(node), incremental_configs=[entry])
        admin.incremental_alter_configs([resource])[resource].result(30)


def measure(cluster: Cluster, workload: Workload, seconds: float, *, is_flushed: bool) -> Figures:
    clusters.wait_for_removals(cluster)
    set_flushing(cluster, is_on=is_flushed)
    figures = workload.run(cluster, seconds)
    print(f"{workload.name}, {cluster.name}, flushed={is_flushed}: {figures}", file=sys.stderr, flush=True)
    return figures


def warm_up(cluster: Cluster, workload: Workload, limit_s: float) -> None:
    """Run with and without flushing until no JIT compiler is busy."""
    end_s = time.monotonic() + limit_s
    share = measure(cluster, workload, 1, is_flushed=True).get(COMPILING, 0)
    while share >= COMPILING_MAX and time.monotonic() < end_s:
        runs = [measure(cluster, workload, _WARM_UP_RUN_S, is_flushed=each) for each in (True, False)]
        share = max(each[COMPILING] for each in runs)


def rates_of(runs: list[Figures]) -> list[float]:
    return [each.get("records_s") or each["operations_s"] for each in runs]


def cell(runs: list[Figures]) -> str:
    rates = rates_of(runs)
    share = median(each.get(COMPILING, 0) for each in runs)
    remark = f", {share:.0%} compiling" if share >= COMPILING_MAX else ""
    return f"{rounded(median(rates))} ({rounded(min(rates))} to {rounded(max(rates))}){remark}"


def ratios(runs: Runs) -> list[str]:
    medians = {each: median(rates_of(figures)) for each, figures in runs.items()}
    return [f"{medians[0, ours] / medians[1, theirs]:.1f}" for ours, theirs in _RATIOS.values()]


def compare(running: list[Cluster], workload: Workload, rounds: int, warm_up_s: float) -> Runs:
    for cluster in running:
        warm_up(cluster, workload, warm_up_s)
    runs: Runs = {each: [] for each in product(range(len(running)), (True, False))}
    for number in range(rounds):
        for place, is_flushed in in_turn(runs, number):
            runs[place, is_flushed].append(measure(running[place], workload, _RUN_S, is_flushed=is_flushed))
    return runs


def print_head(*titles: str) -> None:
    print()
    print_row(*titles)
    print_row(*["---"] * len(titles))


def print_row(*cells: str) -> None:
    print(f"| {' | '.join(cells)} |", flush=True)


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
    parser.add_argument("--warm-up", type=float, default=150, help="the most seconds for each workload after the first")
    parser.add_argument("--sync-ms", type=int, default=0, help="added to each sync")
    parser.add_argument("--tls", action="store_true")
    parser.add_argument("--alone", action="store_true", help="leave out Apache Kafka")
    options = parser.parse_args()
    if unknown := set(options.pick.split(",")) - workloads.keys():
        parser.error(f"there is no workload {', '.join(sorted(unknown))}")
    picked = [workloads[name] for name in options.pick.split(",")]
    # The nodes are stopped only at the end of `with`.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    toolchain.provide(with_kafka=not options.alone, with_librdkafka=False)
    if options.sync_ms:
        slow_syncs(options.sync_ms)
    with ExitStack() as stack:
        kinds = [BlumfeldServers] if options.alone else [BlumfeldServers, Kafka]
        running = [stack.enter_context(clusters.servers(kind, tls=options.tls, settings=_SETTINGS)) for kind in kinds]
        titles = [f"{each.name}, {way}" for each in running for way in ("flushed", "not flushed")]
        print_head("Records or operations a second", *titles)
        for cluster in running:
            clusters.wait_in_sync(cluster)
        measured: dict[str, Runs] = {}
        for workload in picked:
            warm_up_s = options.warm_up * (1 if measured else FIRST_FACTOR)
            runs = measured[workload.about] = compare(running, workload, options.rounds, warm_up_s)
            print_row(workload.about, *map(cell, runs.values()))
    if not options.alone:
        print_head("Blumfeld's rate, as a multiple of Apache Kafka's", *_RATIOS)
        for about, runs in measured.items():
            print_row(about, *ratios(runs))


if __name__ == "__main__":
    main()
