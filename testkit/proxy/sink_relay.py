"""Relays TCP connections to a database or an API, and holds, cuts or fails their requests."""

import asyncio
import re
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final, Literal

from testkit.local.cluster import HOST
from testkit.proxy.postgresql import Session, is_postgresql
from testkit.proxy.sink_requests import HTTP, Request, http_error, read_request

_READ_BYTES: Final = 2**16
_HELD_BYTES_MAX: Final = 64 * 2**20
_HOLD_CHECK_S: Final = 0.02
#: A sink has stored nothing yet when it asks for the data: HTTP's status 100, and PostgreSQL's CopyInResponse.
_ASKS_FOR_DATA: Final = re.compile(rb"HTTP/1\.1 100 .*|(?:[123n]\0\0\0\x04)*G\0.{6}[\0\x01]*", re.DOTALL)


@dataclass(eq=False)
class SinkFault:
    """A rule for the requests that a client sends.

    `hold` keeps them until the fault is removed, and drops them if the client goes first. `refuse` cuts the connection
    instead of passing them on, and `error` responds with an error. `lose-response` passes them on, and cuts the
    connection when the response arrives.
    """

    action: Literal["hold", "refuse", "error", "lose-response"]
    #: 0 is no limit.
    count: int = 0
    selects: Callable[[Request], bool] = lambda request: True
    #: The name of the sink to hit.
    sink: str = ""
    #: For `error`, an HTTP status or PostgreSQL's SQLSTATE.
    error: str = ""
    fired: int = 0

    def matches(self, sink: str, request: Request) -> bool:
        return sink == self.sink and not 0 < self.count <= self.fired and self.selects(request)


class SinkRelay:
    """A TCP relay on loopback. Each of its ports leads to one fixed address."""

    def __init__(self) -> None:
        self.faults: list[SinkFault] = []
        #: Sees each request, with the name of its sink and its fault, before the sink does.
        self.observer: Callable[[str, Request, SinkFault | None], None] | None = None
        #: Why the last connection to a sink has failed, if it has.
        self.connect_error = ""
        self._servers: list[asyncio.Server] = []
        self._connections: dict[_Connection, asyncio.Task[None]] = {}

    @property
    def is_holding(self) -> bool:
        return any(each.is_holding for each in self._connections)

    def fault_for(self, sink: str, request: Request) -> SinkFault | None:
        """Select the fault of a request, and tell the observer."""
        fault = next((each for each in self.faults if each.matches(sink, request)), None)
        if self.observer is not None:
            self.observer(sink, request, fault)
        return fault

    async def listen(self, host: str, port: int, sink: str = "") -> int:
        """Return a new port that leads to this address. Raises OSError."""
        server = await asyncio.start_server(partial(self._accept, host, port, sink), HOST, 0)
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

    def _accept(
        self, host: str, port: int, sink: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        connection = _Connection(self, sink, reader, writer)
        task = self._connections[connection] = asyncio.create_task(connection.run(host, port))
        task.add_done_callback(lambda _: self._connections.pop(connection))


class _Connection:
    """One client's connection to the relay, with the relay's own connection to the sink."""

    def __init__(self, relay: SinkRelay, sink: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.is_holding = False
        self._relay = relay
        self._from_client = reader
        self._to_client = writer
        self._sink = sink
        self._loses_response = False
        self._is_new = True
        self._is_http = False
        self._postgresql: Session | None = None
        self._waiting: deque[Request] = deque()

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

    async def _receive(self) -> int:
        """Add the client's next requests to the waiting ones. Return the number of bytes, which is 0 at the end."""
        data = await self._from_client.read(_READ_BYTES)
        if self._is_new and is_postgresql(data):
            self._postgresql = Session()
        self._is_new = False
        if self._postgresql is not None:
            self._waiting += self._postgresql.requests(data)
        elif data:
            request = read_request(data)
            self._is_http |= request.protocol == HTTP
            # The body of an HTTP request may hold any word.
            self._waiting.append(
                Request(data, protocol=HTTP) if self._is_http and request.protocol != HTTP else request
            )
        return len(data)

    async def _pass_requests(self, to_sink: asyncio.StreamWriter, responses: asyncio.Task[None]) -> bool:
        """Return whether the client has ended its requests, and not a fault."""
        while await self._receive():
            # What the client has sent together stays together, so that a lost response follows all of it.
            passing = bytearray()
            while self._waiting:
                request = self._waiting.popleft()
                data = request.data
                fault = self._relay.fault_for(self._sink, request)
                if fault is not None:
                    fault.fired += 1
                    if fault.action == "lose-response":
                        self._loses_response = True
                    elif fault.action == "error" and self._postgresql is not None:
                        data = self._postgresql.failing(request, fault.error)
                    elif fault.action == "error":
                        responses.cancel()
                        await self._respond_with_status(fault.error)
                        return False
                    elif fault.action == "refuse" or not await self._hold(fault):
                        return False
                passing += data
            to_sink.write(passing)
            await to_sink.drain()
        return True

    async def _hold(self, fault: SinkFault) -> bool:
        """Wait until the fault ends. Return False if the client goes first."""
        held_bytes = 0
        self.is_holding = True
        try:
            while fault in self._relay.faults:
                # Only reading shows that the client has gone.
                with suppress(TimeoutError):
                    async with asyncio.timeout(_HOLD_CHECK_S):
                        if not (size := await self._receive()) or held_bytes > _HELD_BYTES_MAX:
                            return False
                        held_bytes += size
        finally:
            self.is_holding = False
        return True

    async def _respond_with_status(self, status: str) -> None:
        self._to_client.write(http_error(status))
        self._to_client.write_eof()
        # Closing with an unread body would reset the connection, and the client might not see the status.
        while await self._from_client.read(_READ_BYTES):
            pass

    async def _pass_responses(self, from_sink: asyncio.StreamReader) -> None:
        with suppress(OSError):
            while data := await from_sink.read(_READ_BYTES):
                if self._loses_response and not _ASKS_FOR_DATA.fullmatch(data):
                    break
                self._to_client.write(self._postgresql.responses(data) if self._postgresql else data)
                await self._to_client.drain()
        self._to_client.close()
