"""The console process of a local cluster.

`blumfeld up` forks a process that only holds the listening socket. At the first connection it becomes
`blumfeld console`, so a console that nobody opens costs no startup time and almost no memory.
"""

import os
import secrets
import select
import signal
import socket
import sys
import time
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from node.local.cluster import CLUSTER_FILE, HOST, LocalCluster
from node.runtime import node_lock
from node.runtime.processes import fork

DEFAULT_PORT: Final = 19080
TOKEN_VARIABLE: Final = "BLUMFELD_CONSOLE_TOKEN"
#: The waiting process checks at this interval whether the cluster's directory still exists.
_CHECK_INTERVAL_S: Final = 5.0
_EXIT_TIMEOUT_S: Final = 5.0


def console_url(host: str, port: int, token: str | None) -> str:
    """Return the page's address. The token is in the fragment, which browsers do not send."""
    return f"http://{f'[{host}]' if ':' in host else host}:{port}/{f'#token={token}' if token else ''}"


def listen(host: str, port: int | None) -> socket.socket:
    """Listen on `port`. Without one, use the default port, or any free port if that is taken. Raises OSError."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        return socket.create_server((host, DEFAULT_PORT if port is None else port), family=family)
    except OSError:
        if port is not None:
            raise
        return socket.create_server((host, 0), family=family)


def start_console(cluster: LocalCluster, listener: socket.socket, *, needs_token: bool, detach: bool) -> str:
    """Fork the console process, close this process's copy of `listener` and return the page's address."""
    stop_console(cluster)
    _directory(cluster).mkdir(exist_ok=True)
    token = secrets.token_urlsafe(24) if needs_token else None
    with listener:
        main = partial(_wait_for_connection, cluster, listener, token)
        pid = fork("console", main, parent_death_signal=None if detach else signal.SIGTERM, new_group=True)
        # Wait for the lock, so that `stop_console` finds the process from now on.
        while node_lock.owner(_directory(cluster)) != pid and os.waitpid(pid, os.WNOHANG)[0] == 0:
            time.sleep(0.001)
        return console_url(HOST, listener.getsockname()[1], token)


def stop_console(cluster: LocalCluster) -> None:
    """Stop the cluster's console process, if it has one, and wait until it has exited."""
    for signal_number in (signal.SIGTERM, signal.SIGKILL):
        if (pid := node_lock.owner(_directory(cluster))) is None:
            return
        with suppress(ProcessLookupError):
            os.kill(pid, signal_number)
        deadline = time.monotonic() + _EXIT_TIMEOUT_S
        while node_lock.owner(_directory(cluster)) is not None and time.monotonic() < deadline:
            time.sleep(0.01)


def _directory(cluster: LocalCluster) -> Path:
    return cluster.directory / "console"


def _wait_for_connection(cluster: LocalCluster, listener: socket.socket, token: str | None) -> int:
    os.set_inheritable(node_lock.take(_directory(cluster)), True)
    output = os.open(_directory(cluster) / "console.log", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    for source, target in ((os.open(os.devnull, os.O_RDONLY), 0), (output, 1), (output, 2)):
        os.dup2(source, target)
    while not select.select([listener], [], [], _CHECK_INTERVAL_S)[0]:
        if not (cluster.directory / CLUSTER_FILE).exists():
            return 0
    listener.set_inheritable(True)
    arguments = ["console", "--dir", str(cluster.directory), "--socket", str(listener.fileno())]
    command = [sys.executable, "-P", "-m", "blumfeld", *arguments]
    return os.execve(sys.executable, command, {**os.environ, TOKEN_VARIABLE: token or ""})
