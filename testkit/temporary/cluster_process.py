"""A helper process that runs a cluster for its parent, such as a test, and ends it when the parent exits.

    python -P -m blumfeld.testkit.temporary.cluster_process DIRECTORY NODES[:PORT:REGISTRY_PORT] [KEY=VALUE ...]

For a secured cluster, --secure replaces the settings. They may contain secrets, so they are a JSON list in the first
line of standard input.

It forks the nodes, including restarted ones, so that they start quickly. It writes a line of JSON when the cluster is
up, and one in response to each JSON command on standard input. When standard input closes, which happens however the
parent exits, it kills all nodes and removes the directory. The parent's side of this protocol
is `testkit/temporary/cluster_handle.py`.
"""

import asyncio
import json
import os
import select
import shutil
import signal
import socket
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from cluster.config.properties import parse_assignments
from cluster.config.values import ConfigError
from cluster.errors import KafkaError
from cluster.host.rng import SystemRng
from cluster.ids import format_uuid
from node.runtime.processes import describe_exit, fork, prepare_to_fork, reap
from node.runtime.serving import load_roles
from testkit.local import denial_log
from testkit.local.cluster import HOST, ClusterError, LocalCluster, LocalNode, create, kill_all, load
from testkit.local.free_ports import free_ports
from testkit.local.proxy_process import start_proxy, stop_proxy
from testkit.local.registry_process import start_registry, stop_registry
from testkit.local.rest_proxy_process import start_rest_proxy, stop_rest_proxy
from testkit.local.secure_clients import on_bootstrapped, rewrite_client_files
from testkit.local.up import fork_node, startup_error, wait_until_in_service
from testkit.temporary.cluster_handle import SECURE_FLAG
from testkit.temporary.listeners import MUTUAL_TLS_PORT_OFFSET, check_own_access, secure_listeners

if TYPE_CHECKING:
    from testkit.local.certificate_authority import Authority

#: Commands are much shorter than this, so each arrives in one read.
_COMMAND_BYTES_MAX = 4096


def main(arguments: Sequence[str]) -> int:
    """Return the exit code: 0 if the cluster started and ran until the parent was done."""
    directory, layout, *assignments = arguments
    # A port of 0 is any free port.
    nodes, port, registry_port, *_ = map(int, f"{layout}:0:0".split(":"))
    # Reserve the original standard output for responses, and redirect all other output to standard error.
    response_fd = os.dup(1)
    os.dup2(2, 1)
    signal.signal(signal.SIGTERM, lambda number, frame: sys.exit(128 + number))
    try:
        return _run_cluster(Path(directory), nodes, port, registry_port, assignments, response_fd)
    finally:
        shutil.rmtree(directory, ignore_errors=True)


def _run_cluster(
    directory: Path, nodes: int, port: int, registry_port: int, assignments: Sequence[str], response_fd: int
) -> int:
    parent = os.getppid()
    load_roles()
    # Imported before the fork, together with the roles.
    from testkit.temporary import decisions  # noqa: F401

    started_at = time.monotonic()
    try:
        cluster, authority = _create(directory, nodes, port, assignments)
    except (ClusterError, ConfigError, OSError) as error:
        _write_response(response_fd, {"error": str(error)})
        return 1
    prepare_to_fork()
    handler = _CommandHandler(cluster, authority, response_fd)
    try:
        if not handler.respond(lambda: _start_servers(cluster, registry_port)):
            return 1
        if not handler.respond(lambda: handler.start_cluster(started_at)):
            return 1
        while command := _next_command(parent):
            handler.run(command)
        return 0
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        stop_registry(cluster)
        stop_rest_proxy(cluster)
        stop_proxy(cluster)
        # A test may have added nodes.
        with suppress(ClusterError, OSError):
            cluster = load(directory)
        kill_all(cluster)


def _create(
    directory: Path, nodes: int, port: int, assignments: Sequence[str]
) -> "tuple[LocalCluster, Authority | None]":
    """Create the cluster's files. A secured cluster also has a CA. Raises ClusterError, ConfigError and OSError."""
    cluster_id, authority = format_uuid(SystemRng().uuid()), None
    if list(assignments) == [SECURE_FLAG]:
        settings = parse_assignments(json.loads(sys.stdin.readline()))
        cluster = create(directory, nodes, port or free_ports(nodes, MUTUAL_TLS_PORT_OFFSET), cluster_id, {})
        authority = secure_listeners(cluster, settings)
        _load_tls(cluster.nodes[0])
    else:
        cluster = create(directory, nodes, port or free_ports(nodes), cluster_id, parse_assignments(assignments))
    check_own_access(cluster, is_secure=authority is not None)
    return cluster, authority


def _load_tls(node: LocalNode) -> None:
    """Import the TLS modules and initialize OpenSSL with a trial handshake once, instead of in each role."""
    from cluster.net.node_tls import NodeTls

    NodeTls(node.config().controller_link, node.node_id)


def _start_servers(cluster: LocalCluster, registry_port: int) -> None:
    start_rest_proxy(start_registry(cluster, registry_port, detach=False), 0, detach=False).save()


class _CommandHandler:
    def __init__(self, cluster: LocalCluster, authority: "Authority | None", response_fd: int) -> None:
        self._cluster = cluster
        self._authority = authority
        self._response_fd = response_fd
        #: While the registry is stopped, this socket refuses connections and keeps others from taking the port.
        self._registry_placeholder: socket.socket | None = None

    def run(self, command: Mapping[str, Any]) -> None:
        """Execute a command and write its response."""
        match command:
            case {"start": list(stopped), "awaited": list(awaited)}:
                node = self._cluster.node
                self.respond(lambda: self.start([*map(node, stopped)], [*map(node, awaited)], time.monotonic()))
            case {"start_proxy": True}:
                self.respond(self._start_proxy)
            case {"registry_runs": bool(runs)}:
                self.respond(self._start_registry if runs else self._stop_registry)
            case {"certificate_for": str(name), "file": str(file)}:
                self.respond(lambda: self._issue_certificate(name, Path(file)))
            case {"decisions_since_ms": int(since_ms)}:
                self.respond(lambda: self._report_decisions(since_ms))
            case _:
                _write_response(self._response_fd, {"error": f"unknown command {command}"})

    def respond(self, work: Callable[[], dict[str, Any] | None]) -> bool:
        """Run `work` and write its result (unless None) or its error. Return whether it succeeded."""
        try:
            result = work()
        except (ClusterError, OSError) as error:
            _write_response(self._response_fd, {"error": str(error)})
            return False
        if result is not None:
            _write_response(self._response_fd, result)
        return True

    def start_cluster(self, started_at: float) -> dict[str, Any]:
        response = self.start(self._cluster.nodes, self._cluster.nodes, started_at)
        if self._authority is not None:
            on_bootstrapped(self._cluster)
            rewrite_client_files(load(self._cluster.directory))
            denial_log.clear(self._cluster.directory)
        return response

    def start(self, nodes: Sequence[LocalNode], awaited: Sequence[LocalNode], started_at: float) -> dict[str, Any]:
        """Start stopped nodes and wait until clients can use the `awaited` ones. Raises ClusterError."""
        reap()
        for node in nodes:
            if node.pid is not None:
                raise ClusterError(f"node {node.node_id} is already running (pid {node.pid})")
        # The nodes are killed when this process exits, however it exits.
        pids = {node: fork_node(node, parent_death_signal=signal.SIGKILL) for node in nodes}
        for node, pid in pids.items():
            while node.pid != pid:
                if _has_exited(pid):
                    raise startup_error(node)
                time.sleep(0.002)
        wait_until_in_service(
            self._cluster, awaited, lambda node: _has_exited(pids[node]) if node in pids else node.pid is None
        )
        return {"seconds": round(time.monotonic() - started_at, 3)}

    def _start_proxy(self) -> dict[str, Any]:
        start_proxy(self._cluster.reloaded(), detach=False).save()
        return {}

    def _stop_registry(self) -> dict[str, Any]:
        stop_registry(self._cluster)
        self._registry_placeholder = placeholder = socket.socket()
        placeholder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        os.register_at_fork(after_in_child=placeholder.close)
        placeholder.bind((HOST, self._registry_port()))
        return {}

    def _start_registry(self) -> dict[str, Any]:
        if self._registry_placeholder is not None:
            self._registry_placeholder.close()
        start_registry(self._cluster, self._registry_port(), detach=False)
        return {}

    def _registry_port(self) -> int:
        return urlsplit(load(self._cluster.directory).schema_registry_url or "").port or 0

    def _issue_certificate(self, name: str, file: Path) -> dict[str, Any]:
        """The CA's key stays in this process, whose clock no test has frozen."""
        assert self._authority is not None, "only a secured cluster has users"
        self._authority.issue(name, file)
        return {}

    def _report_decisions(self, since_ms: int) -> None:
        """Query the controllers from a child process, because a process that has used gRPC cannot fork safely."""
        pid = fork("decisions", lambda: self._query_decisions(since_ms), parent_death_signal=signal.SIGKILL)
        code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        if code:
            raise ClusterError(f"the controllers could not be queried: {describe_exit(code)}")

    def _query_decisions(self, since_ms: int) -> int:
        from testkit.temporary.decisions import decisions

        try:
            _write_response(self._response_fd, {"decisions": asyncio.run(decisions(self._cluster, since_ms))})
        except KafkaError as error:
            _write_response(self._response_fd, {"error": str(error)})
        return 0


def _has_exited(pid: int) -> bool:
    return os.waitpid(pid, os.WNOHANG)[0] != 0


def _next_command(parent: int) -> dict[str, Any] | None:
    """Return the next command, or None if the parent has closed the pipe or exited."""
    while not select.select([0], [], [], 1.0)[0]:
        # Another process may have inherited the pipe, so also check whether the parent is still alive.
        if os.getppid() != parent:
            return None
    line = os.read(0, _COMMAND_BYTES_MAX)
    return json.loads(line) if line else None


def _write_response(response_fd: int, content: Mapping[str, Any]) -> None:
    """Write one complete JSON line, even if it exceeds the pipe's buffer."""
    with os.fdopen(os.dup(response_fd), "w") as file:
        file.write(json.dumps(content) + "\n")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
