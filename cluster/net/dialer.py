"""Open connections to other nodes: name lookup, TCP, TLS and authentication.

A connection attempt continues after its caller times out, and the next caller gets its result. Distant nodes can
therefore connect even if the handshakes take longer than the timeout of a single request.
"""

import asyncio
import os
import socket
import ssl
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from contextlib import suppress
from ipaddress import ip_address
from threading import Thread
from typing import Final

from cluster.ids import Endpoint
from cluster.net.http2 import Http2Connection
from cluster.net.receivers import UNNAMED_S
from cluster.seams import ANY_RECEIVER
from cluster.tasks.await_shared import await_shared

#: Timeout for a TCP connection to one address. It allows for one retransmission of the SYN.
CONNECT_S: Final = 2.0
#: Timeout for the TLS handshake and authentication.
HANDSHAKE_S: Final = 10.0
#: A connection is closed after being idle this long, because brokers may restart at other addresses.
IDLE_S: Final = 60.0

#: The peer of a connection, with the method of its stream or the receiver of its calls.
_Key = tuple[Endpoint, str]
#: Prepares a new connection for use, for example by authenticating. Raises OSError.
Prepare = Callable[[Http2Connection], Awaitable[None]]


class Dialer:
    """Opens and caches connections. `new_connection` creates their protocols, which the owner must abort at exit."""

    def __init__(self, new_connection: Callable[[], Http2Connection]) -> None:
        self._new_connection = new_connection
        #: Attempts in progress, and successful attempts whose connection has not been taken by a stream.
        self._attempts: dict[_Key, asyncio.Task[Http2Connection]] = {}
        self._idle_timers: dict[asyncio.Task[Http2Connection], asyncio.TimerHandle] = {}

    async def shared(
        self, peer: Endpoint, receiver: str, tls: Callable[[], Awaitable[ssl.SSLContext]] | None, prepare: Prepare
    ) -> Http2Connection:
        """Return the connection that all calls to `receiver` at `peer` share. Raises OSError."""
        return await await_shared(self._attempt((peer, receiver), tls, prepare))

    async def exclusive(
        self, peer: Endpoint, method: str, tls: Callable[[], Awaitable[ssl.SSLContext]] | None, prepare: Prepare
    ) -> Http2Connection:
        """Return a dedicated connection for one stream. The caller must close it. Raises OSError."""
        key = (peer, method)
        while True:
            attempt = self._attempt(key, tls, prepare)
            connection = await await_shared(attempt)
            if self._attempts.get(key) is attempt:
                del self._attempts[key]
                # The timer would keep the connection and its buffer in memory after the stream has ended.
                if (timer := self._idle_timers.pop(attempt, None)) is not None:
                    timer.cancel()
                return connection

    def stop(self) -> None:
        """Cancel the attempts in progress."""
        attempts, self._attempts = self._attempts, {}
        for attempt in attempts.values():
            attempt.cancel()

    def _attempt(
        self, key: _Key, tls: Callable[[], Awaitable[ssl.SSLContext]] | None, prepare: Prepare
    ) -> "asyncio.Task[Http2Connection]":
        attempt = self._attempts.get(key)
        if attempt is None or (attempt.done() and (_has_failed(attempt) or not attempt.result().can_open_streams)):
            attempt = self._attempts[key] = asyncio.ensure_future(self._connect(key[0], tls, prepare))
            attempt.add_done_callback(lambda done: self._on_done(key, done))
        return attempt

    def _on_done(self, key: _Key, attempt: "asyncio.Task[Http2Connection]") -> None:
        if _has_failed(attempt):
            self._forget(key, attempt)
        else:
            self._close_when_idle(key, attempt, -1)

    def _close_when_idle(self, key: _Key, attempt: "asyncio.Task[Http2Connection]", last_stream_id: int) -> None:
        connection, is_named = attempt.result(), key[1] != ANY_RECEIVER
        if not is_named and last_stream_id >= 0:
            self._forget(key, attempt)
        if connection.last_stream_id == last_stream_id and not connection.has_streams:
            self._forget(key, attempt)
            del self._idle_timers[attempt]
            connection.close("it was idle")
        else:
            call_later = asyncio.get_running_loop().call_later
            self._idle_timers[attempt] = call_later(
                IDLE_S if is_named else UNNAMED_S, self._close_when_idle, key, attempt, connection.last_stream_id
            )

    def _forget(self, key: _Key, attempt: "asyncio.Task[Http2Connection]") -> None:
        if self._attempts.get(key) is attempt:
            del self._attempts[key]

    async def _connect(
        self, peer: Endpoint, tls: Callable[[], Awaitable[ssl.SSLContext]] | None, prepare: Prepare
    ) -> Http2Connection:
        connected = await _connect_socket(peer)
        connection = self._new_connection()
        try:
            async with asyncio.timeout(HANDSHAKE_S):
                await asyncio.get_running_loop().create_connection(
                    lambda: connection,
                    sock=connected,
                    ssl=None if tls is None else await tls(),
                    server_hostname=None if tls is None else peer.host,
                )
                await prepare(connection)
        except BaseException as error:
            connection.abort("it could not be set up")
            if isinstance(error, TimeoutError):
                raise OSError(f"no handshake within {HANDSHAKE_S:g} s") from None
            if isinstance(error, ssl.SSLCertVerificationError):
                raise OSError(f"its certificate is not trusted: {error.verify_message}") from None
            if isinstance(error, ConnectionError) and tls is not None:
                raise OSError("it closed the connection during the TLS handshake") from None
            raise
        return connection


def _has_failed(attempt: "asyncio.Task[Http2Connection]") -> bool:
    return attempt.cancelled() or attempt.exception() is not None


async def _connect_socket(peer: Endpoint) -> socket.socket:
    """Return a socket connected to the first reachable address of `peer`. Raises OSError."""
    reason = "the name has no address"
    for family, host in await _addresses(peer.host):
        try:
            return await _connect_to(family, Endpoint(host, peer.port))
        except TimeoutError:
            reason = f"no connection within {CONNECT_S:g} s"
        except OSError as error:
            reason = os.strerror(error.errno) if error.errno else str(error)
    raise OSError(reason)


async def _connect_to(family: socket.AddressFamily, address: Endpoint) -> socket.socket:
    connected = socket.socket(family, socket.SOCK_STREAM)
    try:
        connected.setblocking(False)
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        async with asyncio.timeout(CONNECT_S):
            await asyncio.get_running_loop().sock_connect(connected, (address.host, address.port))
    except BaseException:
        connected.close()
        raise
    return connected


async def _addresses(host: str) -> list[tuple[socket.AddressFamily, str]]:
    """Resolve `host`. Raises OSError.

    Each lookup gets its own thread. The event loop's pool runs only two at a time, so slow lookups of a dead node's
    name would delay connections to the nodes that replace it.
    """
    with suppress(ValueError):
        return [(socket.AF_INET6 if ip_address(host).version == 6 else socket.AF_INET, host)]
    result: Future[list[tuple[socket.AddressFamily, str]]] = Future()
    result.set_running_or_notify_cancel()

    def look_up() -> None:
        try:
            found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
            result.set_result(list(dict.fromkeys((info[0], str(info[4][0])) for info in found)))
        except (OSError, UnicodeError) as error:
            result.set_exception(OSError(f"the name {host} cannot be resolved: {getattr(error, 'strerror', error)}"))

    Thread(target=look_up, name="name-lookup", daemon=True).start()
    return await asyncio.wrap_future(result)
