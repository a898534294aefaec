"""A listening port that Kafka clients may share with other nodes.

Each accepted socket is held until its first bytes identify the peer. A node's connection then goes to the `Net`, and a
client's to the protocol that `connect` creates. Nodes do not count towards the client connection limits.
"""

import asyncio
import errno
import socket
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, Final, Protocol

from cluster.config.addresses import ANY_ADDRESS
from cluster.ids import Endpoint
from cluster.net.first_bytes import FIRST_BYTES_MAX, TLS_HANDSHAKE, is_node
from cluster.net.loopback import stop_pacing_on_loopback
from cluster.security.hosts import client_host
from cluster.security.principals import ANONYMOUS

#: How long a node may take for its first bytes while the client connection limit is reached.
_FIRST_BYTES_WHEN_FULL_S: Final = 0.1
_PARTIAL_POLL_S: Final = 0.01
#: How many clients may wait until a limit admits them, and for how long. Each holds a file descriptor.
WAITING_MAX: Final = 256
WAITING_S: Final = 30.0
_WAITING_POLL_S: Final = 0.05
#: Errors from `accept` that indicate exhausted resources, and the backoff after them.
_OUT_OF_RESOURCES: Final = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)
_ACCEPT_BACKOFF_S: Final = 0.5
#: Errors for an address family that this machine lacks.
_NO_FAMILY: Final = (errno.EAFNOSUPPORT, errno.EPROTONOSUPPORT, errno.EADDRNOTAVAIL)

Connect = Callable[[], asyncio.BaseProtocol]


class HandshakeObserver(Protocol):
    """Counts client connections from the moment they are accepted, and logs their failures."""

    def has_capacity(self, listener: str, host: str) -> bool:
        """Return whether `on_handshake` would admit a client now."""
        ...

    def must_wait(self, listener: str, host: str) -> bool:
        """Return whether a client is kept out only by limits for which it should wait."""
        ...

    def on_handshake(self, client: str, listener: str, host: str) -> bool:
        """Admit a client if the limits allow it. It counts until `on_handshake_failure` or until it disconnects."""
        ...

    def on_handshake_failure(self, listener: str, host: str) -> None: ...

    def warn(self, text: str) -> None:
        """Log a rate-limited warning."""
        ...


class NodeServer(Protocol):
    """Serves the connections of other nodes."""

    #: A connection that sends nothing for this long is from a client.
    first_bytes_s: float

    async def accept(self, connection: socket.socket, address: Endpoint, is_tls: bool) -> None:
        """Take ownership of the socket. Never raises OSError."""
        ...


class Port:
    """The port of the listener `name`. Without `nodes`, every connection is treated as a client."""

    def __init__(self, name: str, nodes: NodeServer | None = None) -> None:
        self._name = name
        self._nodes = nodes
        self._sockets: list[socket.socket] = []
        self._backlog = 0
        self._waiting_count = 0
        self._tasks: set[asyncio.Task[None]] = set()

    async def bind(self, bind: Endpoint, backlog: int) -> int:
        """Bind the port without listening yet, and return its number. Raises OSError."""
        self._sockets = _bind(bind)
        self._backlog = backlog
        port: int = self._sockets[0].getsockname()[1]
        return port

    def start(self, connect: Connect, observer: HandshakeObserver) -> None:
        """Accept connections; `connect` makes the protocol for each client. Raises OSError."""
        for each in self._sockets:
            # Listen only now, because health checks treat an open port as a ready node.
            each.listen(self._backlog)
            self._watch(each, connect, observer)

    def stop(self) -> None:
        """Accept no more connections, and close those that were not handed over yet."""
        for task in tuple(self._tasks):
            task.cancel()
        for each in self._sockets:
            asyncio.get_running_loop().remove_reader(each.fileno())
            each.close()
        self._sockets.clear()

    def principal(self, transport: asyncio.BaseTransport) -> str | None:
        """Return the principal of a client that does not use SASL."""
        return ANONYMOUS

    async def _connect_client(self, client: socket.socket, connect: Connect, warn: Callable[[str], None]) -> bool:
        """Hand the socket to its protocol, or close it. Returns whether it was handed over."""
        try:
            await asyncio.get_running_loop().connect_accepted_socket(connect, client)
        except OSError:
            client.close()
            return False
        return True

    def _run(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _watch(self, listening: socket.socket, connect: Connect, observer: HandshakeObserver) -> None:
        asyncio.get_running_loop().add_reader(listening.fileno(), self._accept, listening, connect, observer)

    async def _back_off(self, listening: socket.socket, connect: Connect, observer: HandshakeObserver) -> None:
        await asyncio.sleep(_ACCEPT_BACKOFF_S)
        self._watch(listening, connect, observer)

    def _accept(self, listening: socket.socket, connect: Connect, observer: HandshakeObserver) -> None:
        try:
            client, address = listening.accept()
        except OSError as error:
            if error.errno in _OUT_OF_RESOURCES:
                asyncio.get_running_loop().remove_reader(listening.fileno())
                self._run(self._back_off(listening, connect, observer))
            return
        if not address:
            # macOS accepts a connection that was reset while it waited, and gives no address for it.
            client.close()
            return
        client.setblocking(False)
        with suppress(OSError):
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._run(self._receive(client, Endpoint(client_host(address[0]), address[1]), connect, observer))

    async def _receive(
        self, client: socket.socket, address: Endpoint, connect: Connect, observer: HandshakeObserver
    ) -> None:
        name, host = f"client {address} on {self._name}", address.host
        may_be_node = self._nodes is not None and not _has_sent_as_client(client)
        if (
            may_be_node
            and not observer.has_capacity(self._name, host)
            and await self._hand_over_if_node(client, address, _FIRST_BYTES_WHEN_FULL_S)
        ):
            return
        if observer.must_wait(self._name, host) and self._waiting_count < WAITING_MAX:
            await self._wait_for_capacity(client, host, observer)
        if not observer.on_handshake(name, self._name, host):
            client.close()
            return
        is_connected = False
        try:
            if not (may_be_node and await self._hand_over_if_node(client, address)):
                is_connected = await self._connect_client(
                    client, connect, lambda reason: observer.warn(f"{name}: {reason}")
                )
        finally:
            if not is_connected:
                observer.on_handshake_failure(self._name, host)

    async def _wait_for_capacity(self, client: socket.socket, host: str, observer: HandshakeObserver) -> None:
        self._waiting_count += 1
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(WAITING_S):
                    while observer.must_wait(self._name, host):  # noqa: ASYNC110
                        await asyncio.sleep(_WAITING_POLL_S)
        except asyncio.CancelledError:
            client.close()
            raise
        finally:
            self._waiting_count -= 1

    async def _hand_over_if_node(
        self, client: socket.socket, address: Endpoint, timeout_s: float | None = None
    ) -> bool:
        """If the first bytes are those of a node, hand the socket over and return True."""
        if self._nodes is None:
            return False
        try:
            async with asyncio.timeout(timeout_s or self._nodes.first_bytes_s):
                while (first := await peek(client)) and is_node(first) is None:  # noqa: ASYNC110
                    # A socket with unread bytes is always readable, so there is no event to wait for.
                    await asyncio.sleep(_PARTIAL_POLL_S)
        except OSError:
            return False
        except asyncio.CancelledError:
            client.close()
            raise
        if not is_node(first):
            return False
        await self._nodes.accept(client, address, first.startswith(TLS_HANDSHAKE))
        return True


def _has_sent_as_client(peer: socket.socket) -> bool:
    """Return whether the bytes that have already arrived are those of a client."""
    try:
        return is_node(peer.recv(FIRST_BYTES_MAX, socket.MSG_PEEK)) is False
    except OSError:
        return False


async def peek(client: socket.socket) -> bytes:
    """Wait for the first bytes and return them without consuming them; empty if the peer closed. Raises OSError."""
    with suppress(BlockingIOError):
        return client.recv(FIRST_BYTES_MAX, socket.MSG_PEEK)
    loop = asyncio.get_running_loop()
    readable = asyncio.Event()
    loop.add_reader(client.fileno(), readable.set)
    try:
        await readable.wait()
    finally:
        loop.remove_reader(client.fileno())
    return client.recv(FIRST_BYTES_MAX, socket.MSG_PEEK)


def _bind(bind: Endpoint) -> list[socket.socket]:
    """Return a bound socket for each address of the host, all with the same port number. Raises OSError."""
    # As in Java, either wildcard address means both IPv4 and IPv6.
    host = None if bind.host in ANY_ADDRESS else bind.host
    found = socket.getaddrinfo(host, bind.port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
    sockets: list[socket.socket] = []
    errors: list[OSError] = []
    for family, address in dict.fromkeys((info[0], info[4]) for info in found):
        port = sockets[0].getsockname()[1] if sockets else bind.port
        try:
            sockets.append(_bound_socket(family, (address[0], port, *address[2:])))
        except OSError as error:
            errors.append(error)
    fatal = [error for error in errors if not sockets or error.errno not in _NO_FAMILY]
    if fatal:
        for each in sockets:
            each.close()
        raise OSError(fatal[0].errno, f"cannot listen on {bind}: {fatal[0].strerror}")
    return sockets


def _bound_socket(family: socket.AddressFamily, address: tuple[Any, ...]) -> socket.socket:
    bound = socket.socket(family, socket.SOCK_STREAM)
    try:
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if family == socket.AF_INET6:
            bound.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        bound.bind(address)
    except OSError:
        bound.close()
        raise
    bound.setblocking(False)
    stop_pacing_on_loopback(bound)
    return bound
