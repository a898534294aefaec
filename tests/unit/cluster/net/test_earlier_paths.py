"""A node calls the declared paths, and the earlier ones only if its peer lacks those."""

import asyncio

import pytest

from cluster.ids import Endpoint
from cluster.metadata.messages import SESSION, STATUS
from cluster.net.earlier_paths import EARLIER_PATHS
from cluster.net.grpc_net import GrpcStream
from cluster.net.loop_net import LoopNet
from cluster.net.node_security import Credentials, NoSecurity
from tests.fakes.grpc_peer import GrpcPeer
from tests.fakes.open_net import open_net

TIMEOUT_MS = 30_000


class WithKey(NoSecurity):
    def credentials(self, peer):
        return Credentials(key="key")


@pytest.mark.parametrize("uses_grpcio", [False, True])
@pytest.mark.parametrize("earlier", ["neither", "server", "caller"])
def test_calls_and_streams_reach_their_handlers(earlier, uses_grpcio):
    async def echo(_, request):
        return request

    async def talk(_, stream):
        await stream.send(b"earlier" if earlier == "server" or stream.has_earlier_path else b"declared")
        await stream.recv()

    def path(side, method):
        return EARLIER_PATHS[method] if earlier == side else method

    async def scenario():
        server = GrpcPeer("controller-1") if earlier == "server" else open_net("controller-1")
        caller = LoopNet("broker-2", security=WithKey(), uses_grpcio=uses_grpcio)
        server.serve_call(path("server", STATUS), echo)
        server.serve_stream(path("server", SESSION), talk)
        endpoint = await server.start(Endpoint("127.0.0.1", 0))
        try:
            for request in (bytes(1 << 20), b"second"):
                assert await caller.call(endpoint, path("caller", STATUS), request, TIMEOUT_MS) == request
            stream = await caller.open(endpoint, path("caller", SESSION), TIMEOUT_MS)
            assert isinstance(stream, GrpcStream) == uses_grpcio
            assert await stream.recv() == (b"declared" if earlier == "neither" else b"earlier")
            assert earlier == "caller" or stream.has_earlier_path == (earlier == "server")
        finally:
            await caller.stop()
            await server.stop()

    asyncio.run(scenario())
