"""`make kafka-tests`: runs Apache Kafka's integration tests on Blumfeld, and fails on an unexpected result."""

import argparse
import fcntl
import os
import re
import signal
import sys
from collections import Counter
from collections.abc import Sequence
from itertools import count
from pathlib import Path

from client import VERSION
from tests.kafka_suite import build, page
from tests.kafka_suite.build import Adapter, SetupError
from tests.kafka_suite.expectations import EXPECTATIONS_FILE, Expectation, Kind, assign, mismatch, parse_expectations
from tests.kafka_suite.results import Result, Status, read_results
from tests.kafka_suite.workers import run_tests

PAGE = build.ROOT / "docs" / "protocol.md"
#: How often a failed test that depends on timing is repeated.
TIMING_RETRIES = 2


class Suite:
    """All tests with their expectations, and their results for the present code."""

    def __init__(self, adapter: Adapter) -> None:
        self.adapter = adapter
        self.tests = adapter.tests()
        self.directory = build.run_directory(adapter)
        try:
            self.expectations = parse_expectations(EXPECTATIONS_FILE.read_text())
            self.expected = assign(self.expectations, self.tests)
        except (KeyError, TypeError, ValueError) as error:
            raise SetupError(f"{os.path.relpath(EXPECTATIONS_FILE)}: {error!r}") from error

    def results(self) -> dict[str, Result]:
        return read_results(self.directory / "results.tsv")

    def unexpected(self, tests: Sequence[str]) -> dict[str, str]:
        results = self.results()
        return {test: problem for test in tests if (problem := mismatch(self.expected.get(test), results.get(test)))}

    def run(self, tests: Sequence[str], jobs: int) -> None:
        self._run_once(tests, jobs)
        timed = [test for test in tests if test in self.expected and self.expected[test].kind is Kind.TIMING]
        for _ in range(TIMING_RETRIES):
            results = self.results()
            # A repetition must not replace a failure that the list does not describe.
            as_listed = [test for test in timed if not mismatch(self.expected[test], results.get(test))]
            if failed := [test for test in as_listed if results[test].status is Status.FAILED]:
                print("repeating the failed tests that depend on timing", flush=True)
                self._run_once(failed, jobs)

    def _run_once(self, tests: Sequence[str], jobs: int) -> None:
        numbers = count(1)

        def print_progress(test: str, result: Result) -> None:
            verdict = "UNEXPECTED" if mismatch(self.expected.get(test), result) else "ok"
            outcome = f"{result.status}, {result.seconds:.0f} s"
            print(f"[{next(numbers)}/{len(tests)}] {verdict} {test} ({outcome})", flush=True)

        run_tests(self.adapter, self.directory, tests, jobs, print_progress)

    def tally(self, tests: Sequence[str]) -> tuple[int, Counter[Expectation]]:
        """Return how many of these tests passed, and the others by their reason. All results must be as expected."""
        results = self.results()
        passed = {test for test in tests if self.is_started(test) and results[test].status is Status.PASSED}
        return len(passed), Counter(self.expected[test] for test in tests if test not in passed)

    def is_started(self, test: str) -> bool:
        return test not in self.expected or self.expected[test].run

    def log_of(self, test: str) -> str:
        own = self.directory / "logs" / test
        return os.path.relpath(own if own.exists() else self.directory / "worker-*.log")


def run_suite(pick: re.Pattern[str], jobs: int, again: str | None) -> int:
    suite = Suite(build.build_adapter())
    selected = [test for test in suite.tests if pick.search(test)]
    if not selected:
        names = os.path.relpath(suite.adapter.directory / "tests.txt")
        raise SetupError(f"no test matches {pick.pattern!r}; the names are in {names}")

    started = [test for test in selected if suite.is_started(test)]
    kept = set() if again == "all" else suite.results().keys() & started
    if again == "unexpected":
        kept -= suite.unexpected(started).keys()
    pending = [test for test in started if test not in kept]
    print(f"{len(selected)} tests: {len(pending)} to run, {len(selected) - len(started)} listed as not to be started")
    if kept:
        print(f"{len(kept)} have a result for this code already; --again all or --again unexpected repeats them")
    print(f"results and logs are in {os.path.relpath(suite.directory)}", flush=True)
    suite.run(pending, jobs)

    unexpected = suite.unexpected(selected)
    for test, problem in unexpected.items():
        print(f"\nUNEXPECTED {test}\n  {problem}\n  log: {suite.log_of(test)}")
    passed, others = suite.tally([test for test in selected if test not in unexpected])
    print(f"\n{passed} passed, {others.total()} did not pass as expected, {len(unexpected)} unexpected")
    if unexpected:
        return 1
    if selected == suite.tests:
        title = f"Results of Blumfeld {VERSION} with the tests of Apache Kafka {build.KAFKA_VERSION}:"
        PAGE.write_text(page.with_tables(PAGE.read_text(), page.render(title, suite.expectations, passed, others)))
        print(f"wrote the tables in {os.path.relpath(PAGE)}")
    return 0


def lock(directory: Path) -> None:
    """Keep other runs out of the directory until this process exits."""
    directory.mkdir(parents=True, exist_ok=True)
    try:
        fcntl.flock(os.open(directory, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        raise SetupError(f"another run is using {os.path.relpath(directory)}") from None


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.kafka_suite", description=__doc__)
    parser.add_argument("--pick", default="", help="a regular expression that the names of the tests contain")
    parser.add_argument("--jobs", type=int, default=2, help="the number of tests that run at the same time")
    parser.add_argument("--again", choices=("all", "unexpected"), help="repeat tests that have a result for this code")
    options = parser.parse_args()
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    try:
        pick = re.compile(options.pick)
    except re.error as error:
        parser.error(f"--pick is not a regular expression: {error}")
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is not signal.SIG_IGN:  # as under nohup
            signal.signal(number, signal.default_int_handler)
    try:
        build.check_machine()
        lock(build.BUILD)
        return run_suite(pick, options.jobs, options.again)
    except SetupError as error:
        print(f"kafka-tests: {error}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        print("\ninterrupted; run it again, without AGAIN, to continue", file=sys.stderr)
        return 130


if __name__ == "__main__":
    sys.exit(main())
