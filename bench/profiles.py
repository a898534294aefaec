"""Where the processor's time goes in the writes and reads that have a goal; see bench/README.md.

    make profile                  all of them, about three minutes
    make profile PICK=one-in      those whose names begin like this

Prints a table for docs/performance.md.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial

import clusters
import load
import samples
import tools
from clusters import Cluster
from goals import GOALS
from load import Records
from workloads import BATCHED, WORKLOADS, CatchUp, Write, new_topic

_RUN_S = 2.5
_RUNS = 3
_TIMEOUT_S = 120
#: Of the whole machine, on the clock of `time.monotonic`. Python has no frame pointers, so stacks are copied.
_RECORD = ("perf", "record", "-qa", "-e", "cpu-clock", "-F", "999", "-k", "monotonic", "--call-graph", "dwarf,12000")
_PRINT = ("perf", "script", "--no-inline", "-F", "comm,ip,sym")
#: Until perf takes samples.
_PERF_START_S = 1.0


def profile(workload: Write | CatchUp, cluster: Cluster) -> list[samples.Sample]:
    """One run, on a topic of its own."""
    if isinstance(workload, CatchUp):
        with new_topic(cluster, 1) as topic:
            load.produce(cluster.bootstrap, topic, 1, workload.records, BATCHED)
            return _sample(partial(load.read, cluster.bootstrap, topic, workload.records))
    records = Records(workload.counts[cluster.name], workload.size)
    with new_topic(cluster, workload.partitions) as topic:
        return _sample(partial(load.produce, cluster.bootstrap, topic, workload.partitions, records, workload.settings))


def _sample(work: Callable[[], object]) -> list[samples.Sample]:
    with tempfile.TemporaryDirectory() as folder:
        data = f"{folder}/perf.data"
        with subprocess.Popen([*_RECORD, "-o", data]) as perf:
            try:
                time.sleep(_PERF_START_S)
                if perf.poll() is not None:
                    sys.exit("perf cannot sample this machine: run as root, or set kernel.perf_event_paranoid to 0")
                began = time.monotonic()
                work()
                span = f"{began:.6f},{time.monotonic():.6f}"
            finally:
                perf.send_signal(signal.SIGINT)
        command = [*_PRINT, "-i", data, "--time", span]
        return samples.parse(subprocess.check_output(command, text=True, timeout=_TIMEOUT_S))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pick", default="", help="beginnings of the workloads' names, with commas")
    beginnings = tuple(parser.parse_args().pick.split(","))
    with_goal = {name for name, _ in GOALS}
    workloads = [each for each in WORKLOADS if isinstance(each, Write | CatchUp) and each.name in with_goal]
    picked = [each for each in workloads if each.name.startswith(beginnings)]
    if not picked:
        parser.error(f"--pick fits none of {', '.join(each.name for each in workloads)}")
    if shutil.which("perf") is None:
        sys.exit("cannot profile: install perf (Debian: linux-perf)")
    try:
        tools.provide(with_kafka=False)
    except tools.Missing as missing:
        sys.exit(f"cannot profile: {missing}")
    os.environ["RDKAFKA_PERFORMANCE"] = str(tools.PERFORMANCE)
    with clusters.blumfeld() as cluster:
        print(samples.TABLE_HEAD, flush=True)
        for workload in picked:
            # Warms the cluster up, and finds out how many records a run takes.
            workload.run(cluster, _RUN_S)
            taken = [sample for _ in range(_RUNS) for sample in profile(workload, cluster)]
            print(samples.table_row(workload.about, taken), flush=True)


if __name__ == "__main__":
    main()
