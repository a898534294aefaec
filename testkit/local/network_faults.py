"""A `Net` wrapper that partitions a node of a local cluster from the other nodes, without special privileges.

While the node is cut off, calls to and from other nodes get no response, and no stream can be opened. Open streams are
aborted when the partition begins, so their messages pay nothing for this wrapper. Clients still reach the node, and its
broker and controller still reach each other.
"""

import asyncio
import os
import signal
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from cluster.ids import Endpoint
from cluster.seams import ANY_RECEIVER, CallHandler, Net, Stream, StreamHandler, Unavailable
from node.runtime.role_process import NamedNetWrapper
from testkit.local.cluster import CONTROLLER_PORT_OFFSET, HOST, LocalNode

#: Notifies the roles that a partition has begun. Processes without a handler ignore this signal.
PARTITION_SIGNAL = signal.SIGURG
#: How long an incoming stream stalls before it is closed while the node is cut off.
_STREAM_STALL_S = 2.0


def partitionable(node: LocalNode) -> NamedNetWrapper:
    """Return `make_partitionable` for this node, in a form that a role can take into a new program."""
    return NamedNetWrapper(__name__, _wrap.__name__, (node.node_id, node.port, str(node.directory)))


def _wrap(node_id: int, port: int, directory: str, net: Net) -> Net:
    return make_partitionable(LocalNode(node_id, port, Path(directory)), net)


def make_partitionable(node: LocalNode, net: Net) -> Net:
    """Wrap a role's network so that it is partitioned while the file `node.partition_marker_file` exists."""
    roles = frozenset(f"{role}-{node.node_id}" for role in ("controller", "broker"))
    wrapper = PartitionableNet(
        net, node.partition_marker_file.exists, Endpoint(HOST, node.port + CONTROLLER_PORT_OFFSET), roles
    )
    asyncio.get_running_loop().add_signal_handler(PARTITION_SIGNAL, wrapper.abort_streams_if_partitioned)
    with suppress(OSError):  # A node must start even if its disk is full.
        node.partitionable_marker_file.write_text(str(os.getpgrp()))
    return wrapper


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
        self._incoming: set[Stream] = set()
        #: The latest stream per peer and method. A role abandons a stream before it opens another of the same kind.
        self._outgoing: dict[tuple[Endpoint, str], Stream] = {}

    def abort_streams_if_partitioned(self) -> None:
        """Abort all streams with other nodes if this node is cut off."""
        if self._is_partitioned():
            for stream in (*self._incoming, *self._outgoing.values()):
                stream.abort()

    async def call(
        self, peer: Endpoint, method: str, request: bytes, timeout_ms: int, *, receiver: str = ANY_RECEIVER
    ) -> bytes:
        if peer == self._controller:
            return await self._net.call(peer, method, request, timeout_ms, receiver=receiver)
        await self._fail_if_partitioned(peer, timeout_ms)
        response = await self._net.call(peer, method, request, timeout_ms, receiver=receiver)
        await self._fail_if_partitioned(peer, 0)
        return response

    async def open(self, peer: Endpoint, method: str, timeout_ms: int, *, receiver: str = ANY_RECEIVER) -> Stream:
        if peer == self._controller:
            return await self._net.open(peer, method, timeout_ms, receiver=receiver)
        await self._fail_if_partitioned(peer, timeout_ms)
        stream = await self._net.open(peer, method, timeout_ms, receiver=receiver)
        self._outgoing[peer, method] = stream
        # The partition may have begun while the stream was being opened.
        self.abort_streams_if_partitioned()
        return stream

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
                self._incoming.add(stream)
                try:
                    await handler(peer, stream)
                finally:
                    self._incoming.discard(stream)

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
