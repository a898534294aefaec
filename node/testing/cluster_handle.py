"""Starts a local cluster in a helper process, so that the cluster ends when the calling process exits.

This module imports little, to keep the startup of test suites and of `blumfeld run` fast.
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

#: Timeout for the helper process to kill its nodes and exit.
_EXIT_TIMEOUT_S = 40.0


class ClusterHandle:
    """A handle on a cluster in a helper process. The helper starts nodes; callers signal them through `local`."""

    def __init__(self, local: LocalCluster, keeper: "subprocess.Popen[str]", errors: IO[str]) -> None:
        self.local = local
        self._keeper = keeper
        self._errors = errors
        self._lock = threading.Lock()

    def start(self, node_id: int) -> float:
        """Start a stopped node, wait until it is in service and return the elapsed seconds. Raises ClusterError."""
        return float(self._call({"start": node_id})["seconds"])

    def decisions(self, since_ms: int) -> list[str]:
        """Return the controllers' topic changes since the wall-clock time `since_ms`. Raises ClusterError."""
        return list(self._call({"decisions_since_ms": since_ms})["decisions"])

    def _call(self, command: Mapping[str, Any]) -> dict[str, Any]:
        assert self._keeper.stdin is not None, "it was started with a pipe"
        with self._lock:
            try:
                self._keeper.stdin.write(json.dumps(command) + "\n")
                self._keeper.stdin.flush()
            except (OSError, ValueError):
                raise ClusterError("this cluster has ended") from None
            return _read_response(self._keeper, self._errors)


@contextmanager
def helper_cluster(nodes: int, settings: Mapping[str, str]) -> Iterator[ClusterHandle]:
    """Run a cluster of `nodes` nodes, with `settings` added to server.properties, for a `with` block.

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
            # Keep Ctrl-C from reaching the cluster, which the program may need during cleanup.
            start_new_session=True,
        )
        try:
            _read_response(keeper, errors)
            yield ClusterHandle(load(Path(folder)), keeper, errors)
        finally:
            _end(keeper)


def _read_response(keeper: "subprocess.Popen[str]", errors: IO[str]) -> dict[str, Any]:
    assert keeper.stdout is not None, "it was started with a pipe"
    line = keeper.stdout.readline()
    if not line:
        errors.seek(0)
        raise ClusterError(f"the process that keeps the cluster has ended:\n{errors.read().strip()}")
    response: dict[str, Any] = json.loads(line)
    if "error" in response:
        raise ClusterError(response["error"])
    return response


def _end(keeper: "subprocess.Popen[str]") -> None:
    assert keeper.stdin is not None, "it was started with a pipe"
    with keeper:
        try:
            keeper.stdin.close()
            keeper.wait(_EXIT_TIMEOUT_S)
        except BrokenPipeError:
            pass  # The helper has already exited.
        except subprocess.TimeoutExpired:
            keeper.kill()
