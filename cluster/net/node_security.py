"""What `LoopNet` asks about the security of connections between nodes. `node/runtime/node_auth.py` has the real
answers.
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
from cluster.value_class import value_class

#: The stream on which a caller logs in, before it uses the connection for anything else.
LOGIN_METHOD: Final = "blumfeld.Node/Login"
#: The request header with the key of the broker that is called.
KEY_HEADER: Final = "blumfeld-key"


class LoginFailed(Exception):
    """A login between nodes failed. The text says why and holds no secret."""


@value_class(frozen=True, slots=True, kw_only=True)
class Credentials:
    """What this node shows to one peer."""

    tls: Callable[[], ssl.SSLContext] | None = None
    #: Logs in over the stream. Raises LoginFailed and StreamBroken.
    log_in: Callable[[Stream], Awaitable[None]] | None = None
    key: str | None = field(default=None, repr=False)


class Caller(Protocol):
    """What the peer of one incoming connection has proven."""

    def refusal(self, name: str, method: str, key: str | None) -> str | None:
        """Why the peer may not call `method` as the node `name`; None if it may."""
        ...

    async def serve_login(self, stream: Stream) -> None:
        """Raises LoginFailed and StreamBroken."""
        ...


class NodeSecurity(Protocol):
    def credentials(self, peer: Endpoint) -> Credentials | None:
        """None if `peer` asks for nothing."""
        ...

    def caller(self, host: str, tls: asyncio.BaseTransport | None) -> Caller:
        """For a new connection from `host`; `tls` is its transport if it is encrypted."""
        ...

    async def accept_tls(self, connection: socket.socket, connect: Connect, complain: Callable[[str], None]) -> bool:
        """Do the handshake and hand the socket to `connect`'s protocol; False if that failed and it was closed."""
        ...

    def port(self, nodes: NodeServer) -> Port:
        """A port of the nodes' own."""
        ...


class NoSecurity:
    """Plaintext, and every caller is believed: a `NodeSecurity`, and the `Caller` of all its connections."""

    def credentials(self, peer: Endpoint) -> Credentials | None:
        return None

    def caller(self, host: str, tls: asyncio.BaseTransport | None) -> Caller:
        return self

    async def accept_tls(self, connection: socket.socket, connect: Connect, complain: Callable[[str], None]) -> bool:
        complain("it uses TLS, and this node expects none from other nodes: give all nodes the same security settings")
        connection.close()
        return False

    def port(self, nodes: NodeServer) -> Port:
        return Port("the port for nodes", nodes)

    def refusal(self, name: str, method: str, key: str | None) -> str | None:
        return None

    async def serve_login(self, stream: Stream) -> None:
        raise LoginFailed("this node expects no login from other nodes: give all nodes the same security settings")
