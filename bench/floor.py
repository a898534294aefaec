"""The floor: three Python processes with the sockets and writes of three brokers, and none of their logic.

A leader decodes a Produce request, writes each batch to a file and sends it to both followers. They write it too, and
acknowledge it. Nothing is validated, indexed or readable, and no failure is handled. `counts.py` runs the floor.
"""

import asyncio
import os
import socket
import tempfile
from collections import defaultdict, deque
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from multiprocessing import get_context
from struct import Struct
from typing import IO, Any, NamedTuple

import uvloop

from cluster.net.loopback import stop_pacing_on_loopback
from cluster.wire.headers import encode_response
from cluster.wire.messages import api_versions, metadata, produce, transactions
from cluster.wire.requests import decode_request, decode_request_header

TOPIC = "floor"
_NODES = (0, 1, 2)
_VERSIONS = ((produce.PRODUCE, 9), (metadata.METADATA, 9), (transactions.INIT_PRODUCER_ID, 4))
_SIZE = Struct(">i")
#: Precedes the batches of a partition in a frame: the partition, and their size.
_PART = Struct(">ii")
_ACKNOWLEDGEMENT = _SIZE.pack(0)


class Floor(NamedTuple):
    bootstrap: str
    pids: list[int]
    authority: None = None


class _Frames(asyncio.Protocol):
    """Calls `on_frame` with the transport and each frame that it receives."""

    def __init__(self, on_frame: Callable[[asyncio.Transport, memoryview], None]) -> None:
        self._on_frame = on_frame
        self._rest = b""

    def connection_made(self, transport: Any) -> None:
        self._transport = transport

    def data_received(self, data: bytes) -> None:
        view = memoryview(self._rest + data)
        while len(view) >= _SIZE.size and len(view) >= (end := _SIZE.size + _SIZE.unpack_from(view)[0]):
            self._on_frame(self._transport, view[_SIZE.size : end])
            view = view[end:]
        self._rest = bytes(view)


class _Node:
    """All requests of one turn of the event loop share one write for each partition, and one frame."""

    def __init__(self, cluster: metadata.MetadataResponse) -> None:
        self._cluster = cluster
        self._files: dict[int, IO[bytes]] = defaultdict(partial(tempfile.TemporaryFile, buffering=0))
        self._batches: dict[int, bytearray] = defaultdict(bytearray)
        self._responses: list[Callable[[], None]] = []
        #: The responses that wait for each frame in flight, and how many of those frames each follower has written.
        self._in_flight: deque[list[Callable[[], None]]] = deque()
        self._acknowledged: dict[asyncio.Transport, int] = {}

    async def serve(self, clients: socket.socket, leaders: socket.socket, followers: list[socket.socket]) -> None:
        loop = asyncio.get_running_loop()
        await loop.create_server(partial(_Frames, self._on_batches), sock=leaders)
        for follower in followers:
            transport, _ = await loop.create_connection(partial(_Frames, self._on_written), *follower.getsockname())
            self._acknowledged[transport] = 0
        await (await loop.create_server(partial(_Frames, self._on_request), sock=clients)).serve_forever()

    def _on_request(self, client: asyncio.Transport, frame: memoryview) -> None:
        key, version, correlation_id, _, body_offset = decode_request_header(frame)
        if key != produce.PRODUCE.key:
            client.writelines(encode_response(self._other_response(key), version, correlation_id))
            return
        results = []
        for data in decode_request(produce.ProduceRequest, version, frame, body_offset).topic_data[0].partition_data:
            self._batches[data.index] += data.records
            results.append(produce.PartitionProduceResponse(index=data.index, base_offset=-1))
        topic = produce.TopicProduceResponse(name=TOPIC, partition_responses=results)
        encoded = encode_response(produce.ProduceResponse(responses=[topic]), version, correlation_id)
        if not self._responses:
            asyncio.get_running_loop().call_soon(self._replicate)
        self._responses.append(partial(client.write, b"".join(encoded)))

    def _other_response(self, key: int) -> Any:
        if key == metadata.METADATA.key:
            return self._cluster
        if key == transactions.INIT_PRODUCER_ID.key:
            return transactions.InitProducerIdResponse(producer_id=1)
        apis = [api_versions.ApiVersion(api_key=api.key, max_version=version) for api, version in _VERSIONS]
        return api_versions.ApiVersionsResponse(api_keys=apis)

    def _replicate(self) -> None:
        pieces = []
        for partition, batches in self._batches.items():
            self._files[partition].write(batches)
            pieces += _PART.pack(partition, len(batches)), batches
        frame = b"".join([_SIZE.pack(sum(map(len, pieces))), *pieces])
        for follower in self._acknowledged:
            follower.write(frame)
        self._in_flight.append(self._responses)
        self._responses = []
        self._batches.clear()

    def _on_batches(self, leader: asyncio.Transport, frame: memoryview) -> None:
        while frame:
            partition, size = _PART.unpack_from(frame)
            self._files[partition].write(frame[_PART.size : _PART.size + size])
            frame = frame[_PART.size + size :]
        leader.write(_ACKNOWLEDGEMENT)

    def _on_written(self, follower: asyncio.Transport, _frame: memoryview) -> None:
        self._acknowledged[follower] += 1
        if all(self._acknowledged.values()):
            self._acknowledged = {each: frames - 1 for each, frames in self._acknowledged.items()}
            for respond in self._in_flight.popleft():
                respond()


def _describe(ports: list[int], partitions: int) -> metadata.MetadataResponse:
    brokers = [metadata.MetadataResponseBroker(node_id=node, host="127.0.0.1", port=ports[node]) for node in _NODES]
    leaders = [
        metadata.MetadataResponsePartition(partition_index=index, leader_id=index % len(_NODES))
        for index in range(partitions)
    ]
    topic = metadata.MetadataResponseTopic(name=TOPIC, partitions=leaders)
    return metadata.MetadataResponse(brokers=brokers, topics=[topic])


@contextmanager
def running(partitions: int) -> Iterator[Floor]:
    """Run the three nodes, with `TOPIC` as their only topic."""
    with ExitStack() as stack:

        def listen() -> socket.socket:
            listening = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
            stop_pacing_on_loopback(listening)
            return listening

        for_clients, for_nodes = [listen() for _ in _NODES], [listen() for _ in _NODES]
        ports = [each.getsockname()[1] for each in for_clients]

        def serve(node: int) -> None:
            # Linux divides CPU time between sessions first, and each real node has its own.
            os.setsid()
            followers = [for_nodes[other] for other in _NODES if other != node]
            uvloop.run(_Node(_describe(ports, partitions)).serve(for_clients[node], for_nodes[node], followers))

        processes = [get_context("fork").Process(target=serve, args=(node,)) for node in _NODES]
        for process in processes:
            process.start()
            stack.callback(process.join)
            stack.callback(process.kill)
        yield Floor(f"127.0.0.1:{ports[0]}", [process.pid for process in processes])
