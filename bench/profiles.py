"""CPU profiles of the ordinary workloads; see bench/README.md.

make -C bench profile                  all of them, about three minutes
make -C bench profile PICK=app-50      those with this name prefix
"""

import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable

import clusters
import samples
import toolchain
from clusters import Cluster
from picking import picked_workloads
from workloads import ORDINARY, Application

_RUN_S = 2.5
_RUNS = 2
_TIMEOUT_S = 120
#: Profile the whole machine, on the clock of `time.monotonic`. Python has no frame pointers, so stacks are copied.
_RECORD = ("perf", "record", "-qa", "-e", "cpu-clock", "-F", "999", "-k", "monotonic", "--call-graph", "dwarf,12000")
_PRINT = ("perf", "script", "--no-inline", "-F", "comm,ip,sym")
#: The time that perf needs before it takes samples.
_PERF_START_S = 1.0


def profile(workload: Application, cluster: Cluster) -> list[samples.Sample]:
    """Profile one run on a new topic."""
    with workload.prepared(cluster, _RUN_S) as work:
        return _sample(work)


def _sample(work: Callable[[], object]) -> list[samples.Sample]:
    with tempfile.TemporaryDirectory() as directory:
        data = f"{directory}/perf.data"
        with subprocess.Popen([*_RECORD, "-o", data]) as perf:
            try:
                time.sleep(_PERF_START_S)
                if perf.poll() is not None:
                    sys.exit("perf cannot sample this machine: run as root, or set kernel.perf_event_paranoid to 0")
                started = time.monotonic()
                work()
                span = f"{started:.6f},{time.monotonic():.6f}"
            finally:
                perf.send_signal(signal.SIGINT)
        command = [*_PRINT, "-i", data, "--time", span]
        return samples.parse(subprocess.check_output(command, text=True, timeout=_TIMEOUT_S))


def main() -> None:
    picked = picked_workloads(__doc__, ORDINARY)
    if shutil.which("perf") is None:
        sys.exit("cannot profile: install perf (Debian: linux-perf)")
    try:
        toolchain.provide(with_kafka=False)
    except toolchain.Missing as missing:
        sys.exit(f"cannot profile: {missing}")
    with clusters.blumfeld() as cluster:
        print(samples.TABLE_HEAD, flush=True)
        for workload in picked:
            taken = [sample for _ in range(_RUNS) for sample in profile(workload, cluster)]
            print(samples.table_row(workload.about, taken), flush=True)


if __name__ == "__main__":
    main()
