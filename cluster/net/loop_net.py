"""Traffic between brokers on the event loop: the `Net` seam over gRPC whose streams and server need no threads.

Everything that is served, and the streams of `methods`, run over `cluster/net/http2.py`; whatever else this process
asks of others goes through gRPC's library, as does everything where nodes have certificates. Both speak the same gRPC,
so either side may be the other one.
"""

import asyncio
import errno
import logging
import socket
from collections.abc import Collection
from typing import Final
from urllib.parse import quote

from cluster.ids import Endpoint
from cluster.net.grpc_net import PEER_KEY, GrpcNet
from cluster.net.http2 import MAX_MESSAGE_BYTES, HeaderList, Headers, Http2Connection, Http2Stream
from cluster.net.loopback import stop_pacing_on_loopback
from cluster.seams import CallHandler, Stream, StreamBroken, StreamHandler, Unavailable

log = logging.getLogger(__name__)

_BACKLOG: Final = 1024
#: How long a handler may go on after its stream broke.
_HANDLER_END_S: Final = 5.0
_REASON_CHARS_MAX: Final = 500
_CONTENT_TYPE: Final = ("content-type", "application/grpc")
_BEGIN: Final = ((":status", "200"), _CONTENT_TYPE)
_DONE: Final = (("grpc-status", "0"),)
#: gRPC's numbers for a method that is not served, and for a handler that failed.
_UNIMPLEMENTED: Final = 12
_UNKNOWN: Final = 2


class LoopNet:
    """The `Net` of one process, known to others as `name`; `calls` is how it asks what is no stream of `methods`."""

    max_message_bytes = MAX_MESSAGE_BYTES

    def __init__(self, name: str, methods: Collection[str], calls: GrpcNet) -> None:
        self._name = name
        self._methods = frozenset(methods)
        self._net = calls
        self._calls: dict[str, CallHandler] = {}
        self._handlers: dict[str, StreamHandler] = {}
        self._server: asyncio.AbstractServer | None = None
        #: Both those that came in and those that went out.
        self._connections: set[Http2Connection] = set()
        self._tasks: set[asyncio.Task[None]] = set()

    async def call(self, peer: Endpoint, method: str, request: bytes, timeout_ms: int) -> bytes:
        return await self._net.call(peer, method, request, timeout_ms)

    async def open(self, peer: Endpoint, method: str, timeout_ms: int) -> Stream:
        if method not in self._methods:
            return await self._net.open(peer, method, timeout_ms)
        connection = self._connection()
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                await asyncio.get_running_loop().create_connection(lambda: connection, peer.host, peer.port)
                stream = connection.open(
                    (
                        (":method", "POST"),
                        (":scheme", "http"),
                        (":path", f"/{method}"),
                        (":authority", str(peer)),
                        ("te", "trailers"),
                        _CONTENT_TYPE,
                        (PEER_KEY, self._name),
                    )
                )
                # An empty message says that the stream is accepted.
                await stream.recv()
        except TimeoutError:
            reason = f"no answer in {timeout_ms} ms"
        except (OSError, StreamBroken) as error:
            reason = str(error)
        except asyncio.CancelledError:
            connection.abort("given up")
            raise
        else:
            # It has this connection for itself.
            stream.on_end = lambda: connection.close("the stream ended")
            return stream
        connection.abort(reason)
        raise Unavailable(f"{method} at {peer}: {reason}")

    def serve_call(self, method: str, handler: CallHandler) -> None:
        self._calls[f"/{method}"] = handler

    def serve_stream(self, method: str, handler: StreamHandler) -> None:
        self._handlers[f"/{method}"] = handler

    async def start(self, listen: Endpoint) -> Endpoint:
        try:
            listening = _listen(listen)
        except OSError as error:
            raise OSError(
                error.errno or errno.EADDRINUSE, f"cannot listen on {listen} for other nodes: {error}"
            ) from None
        stop_pacing_on_loopback(listening)
        loop = asyncio.get_running_loop()
        self._server = await loop.create_server(lambda: self._connection(self), sock=listening, backlog=_BACKLOG)
        port: int = listening.getsockname()[1]
        return Endpoint(listen.host, port)

    async def stop(self) -> None:
        if self._server is not None:
            self._server.close()
            self._server = None
        for connection in tuple(self._connections):
            connection.abort("this node stops")
        for task in tuple(self._tasks):
            task.cancel()
        await self._net.stop()

    def _connection(self, streams: "LoopNet | None" = None) -> Http2Connection:
        connection = Http2Connection(streams)
        self._connections.add(connection)
        connection.on_lost = lambda: self._connections.discard(connection)
        return connection

    # What connections call.

    def on_open(self, stream: Http2Stream, headers: Headers) -> None:
        """A client calls."""
        method, peer = headers.get(":path", ""), headers.get(PEER_KEY, "")
        if (call := self._calls.get(method)) is not None:
            work = self._answer(call, peer, stream)
        elif (handler := self._handlers.get(method)) is not None:
            work = self._converse(handler, peer, stream)
        else:
            stream.finish((*_BEGIN, *_failed(_UNIMPLEMENTED, f"{method} is not served here")))
            return
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _answer(self, handler: CallHandler, peer: str, stream: Http2Stream) -> None:
        task = asyncio.current_task()
        assert task is not None, "started as one"
        # The caller gives up.
        stream.on_end = lambda: _cancel(task)
        #: What is still to be said before anything else.
        beginning: HeaderList = _BEGIN
        try:
            answer = await handler(peer, await stream.recv())
            stream.begin(beginning)
            beginning = ()
            await stream.send(answer)
            trailers: HeaderList = _DONE
        except StreamBroken:
            return
        except Exception as error:
            if not isinstance(error, Unavailable):
                log.exception("a question of %s failed in a way that nobody foresaw", peer)
            trailers = (*beginning, *_failed(_UNKNOWN, str(error)))
        stream.on_end = None
        stream.finish(trailers)

    async def _converse(self, handler: StreamHandler, peer: str, stream: Http2Stream) -> None:
        stream.begin(_BEGIN)
        try:
            await stream.send(b"")
        except StreamBroken:
            return
        running = asyncio.ensure_future(handler(peer, stream))
        stream.on_end = lambda: self._end_soon(running)
        trailers: HeaderList = _DONE
        try:
            await running
        except StreamBroken:
            pass
        except Exception as error:
            log.exception("a stream of %s failed in a way that nobody foresaw", peer)
            trailers = _failed(_UNKNOWN, str(error))
        finally:
            running.cancel()
        stream.on_end = None
        stream.finish(trailers)

    @staticmethod
    def _end_soon(handler: "asyncio.Future[None]") -> None:
        """The handler sees StreamBroken; it may not go on for ever."""
        timer = asyncio.get_running_loop().call_later(_HANDLER_END_S, handler.cancel)
        handler.add_done_callback(lambda _: timer.cancel())


def _cancel(task: "asyncio.Task[None]") -> None:
    task.cancel()


def _failed(status: int, message: str) -> HeaderList:
    return (("grpc-status", str(status)), ("grpc-message", quote(message[:_REASON_CHARS_MAX])))


def _listen(listen: Endpoint) -> socket.socket:
    """A socket for IPv4 and IPv6 where no host is named. Raises OSError."""
    if listen.host:
        family, *_, address = socket.getaddrinfo(listen.host, listen.port, type=socket.SOCK_STREAM)[0]
        return socket.create_server(address[:2], family=family, backlog=_BACKLOG)
    if socket.has_dualstack_ipv6():
        return socket.create_server(("", listen.port), family=socket.AF_INET6, backlog=_BACKLOG, dualstack_ipv6=True)
    return socket.create_server(("", listen.port), backlog=_BACKLOG)
