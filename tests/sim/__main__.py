"""`python -m tests.sim`: run one seed or many, until enough hours are simulated or an invariant is violated.

A failing schedule is shrunk to the faults that cause the violation, and printed with the command that replays it.
"""

import argparse
import asyncio
import gc
import logging
import multiprocessing
import sys
import time
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import count, islice
from multiprocessing.pool import AsyncResult
from pathlib import Path
from typing import Final

from tests.sim.checks import coverage
from tests.sim.injection.schedule import format_schedule, parse_schedule
from tests.sim.injection.shrink import shrink
from tests.sim.lasting.scenario import draw_lasting
from tests.sim.run import Result, run
from tests.sim.scenario import (
    Scenario,
    draw,
    draw_with_access_changes,
    draw_with_file_faults,
    draw_with_late_news,
    draw_with_mirror,
    draw_with_streams_group,
    with_differing_nodes,
)
from tests.sim.seeds import long_runs
from tests.sim.simulator.loop import PROCESS

#: Every n-th seed runs twice, and both runs must have the same trace. A prime reaches every kind of seed.
REPEAT_EVERY: Final = 23
#: The workloads that run in seeds of their own, beside little other load.
WORKLOADS: Final = {
    "streams": draw_with_streams_group,
    "access": draw_with_access_changes,
    "mirror": draw_with_mirror,
    "late": draw_with_late_news,
}
_TWO_TRACES: Final = "determinism"
#: The number of seeds by which each job may run ahead of a slow seed.
_AHEAD: Final = 8
#: The interval between progress messages.
_PROGRESS_S: Final = 60.0


class _LogContext(logging.Filter):
    """Adds the virtual time and the simulated process to each log line."""

    def filter(self, record: logging.LogRecord) -> bool:
        process = PROCESS.get()
        record.process_name = "world" if process is None else process.name
        try:
            record.at_s = asyncio.get_running_loop().time()
        except RuntimeError:
            record.at_s = 0.0
        return True


def _show_log() -> None:
    handler = logging.StreamHandler(sys.stdout)
    handler.setFormatter(logging.Formatter("%(at_s)10.4f %(process_name)-13s %(message)s"))
    handler.addFilter(_LogContext())
    logging.getLogger().addHandler(handler)
    logging.getLogger().setLevel(logging.INFO)


def _run_checked(options: argparse.Namespace, seed: int) -> Result:
    """Run a seed. Run some seeds twice to check that they are deterministic."""
    scenario = _scenario(options, seed)
    result = run(scenario)
    if result.violation is None and seed % REPEAT_EVERY == 0:
        again = run(scenario)
        if (again.trace, again.steps) != (result.trace, result.steps):
            result.violation = f"{_TWO_TRACES}: {result.trace:08x}, then {again.trace:08x}"
    return result


def _run_many(options: argparse.Namespace, seeds: Iterator[int]) -> Iterator[Result]:
    """Run the seeds and yield their results in order."""
    # With several jobs, only the first seed runs in this process, so that the workers inherit its generated codecs.
    for seed in islice(seeds, None if options.jobs == 1 else 1):
        yield _run_checked(options, seed)
    # Use one process per seed, because exiting is faster than garbage collection.
    with multiprocessing.get_context("fork").Pool(options.jobs, gc.disable, maxtasksperchild=1) as pool:
        under_way: deque[AsyncResult[Result]] = deque()
        for seed in seeds:
            under_way.append(pool.apply_async(_run_checked, (options, seed)))
            if len(under_way) == _AHEAD * options.jobs:
                yield under_way.popleft().get()
        while under_way:
            yield under_way.popleft().get()


def _soak(options: argparse.Namespace) -> list[Result]:
    """Run seeds until the table of long runs has the requested hours for this code, or a violation is found."""
    line = long_runs.resume(variant=_variant(options))
    results: list[Result] = []
    told_s = time.monotonic()
    coming = _run_many(options, count(line.next_seed))
    while line.simulated_h < options.hours and not line.violations:
        results.append(next(coming))
        line.add(results[-1])
        if time.monotonic() - told_s >= _PROGRESS_S:
            told_s = time.monotonic()
            long_runs.write(line)
            print(line, flush=True)
    long_runs.write(line)
    print(line)
    return results


def _seeds(options: argparse.Namespace) -> list[Result]:
    results = []
    for result in _run_many(options, islice(count(options.seed), options.count)):
        if options.verbose:
            print(_scenario(options, result.seed).describe())
        print(result, flush=True)
        if options.verbose:
            print("  ", ", ".join(f"{what}: {number}" for what, number in result.coverage.items()))
        results.append(result)
    return results


def _scenario(options: argparse.Namespace, seed: int) -> Scenario:
    drawing = draw_lasting if options.lasting else draw_with_file_faults if options.storage else draw
    scenario = WORKLOADS.get(options.workload, drawing)(seed, options.duration)
    if options.differing:
        scenario = with_differing_nodes(scenario)
    if options.schedule is None:
        return scenario
    return replace(scenario, faults=parse_schedule(options.schedule.read_text()))


def _variant(options: argparse.Namespace) -> str:
    """Return the arguments of `make sim` that change every seed."""
    flags = [f"{name.upper()}=1" for name in ("storage", "differing", "lasting") if getattr(options, name)]
    return f"WORKLOAD={options.workload}" if options.workload else " ".join(flags)


def _explain(options: argparse.Namespace, result: Result) -> None:
    assert result.violation is not None
    print(f"\nseed {result.seed}: {result.violation}")
    if options.shrink and not result.violation.startswith(_TWO_TRACES):
        faults = shrink(_scenario(options, result.seed), result.violation)
        print(f"# needs, with DURATION={options.duration:g}:\n{format_schedule(faults)}", end="")
    settings = f"SEED={result.seed} DURATION={options.duration:g} {_variant(options)}".strip()
    print(f"replay it with: make sim {settings}, and SCHEDULE=file for other faults")


def _options(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.sim", description="Simulate clusters under faults.")
    parser.add_argument("--seed", type=int, help="the first seed")
    parser.add_argument("--count", type=int, default=1, help="how many seeds from there on")
    # The table of long runs counts only seeds that run with their generated faults.
    either = parser.add_mutually_exclusive_group()
    either.add_argument("--hours", type=float, help="simulate until the table of long runs has so many of this code")
    parser.add_argument("--duration", type=float, default=40.0, help="simulated seconds with faults, a seed")
    parser.add_argument("--jobs", type=int, default=1, help="processes")
    either.add_argument("--schedule", type=Path, help="a file with faults, in place of those of the seed")
    parser.add_argument("--storage", action="store_true", help="harm files in every seed, under little other load")
    parser.add_argument("--differing", action="store_true", help="nodes with wrong clocks and settings in every seed")
    parser.add_argument("--lasting", action="store_true", help="one node keeps its faults, and the others must go on")
    parser.add_argument("--workload", choices=WORKLOADS, help="run this workload in every seed")
    parser.add_argument("--log", action="store_true", help="what the servers log, in virtual time")
    parser.add_argument("--verbose", action="store_true", help="the scenarios, and what the runs came by")
    parser.add_argument("--no-shrink", dest="shrink", action="store_false", help="leave a failing schedule as it is")
    options = parser.parse_args(arguments)
    if options.storage and options.hours is not None:
        parser.error("the table of long runs counts only the standard seeds: use --storage with --count")
    if options.lasting and (options.storage or options.differing):
        parser.error("--lasting has seeds of its own: use it without --storage and --differing")
    if options.workload and (options.storage or options.differing or options.lasting):
        parser.error("--workload has seeds of its own: use it without --storage, --differing and --lasting")
    return options


def main(arguments: Sequence[str] | None = None) -> int:
    options = _options(arguments)
    if options.log:
        _show_log()
    else:
        logging.disable(logging.CRITICAL)
    # Imported objects never become garbage, so exclude them from the collection after each run.
    gc.freeze()
    if options.hours is None:
        options.seed = options.seed or 1
        results = _seeds(options)
    else:
        results = _soak(options)
    simulated_s, cpu_s = sum(result.simulated_s for result in results), sum(result.cpu_s for result in results)
    if len(results) > 1:
        acknowledged = sum(result.acknowledged for result in results)
        print(
            f"{len(results)} seeds, {simulated_s / 3600:.2f} simulated hours, {simulated_s / cpu_s:.0f} times as fast "
            f"as a clock, {sum(result.faults for result in results)} faults, {acknowledged} writes acknowledged"
        )
    unseen = []
    is_standard = options.schedule is None and not _variant(options)
    if len(results) >= coverage.SEEDS_MIN and is_standard:
        unseen = coverage.missing(results)
        for first, second in coverage.unmet_pairs(results):
            print(f"never met: {first} and {second}")
    for what in unseen:
        print(f"never happened: {what}")
    failed = [result for result in results if result.violation is not None]
    for result in failed[:3]:
        _explain(options, result)
    if failed:
        print(f"failed: {[result.seed for result in failed]}")
    return 1 if failed or unseen else 0


if __name__ == "__main__":
    sys.exit(main())
