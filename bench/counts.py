"""Counts what all three nodes do for one record or operation, in Blumfeld and in the floor (floor.py).

    make -C bench counts
    make -C bench counts PICK=whole-j      the workloads with these name prefixes

Needs perf and root. Counts drift less than times do, so use them to judge a change to the path of a request.
"""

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
import whole
from application import Done
from floor_apis import OUTPUT, TOPIC
from picking import picked_workloads
from results import Figures, number
from whole import Operations, Whole
from workloads import ORDINARY, Application

_WRITES = ("app-1-caller", "app-50-callers", "app-100-partitions")
_WORKLOADS = (*(each for each in ORDINARY if each.name in _WRITES), *whole.WORKLOADS)
_RUN_S = 2.5
_ROUNDS = 3
#: perf's event -> its column. Most virtual machines cannot count instructions.
_EVENTS = {
    "raw_syscalls:sys_enter": "system calls",
    "context-switches": "context switches",
    "instructions": "instructions",
}
_COLUMNS = (*_EVENTS.values(), "CPU us", "per second")


def count(pids: Sequence[int], work: Callable[[], Done | Operations]) -> Figures:
    """Return the events of the processes for each record or operation of `work`."""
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
    units = done.records if isinstance(done, Done) else done.count
    return {"per second": units / done.seconds} | {name: total / units for name, total in totals.items()}


def of_blumfeld(workload: Application | Whole, cluster: clusters.Cluster) -> Figures:
    with workload.prepared(cluster, _RUN_S) as work:
        return count(clusters.pids(cluster), work)


def of_floor(workload: Application | Whole) -> Figures:
    if isinstance(workload, Application):
        with floor.running(workload.partitions) as nodes, workload.connected(nodes, TOPIC, _RUN_S) as work:
            return count(nodes.pids, work)
    with (
        floor.running(workload.partitions, is_readable=True, syncs="flush.messages" in workload.config) as nodes,
        workload.connected(nodes, TOPIC, OUTPUT, _RUN_S) as work,
    ):
        return count(nodes.pids, work)


def _print_row(workload: str, cluster: str, cells: Sequence[str]) -> None:
    print(f"{workload:20}{cluster:10}", *(f"{cell:>17}" for cell in cells), flush=True)


def main() -> None:
    picked = picked_workloads(__doc__, _WORKLOADS)
    if shutil.which("perf") is None:
        sys.exit("cannot count: install perf (Debian: linux-perf)")
    try:
        toolchain.provide(with_kafka=False, with_librdkafka=False)
    except toolchain.Missing as missing:
        sys.exit(f"cannot count: {missing}")
    _print_row("", "", _COLUMNS)
    with clusters.blumfeld() as cluster:
        for workload in picked:
            rounds = [(of_blumfeld(workload, cluster), of_floor(workload)) for _ in range(_ROUNDS)]
            for name, runs in zip((cluster.name, "floor"), zip(*rounds, strict=True), strict=True):
                cells = [number(median(run[each] for run in runs)) if each in runs[0] else "-" for each in _COLUMNS]
                _print_row(workload.name, name, cells)


if __name__ == "__main__":
    main()
