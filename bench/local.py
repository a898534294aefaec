"""Runs local clusters for benchmarks.

The nodes come from this checkout, or from the `blumfeld` command in the environment variable BENCH_COMMAND.
"""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

_COMMAND = os.environ.get("BENCH_COMMAND")
BLUMFELD = (_COMMAND,) if _COMMAND else (sys.executable, "-P", "-m", "blumfeld")
#: Much longer than a cluster's own startup timeout.
_TIMEOUT_S = 120


@dataclass(frozen=True, slots=True)
class LocalNode:
    node_id: int
    #: Also the id of the node's process group.
    pid: int
    port: int


@dataclass(frozen=True, slots=True)
class LocalCluster:
    folder: str
    bootstrap: str
    nodes: tuple[LocalNode, ...]


@contextmanager
def local_cluster(port: int, *options: str, command: Sequence[str] = BLUMFELD) -> Iterator[LocalCluster]:
    """Run `blumfeld up` with `options` and the first node on `port`. On exit, print any errors that the nodes
    logged.
    """
    with tempfile.TemporaryDirectory() as directory:
        up = [*command, "up", "--dir", directory, "--port", str(port), "--detach", *options]
        # With a pipe, EOF signals the exit at once. Without one, Python polls only every 50 ms.
        subprocess.run(up, check=True, stdout=subprocess.PIPE, timeout=_TIMEOUT_S)
        try:
            content = json.loads((Path(directory) / "cluster.json").read_text())
            nodes = tuple(LocalNode(node["id"], node["pid"], node["port"]) for node in content["nodes"])
            yield LocalCluster(directory, content["bootstrap_servers"], nodes)
        finally:
            down = [*command, "down", "--dir", directory]
            subprocess.run(down, check=True, stdout=subprocess.DEVNULL, timeout=_TIMEOUT_S)
            for log in sorted(Path(directory).glob("node-*/node.log")):
                if "Traceback" in (text := log.read_text(errors="replace")):
                    print(f"a node had an error:\n{text[-4000:]}")


@contextmanager
def given_or_one_node(bootstrap: str | None, port: int) -> Iterator[str]:
    """Yield `bootstrap`, or without it, the address of a new node on `port`."""
    if bootstrap:
        yield bootstrap
    else:
        with local_cluster(port, "-n", "1") as cluster:
            yield cluster.bootstrap
