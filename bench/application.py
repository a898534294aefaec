"""Runs the client of application.go, and reads its result."""

import json
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import NamedTuple

import tools
from clusters import Cluster

_TIMEOUT_S = 120


class Done(NamedTuple):
    """The amount of data that was acknowledged or read."""

    records: int
    #: The total size of the record values.
    bytes: int
    seconds: float


@contextmanager
def connected(cluster: Cluster, topic: str, *options: str) -> Iterator[Callable[[], Done]]:
    """Start a client and yield a function that runs its workload. Both raise RuntimeError if the client fails."""
    command = [str(tools.APPLICATION), f"-brokers={cluster.bootstrap}", f"-topic={topic}", *options]
    if cluster.authority is not None:
        command.append(f"-ca={cluster.authority}")
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, text=True) as client:

        def read_line(beginning: str) -> str:
            line = client.stdout.readline()
            if not line.startswith(beginning):
                raise RuntimeError(f"the client says: {line.strip() or f'nothing within {_TIMEOUT_S} s'}")
            return line

        def work() -> Done:
            print("go", file=client.stdin, flush=True)
            done = Done(**json.loads(read_line("{")))
            client.wait()
            return done

        watchdog = threading.Timer(_TIMEOUT_S, client.kill)
        watchdog.start()
        try:
            read_line("ready")
            yield work
        finally:
            watchdog.cancel()
            client.kill()
