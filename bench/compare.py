"""Compares Blumfeld with Apache Kafka: the same clients on the same machine, on each cluster in turn.

    make -C bench                                 everything, the published workloads first
    make -C bench PICK=main,whole                 only those
    make -C bench PICK=app-2,latency ROUNDS=1     the workloads with these name prefixes, one round of each
    make -C bench OLD=a23feafb                    also that commit, to find regressions
    make -C bench ADD=1                           go on after an interrupted run
    make -C bench PAGE=1                          write the latest results into docs/performance.md

Results are saved after each workload. Each figure is the median of the rounds, followed by the minimum and the maximum.
Ratios are Blumfeld / Apache Kafka. README.md in this directory has the method and the other options.
"""

import argparse
import os
import platform
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, nullcontext
from functools import partial
from pathlib import Path
from zlib import crc32

import clusters
import confluent_kafka
import months
import pages
import plan
import plots
import results
import sustained
import toolchain
import usage
import warm_up
from clusters import OPENERS, BlumfeldServers, Kafka, Opener
from disturbance import STOLEN, STOLEN_MAX, least_disturbed
from local import BLUMFELD
from results import COMPILING, EARLIER, IN_MEMORY, Figures, Results
from turns import in_turn
from workloads import ORDINARY, START, WITH_TLS, Application, Workload

OURS, THEIRS = OPENERS
FOLDER = toolchain.ROOT / "build" / "bench"
RESULTS = FOLDER / "results.json"

#: The duration of a normal run and of a quick run.
FULL_S, QUICK_S = 2.5, 1.5
#: A multiple of two and of three clusters, so that each has each place in the order equally often.
ROUNDS = 6
#: The default duration of a sustained workload.
SUSTAINED_S = 60
#: The duration of a run that warms up Apache Kafka. It is longer than a normal one, to spend less time between runs.
_WARM_UP_RUN_S = 10
_ATTEMPTS = 2
_SUSTAINED = tuple(workload.name for workload in sustained.WORKLOADS)
#: With the defaults, retention would not run once in a minute, and each run would wait a minute for removals.
_SERVER_SETTINGS = {
    "log.retention.check.interval.ms": "5000",
    "log.cleaner.backoff.ms": "2000",
    "log.segment.delete.delay.ms": "1000",
    # Apache Kafka's default. flushing.py compares the two products with and without flushing.
    "log.flush.interval.messages": clusters.NEVER_FLUSH,
}
#: What a build is made of.
_PACKAGES = ("blumfeld", "broker", "cli", "client", "cluster", "controller", "node", "testkit", "tools")
_PRODUCT = (*_PACKAGES, "pyproject.toml", "setup.py")


class Session:
    """One invocation of this program. It adds to `found`."""

    def __init__(self, options: argparse.Namespace, found: Results) -> None:
        self._options = options
        self._found = found

    def run(self) -> None:
        picked, rounds = self._options.picked, self._options.rounds or 1
        if START.name in picked:
            count = rounds if self._options.quick else max(rounds, plan.START_ROUNDS)
            self._record(START.name, partial(self._new_cluster_rounds, START.name, START.run, count))
        for tls, workloads in ((False, plan.PLAINTEXT), (True, WITH_TLS)):
            if due := [workload for workload in workloads if workload.name in picked]:
                self._compare(due, tls=tls)
        for each in months.WORKLOADS:
            if each.name in picked:
                run = partial(each.run, quick=self._options.quick)
                self._record(each.name, partial(self._new_cluster_rounds, each.name, run, rounds))

    def _compare(self, workloads: Sequence[Workload], *, tls: bool) -> None:
        """One Apache Kafka runs all workloads. Blumfeld is started for each, and so is the in-memory broker."""
        servers = partial(clusters.servers, tls=tls, settings=_SERVER_SETTINGS)
        openers: dict[str, Opener] = {}
        with ExitStack() as stack:
            if THEIRS in self._options.clusters:
                openers[THEIRS] = partial(nullcontext, stack.enter_context(servers(Kafka)))
            if OURS in self._options.clusters:
                openers[OURS] = partial(servers, BlumfeldServers)
            if EARLIER in self._options.clusters:
                openers[EARLIER] = partial(servers, clusters.servers_of([self._options.beside]))
            for workload in workloads:
                limit_s = self._options.warm_up * (warm_up.FIRST_FACTOR if workload is workloads[0] else 1)
                has_third = isinstance(workload, Application) and not (tls or self._options.only)
                third = {IN_MEMORY: clusters.in_memory} if has_third else {}
                self._record(workload.name, partial(self._rounds, workload, openers | third, limit_s))

    def _new_cluster_rounds(
        self, workload: str, run: Callable[[Opener], Figures], rounds: int
    ) -> dict[str, list[Figures]]:
        runs: dict[str, list[Figures]] = {name: [] for name in self._options.clusters}
        openers = {**OPENERS, EARLIER: partial(clusters.blumfeld, [self._options.beside])}
        for number in range(rounds):
            for name in in_turn(self._options.clusters, number):
                runs[name].append(_run_and_report(_title(workload, name), partial(run, openers[name])))
        return runs

    def _rounds(self, workload: Workload, openers: dict[str, Opener], limit_s: int) -> dict[str, list[Figures]]:
        options, is_sustained = self._options, workload.name in _SUSTAINED
        short_s = QUICK_S if options.quick else FULL_S
        with ExitStack() as stack:
            running = {name: stack.enter_context(opener()) for name, opener in openers.items()}
            for cluster in running.values():
                clusters.wait_in_sync(cluster)

            def run(name: str, seconds: float, remark: str = "") -> Figures:
                for each in running.values():
                    clusters.wait_for_removals(each)
                title = _title(workload.name, name) + remark
                return _run_and_report(title, partial(workload.run, running[name], seconds))

            def warm(name: str) -> Figures:
                return run(name, _WARM_UP_RUN_S if name == THEIRS and options.warm_up else short_s, " warming up:")

            def measure(name: str) -> Figures:
                return run(name, options.duration) if is_sustained else least_disturbed(partial(run, name, short_s))

            rounds = options.rounds or (1 if is_sustained else ROUNDS)
            return warm_up.warm_rounds(list(running), warm, measure, rounds, limit_s)

    def _record(self, workload: str, measure: Callable[[], dict[str, list[Figures]]]) -> None:
        """Measure a workload on all clusters, and save the results. A failure is reported, and ends nothing."""
        rounds, failures = {}, []
        for attempt in range(1, _ATTEMPTS + 1):
            try:
                rounds = measure()
                break
            except Exception as error:
                failures.append(f"attempt {attempt}: {error}")
                progress(f"FAILED: {workload}, {failures[-1]}")
        self._found.put(workload, descriptions(self._options.duration)[workload], rounds, failures)
        results.save(self._found, RESULTS)


def _title(workload: str, cluster: str) -> str:
    return f"{workload:18} {cluster:16}"


def _run_and_report(title: str, run: Callable[[], Figures]) -> Figures:
    """Run a workload and print its figures, which include the CPU time stolen by the hypervisor."""
    before = usage.machine_ticks()
    try:
        figures = run()
    except Exception as error:
        raise RuntimeError(f"{' '.join(title.split())} failed: {error}") from error
    after = usage.machine_ticks()
    stolen = (after.stolen - before.stolen) / max(1, after.wanted - before.wanted)
    remark = f" (disturbed: the host took {stolen:.0%} of the processor time)" if stolen > STOLEN_MAX else ""
    if figures.get(COMPILING):
        remark += f" (compiler {figures[COMPILING]:.1%})"
    progress(f"{title} {results.glance(figures)}{remark}")
    return {**figures, STOLEN: stolen}


def progress(text: str) -> None:
    """Print a progress message."""
    print(f"{time.strftime('%H:%M:%S')}  {text}", file=sys.stderr, flush=True)


def descriptions(duration_s: int) -> dict[str, str]:
    """Return the description of each workload, in table order."""
    return {each.name: each.about + f", for {duration_s} s" * (each.name in _SUSTAINED) for each in plan.ALL}


def describe_run() -> tuple[str, str]:
    """Return the releases, and the rest of the setup."""
    processor = re.search(r"^model name\s*: (.*)$", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    cores = f"{os.cpu_count()} cores ({processor[1].strip() if processor else platform.machine()})"
    memory_gb = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    software = f"Python {platform.python_version()}, librdkafka {confluent_kafka.libversion()[0]}"
    release, build = _release_and_build(BLUMFELD)
    return (
        f"{release} and {THEIRS} {toolchain.KAFKA_VERSION}",
        f"{time.strftime('%Y-%m-%d')}, {cores}, {memory_gb:.0f} GB, {software}, {build}{_commit()}",
    )


def _release_and_build(command: Sequence[str]) -> tuple[str, str]:
    version, *_, build = subprocess.check_output([*command, "--version"], text=True).splitlines()
    return f"{OURS} {version.split()[-1]}", build.partition(":")[0]


def _commit() -> str:
    """Name the last commit that changed the product, if this is a checkout."""

    def git(*arguments: str) -> str:
        return subprocess.check_output(["git", *arguments, "--", *_PRODUCT], cwd=toolchain.ROOT, text=True).strip()

    if not (toolchain.ROOT / ".git").exists():
        return ""
    changes = git("diff", "HEAD").encode()
    return f" of {git('log', '-1', '--format=%h')}" + (f" with changes ({crc32(changes):08x})" if changes else "")


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    """Parse the options. `picked` holds the names of the workloads to run."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pick", default="", help="beginnings of the workloads' names, with commas; or main")
    parser.add_argument(
        "--rounds", type=int, help=f"how many count ({ROUNDS}; start at least {plan.START_ROUNDS}; long ones 1)"
    )
    parser.add_argument("--duration", type=int, default=SUSTAINED_S, help="seconds of a sustained run (%(default)s)")
    parser.add_argument("--warm-up", type=int, help=f"seconds for each warm-up after the first ({warm_up.LIMIT_S})")
    parser.add_argument("--quick", action="store_true", help="one short round, by default of the ordinary ones")
    parser.add_argument("--only", choices=("blumfeld", "kafka"), help="one of the clusters")
    parser.add_argument("--beside", metavar="COMMAND", help="the blumfeld command of an earlier release")
    parser.add_argument("--add", action="store_true", help="keep the last results; by default, measure the rest")
    parser.add_argument("--list", action="store_true", help="name the workloads and end")
    parser.add_argument("--page", action="store_true", help="write the latest results into the docs and end")
    options = parser.parse_args(arguments)
    if options.rounds is not None and not 1 <= options.rounds <= 100:
        parser.error(f"--rounds is from 1 to 100, not {options.rounds}")
    if options.duration < 1:
        parser.error(f"--duration is at least 1 second, not {options.duration}")
    if options.warm_up is None:
        options.warm_up = 0 if options.quick else warm_up.LIMIT_S
    if options.warm_up < 0:
        parser.error(f"--warm-up is at least 0 seconds, not {options.warm_up}")
    words = [word.strip() for word in options.pick.split(",") if word.strip()]
    beginnings = tuple(word for word in words if word != "main")
    names = plan.MAIN if "main" in words else () if words else plan.ORDER
    unknown = [each for each in beginnings if not any(name.startswith(each) for name in plan.ORDER)]
    if unknown:
        parser.error(f"no workload's name begins with {' or '.join(unknown)}; there are {', '.join(plan.ORDER)}")
    if options.quick:
        options.rounds = options.rounds or 1
        names = names if words else [workload.name for workload in ORDINARY]
    options.picked = [name for name in plan.ORDER if name in names or name.startswith(beginnings)]
    options.clusters = [name for name in (THEIRS, OURS) if name.lower().endswith(options.only or "")]
    options.clusters += [EARLIER] * bool(options.beside)
    return options


def load_saved() -> Results:
    """Load the results of the last invocation. Exit if there are none."""
    try:
        return results.load(RESULTS)
    except (OSError, ValueError) as error:
        sys.exit(f"no earlier results: {error}; `make -C bench` makes them")


def first_results(options: argparse.Namespace) -> Results:
    """Return the results to add to. Exit if they are of other code, another machine or another day."""
    releases, setup = describe_run()
    setup += ", a quick run" * options.quick
    earlier, build = _release_and_build([options.beside]) if options.beside else ("", "")
    if build not in setup:
        sys.exit(f"cannot compare: {earlier} is installed as the {build}, but this run has {setup}")
    if not options.add:
        about = descriptions(options.duration)
        return Results((OURS, THEIRS), about=about, releases=releases, setup=setup, earlier_release=earlier)
    found = load_saved()
    if (found.releases, found.setup) != (releases, setup):
        sys.exit(f"cannot add to the results of {found.releases}, {found.setup}: this is {releases}, {setup}")
    if found.earlier_release != earlier:
        sys.exit(f"cannot add to results beside {found.earlier_release or 'no earlier release'}: pass the same OLD")
    return found


def main() -> None:
    options = parse(sys.argv[1:])
    if options.list:
        print("\n".join(f"{name:18} {descriptions(options.duration)[name]}" for name in plan.ORDER))
        return
    if options.page:
        tables = [table for table in plan.TABLES if set(table.workloads) <= set(options.picked)]
        if not tables:
            sys.exit(f"cannot write the pages: pick one of {', '.join(table.name for table in plan.TABLES)}")
        try:
            for table in tables:
                print("wrote", *pages.update(load_saved(), table, toolchain.ROOT))
        except ValueError as error:
            sys.exit(f"cannot write the pages: {error}")
        return
    found = first_results(options)
    if options.add and not options.pick:
        options.picked = [name for name in options.picked if set(options.clusters) - set(found.rounds.get(name, ()))]

    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, end)
    try:
        has_short = not set(options.picked) <= set(_SUSTAINED)
        toolchain.provide(
            with_kafka=THEIRS in options.clusters, with_librdkafka=has_short, with_in_memory=not options.only
        )
    except toolchain.Missing as missing:
        sys.exit(f"cannot measure: {missing}")
    os.environ["RDKAFKA_PERFORMANCE"] = str(toolchain.PERFORMANCE)
    started = time.monotonic()
    try:
        Session(options, found).run()
    except (RuntimeError, subprocess.SubprocessError) as error:
        sys.exit(f"{THEIRS} did not start: {error}")
    finally:
        # Report even if the run was interrupted.
        report(found)
        print(f"{(time.monotonic() - started) / 60:.1f} minutes")
    sys.exit(bool(found.failures))


def end(number: int, frame: object) -> None:
    """Exit so that the clusters are stopped too. Ignore a second signal, which make sends, during that cleanup."""
    signal.signal(number, signal.SIG_IGN)
    sys.exit(1)


def report(found: Results) -> None:
    """Print the results and draw them."""
    FOLDER.mkdir(parents=True, exist_ok=True)
    for name, picture in (("better", plots.better(found)), ("latencies", plots.latencies(found))):
        (FOLDER / f"{name}.svg").write_text(picture)
    print(results.table(found))
    for failure in found.failures:
        print(f"FAILED: {failure}")
    print(f"results.json, better.svg and latencies.svg are in {FOLDER}")


if __name__ == "__main__":
    main()
