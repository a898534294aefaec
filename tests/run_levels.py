"""`python -m tests.run_levels NAME...`: run the pieces of `levels.py` with these names or levels, and time them.

A failed piece does not stop the others. `--packages` and `--json` need no virtual environment.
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

from tests.levels import BACKGROUND, LEVEL_VARIABLE, LEVELS, PIECES, QUICK, Piece

ROOT = Path(__file__).parents[1]
#: Linux divides processor time among sessions first, and a nice value applies only within a session.
_AT_LOWEST_PRIORITY = "echo 19 2>/dev/null >/proc/self/autogroup; exec nice -n 19 sh -c "


def command_of(piece: Piece) -> str:
    pytest = [str(Path(sys.executable).with_name("pytest")), f"--piece={piece.name}", *piece.tests]
    if piece.level != QUICK:
        pytest += ["-rfEs", "--durations=10"]
    if piece.lane != BACKGROUND:
        return piece.command.format(pytest=shlex.join(pytest))
    # A test may get little processor time for many minutes, and must not count as hung.
    pytest += ["-o", "faulthandler_timeout=2700"]
    return _AT_LOWEST_PRIORITY + shlex.quote(piece.command.format(pytest=shlex.join(pytest)))


class Run:
    def __init__(self, level: str) -> None:
        # PICK selects pieces, and is not meant for the targets that the pieces make.
        inherited = {
            name: value for name, value in os.environ.items() if name not in ("MAKEFLAGS", "MAKELEVEL", "PICK")
        }
        self._environment = inherited | {LEVEL_VARIABLE: level}
        self.lines: list[str] = []
        self.failed: list[str] = []
        self._background: subprocess.Popen | None = None
        self._is_interrupted = False

    def run_lanes(self, pieces: list[Piece]) -> None:
        """The first lane prints as it goes, and the others after each piece."""
        lanes: dict[str, list[Piece]] = {}
        for piece in pieces:
            lanes.setdefault(piece.lane, []).append(piece)
        with ThreadPoolExecutor() as pool:
            try:
                list(pool.map(self._run_lane, lanes.values(), (name == pieces[0].lane for name in lanes)))
            except KeyboardInterrupt:
                self._is_interrupted = True
                # Ctrl-C does not reach another session.
                if self._background is not None and self._background.poll() is None:
                    os.killpg(self._background.pid, signal.SIGINT)
                raise

    def _run_lane(self, pieces: list[Piece], prints_at_once: bool) -> None:
        for piece in pieces:
            if self._is_interrupted:
                return
            print(f"== {piece.name} ...", flush=True)
            started_s = time.monotonic()
            with tempfile.TemporaryFile("w+", errors="replace") as output:
                has_passed = self._start(piece, None if prints_at_once else output).wait() == 0
                output.seek(0)
                line = f"{piece.name:18} {'passed' if has_passed else 'FAILED'} {time.monotonic() - started_s:5.0f} s"
                print(f"{output.read()}== {line}", flush=True)
            self.lines.append(line)
            if not has_passed:
                self.failed.append(piece.name)

    def _start(self, piece: Piece, output: IO[str] | None) -> subprocess.Popen:
        is_background = piece.lane == BACKGROUND
        process = subprocess.Popen(
            command_of(piece),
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
    parser = argparse.ArgumentParser(prog="python -m tests.run_levels", description=__doc__)
    parser.add_argument("names", nargs="+", metavar="NAME", choices=[*LEVELS, *(piece.name for piece in PIECES)])
    parser.add_argument("--level", choices=LEVELS, help="draw as many examples as this level does")
    parser.add_argument("--packages", action="store_true", help="only print the Debian packages that are needed")
    parser.add_argument("--json", action="store_true", help="only print the pieces")
    options = parser.parse_args(arguments)
    pieces = [piece for piece in PIECES if piece.name in options.names or piece.level in options.names]
    if options.packages:
        print(*sorted({package for piece in pieces for package in piece.packages}))
        return 0
    if options.json:
        print(json.dumps([asdict(piece) for piece in pieces]))
        return 0
    level = options.level or max((piece.level for piece in pieces), key=LEVELS.index)
    run, started_s = Run(level), time.monotonic()
    for each in LEVELS:
        run.run_lanes([piece for piece in pieces if piece.level == each])
    print(
        "", *run.lines, f"{'FAILED' if run.failed else 'passed'} after {time.monotonic() - started_s:.0f} s", sep="\n"
    )
    if run.failed:
        print(f"repeat the failed pieces with: make test-all LEVEL={level} PICK='{' '.join(run.failed)}'")
    return 1 if run.failed else 0


if __name__ == "__main__":
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) == signal.SIG_DFL:
            signal.signal(number, signal.default_int_handler)
    sys.exit(main())
