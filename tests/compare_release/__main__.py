"""`python -m tests.compare_release`: run the same work on two releases, and report what differs.

It compares exit codes, error codes, JSON keys, the registry's ids and logged warnings, and names each step that has
become three times slower. It only reports: a reader decides whether a difference is intended. Both releases run
without their C modules.
"""

import argparse
import multiprocessing
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from tests.chaos.machine import NotAllowed
from tests.compare_release import work
from tests.compare_release.facts import differences, row_failures
from tests.compare_release.failures import observe_row
from tests.compare_release.release import Release
from tests.guarantees import rows
from tests.releases import LAST_RELEASE, ROOT

#: A warning can depend on timing, so a row with differences runs this often, while the time allows.
RUNS_MAX, LAST_START_S = 3, 12 * 60
#: This row waits for five minutes, so it runs once, beside all others.
SLOW_ROW = rows.one_clock_is_days_ahead


def compare_work(releases):
    """Yield each step's name and differences. The releases take turns, so that both meet the same load."""

    def compare(steps):
        for step in steps:
            show_progress(step.line)
            old, new = (each.observe(step) for each in releases)
            if step is work.START and "exit code 0" not in old.facts & new.facts:
                sys.exit("a cluster did not start -> run with --keep DIRECTORY, and read commands.txt there")
            fails = isinstance(step, work.Command) and "exit code 0" not in old.facts | new.facts
            is_broken = fails and not step.line.startswith(work.FAILS)
            yield step.line, differences([old], [new]) + ["fails on both releases, and so compares little"] * is_broken

    yield from compare(work.ORDINARY)
    yield "the nodes' logs after the ordinary work", differences(*([each.warnings()] for each in releases))
    yield from compare(work.LAST)


def compare_failures(releases, last_start_s):
    def pool():
        return ProcessPoolExecutor(2, multiprocessing.get_context("spawn"), max_tasks_per_child=1)

    def start(executor, row):
        return [executor.submit(observe_row, row, each.sources) for each in releases]

    def finish(row, futures):
        show_progress(row.__name__)
        for observations, future in zip(runs[row], futures, strict=True):
            observations.append(future.result())

    runs = {row: ([], []) for row in rows.ROWS}
    with pool() as slow, pool() as quick:
        slow_futures = start(slow, SLOW_ROW)
        for run in range(RUNS_MAX):
            for row in rows.ROWS:
                if row is not SLOW_ROW and (run == 0 or (differences(*runs[row]) and time.monotonic() < last_start_s)):
                    finish(row, start(quick, row))
        finish(SLOW_ROW, slow_futures)
    for row, (old, new) in runs.items():
        yield f"{row.__name__} ({len(old)} of {RUNS_MAX} runs)", differences(old, new) + row_failures(new)


def show_progress(text):
    print(f"... {text[:100]}", file=sys.stderr, flush=True)


def commit_of_this_checkout():
    """Return a commit with the uncommitted changes of the tracked files. It is on no branch."""
    created = subprocess.run(["git", "stash", "create"], cwd=ROOT, capture_output=True, text=True, check=True)
    return created.stdout.strip() or "HEAD"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--old", default=LAST_RELEASE, help="a commit; default: the last release")
    parser.add_argument("--new", help="a commit; default: the tracked files of this checkout")
    parser.add_argument("--pick", choices=("work", "failures"), help="only the ordinary work, or only the failures")
    parser.add_argument("--keep", type=Path, help="a new directory in which to keep the logs and the output")
    options, started_s, results = parser.parse_args(), time.monotonic(), []
    commits = {"old": options.old, "new": options.new or commit_of_this_checkout()}
    for commit in commits.values():
        if subprocess.run(["git", "cat-file", "-e", f"{commit}^{{commit}}"], cwd=ROOT, capture_output=True).returncode:
            parser.error(f"this checkout does not have the commit {commit}")
    # The clusters of the ordinary work are detached, so only the exit of `with` stops them.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory() as temporary:
        directory = (options.keep or Path(temporary)).resolve()
        releases = old, new = [Release(commit, directory / name) for name, commit in commits.items()]
        if options.pick != "failures":
            with old, new:
                results += compare_work(releases)
        if options.pick != "work":
            try:
                results += compare_failures(releases, started_s + LAST_START_S)
            except NotAllowed as reason:
                results.append(("the node failures", [f"not compared: {reason}"]))
    different = [(name, lines) for name, lines in results if lines]
    print(f"\nFrom {options.old} to {options.new or 'this checkout'}, in {time.monotonic() - started_s:.0f} s:")
    for name, lines in different:
        print(f"\n{name}", *(f"    {line}" for line in lines), sep="\n")
    print(f"\n{len(different)} of {len(results)} steps differ. Fix each difference, or describe it in CHANGELOG.md.")


if __name__ == "__main__":
    main()
