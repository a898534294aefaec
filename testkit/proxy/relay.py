"""Relays client connections to the brokers of a local cluster, and applies the faults.

Each broker has a port here, which replaces the broker's own in every response. Like Apache Kafka, a connection handles
one request at a time, so a held request also holds those behind it.
"""

import asyncio
import socket
from collections import OrderedDict
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, Final, Protocol

from cluster.errors import ErrorCode
from cluster.ids import Uuid
from cluster.wire.headers import decode_response, encode_request, encode_response
from cluster.wire.messages.fetch import FetchResponse
from cluster.wire.primitives import DecodeError
from cluster.wire.registry import APIS
from testkit.local.cluster import HOST
from testkit.proxy.calls import TOPIC_FIELDS, Call, read_call, topic_of
from testkit.proxy.refusals import AFTER_WRITE, refusal
from testkit.proxy.rules import Fault, Faults

#: The limit of a request, and of the requests that wait on one connection.
_REQUEST_BYTES_MAX: Final = 128 * 2**20
_RESPONSE_BYTES_MAX: Final = 2**31
_HOLD_CHECK_S: Final = 0.02
#: More topics than a local cluster can have at a time.
_TOPICS_MAX: Final = 100_000
_CLOSED: Final = (OSError, asyncio.IncompleteReadError, DecodeError)
_STORING_APIS: Final = ("Produce", "OffsetCommit", "TxnOffsetCommit", "EndTxn")
#: The field of a response that lists brokers.
_ADDRESS_FIELDS: Final = {
    "FindCoordinator": "coordinators",
    **dict.fromkeys(("Metadata", "DescribeCluster"), "brokers"),
    **dict.fromkeys(("Produce", "Fetch", "ShareFetch", "ShareAcknowledge"), "node_endpoints"),
}


class Observer(Protocol):
    #: Says which requests no fault applies to.
    is_exempt: Callable[[Call], bool]

    def on_request(self, call: Call, fault: Fault | None) -> None:
        """See a request, with its fault, before the broker does."""


class Proxy:
    """A TCP proxy with one port for each broker, which applies `faults` to the requests that pass."""

    def __init__(self) -> None:
        self.faults = Faults()
        #: The current trial of `run --chaos`, if any.
        self.observer: Observer | None = None
        #: A client learns each id from a Metadata response, and so does the proxy.
        self.topic_names: OrderedDict[Uuid, str] = OrderedDict()
        self._ports: dict[int, int] = {}
        self._servers: list[asyncio.Server] = []
        self._connections: dict[_Connection, asyncio.Task[None]] = {}

    @property
    def has_clients(self) -> bool:
        """A client that has gone counts until the broker has handled its last write or commit."""
        return any(each.is_open or each.is_storing for each in self._connections)

    def fault_for(self, call: Call) -> Fault | None:
        """Select the fault of a request, and tell the observer."""
        if self.observer is None:
            return self.faults.select(call)
        fault = None if self.observer.is_exempt(call) else self.faults.select(call)
        self.observer.on_request(call, fault)
        return fault

    def remember_topic(self, topic_id: Uuid, name: str) -> None:
        """At the limit, forget the topic that no Metadata response has listed for the longest time."""
        self.topic_names[topic_id] = name
        self.topic_names.move_to_end(topic_id)
        if len(self.topic_names) > _TOPICS_MAX:
            self.topic_names.popitem(last=False)

    async def port_for(self, broker_port: int, listener: socket.socket | None = None) -> int:
        """Return the port that leads to a broker, and listen there if it is new."""
        if broker_port not in self._ports:
            listener = listener or socket.create_server((HOST, 0))
            self._ports[broker_port] = listener.getsockname()[1]
            self._servers.append(await asyncio.start_server(partial(self._accept, broker_port), sock=listener))
        return self._ports[broker_port]

    async def aclose(self) -> None:
        for server in self._servers:
            server.close()
        for task in self._connections.values():
            task.cancel()
        await asyncio.gather(*self._connections.values(), return_exceptions=True)

    def _accept(self, broker_port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connection = _Connection(self)
        task = self._connections[connection] = asyncio.create_task(connection.run(broker_port, reader, writer))
        task.add_done_callback(lambda _: self._connections.pop(connection))


class _Connection:
    """One client's connection to the proxy, with the proxy's own connection to the broker."""

    def __init__(self, proxy: Proxy) -> None:
        self.is_open = True
        self.is_storing = False
        self._proxy = proxy
        self._requests: asyncio.Queue[bytes | None] = asyncio.Queue()
        self._queued_bytes = 0
        self._session_topics: set[str] = set()

    async def run(self, broker_port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        reading = asyncio.create_task(self._read_ahead(reader))
        writers = [writer]
        try:
            writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._from_broker, self._to_broker = await asyncio.open_connection(HOST, broker_port)
            writers.append(self._to_broker)
            while (frame := await self._requests.get()) is not None:
                self._queued_bytes -= len(frame)
                response = await self._handle(frame)
                if response is None or (response and not self.is_open):
                    break
                if response:
                    writer.write(response)
                    await writer.drain()
        except _CLOSED:
            pass
        finally:
            reading.cancel()
            for each in writers:
                each.close()

    async def _read_ahead(self, reader: asyncio.StreamReader) -> None:
        """Only reading shows that the client of a held request has gone."""
        with suppress(*_CLOSED):
            while True:
                frame = await _read_frame(reader, _REQUEST_BYTES_MAX)
                self._requests.put_nowait(frame)
                self._queued_bytes += len(frame)
                while self._queued_bytes > _REQUEST_BYTES_MAX:  # noqa: ASYNC110
                    await asyncio.sleep(_HOLD_CHECK_S)
        self.is_open = False
        self._requests.put_nowait(None)

    async def _handle(self, frame: bytes) -> bytes | None:
        """Return what the client receives, or None to close its connection."""
        call = read_call(frame, self._proxy.topic_names)
        request = _sized(frame)
        if call.api == "Fetch":
            call.topics = self._session_topics = call.topics.union(
                self._session_topics if call.is_incremental_fetch else ()
            )
        fault = self._proxy.fault_for(call)
        if fault is None:
            return await self._forward(call, request)
        if fault.action == "refuse" and call.is_incremental_fetch:
            # The client then sends a full fetch, which names the partitions to refuse.
            return _encoded(call, FetchResponse(error_code=ErrorCode.FETCH_SESSION_ID_NOT_FOUND))
        fault.fired += 1
        if fault.action == "refuse":
            return await self._refuse(call, request, fault)
        if fault.action == "lose-response":
            await self._forward(call, request)
            return None
        clock = asyncio.get_running_loop().time
        end_s = clock() + fault.delay_ms / 1000 if fault.action == "delay" else float("inf")
        while fault.id in self._proxy.faults.by_id and clock() < end_s:
            await asyncio.sleep(min(_HOLD_CHECK_S, end_s - clock()))
            if fault.action == "hold" and not self.is_open:
                return None
        return await self._forward(call, request)

    async def _refuse(self, call: Call, request: bytes, fault: Fault) -> bytes | None:
        refused = [entry for name, entry in call.entries if fault.topic in ("", name)]
        others = [entry for name, entry in call.entries if fault.topic not in ("", name)]
        is_written = fault.error in AFTER_WRITE
        response = None
        if others and not is_written:
            setattr(call.body, TOPIC_FIELDS[call.api], others)
            if call.api == "Fetch":
                # A new session would lack the refused partitions.
                call.body.session_epoch = -1
            header = call.header
            request = b"".join(encode_request(call.body, header.api_version, header.correlation_id, header.client_id))
        if (others or is_written) and (received := await self._forward(call, request)):
            response = _decoded(call, received[4:])
            if is_written:
                names = self._proxy.topic_names
                response.responses = [e for e in response.responses if fault.topic not in ("", topic_of(e, names))]
        # With acks=0, a broker reports an error by closing the connection.
        return _encoded(call, refusal(call, ErrorCode[fault.error], refused, response)) if call.has_response else None

    async def _forward(self, call: Call, request: bytes) -> bytes:
        """Return the broker's response, with the proxy's addresses."""
        self._to_broker.write(request)
        await self._to_broker.drain()
        if not call.has_response:
            return b""
        self.is_storing = call.api in _STORING_APIS
        frame = await _read_frame(self._from_broker, _RESPONSE_BYTES_MAX)
        self.is_storing = False
        if call.api not in _ADDRESS_FIELDS:
            return _sized(frame)
        response = _decoded(call, frame)
        if call.api == "Metadata":
            for topic in response.topics:
                if topic.name:
                    self._proxy.remember_topic(topic.topic_id, topic.name)
        brokers = [e for e in (response, *getattr(response, _ADDRESS_FIELDS[call.api])) if getattr(e, "port", 0) > 0]
        for broker in brokers:
            broker.host = HOST
            broker.port = await self._proxy.port_for(broker.port)
        return _encoded(call, response) if brokers else _sized(frame)


async def _read_frame(reader: asyncio.StreamReader, size_max: int) -> bytes:
    size = int.from_bytes(await reader.readexactly(4))
    if not 0 < size <= size_max:
        raise DecodeError("frame", "size", 0, f"{size} bytes")
    return await reader.readexactly(size)


def _sized(frame: bytes) -> bytes:
    return len(frame).to_bytes(4) + frame


def _decoded(call: Call, frame: bytes) -> Any:
    return decode_response(APIS[call.header.api_key].response, call.header.api_version, frame)


def _encoded(call: Call, response: Any) -> bytes:
    return b"".join(encode_response(response, call.header.api_version, call.header.correlation_id))
