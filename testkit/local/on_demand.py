"""A server of a local cluster that starts at its first connection: the console, the registry or a proxy.

A forked process holds the listening socket, which costs no startup time and almost no memory. It starts the server when
a connection is waiting and no server runs, so clients also outlast a server that was killed.
"""

import os
import select
import signal
import socket
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from cluster.net.listening import listening_socket
from node.runtime import node_lock
from node.runtime.log_files import rotate_if_full
from node.runtime.processes import describe_exit, fork
from testkit.local.cluster import CLUSTER_FILE, HOST, LocalCluster
from testkit.local.secure_clients import has_secure_clients

#: The waiting process checks at this interval whether the cluster's directory still exists, or the log is full.
_CHECK_INTERVAL_S: Final = 5.0
_EXIT_TIMEOUT_S: Final = 5.0
#: A server that exits with an error this soon has failed to start. After several such starts, connections are refused.
_START_S: Final = 30.0
_FAILED_STARTS_MAX: Final = 3


def listen(host: str, port: int | None, default_port: int) -> socket.socket:
    """Listen on `port`. Without one, use the default port, or any free port if that is taken. Raises OSError."""
    try:
        return listening_socket(host, default_port if port is None else port)
    except OSError:
        if port is not None:
            raise
        return listening_socket(host, 0)


def start(
    cluster: LocalCluster,
    command: str,
    listener: socket.socket,
    *other_listeners: socket.socket,
    detach: bool,
    arguments: Sequence[str] = (),
    variables: Mapping[str, str] | None = None,
) -> None:
    """Fork the process that runs `blumfeld COMMAND`, and close this process's copy of `listener`."""
    stop(cluster, command)
    directory = cluster.directory / command
    directory.mkdir(exist_ok=True)
    with listener:
        main = partial(_serve_on_demand, cluster, command, [listener, *other_listeners], arguments, variables or {})
        pid = fork(command, main, parent_death_signal=None if detach else signal.SIGTERM, new_group=True)
        # Wait for the lock, so that `stop` finds the process from now on.
        while node_lock.owner(directory) != pid and os.waitpid(pid, os.WNOHANG)[0] == 0:
            time.sleep(0.001)


def start_api(
    cluster: LocalCluster, command: str, port: int | None, default_port: int, *flags: str, detach: bool
) -> str:
    """Start the registry or the REST proxy, with HTTPS if the cluster is secured. Return its URL. Raises OSError."""
    stop(cluster, command)
    listener = listen(HOST, port, default_port)
    is_secure = has_secure_clients(cluster.directory)
    url = f"{'https' if is_secure else 'http'}://{HOST}:{listener.getsockname()[1]}"
    arguments = ["--key-store", str(cluster.nodes[0].directory / "node.pem")] if is_secure else []
    start(cluster, command, listener, detach=detach, arguments=[*arguments, *flags])
    return url


def stop(cluster: LocalCluster, command: str) -> None:
    """Stop the cluster's process for this command, if it has one, and wait until it has exited."""
    directory = cluster.directory / command
    for signal_number in (signal.SIGTERM, signal.SIGKILL):
        if (pid := node_lock.owner(directory)) is None:
            return
        with suppress(ProcessLookupError):
            os.killpg(pid, signal_number)
        deadline = time.monotonic() + _EXIT_TIMEOUT_S
        while node_lock.owner(directory) is not None and time.monotonic() < deadline:
            time.sleep(0.01)


def _serve_on_demand(
    cluster: LocalCluster,
    command: str,
    listeners: Sequence[socket.socket],
    arguments: Sequence[str],
    variables: Mapping[str, str],
) -> int:
    directory = cluster.directory / command
    lock = node_lock.take(directory)
    log_file = cluster.server_log_file(command)
    output = os.open(log_file, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_APPEND, 0o600)
    for source, target in ((os.open(os.devnull, os.O_RDONLY), 0), (output, 1), (output, 2)):
        os.dup2(source, target)
    # The server shares the lock, so that `stop` waits for both processes.
    os.set_inheritable(lock, True)
    for listener in listeners:
        listener.set_inheritable(True)
    options = ["--dir", str(cluster.directory), "--socket", str(listeners[0].fileno()), *arguments]
    line = [sys.executable, "-P", "-m", "blumfeld", command, *options]
    failed_starts = 0
    while (cluster.directory / CLUSTER_FILE).exists():
        if not select.select(listeners, [], [], _CHECK_INTERVAL_S)[0]:
            continue
        started_s = time.monotonic()
        execute = partial(os.execve, sys.executable, line, {**os.environ, **variables})
        pid = fork(command, execute, parent_death_signal=signal.SIGTERM)
        code = _wait_for_server(pid, log_file)
        failed_starts = failed_starts + 1 if code > 0 and time.monotonic() < started_s + _START_S else 0
        if failed_starts == _FAILED_STARTS_MAX:
            os.write(2, f"the {command} failed {failed_starts} times in a row; blumfeld up starts it again\n".encode())
            return 1
        os.write(2, f"the {command} ended ({describe_exit(code)}); the next connection starts it again\n".encode())
    return 0


def _wait_for_server(pid: int, log_file: Path) -> int:
    """Return the server's exit code. A signal checks the log meanwhile, as a process that forks must have no thread."""
    signal.signal(signal.SIGALRM, lambda *_: rotate_if_full(log_file))
    signal.setitimer(signal.ITIMER_REAL, _CHECK_INTERVAL_S, _CHECK_INTERVAL_S)
    try:
        return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
