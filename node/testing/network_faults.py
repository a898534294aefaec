"""The network of a node that a test can cut off from all others, without the rights that cutting a real one takes.

While it is cut, what other nodes ask stays without an answer, and so does what this one asks. A stream breaks with the
next message, which is lost. Clients reach the node as before, and its two roles each other: it is the machine that does
not know yet that it is alone.
"""

import asyncio
from collections.abc import Callable

from cluster.ids import Endpoint
from cluster.seams import CallHandler, Net, Stream, StreamBroken, StreamHandler, Unavailable
from node.local.cluster import CONTROLLER_PORT_OFFSET, HOST, LocalNode

#: After so long others take a stream for broken that nothing is heard on.
_SILENCE_S = 2.0


def can_be_cut(node: LocalNode, net: Net) -> Net:
    """The network of a role of `node`, which is cut off while the file `node.cut_file` exists."""
    roles = frozenset(f"{role}-{node.node_id}" for role in ("controller", "broker"))
    return CutNet(net, node.cut_file.exists, Endpoint(HOST, node.port + CONTROLLER_PORT_OFFSET), roles)


class CutNet:
    """`net`, except for what is lost while `is_cut` says so. `controller` and `roles` are this node's own."""

    def __init__(self, net: Net, is_cut: Callable[[], bool], controller: Endpoint, roles: frozenset[str]) -> None:
        self._net = net
        self._is_cut = is_cut
        self._controller = controller
        self._roles = roles
        self.max_message_bytes = net.max_message_bytes

    async def call(self, peer: Endpoint, method: str, request: bytes, timeout_ms: int) -> bytes:
        if peer == self._controller:
            return await self._net.call(peer, method, request, timeout_ms)
        await self._lose(peer, timeout_ms)
        answer = await self._net.call(peer, method, request, timeout_ms)
        await self._lose(peer, 0)
        return answer

    async def open(self, peer: Endpoint, method: str, timeout_ms: int) -> Stream:
        if peer == self._controller:
            return await self._net.open(peer, method, timeout_ms)
        await self._lose(peer, timeout_ms)
        return _CutStream(await self._net.open(peer, method, timeout_ms), self._is_cut)

    def serve_call(self, method: str, handler: CallHandler) -> None:
        async def handle(peer: str, request: bytes) -> bytes:
            if peer not in self._roles and self._is_cut():
                # Longer than anybody waits.
                await asyncio.sleep(60.0)
                raise Unavailable("this node was cut off")
            return await handler(peer, request)

        self._net.serve_call(method, handle)

    def serve_stream(self, method: str, handler: StreamHandler) -> None:
        async def handle(peer: str, stream: Stream) -> None:
            if peer in self._roles:
                await handler(peer, stream)
            elif self._is_cut():
                await asyncio.sleep(_SILENCE_S)
            else:
                await handler(peer, _CutStream(stream, self._is_cut))

        self._net.serve_stream(method, handle)

    async def start(self, listen: Endpoint) -> Endpoint:
        return await self._net.start(listen)

    async def stop(self) -> None:
        await self._net.stop()

    async def _lose(self, peer: Endpoint, timeout_ms: int) -> None:
        """Raises Unavailable after `timeout_ms` while the node is cut off."""
        if self._is_cut():
            await asyncio.sleep(timeout_ms / 1000)
            raise Unavailable(f"{peer}: this node is cut off")


class _CutStream(Stream):
    def __init__(self, stream: Stream, is_cut: Callable[[], bool]) -> None:
        self._stream = stream
        self._is_cut = is_cut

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
        if self._is_cut():
            self._stream.abort()
            raise StreamBroken("this node is cut off")
