"""The console process of a local cluster, which starts on demand."""

import secrets
import socket
from typing import Final

from testkit.local import on_demand
from testkit.local.cluster import HOST, LocalCluster

DEFAULT_PORT: Final = 19080
TOKEN_VARIABLE: Final = "BLUMFELD_CONSOLE_TOKEN"


def console_url(host: str, port: int, token: str | None) -> str:
    """Return the page's address. The token is in the fragment, which browsers do not send."""
    return f"http://{f'[{host}]' if ':' in host else host}:{port}/{f'#token={token}' if token else ''}"


def listen(host: str, port: int | None) -> socket.socket:
    """Listen on `port`. Without one, use the default port, or any free port if that is taken. Raises OSError."""
    return on_demand.listen(host, port, DEFAULT_PORT)


def start_console(cluster: LocalCluster, listener: socket.socket, *, needs_token: bool, detach: bool) -> str:
    """Fork the console process, close this process's copy of `listener` and return the page's address."""
    token = secrets.token_urlsafe(24) if needs_token else None
    url = console_url(HOST, listener.getsockname()[1], token)
    on_demand.start(cluster, "console", listener, detach=detach, variables={TOKEN_VARIABLE: token or ""})
    return url


def stop_console(cluster: LocalCluster) -> None:
    """Stop the cluster's console process, if it has one, and wait until it has exited."""
    on_demand.stop(cluster, "console")
