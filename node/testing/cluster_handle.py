"""A cluster of this machine that ends with the process that started it; the process that holds it is
`node/testing/cluster_process.py`.

Imports little: a test suite pays for it, and so does a command that wants a cluster while it runs.
"""

import json
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any

from node.local.cluster import ClusterError, LocalCluster, load

#: The keeper ends its nodes itself and is never waited for longer.
_END_S = 40.0


class KeptCluster:
    """`local` is the cluster; nodes are started by its keeper, and may be signalled by anybody."""

    def __init__(self, local: LocalCluster, keeper: "subprocess.Popen[str]", errors: IO[str]) -> None:
        self.local = local
        self._keeper = keeper
        self._errors = errors
        self._lock = threading.Lock()

    def start(self, node_id: int) -> float:
        """Start a node that is down and return when it is in service; the seconds that it took. Raises ClusterError."""
        return float(self._ask({"start": node_id})["seconds"])

    def decisions(self, since_ms: int) -> list[str]:
        """See `node.testing.decisions`. Raises ClusterError."""
        return list(self._ask({"decisions_since_ms": since_ms})["decisions"])

    def _ask(self, command: Mapping[str, Any]) -> dict[str, Any]:
        assert self._keeper.stdin is not None, "it was started with a pipe"
        with self._lock:
            try:
                self._keeper.stdin.write(json.dumps(command) + "\n")
                self._keeper.stdin.flush()
            except (OSError, ValueError):
                raise ClusterError("this cluster has ended") from None
            return _answer_of(self._keeper, self._errors)


@contextmanager
def kept_cluster(nodes: int, settings: Mapping[str, str]) -> Iterator[KeptCluster]:
    """`nodes` nodes with these keys of server.properties, up when the block begins and gone after it.

    Raises ClusterError.
    """
    with (
        tempfile.TemporaryDirectory(prefix="blumfeld-test-", ignore_cleanup_errors=True) as folder,
        tempfile.TemporaryFile("w+") as errors,
    ):
        assignments = [f"{key}={value}" for key, value in settings.items()]
        keeper = subprocess.Popen(
            [sys.executable, "-P", "-m", f"{__package__}.cluster_process", folder, str(nodes), *assignments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=errors,
            text=True,
            # Ctrl-C is for the program, which may still need its cluster.
            start_new_session=True,
        )
        try:
            _answer_of(keeper, errors)
            yield KeptCluster(load(Path(folder)), keeper, errors)
        finally:
            _end(keeper)


def _answer_of(keeper: "subprocess.Popen[str]", errors: IO[str]) -> dict[str, Any]:
    assert keeper.stdout is not None, "it was started with a pipe"
    line = keeper.stdout.readline()
    if not line:
        errors.seek(0)
        raise ClusterError(f"the process that keeps the cluster has ended:\n{errors.read().strip()}")
    answer: dict[str, Any] = json.loads(line)
    if "error" in answer:
        raise ClusterError(answer["error"])
    return answer


def _end(keeper: "subprocess.Popen[str]") -> None:
    assert keeper.stdin is not None, "it was started with a pipe"
    with keeper:
        try:
            keeper.stdin.close()
            keeper.wait(_END_S)
        except BrokenPipeError:
            pass  # It has ended by itself.
        except subprocess.TimeoutExpired:
            keeper.kill()
