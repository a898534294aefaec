"""Open connections to other nodes: name lookup, TCP, TLS and authentication.

A connection attempt continues after its caller times out, and the next caller gets its result. Distant nodes can
therefore connect even if the handshakes take longer than the timeout of a single request.
"""

import asyncio
import ssl
from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple

from cluster.config.addresses import is_loopback
from cluster.ids import Endpoint
from cluster.net.connector import Connector
from cluster.net.http2 import Http2Connection, Http2Stream
from cluster.net.receivers import UNNAMED_S
from cluster.seams import ANY_RECEIVER
from cluster.tasks.await_shared import await_shared
from cluster.timeouts import DEFAULT_TIMEOUTS, Timeouts

#: A connection is closed after being idle this long, because brokers may restart at other addresses.
IDLE_S: Final = 60.0

#: The peer of a connection, its receiver, and the method of its stream or "" for calls.
_Key = tuple[Endpoint, str, str]
#: Prepares a new connection by authenticating, and opens the stream of a dedicated one. Raises OSError or StreamBroken.
Prepare = Callable[[Http2Connection], Awaitable[Http2Stream | None]]


class _Prepared(NamedTuple):
    connection: Http2Connection
    stream: Http2Stream | None


class Dialer:
    """Opens and caches connections. `new_connection` creates their protocols, which the owner must abort at exit."""

    def __init__(self, new_connection: Callable[[], Http2Connection], timeouts: Timeouts = DEFAULT_TIMEOUTS) -> None:
        self._new_connection = new_connection
        self._handshake_s = timeouts.progress_ms / 1000
        self._connector = Connector()
        #: Attempts in progress, and successful attempts whose connection has not been taken by a stream.
        self._attempts: dict[_Key, asyncio.Task[_Prepared]] = {}
        self._idle_timers: dict[asyncio.Task[_Prepared], asyncio.TimerHandle] = {}

    async def shared(
        self, peer: Endpoint, receiver: str, tls: Callable[[], Awaitable[ssl.SSLContext]] | None, prepare: Prepare
    ) -> Http2Connection:
        """Return the connection that all calls to `receiver` at `peer` share. Raises OSError."""
        return (await await_shared(self._attempt((peer, receiver, ""), tls, prepare))).connection

    async def exclusive(
        self,
        peer: Endpoint,
        receiver: str,
        method: str,
        tls: Callable[[], Awaitable[ssl.SSLContext]] | None,
        prepare: Prepare,
    ) -> Http2Stream:
        """Return the stream that `prepare` has opened on a dedicated connection. Raises OSError and StreamBroken."""
        key = (peer, receiver, method)
        while True:
            attempt = self._attempt(key, tls, prepare)
            stream = (await await_shared(attempt)).stream
            assert stream is not None
            if self._attempts.get(key) is attempt:
                del self._attempts[key]
                # The timer would keep the connection and its buffer in memory after the stream has ended.
                if (timer := self._idle_timers.pop(attempt, None)) is not None:
                    timer.cancel()
                return stream

    def stop(self) -> None:
        """Cancel the attempts in progress."""
        attempts, self._attempts = self._attempts, {}
        for attempt in attempts.values():
            attempt.cancel()

    def _attempt(
        self, key: _Key, tls: Callable[[], Awaitable[ssl.SSLContext]] | None, prepare: Prepare
    ) -> "asyncio.Task[_Prepared]":
        attempt = self._attempts.get(key)
        if attempt is None or (
            attempt.done() and (_has_failed(attempt) or not attempt.result().connection.can_open_streams)
        ):
            attempt = self._attempts[key] = asyncio.ensure_future(self._connect(key[0], tls, prepare))
            attempt.add_done_callback(lambda done: self._on_done(key, done))
        return attempt

    def _on_done(self, key: _Key, attempt: "asyncio.Task[_Prepared]") -> None:
        if _has_failed(attempt):
            self._forget(key, attempt)
        else:
            self._close_when_idle(key, attempt, -1)

    def _close_when_idle(self, key: _Key, attempt: "asyncio.Task[_Prepared]", last_stream_id: int) -> None:
        (connection, untaken_stream), is_named = attempt.result(), key[1] != ANY_RECEIVER
        if not is_named and last_stream_id >= 0:
            self._forget(key, attempt)
        is_used = connection.has_streams or (connection.can_open_streams and _is_kept(key))
        if connection.last_stream_id == last_stream_id and (untaken_stream or not is_used):
            self._forget(key, attempt)
            del self._idle_timers[attempt]
            connection.close("it was idle")
        else:
            call_later = asyncio.get_running_loop().call_later
            self._idle_timers[attempt] = call_later(
                IDLE_S if is_named else UNNAMED_S, self._close_when_idle, key, attempt, connection.last_stream_id
            )

    def _forget(self, key: _Key, attempt: "asyncio.Task[_Prepared]") -> None:
        if self._attempts.get(key) is attempt:
            del self._attempts[key]

    async def _connect(
        self, peer: Endpoint, tls: Callable[[], Awaitable[ssl.SSLContext]] | None, prepare: Prepare
    ) -> _Prepared:
        connected = await self._connector.connect(peer)
        connection = self._new_connection()
        try:
            async with asyncio.timeout(self._handshake_s):
                await asyncio.get_running_loop().create_connection(
                    lambda: connection,
                    sock=connected,
                    ssl=None if tls is None else await tls(),
                    server_hostname=None if tls is None else peer.host,
                )
                return _Prepared(connection, await prepare(connection))
        except BaseException as error:
            connection.abort("it could not be set up")
            if isinstance(error, TimeoutError):
                raise OSError(f"no handshake within {self._handshake_s:g} s") from None
            if isinstance(error, ssl.SSLCertVerificationError):
                raise OSError(f"its certificate is not trusted: {error.verify_message}") from None
            if isinstance(error, ConnectionError) and tls is not None:
                raise OSError("it closed the connection during the TLS handshake") from None
            raise


def _is_kept(key: _Key) -> bool:
    """The connection to another machine's controller stays open, so that commands need no name server."""
    peer, receiver, _ = key
    return receiver.startswith("controller-") and not is_loopback(peer.host)


def _has_failed(attempt: "asyncio.Task[_Prepared]") -> bool:
    return attempt.cancelled() or attempt.exception() is not None
