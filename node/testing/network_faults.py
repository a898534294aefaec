"""A `Net` wrapper with which a test can partition a node from the other nodes, without special privileges.

While the node is cut off, calls to and from other nodes get no response, and a stream breaks and drops its next
message. Clients still reach the node, and its broker and controller still reach each other.
"""

import asyncio
from collections.abc import Callable

from cluster.ids import Endpoint
from cluster.seams import CallHandler, Net, Stream, StreamBroken, StreamHandler, Unavailable
from node.local.cluster import CONTROLLER_PORT_OFFSET, HOST, LocalNode

#: How long an incoming stream stalls before it is closed while the node is cut off.
_STREAM_STALL_S = 2.0


def make_partitionable(node: LocalNode, net: Net) -> Net:
    """Wrap a role's network so that it is partitioned while the file `node.partition_marker_file` exists."""
    roles = frozenset(f"{role}-{node.node_id}" for role in ("controller", "broker"))
    return PartitionableNet(
        net, node.partition_marker_file.exists, Endpoint(HOST, node.port + CONTROLLER_PORT_OFFSET), roles
    )


class PartitionableNet:
    """Drops traffic with other nodes while `is_partitioned()` is true. `controller` and `roles` identify this node."""

    def __init__(
        self, net: Net, is_partitioned: Callable[[], bool], controller: Endpoint, roles: frozenset[str]
    ) -> None:
        self._net = net
        self._is_partitioned = is_partitioned
        self._controller = controller
        self._roles = roles
        self.max_message_bytes = net.max_message_bytes

    async def call(self, peer: Endpoint, method: str, request: bytes, timeout_ms: int) -> bytes:
        if peer == self._controller:
            return await self._net.call(peer, method, request, timeout_ms)
        await self._fail_if_partitioned(peer, timeout_ms)
        response = await self._net.call(peer, method, request, timeout_ms)
        await self._fail_if_partitioned(peer, 0)
        return response

    async def open(self, peer: Endpoint, method: str, timeout_ms: int) -> Stream:
        if peer == self._controller:
            return await self._net.open(peer, method, timeout_ms)
        await self._fail_if_partitioned(peer, timeout_ms)
        return _PartitionableStream(await self._net.open(peer, method, timeout_ms), self._is_partitioned)

    def serve_call(self, method: str, handler: CallHandler) -> None:
        async def handle(peer: str, request: bytes) -> bytes:
            if peer not in self._roles and self._is_partitioned():
                # Longer than any caller's timeout.
                await asyncio.sleep(60.0)
                raise Unavailable("this node was cut off")
            return await handler(peer, request)

        self._net.serve_call(method, handle)

    def serve_stream(self, method: str, handler: StreamHandler) -> None:
        async def handle(peer: str, stream: Stream) -> None:
            if peer in self._roles:
                await handler(peer, stream)
            elif self._is_partitioned():
                await asyncio.sleep(_STREAM_STALL_S)
            else:
                await handler(peer, _PartitionableStream(stream, self._is_partitioned))

        self._net.serve_stream(method, handle)

    async def start(self, listen: Endpoint) -> Endpoint:
        return await self._net.start(listen)

    async def stop(self) -> None:
        await self._net.stop()

    async def _fail_if_partitioned(self, peer: Endpoint, timeout_ms: int) -> None:
        """If the node is cut off, wait for `timeout_ms` and raise Unavailable."""
        if self._is_partitioned():
            await asyncio.sleep(timeout_ms / 1000)
            raise Unavailable(f"{peer}: this node is cut off")


class _PartitionableStream(Stream):
    def __init__(self, stream: Stream, is_partitioned: Callable[[], bool]) -> None:
        self._stream = stream
        self._is_partitioned = is_partitioned

    async def send(self, message: bytes) -> None:
        self._check()
        await self._stream.send(message)

    async def recv(self) -> bytes:
        message = await self._stream.recv()
        self._check()
        return message

    def abort(self) -> None:
        self._stream.abort()

    def _check(self) -> None:
        if self._is_partitioned():
            self._stream.abort()
            raise StreamBroken("this node is cut off")
