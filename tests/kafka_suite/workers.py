"""Runs tests in JVMs of TestWorker.java, and reports each result when it arrives."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path

from tests.kafka_suite.build import Adapter
from tests.kafka_suite.results import Result, discard_results, read_results

POLL_INTERVAL_S = 0.5
#: A worker ends a test after 180 s. This limit is for a JVM that hangs outside a test.
SILENCE_LIMIT_S = 900
#: How long to wait for killed nodes before their directories are removed.
EXIT_LIMIT_S = 10


def run_tests(
    adapter: Adapter, directory: Path, tests: Sequence[str], jobs: int, on_result: Callable[[str, Result], None]
) -> None:
    """Run the tests, in place of their earlier results. A test has no result afterwards if its JVM died."""
    results_file, claims = directory / "results.tsv", directory / "claims"
    unreported = set(tests)
    discard_results(results_file, unreported)
    for stale in (claims, *(directory / "logs" / test for test in tests)):
        shutil.rmtree(stale, ignore_errors=True)
    claims.mkdir()
    (directory / "pending.txt").write_text("".join(f"{test}\n" for test in tests))

    with ExitStack() as cleanup:
        workers = [Worker(adapter, directory, number) for number in range(min(jobs, len(tests)))]
        for worker in workers:
            cleanup.callback(worker.stop)
        deadline_s = time.monotonic() + SILENCE_LIMIT_S
        while workers and time.monotonic() < deadline_s:
            claimed = len(os.listdir(claims))
            workers = [worker for worker in workers if worker.keep_running(claimed, len(tests))]
            time.sleep(POLL_INTERVAL_S)
            for test, result in read_results(results_file).items():
                if test in unreported:
                    unreported.remove(test)
                    on_result(test, result)
                    deadline_s = time.monotonic() + SILENCE_LIMIT_S


def has_processes(group: int) -> bool:
    """Return whether a process of the group has not exited. Zombies do not count: a container may never reap them."""
    for file in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            state, _parent, its_group, *_ = (file / "stat").read_bytes().rpartition(b")")[2].split()
            if int(its_group) == group and state != b"Z":
                return True
    return False


class Worker:
    """One JVM after another, each with its own network namespace, process group and temporary directory."""

    def __init__(self, adapter: Adapter, directory: Path, number: int) -> None:
        self._adapter = adapter
        self._directory = directory
        self._log = directory / f"worker-{number}.log"
        self._jvm: subprocess.Popen[bytes] | None = None
        self._temporary = ""
        self._claimed_at_start = -1

    def keep_running(self, claimed: int, total: int) -> bool:
        """Start a JVM if none runs, tests are left, and the last JVM made progress. Return whether one runs."""
        if self._jvm and self._jvm.poll() is None:
            return True
        self.stop()
        if claimed in (total, self._claimed_at_start):
            return False
        self._claimed_at_start = claimed
        self._start()
        return True

    def stop(self) -> None:
        if self._jvm is None:
            return
        with suppress(ProcessLookupError):
            os.killpg(self._jvm.pid, signal.SIGKILL)
        self._jvm.wait()
        deadline_s = time.monotonic() + EXIT_LIMIT_S
        while has_processes(self._jvm.pid) and time.monotonic() < deadline_s:  # A node may still be inside a write.
            time.sleep(0.01)
        self._jvm = None
        shutil.rmtree(self._temporary, ignore_errors=True)

    def _start(self) -> None:
        self._temporary = tempfile.mkdtemp(prefix="blumfeld-kafka-tests-")
        source = self._directory / "source"
        launcher = (sys.executable, source / "tests" / "kafka_suite" / "node_launcher.py")
        options = [f"-Djava.io.tmpdir={self._temporary}"]
        with self._log.open("a") as log:
            self._jvm = subprocess.Popen(
                self._adapter.command("TestWorker", self._directory, *launcher, options=options),
                cwd=self._temporary,
                env=os.environ | {"PYTHONPATH": str(source)},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,  # Ctrl-C must not reach the nodes, or their test would be recorded as failed.
            )
