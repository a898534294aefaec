"""The interface through which `LoopNet` secures connections between nodes.

The real implementation is in `node/runtime/node_auth.py`.
"""

import asyncio
import socket
import ssl
from collections.abc import Awaitable, Callable
from dataclasses import field
from typing import Final, Protocol

from cluster.ids import Endpoint
from cluster.net.port import Connect, NodeServer, Port
from cluster.seams import Stream
from cluster.structures.value_class import value_class

#: The stream on which a caller authenticates before it uses the connection.
LOGIN_METHOD: Final = "blumfeld.broker.Node/Login"
#: The request header that carries the key of the broker being called.
KEY_HEADER: Final = "blumfeld-key"


class LoginFailed(Exception):
    """Authentication between nodes failed. The message gives the reason and contains no secrets."""


@value_class(frozen=True, slots=True, kw_only=True)
class Credentials:
    """The credentials that this node presents to one peer."""

    tls: Callable[[], Awaitable[ssl.SSLContext]] | None = None
    #: Authenticates over the stream. Raises LoginFailed and StreamBroken.
    log_in: Callable[[Stream], Awaitable[None]] | None = None
    key: str | None = field(default=None, repr=False)


class Caller(Protocol):
    """The authentication state of one incoming connection."""

    def refusal(self, name: str, method: str, key: str | None) -> str | None:
        """Return why the peer may not call `method` as the node `name`, or None if it may."""
        ...

    def revocation(self) -> str | None:
        """Return why the user of the peer's login or certificate may no longer act as a node, or None."""
        ...

    async def serve_login(self, stream: Stream) -> None:
        """Run the server side of the authentication. Raises LoginFailed and StreamBroken."""
        ...


class NodeSecurity(Protocol):
    def credentials(self, peer: Endpoint) -> Credentials | None:
        """Return the credentials for `peer`, or None if it requires none."""
        ...

    def caller(self, host: str, transport: asyncio.BaseTransport, *, is_tls: bool) -> Caller:
        """Create the state for a new connection from `host`."""
        ...

    async def accept_tls(self, connection: socket.socket, connect: Connect, warn: Callable[[str], None]) -> bool:
        """Do the TLS handshake and pass the socket to `connect`'s protocol. On failure, close it and return False."""
        ...

    def port(self, nodes: NodeServer) -> Port:
        """Create a dedicated port for nodes."""
        ...


class NoSecurity:
    """A `NodeSecurity` that uses plaintext and trusts every caller. It is also the `Caller` of its connections."""

    def credentials(self, peer: Endpoint) -> Credentials | None:
        return None

    def caller(self, host: str, transport: asyncio.BaseTransport, *, is_tls: bool) -> Caller:
        return self

    async def accept_tls(self, connection: socket.socket, connect: Connect, warn: Callable[[str], None]) -> bool:
        warn("it uses TLS, but this node expects plaintext from other nodes: give all nodes the same security settings")
        connection.close()
        return False

    def port(self, nodes: NodeServer) -> Port:
        return Port("the port for nodes", nodes)

    def refusal(self, name: str, method: str, key: str | None) -> str | None:
        return None

    def revocation(self) -> str | None:
        return None

    async def serve_login(self, stream: Stream) -> None:
        raise LoginFailed(
            "this node expects no authentication from other nodes: give all nodes the same security settings"
        )
