"""`python -m tests.run_jobs NAME...`: run the jobs of `levels.py` with these names or levels, and time them.

Without a name, it lists the jobs. A failed job does not stop the others.
`--packages` and `--json` need no virtual environment.
"""

import argparse
import json
import os
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from pathlib import Path
from typing import IO

from tests.levels import BACKGROUND, JOBS, LEVEL_VARIABLE, LEVELS, QUICK, Job

ROOT = Path(__file__).parents[1]
#: Linux divides CPU time among sessions first, and a nice value applies only within a session.
_AT_LOWEST_PRIORITY = "echo 19 2>/dev/null >/proc/self/autogroup; exec nice -n 19 sh -c "


def command_of(job: Job) -> str:
    pytest = [str(Path(sys.executable).with_name("pytest")), f"--job={job.name}", *job.tests]
    pytest += [f"--ignore={path}" for path in job.excluded]
    if job.level != QUICK:
        pytest += ["-rfEs", "--durations=10"]
    if job.lane != BACKGROUND:
        return job.command.format(pytest=shlex.join(pytest))
    # A test may get little CPU time for many minutes, and must not count as hung.
    pytest += ["-o", "faulthandler_timeout=2700"]
    return _AT_LOWEST_PRIORITY + shlex.quote(job.command.format(pytest=shlex.join(pytest)))


class Run:
    def __init__(self, level: str) -> None:
        # The variables of `make job` are not meant for the targets that the jobs make.
        inherited = {
            name: value for name, value in os.environ.items() if name not in ("MAKEFLAGS", "MAKELEVEL", "OPTIONS")
        }
        self._environment = inherited | {LEVEL_VARIABLE: level}
        self.lines: list[str] = []
        self.failed: list[str] = []
        self._background: subprocess.Popen | None = None
        self._is_interrupted = False

    def run_lanes(self, jobs: list[Job]) -> None:
        """The first lane prints as it goes, and the others after each job."""
        lanes: dict[str, list[Job]] = {}
        for job in jobs:
            lanes.setdefault(job.lane, []).append(job)
        with ThreadPoolExecutor() as pool:
            try:
                list(pool.map(self._run_lane, lanes.values(), (name == jobs[0].lane for name in lanes)))
            except KeyboardInterrupt:
                self._is_interrupted = True
                # Ctrl-C does not reach another session.
                if self._background is not None and self._background.poll() is None:
                    os.killpg(self._background.pid, signal.SIGINT)
                raise

    def _run_lane(self, jobs: list[Job], prints_at_once: bool) -> None:
        for job in jobs:
            if self._is_interrupted:
                return
            print(f"== {job.name} ...", flush=True)
            started_s = time.monotonic()
            with tempfile.TemporaryFile("w+", errors="replace") as output:
                has_passed = self._start(job, None if prints_at_once else output).wait() == 0
                output.seek(0)
                line = f"{job.name:18} {'passed' if has_passed else 'FAILED'} {time.monotonic() - started_s:5.0f} s"
                print(f"{output.read()}== {line}", flush=True)
            self.lines.append(line)
            if not has_passed:
                self.failed.append(job.name)

    def _start(self, job: Job, output: IO[str] | None) -> subprocess.Popen:
        is_background = job.lane == BACKGROUND
        process = subprocess.Popen(
            command_of(job),
            shell=True,
            cwd=ROOT,
            env=self._environment,
            stdout=output,
            stderr=output,
            start_new_session=is_background,
        )
        if is_background:
            self._background = process
        return process


def main(arguments: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.run_jobs", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME")
    parser.add_argument("--level", choices=LEVELS, help="draw as many examples as this level does")
    parser.add_argument("--packages", action="store_true", help="only print the Debian packages that are needed")
    parser.add_argument("--json", action="store_true", help="only print the jobs")
    options = parser.parse_args(arguments)
    if unknown := set(options.names).difference(LEVELS, (job.name for job in JOBS)):
        parser.error(f"there is no job {', '.join(sorted(unknown))} -> `make job` lists the jobs")
    if not options.names:
        for level in LEVELS:
            print(f"{level:10}", *(job.name for job in JOBS if job.level == level))
        return 0
    jobs = [job for job in JOBS if job.name in options.names or job.level in options.names]
    if options.packages:
        print(*sorted({package for job in jobs for package in job.packages}))
        return 0
    if options.json:
        print(json.dumps([asdict(job) for job in jobs]))
        return 0
    level = options.level or max((job.level for job in jobs), key=LEVELS.index)
    run, started_s = Run(level), time.monotonic()
    for each in LEVELS:
        run.run_lanes([job for job in jobs if job.level == each])
    print(
        "", *run.lines, f"{'FAILED' if run.failed else 'passed'} after {time.monotonic() - started_s:.0f} s", sep="\n"
    )
    if run.failed:
        print(f"repeat the failed jobs with: make job LEVEL={level} NAME='{' '.join(run.failed)}'")
    return 1 if run.failed else 0


if __name__ == "__main__":
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) == signal.SIG_DFL:
            signal.signal(number, signal.default_int_handler)
    sys.exit(main())
