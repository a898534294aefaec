"""A proxy that adds latency and limits bandwidth between one client and a cluster.

Clients connect to the brokers' advertised addresses, so the proxy rewrites the responses that contain an address to
name its own ports.
"""

import asyncio
import socket
import struct
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

from cluster.wire.headers import decode_correlation_id, decode_response, encode_response
from cluster.wire.messages.groups import FIND_COORDINATOR, FindCoordinatorResponse
from cluster.wire.messages.list_offsets import LIST_OFFSETS, ListOffsetsResponse
from cluster.wire.messages.metadata import METADATA, MetadataResponse
from cluster.wire.messages.produce import PRODUCE, ProduceResponse
from cluster.wire.requests import decode_request_header

_SIZE_BYTES = 4
_FRAME_BYTES_MAX = 64 * 1024 * 1024
#: The size of the chunks that are forwarded.
_PIECE_BYTES = 4096


class SlowNetwork:
    """Forwards `bytes_per_s` per connection and direction, and delays every chunk by `delay_s`."""

    def __init__(self, addresses: str, *, bytes_per_s: int, delay_s: float) -> None:
        self._ports = [int(address.rpartition(":")[2]) for address in addresses.split(",")]
        self._bytes_per_s = bytes_per_s
        self._delay_s = delay_s
        #: Broker port -> proxy port.
        self._relayed: dict[int, int] = {}
        #: The bytes forwarded in both directions.
        self.passed = 0
        #: API key -> how much longer its requests take.
        self.request_delays_s: dict[int, float] = {}
        #: The next response to ListOffsets gets this error, and arrives together with the response behind it.
        self.list_offsets_error: int | None = None
        #: For each response to Produce: its time, and whether any partition has an error.
        self.produce_responses: list[tuple[float, bool]] = []

    @property
    def bootstrap(self) -> str:
        return ",".join(f"127.0.0.1:{port}" for port in self._relayed.values())

    async def serve(self, ready: threading.Event, stop: asyncio.Event) -> None:
        tasks: set[asyncio.Task[None]] = set()
        servers = []
        for port in self._ports:

            async def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, port: int = port) -> None:
                task = asyncio.current_task()
                assert task is not None
                tasks.add(task)
                try:
                    await self._relay(reader, writer, port)
                finally:
                    tasks.discard(task)

            server = await asyncio.start_server(accept, "127.0.0.1", 0)
            self._relayed[port] = server.sockets[0].getsockname()[1]
            servers.append(server)
        ready.set()
        await stop.wait()
        for server in servers:
            server.close()
        for task in tuple(tasks):
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _relay(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, port: int) -> None:
        try:
            broker_reader, broker_writer = await asyncio.open_connection("127.0.0.1", port)
        except OSError:
            # A reset is closest to a closed port. franz-go takes an orderly close for a wrong security protocol.
            writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            writer.close()
            return
        #: Correlation id -> (API key, version) for the requests in flight.
        in_flight: dict[int, tuple[int, int]] = {}
        ways = [
            asyncio.ensure_future(self._pass_requests(reader, broker_writer, in_flight)),
            asyncio.ensure_future(self._pass_responses(broker_reader, writer, in_flight)),
        ]
        try:
            await asyncio.wait(ways, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for way in ways:
                way.cancel()
            await asyncio.gather(*ways, return_exceptions=True)
            broker_writer.close()
            writer.close()

    async def _pass_requests(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, in_flight: dict[int, tuple[int, int]]
    ) -> None:
        while True:
            frame = await _read_frame(reader)
            header = decode_request_header(frame)
            await asyncio.sleep(self.request_delays_s.get(header.api_key, 0))
            if header.api_key in (METADATA.key, FIND_COORDINATOR.key, LIST_OFFSETS.key, PRODUCE.key):
                in_flight[header.correlation_id] = (header.api_key, header.api_version)
            await self._drip(len(frame).to_bytes(_SIZE_BYTES, "big") + frame, writer)

    async def _pass_responses(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, in_flight: dict[int, tuple[int, int]]
    ) -> None:
        while True:
            frame = await _read_frame(reader)
            api_key, version = in_flight.pop(decode_correlation_id(frame), (None, 0))
            if api_key == METADATA.key:
                metadata = decode_response(MetadataResponse, version, frame)
                for broker in metadata.brokers:
                    broker.port = self._relayed[broker.port]
                await self._drip(b"".join(encode_response(metadata, version, decode_correlation_id(frame))), writer)
            elif api_key == FIND_COORDINATOR.key:
                found = decode_response(FindCoordinatorResponse, version, frame)
                found.port = self._relayed.get(found.port, found.port)
                for coordinator in found.coordinators:
                    coordinator.port = self._relayed.get(coordinator.port, coordinator.port)
                await self._drip(b"".join(encode_response(found, version, decode_correlation_id(frame))), writer)
            elif api_key == PRODUCE.key:
                written = decode_response(ProduceResponse, version, frame)
                for endpoint in written.node_endpoints:
                    endpoint.port = self._relayed[endpoint.port]
                has_error = any(each.error_code for topic in written.responses for each in topic.partition_responses)
                self.produce_responses.append((time.monotonic(), has_error))
                await self._drip(b"".join(encode_response(written, version, decode_correlation_id(frame))), writer)
            elif api_key == LIST_OFFSETS.key and self.list_offsets_error is not None:
                offsets = decode_response(ListOffsetsResponse, version, frame)
                offsets.topics[0].partitions[0].error_code, self.list_offsets_error = self.list_offsets_error, None
                data = b"".join(encode_response(offsets, version, decode_correlation_id(frame)))
                if any(key == LIST_OFFSETS.key for key, _ in in_flight.values()):
                    frame = await _read_frame(reader)
                    data += len(frame).to_bytes(_SIZE_BYTES, "big") + frame
                await self._drip(data, writer)
            else:
                await self._drip(len(frame).to_bytes(_SIZE_BYTES, "big") + frame, writer)

    async def _drip(self, data: bytes, writer: asyncio.StreamWriter) -> None:
        await asyncio.sleep(self._delay_s)
        for start in range(0, len(data), _PIECE_BYTES):
            piece = data[start : start + _PIECE_BYTES]
            writer.write(piece)
            await writer.drain()
            self.passed += len(piece)
            await asyncio.sleep(len(piece) / self._bytes_per_s)


async def _read_frame(reader: asyncio.StreamReader) -> bytes:
    """Read one frame. Raises IncompleteReadError at the end of the stream."""
    size = int.from_bytes(await reader.readexactly(_SIZE_BYTES), "big")
    assert size <= _FRAME_BYTES_MAX, f"a frame of {size} bytes"
    return await reader.readexactly(size)


@contextmanager
def slow_network(addresses: str, *, bytes_per_s: int, delay_s: float) -> Iterator[SlowNetwork]:
    """Run the proxy in a thread during the block."""
    network = SlowNetwork(addresses, bytes_per_s=bytes_per_s, delay_s=delay_s)
    ready, loop, stop = threading.Event(), asyncio.new_event_loop(), asyncio.Event()

    def run() -> None:
        loop.run_until_complete(network.serve(ready, stop))
        loop.close()

    thread = threading.Thread(target=run)
    thread.start()
    try:
        assert ready.wait(10), "the relay did not start"
        yield network
    finally:
        loop.call_soon_threadsafe(stop.set)
        thread.join()
