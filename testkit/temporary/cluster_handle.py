"""Starts a local cluster in a helper process, so that the cluster ends when the calling process exits.

This module imports little, to keep the startup of test suites and of `blumfeld run` fast.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Any

from testkit.local.cluster import ClusterError, LocalCluster, load, print_ignored_settings
from testkit.temporary.defaults import with_defaults
from tools.local_cluster import DIRECTORY_VARIABLE, TEST_DIRECTORY_PREFIX

#: The argument with which the helper process secures its cluster.
SECURE_FLAG = "--secure"
#: Timeout for the helper process to kill its nodes and exit.
_EXIT_TIMEOUT_S = 40.0


class ClusterHandle:
    """A handle on a cluster in a helper process. The helper starts nodes; callers signal them through `local`."""

    def __init__(self, local: LocalCluster, helper: "subprocess.Popen[str]", stderr_file: IO[str]) -> None:
        self.local = local
        self._helper = helper
        self._stderr_file = stderr_file
        self._lock = threading.Lock()
        self._is_response_unread = False
        self._registry_runs: bool | None = True

    def start(self, node_id: int) -> float:
        """Start a stopped node, wait until it is in service and return the elapsed seconds. Raises ClusterError."""
        return self.start_nodes([node_id], awaited=[node_id])

    def start_nodes(self, node_ids: Collection[int], *, awaited: Collection[int]) -> float:
        """Like `start`, but wait only until the nodes run, and until those in `awaited` are in service."""
        return float(self._call({"start": sorted(node_ids), "awaited": sorted(awaited)})["seconds"])

    def start_proxy(self) -> None:
        """Raises ClusterError."""
        # Imported late, because `blumfeld.testing` must load on Windows.
        from testkit.local.proxy_process import wait_for_proxy

        self._call({"start_proxy": True})
        self.local = self.local.reloaded()
        wait_for_proxy(self.local)

    def set_registry(self, *, runs: bool) -> None:
        """Stop the schema registry, or start it at its old address, unless it is in that state. Raises ClusterError."""
        if runs != self._registry_runs:
            # After an interrupted call the state is unknown.
            self._registry_runs = None
            self._call({"registry_runs": runs})
            self._registry_runs = runs

    @property
    def client_servers(self) -> str:
        """The bootstrap servers for the program under test: those of the fault proxy, if there is one."""
        return self.local.proxy_servers or self.local.bootstrap_servers

    def issue_certificate(self, name: str, file: Path) -> None:
        """Write a key store for a user of a secured cluster. Raises ClusterError."""
        self._call({"certificate_for": name, "file": str(file)})

    def decisions(self, since_ms: int) -> list[str]:
        """Return the controllers' topic changes since the wall-clock time `since_ms`. Raises ClusterError."""
        return list(self._call({"decisions_since_ms": since_ms})["decisions"])

    def _call(self, command: Mapping[str, Any]) -> dict[str, Any]:
        assert self._helper.stdin is not None, "the helper was started with pipes"
        with self._lock:
            if self._is_response_unread:
                # The previous call was interrupted.
                with suppress(ClusterError):
                    self._take_response()
            try:
                self._helper.stdin.write(json.dumps(command) + "\n")
                self._helper.stdin.flush()
            except (OSError, ValueError):
                raise ClusterError("this cluster has been shut down") from None
            return self._take_response()

    def _take_response(self) -> dict[str, Any]:
        self._is_response_unread = True
        line = _read_line(self._helper, self._stderr_file)
        self._is_response_unread = False
        return _parse_response(line)


def variables_for(bootstrap_servers: str, handle: ClusterHandle | None) -> dict[str, str]:
    """Return the environment variables that lead a program to a cluster. An external one has no `handle`."""
    variables = dict.fromkeys(("KAFKA_BOOTSTRAP_SERVERS", "BOOTSTRAP_SERVERS"), bootstrap_servers)
    if handle is not None:
        variables["SCHEMA_REGISTRY_URL"] = handle.local.schema_registry_url or ""
        variables["KAFKA_REST_URL"] = handle.local.rest_proxy_url or ""
        variables[DIRECTORY_VARIABLE] = str(handle.local.directory)
        if handle.local.faults_url:
            variables["BLUMFELD_FAULTS_URL"] = handle.local.faults_url
    return variables


@contextmanager
def helper_cluster(
    nodes: int,
    settings: Mapping[str, str],
    *,
    faults: bool = False,
    secure: bool = False,
    port: int | None = None,
    registry_port: int | None = None,
) -> Iterator[ClusterHandle]:
    """Run a cluster of `nodes` nodes, with `settings` added to server.properties, for a `with` block.

    The first node and the registry use free ports, unless their ports are given. Raises ClusterError.
    """
    if not hasattr(os, "fork"):
        raise ClusterError("a local cluster needs Linux or macOS -> use WSL, or a container and --blumfeld-bootstrap")
    if secure and faults:
        raise ClusterError("the fault proxy cannot read TLS -> use faults only with a cluster that is not secured")
    with tempfile.TemporaryFile("w+") as stderr_file:
        owner, directory = os.getpid(), tempfile.mkdtemp(prefix=TEST_DIRECTORY_PREFIX)
        assignments = [f"{key}={value}" for key, value in with_defaults(settings).items()]
        arguments = [
            directory,
            f"{nodes}:{port or 0}:{registry_port or 0}",
            *([SECURE_FLAG] if secure else assignments),
        ]
        helper = subprocess.Popen(
            [sys.executable, "-P", "-m", f"{__package__}.cluster_process", *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=stderr_file,
            text=True,
            # Keep Ctrl-C from reaching the cluster, which the program may need during cleanup.
            start_new_session=True,
        )
        try:
            if secure:
                with suppress(BrokenPipeError):
                    print(json.dumps(assignments), file=helper.stdin, flush=True)
            _parse_response(_read_line(helper, stderr_file))
            cluster = load(Path(directory))
            print_ignored_settings(cluster)
            handle = ClusterHandle(cluster, helper, stderr_file)
            if faults:
                handle.start_proxy()
            yield handle
        finally:
            # A forked child that exits must leave the cluster to its parent.
            if os.getpid() == owner:
                _stop_helper(helper)
                shutil.rmtree(directory, ignore_errors=True)


def _read_line(helper: "subprocess.Popen[str]", stderr_file: IO[str]) -> str:
    assert helper.stdout is not None, "the helper was started with pipes"
    line: str = helper.stdout.readline()
    if not line:
        stderr_file.seek(0)
        raise ClusterError(f"the cluster's helper process has exited:\n{stderr_file.read().strip()}")
    return line


def _parse_response(line: str) -> dict[str, Any]:
    response: dict[str, Any] = json.loads(line)
    if "error" in response:
        raise ClusterError(response["error"])
    return response


def _stop_helper(helper: "subprocess.Popen[str]") -> None:
    assert helper.stdin is not None, "the helper was started with pipes"
    with helper:
        try:
            # A forked child may hold the pipe open, and a helper that waits for a node does not read it.
            helper.terminate()
            helper.stdin.close()
            helper.wait(_EXIT_TIMEOUT_S)
        except BrokenPipeError:
            pass  # The helper has already exited.
        except subprocess.TimeoutExpired:
            helper.kill()
