"""Relays TCP connections to a database or an API, and holds, refuses or cuts them. It needs to know no protocol."""

import asyncio
import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final, Literal

from testkit.local.cluster import HOST

HTTP_REQUEST: Final = re.compile(rb"[A-Z]+ \S+ HTTP/1\.[01]\r\n")
_UNAVAILABLE: Final = b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
_READ_BYTES: Final = 2**16
_HELD_BYTES_MAX: Final = 64 * 2**20
_HOLD_CHECK_S: Final = 0.02


@dataclass(eq=False)
class SinkFault:
    """A rule for the bytes that a client sends.

    `hold` keeps them until the fault is removed, and drops them if the client goes first. `refuse` cuts the connection
    instead of passing them on, and `http-error` responds with status 503. `lose-response` passes them on, and cuts the
    connection when the response arrives.
    """

    action: Literal["hold", "refuse", "http-error", "lose-response"]
    #: 0 is no limit.
    count: int = 0
    #: Selects only the bytes in which this is found.
    pattern: re.Pattern[bytes] | None = None
    fired: int = 0

    def matches(self, data: bytes) -> bool:
        return not 0 < self.count <= self.fired and (self.pattern is None or bool(self.pattern.search(data)))


class SinkRelay:
    """A TCP relay on loopback. Each of its ports leads to one fixed address."""

    def __init__(self) -> None:
        self.faults: list[SinkFault] = []
        #: Sees what a client sends, with its fault, before the sink does.
        self.on_request: Callable[[bytes, SinkFault | None], None] = lambda data, fault: None
        #: Why the last connection to a sink has failed, if it has.
        self.connect_error = ""
        self._servers: list[asyncio.Server] = []
        self._connections: dict[_Connection, asyncio.Task[None]] = {}

    @property
    def is_holding(self) -> bool:
        return any(each.is_holding for each in self._connections)

    async def listen(self, host: str, port: int) -> int:
        """Return a new port that leads to this address. Raises OSError."""
        server = await asyncio.start_server(partial(self._accept, host, port), HOST, 0)
        self._servers.append(server)
        return int(server.sockets[0].getsockname()[1])

    async def cut_all(self) -> None:
        tasks = list(self._connections.values())
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def aclose(self) -> None:
        for server in self._servers:
            server.close()
        await self.cut_all()

    def _accept(self, host: str, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connection = _Connection(self, reader, writer)
        task = self._connections[connection] = asyncio.create_task(connection.run(host, port))
        task.add_done_callback(lambda _: self._connections.pop(connection))


class _Connection:
    """One client's connection to the relay, with the relay's own connection to the sink."""

    def __init__(self, relay: SinkRelay, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.is_holding = False
        self._relay = relay
        self._from_client = reader
        self._to_client = writer
        self._loses_response = False

    async def run(self, host: str, port: int) -> None:
        try:
            from_sink, to_sink = await asyncio.open_connection(host, port)
        except OSError as error:
            self._relay.connect_error = f"{host}:{port} cannot be reached: {error.strerror or error}"
            self._to_client.close()
            return
        responses = asyncio.create_task(self._pass_responses(from_sink))
        try:
            with suppress(OSError):
                if await self._pass_requests(to_sink, responses):
                    # A client may close its half of the connection, and still read.
                    to_sink.write_eof()
                    await responses
        finally:
            responses.cancel()
            to_sink.close()
            self._to_client.close()

    async def _pass_requests(self, to_sink: asyncio.StreamWriter, responses: asyncio.Task[None]) -> bool:
        """Return whether the client has ended its requests, and not a fault."""
        while data := await self._from_client.read(_READ_BYTES):
            fault = next((each for each in self._relay.faults if each.matches(data)), None)
            self._relay.on_request(data, fault)
            if fault is not None:
                fault.fired += 1
                if fault.action == "lose-response":
                    self._loses_response = True
                elif fault.action == "http-error" and HTTP_REQUEST.match(data):
                    responses.cancel()
                    await self._respond_with_error()
                    return False
                elif fault.action != "hold" or not (data := await self._hold(data, fault)):
                    return False
            to_sink.write(data)
            await to_sink.drain()
        return True

    async def _hold(self, data: bytes, fault: SinkFault) -> bytes:
        """Return all that has arrived when the fault ends, or nothing if the client goes first."""
        held = bytearray(data)
        self.is_holding = True
        try:
            while fault in self._relay.faults:
                # Only reading shows that the client has gone.
                with suppress(TimeoutError):
                    async with asyncio.timeout(_HOLD_CHECK_S):
                        if not (more := await self._from_client.read(_READ_BYTES)) or len(held) > _HELD_BYTES_MAX:
                            return b""
                        held += more
        finally:
            self.is_holding = False
        return bytes(held)

    async def _respond_with_error(self) -> None:
        self._to_client.write(_UNAVAILABLE)
        self._to_client.write_eof()
        # Closing with an unread body would reset the connection, and the client might not see the status.
        while await self._from_client.read(_READ_BYTES):
            pass

    async def _pass_responses(self, from_sink: asyncio.StreamReader) -> None:
        with suppress(OSError):
            while (data := await from_sink.read(_READ_BYTES)) and not self._loses_response:
                self._to_client.write(data)
                await self._to_client.drain()
        self._to_client.close()
