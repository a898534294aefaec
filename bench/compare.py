"""Compares Blumfeld with Apache Kafka: the same clients on the same machine, one cluster at a time.

    make bench                                    everything, about 55 minutes
    make bench PICK=app                           the application workloads, also with TLS, about 12 minutes
    make bench PICK=share ROUNDS=1                share groups, about 7 minutes
    make bench PICK=sustained,replay,cold         a minute of each long workload; DURATION=600 for ten minutes
    make bench QUICK=1                            one short round of the application workloads
    make bench PICK=app-2,latency ROUNDS=1        the workloads with these name prefixes, one round of each
    make bench ONLY=blumfeld                      one of the two clusters
    make bench PAGE=1                             write the latest results into docs/performance.md and README.md

Each cluster has three nodes. While one is measured, the other is suspended and uses no CPU. Each figure is the median
of the rounds, followed by the minimum and the maximum. Ratios are Blumfeld / Apache Kafka.
"""

import argparse
import os
import platform
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from statistics import mean
from typing import NamedTuple

import clusters
import confluent_kafka
import pages
import plots
import results
import sustained
import tools
import usage
from clusters import OPENERS, TLS_OPENERS, Cluster, Opener
from disturbance import STOLEN, STOLEN_MAX, least_disturbed
from local import BLUMFELD
from results import Figures, Results
from run_order import turns
from workloads import COMPILING, ORDINARY, OTHERS, SHARE_GROUPS, START, WITH_TLS, Application, ShareWorkers, Workload

OURS, THEIRS = OPENERS
FOLDER = tools.ROOT / "build" / "bench"
RESULTS = FOLDER / "results.json"

#: The duration of a normal run and of a quick run.
FULL_S, QUICK_S = 2.5, 1.5
ROUNDS = 3
#: The default duration of a sustained workload, and how long at most Apache Kafka runs one first, to warm up.
SUSTAINED_S, _SUSTAINED_WARM_UP_S = 60, 45
_SUSTAINED = tuple(workload.name for workload in sustained.WORKLOADS)
_ORDINARY = tuple(workload.name for workload in (*ORDINARY, *WITH_TLS))
_SHARE_GROUPS = tuple(workload.name for workload in SHARE_GROUPS)


class WarmUp(NamedTuple):
    """Workloads that warm up the JIT compiler."""

    workloads: Sequence[Workload]
    #: The time limit, as a multiple of the run duration.
    runs_max: int


#: Small requests warm up fastest, because they make the most calls.
_WRITE_WARM_UP = WarmUp(
    (
        Application("small requests", "", ("-callers=50", f"-seconds={4 * FULL_S}")),
        Application("single requests", "", ("-callers=1", f"-seconds={2 * FULL_S}")),
        Application("batches", ""),
        Application("zstd", "", ("-codec=zstd",)),
    ),
    runs_max=72,
)
_SHARE_WARM_UP = WarmUp((ShareWorkers(10, 6),), runs_max=36)
#: A cluster is warm when JIT compilation takes less than this fraction of its CPU time.
_COMPILING_MAX = 0.1


class ClusterSet:
    """The clusters being compared. Only one runs at a time; the others are suspended."""

    def __init__(self, openers: Mapping[str, Opener], stack: ExitStack) -> None:
        self._clusters: dict[str, Cluster] = {}
        self.unpaused = ""
        for name, opener in openers.items():
            started = time.monotonic()
            self._clusters[name] = stack.enter_context(opener())
            clusters.wait_in_sync(self._clusters[name])
            progress(f"{name}: three nodes are up after {time.monotonic() - started:.1f} s")
            clusters.pause(self._clusters[name])

    def switch_to(self, name: str) -> Cluster:
        """Suspend the other clusters, resume this one, and return it once its replicas are in sync."""
        cluster = self._clusters[name]
        if self.unpaused != name:
            if self.unpaused:
                clusters.pause(self._clusters[self.unpaused])
            clusters.resume(cluster)
            self.unpaused = name
            # Resumed nodes briefly consider each other dead.
            time.sleep(1)
        clusters.wait_in_sync(cluster)
        return cluster

    def warm_up(self, warm_up: WarmUp, seconds: float) -> None:
        """Run every warm-up workload on each cluster, and repeat while JIT compilation still uses much CPU."""
        for name in self._clusters:
            cluster = self.switch_to(name)
            deadline = time.monotonic() + warm_up.runs_max * seconds
            compiling = 1.0
            while compiling > _COMPILING_MAX and time.monotonic() < deadline:
                compiling = mean(workload.run(cluster, seconds)[COMPILING] for workload in warm_up.workloads)
                progress(f"{name}: warming up, compiling took {compiling:.0%} of the nodes' processor time")


class Session:
    """One invocation of this program: its options and the results so far."""

    def __init__(self, names: Sequence[str], rounds: int, seconds: float) -> None:
        self._names = names
        self._rounds = rounds
        self._seconds = seconds
        self.found = Results((OURS, THEIRS))

    def run(self, picked: Sequence[str]) -> None:
        for openers, warm_up, workloads in (
            (TLS_OPENERS, _WRITE_WARM_UP, WITH_TLS),
            (OPENERS, _WRITE_WARM_UP, (*ORDINARY, *OTHERS)),
            (OPENERS, _SHARE_WARM_UP, SHARE_GROUPS),
        ):
            self._compare(openers, warm_up, [workload for workload in workloads if workload.name in picked])
        if START.name in picked:
            self._measure(START.name, lambda name: START.run(OPENERS[name]))

    def run_sustained(self, picked: Sequence[str], rounds: int, seconds: float) -> None:
        """Measure one cluster after the other, and repeat no run.

        Suspending a cluster would fence its brokers, and their leaders would move back during a later run.
        """
        workloads = [workload for workload in sustained.WORKLOADS if workload.name in picked]
        for name in self._names if workloads else ():
            with sustained.OPENERS[name]() as cluster:
                clusters.wait_in_sync(cluster)
                if name == THEIRS:
                    progress(f"{name}: warming up")
                    sustained.FLAT_OUT.run(cluster, min(seconds, _SUSTAINED_WARM_UP_S))
                for workload in workloads * rounds:
                    progress(f"{_title(workload.name, name)} runs for {seconds:g} s")
                    run = partial(workload.run, cluster, seconds)
                    self._record(workload.name, name, partial(_run_and_report, _title(workload.name, name), run))

    def _compare(self, openers: Mapping[str, Opener], warm_up: WarmUp, workloads: Sequence[Workload]) -> None:
        """Measure `workloads` on one pair of clusters."""
        if not workloads:
            return
        with ExitStack() as stack:
            cluster_set = ClusterSet({name: openers[name] for name in self._names}, stack)
            cluster_set.warm_up(warm_up, self._seconds)
            for workload in workloads:
                self._measure(workload.name, partial(self._run, workload, cluster_set), cluster_set.unpaused)

    def _run(self, workload: Workload, cluster_set: ClusterSet, name: str) -> Figures:
        return workload.run(cluster_set.switch_to(name), self._seconds)

    def _measure(self, workload: str, run: Callable[[str], Figures], unpaused: str = "") -> None:
        """Run all rounds on all clusters."""
        for name in turns(self._names, self._rounds, unpaused):
            attempt = partial(_run_and_report, _title(workload, name), partial(run, name))
            self._record(workload, name, partial(least_disturbed, attempt))

    def _record(self, workload: str, name: str, run: Callable[[], Figures]) -> None:
        """Keep the figures of one run. A failed run is reported, and the others continue."""
        try:
            self.found.add(workload, name, run())
        except Exception as error:
            self.found.failures.append(f"{workload}, {name}: {error}")
            progress(f"{_title(workload, name)} FAILED: {error}")


def _title(workload: str, cluster: str) -> str:
    return f"{workload:18} {cluster:14}"


def _run_and_report(title: str, run: Callable[[], Figures]) -> Figures:
    """Run a workload and print its figures, which include the CPU time stolen by the hypervisor."""
    before = usage.machine_ticks()
    figures = run()
    after = usage.machine_ticks()
    stolen = (after.stolen - before.stolen) / max(1, after.wanted - before.wanted)
    remark = f" (disturbed: the host took {stolen:.0%} of the processor time)" if stolen > STOLEN_MAX else ""
    if figures.get(COMPILING, 0) > _COMPILING_MAX:
        remark += f" (compiling took {figures[COMPILING]:.0%} of the nodes' processor time)"
    progress(f"{title} {results.glance(figures)}{remark}")
    return {**figures, STOLEN: stolen}


def progress(text: str) -> None:
    """Print a progress message."""
    print(f"{time.strftime('%H:%M:%S')}  {text}", file=sys.stderr, flush=True)


def describe_run(rounds: int, seconds: float) -> str:
    """Describe the run: its parameters, machine, versions and date."""
    how = f"{rounds} round{'s' * (rounds > 1)} of about {seconds:g} s"
    processor = re.search(r"^model name\s*: (.*)$", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    cores = f"{os.cpu_count()} cores ({processor[1].strip() if processor else platform.machine()})"
    memory_gb = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    python = f"Python {platform.python_version()} ({platform.python_compiler()})"
    clients = f"librdkafka {confluent_kafka.libversion()[0]}, Apache Kafka {tools.KAFKA_VERSION}"
    build = subprocess.check_output([*BLUMFELD, "--version"], text=True).splitlines()[-1]
    return f"{time.strftime('%Y-%m-%d')}, {how}; {cores}, {memory_gb:.0f} GB, {python}, {clients}; {build}."


def parse(workloads: Sequence[str]) -> argparse.Namespace:
    """Parse the options. `picked` holds the names of the workloads to run."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pick", default="", help="beginnings of the workloads' names, with commas")
    parser.add_argument("--rounds", type=int, help=f"how often each is measured ({ROUNDS}; a sustained one once)")
    parser.add_argument("--duration", type=int, default=SUSTAINED_S, help="seconds of a sustained run (%(default)s)")
    parser.add_argument("--quick", action="store_true", help="one short round of the ordinary ones, or of those picked")
    parser.add_argument("--only", choices=("blumfeld", "kafka"), help="one of the clusters")
    parser.add_argument("--add", action="store_true", help="keep earlier results of what is not measured now")
    parser.add_argument("--list", action="store_true", help="name the workloads and end")
    parser.add_argument("--page", action="store_true", help="write the latest results into the docs and end")
    options = parser.parse_args()
    if options.rounds is not None and not 1 <= options.rounds <= 100:
        parser.error(f"--rounds is from 1 to 100, not {options.rounds}")
    if options.duration < 1:
        parser.error(f"--duration is at least 1 second, not {options.duration}")
    beginnings = tuple(word.strip() for word in options.pick.split(",") if word.strip())
    unknown = [each for each in beginnings if not any(name.startswith(each) for name in workloads)]
    if unknown:
        parser.error(f"no workload's name begins with {' or '.join(unknown)}; there are {', '.join(workloads)}")
    beginnings = beginnings or (_ORDINARY if options.quick else ("",))
    options.picked = [name for name in workloads if name.startswith(beginnings)]
    return options


def load_earlier() -> Results:
    """Load the results of an earlier invocation. Exit if there are none."""
    try:
        return results.load(RESULTS)
    except (OSError, ValueError) as error:
        sys.exit(f"no earlier results: {error}; `make bench` makes them")


def main() -> None:
    workloads = {workload.name: workload.about for workload in (*ORDINARY, *WITH_TLS, *OTHERS, *SHARE_GROUPS, START)}
    options = parse([*workloads, *_SUSTAINED])
    workloads |= {workload.name: f"{workload.about} for {options.duration} s" for workload in sustained.WORKLOADS}
    if options.list:
        print("\n".join(f"{name:18} {about}" for name, about in workloads.items()))
        return
    if options.page:
        for page in pages.update(load_earlier(), _ORDINARY, _SHARE_GROUPS, _SUSTAINED, tools.ROOT):
            print(f"wrote {page}")
        return
    before = load_earlier() if options.add else Results((OURS, THEIRS))
    chosen = [name for name in OPENERS if options.only is None or name.lower().endswith(options.only)]
    has_short = not set(options.picked) <= set(_SUSTAINED)

    signal.signal(signal.SIGTERM, end)
    try:
        tools.provide(with_kafka=THEIRS in chosen, with_librdkafka=has_short)
    except tools.Missing as missing:
        sys.exit(f"cannot measure: {missing}")
    os.environ["RDKAFKA_PERFORMANCE"] = str(tools.PERFORMANCE)
    started = time.monotonic()
    rounds, seconds = (options.rounds or 1, QUICK_S) if options.quick else (options.rounds or ROUNDS, FULL_S)
    session = Session(chosen, rounds, seconds)
    if has_short:
        session.found.made = describe_run(rounds, seconds)
    if set(options.picked) & set(_SUSTAINED):
        session.found.made_sustained = describe_run(options.rounds or 1, options.duration)
    # Results that are kept may be of another duration.
    kept = before.rounds.keys() - set(options.picked)
    session.found.about = {name: about for name, about in workloads.items() if name not in kept}
    try:
        session.run(options.picked)
        session.run_sustained(options.picked, options.rounds or 1, options.duration)
    except (RuntimeError, subprocess.SubprocessError) as error:
        session.found.failures.append(f"the clusters, both: {error}")
    finally:
        # Report even if the run was interrupted.
        report(before.replaced_by(session.found))
        print(f"{(time.monotonic() - started) / 60:.1f} minutes")
    sys.exit(bool(session.found.failures))


def end(number: int, frame: object) -> None:
    """Exit so that the clusters are stopped too. Ignore a second signal, which make sends, during that cleanup."""
    signal.signal(number, signal.SIG_IGN)
    sys.exit(1)


def report(found: Results) -> None:
    """Print the results and save them to files."""
    results.save(found, RESULTS)
    for name, picture in (("better", plots.better(found)), ("latencies", plots.latencies(found))):
        (FOLDER / f"{name}.svg").write_text(picture)
    print(results.table(found))
    for failure in found.failures:
        print(f"FAILED: {failure}")
    print(f"results.json, better.svg and latencies.svg are in {FOLDER}")


if __name__ == "__main__":
    main()
