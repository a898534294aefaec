"""Runs the clients of application.go, whole.go and sustained.go, and reads their results."""

import json
import subprocess
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

import toolchain
from clusters import Reachable

TIMEOUT_S = 120


class Done(NamedTuple):
    """The amount of data that was acknowledged or read."""

    records: int
    #: The total size of the record values.
    bytes: int
    seconds: float


@contextmanager
def connected(cluster: Reachable, topic: str, *options: str) -> Iterator[Callable[[], Done]]:
    """Like `started`, for application.go."""
    with started(toolchain.APPLICATION, cluster, topic, options, TIMEOUT_S) as work:
        yield lambda: Done(**work())


@contextmanager
def started(
    program: Path, cluster: Reachable, topic: str, options: Sequence[str], timeout_s: float
) -> Iterator[Callable[[], dict[str, Any]]]:
    """Start a client and yield a function that runs its workload. Both raise RuntimeError if the client fails."""
    command = [str(program), f"-brokers={cluster.bootstrap}", f"-topic={topic}", *options]
    if cluster.authority is not None:
        command.append(f"-ca={cluster.authority}")
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, text=True) as client:

        def read_line(beginning: str) -> str:
            line = client.stdout.readline()
            if not line.startswith(beginning):
                raise RuntimeError(f"the client says: {line.strip() or f'nothing within {timeout_s:g} s'}")
            return line

        def work() -> dict[str, Any]:
            print("go", file=client.stdin, flush=True)
            done = json.loads(read_line("{"))
            client.wait()
            return done

        watchdog = threading.Timer(timeout_s, client.kill)
        watchdog.start()
        try:
            read_line("ready")
            yield work
        finally:
            watchdog.cancel()
            client.kill()
