"""Counts what all three nodes do for an acknowledged record, in Blumfeld and in the floor (floor.py).

    make bench-counts

Needs perf and root. Counts drift less than times do, so use them to judge a change to the path of a request.
"""

import argparse
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Sequence
from statistics import median

import clusters
import floor
import toolchain
import usage
from application import Done
from results import Figures, number
from workloads import ORDINARY, Application

_WORKLOADS = ("app-1-caller", "app-50-callers", "app-100-partitions")
_RUN_S = 2.5
_ROUNDS = 3
#: perf's event -> its column. Most virtual machines cannot count instructions.
_EVENTS = {
    "raw_syscalls:sys_enter": "system calls",
    "context-switches": "context switches",
    "instructions": "instructions",
}
_COLUMNS = (*_EVENTS.values(), "CPU us", "records/s")


def count(pids: Sequence[int], work: Callable[[], Done]) -> Figures:
    """Return the events of the processes for each record of `work`."""
    # perf counts for as long as its command runs. `cat` shows that it has started, and ends with its input.
    command = ["perf", "stat", "-x,", "-e", ",".join(_EVENTS), "-p", ",".join(map(str, pids)), "cat"]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as perf:
        print(file=perf.stdin, flush=True)
        if not perf.stdout.readline():
            sys.exit(f"perf cannot count events; run as root. It says: {perf.stderr.read().strip()}")
        before_s = usage.cpu_s(pids)
        done = work()
        totals = {"CPU us": (usage.cpu_s(pids) - before_s) * 1e6}
        _, output = perf.communicate()
    for value, event in re.findall(r"^(\d+),,([^,]+),", output, re.MULTILINE):
        totals[_EVENTS[event]] = int(value)
    return {"records/s": done.records / done.seconds} | {name: total / done.records for name, total in totals.items()}


def of_blumfeld(workload: Application, cluster: clusters.Cluster) -> Figures:
    with workload.prepared(cluster, _RUN_S) as work:
        return count(clusters.pids(cluster), work)


def of_floor(workload: Application) -> Figures:
    with floor.running(workload.partitions) as nodes, workload.connected(nodes, floor.TOPIC, _RUN_S) as work:
        return count(nodes.pids, work)


def _print_row(workload: str, cluster: str, cells: Sequence[str]) -> None:
    print(f"{workload:20}{cluster:10}", *(f"{cell:>17}" for cell in cells), flush=True)


def main() -> None:
    argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter).parse_args()
    if shutil.which("perf") is None:
        sys.exit("cannot count: install perf (Debian: linux-perf)")
    try:
        toolchain.provide(with_kafka=False, with_librdkafka=False)
    except toolchain.Missing as missing:
        sys.exit(f"cannot count: {missing}")
    _print_row("", "", _COLUMNS)
    with clusters.blumfeld() as cluster:
        for workload in (each for each in ORDINARY if each.name in _WORKLOADS):
            rounds = [(of_blumfeld(workload, cluster), of_floor(workload)) for _ in range(_ROUNDS)]
            for name, runs in zip((cluster.name, "floor"), zip(*rounds, strict=True), strict=True):
                cells = [number(median(run[each] for run in runs)) if each in runs[0] else "-" for each in _COLUMNS]
                _print_row(workload.name, name, cells)


if __name__ == "__main__":
    main()
