"""A request reaches only the process that it names, and a name that has led elsewhere is resolved again."""

import asyncio
from contextlib import AsyncExitStack, suppress

import pytest

from cluster.ids import Endpoint
from cluster.net import channels, dialer
from cluster.seams import Unavailable
from tests.fakes.open_net import open_net
from tests.unit.cluster.net.node_certificates import files_of, tls_node

TIMEOUT_MS = 10_000


class Site:
    """Broker 1, broker 2 and a caller. One address leads to `self.target` for new connections."""

    def __init__(self, way, directory, cluster_ids=("", "", "")):
        # All certificates are valid for this host, so TLS alone accepts any node.
        files = files_of(directory, 1, 2)
        self.nets = [
            tls_node(name, files[int(name[-1])], cluster_id=cluster_id)
            if way == "tls"
            else open_net(name, uses_grpcio=way != "loop", cluster_id=cluster_id)
            for name, cluster_id in zip(("broker-1", "broker-2", "controller-1"), cluster_ids, strict=True)
        ]
        self.exits, self.ports, self.target = AsyncExitStack(), {}, 2

    async def __aenter__(self):
        for net in self.nets:
            self.exits.push_async_callback(net.stop)
        for number, net in enumerate(self.nets[:2], 1):
            net.serve_call("t.T/Ask", lambda *_, number=number: asyncio.sleep(0, b"%d" % number))
            net.serve_stream("t.T/Talk", lambda _, stream, number=number: stream.send(b"%d" % number))
            self.ports[number] = (await net.start(Endpoint("127.0.0.1", 0))).port
        relay = await asyncio.start_server(self._relay, "127.0.0.1", 0)
        self.exits.callback(relay.close)
        self.address = Endpoint(*relay.sockets[0].getsockname())
        return self

    async def __aexit__(self, *_):
        await self.exits.aclose()

    async def _relay(self, reader, writer):
        async def copy(source, sink):
            try:
                while data := await source.read(65536):
                    sink.write(data)
            except (OSError, asyncio.CancelledError):
                pass
            sink.close()

        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", self.ports[self.target])
        self.exits.callback(asyncio.ensure_future(copy(far_reader, writer)).cancel)
        await copy(reader, far_writer)

    async def call(self, receiver):
        return await self.nets[2].call(self.address, "t.T/Ask", b"", TIMEOUT_MS, receiver=receiver)

    async def stream(self, receiver):
        return await (await self.nets[2].open(self.address, "t.T/Talk", TIMEOUT_MS, receiver=receiver)).recv()


WAYS = pytest.mark.parametrize("way", ["grpc", "loop", "tls"])


@pytest.mark.long
@WAYS
@pytest.mark.parametrize("request_", [Site.call, Site.stream])
def test_a_request_for_another_node_is_refused_and_the_next_one_connects_anew(way, request_, tmp_path):
    async def scenario():
        async with Site(way, tmp_path) as site:
            assert await site.call("broker-2") == b"2"
            with pytest.raises(Unavailable, match="belongs to another node than broker-1"):
                await request_(site, "broker-1")
            site.target = 1
            # The end of the refused connection may still be on its way.
            with suppress(Unavailable):
                await request_(site, "broker-1")
            assert await request_(site, "broker-1") == b"1"
            assert await site.call("broker-2") == b"2", "the connection that was right stays"

    asyncio.run(scenario())


@pytest.mark.long
@WAYS
@pytest.mark.parametrize(("own", "other"), [("ä", "b"), ("ä", "ä"), ("", "b"), ("ä", "")])
def test_a_request_for_another_cluster_is_refused_if_both_know_theirs(way, own, other, tmp_path):
    async def scenario():
        async with Site(way, tmp_path, ("", other, own)) as site:
            assert await site.call("") == b"2"
            if own and other and own != other:
                with pytest.raises(Unavailable, match="belongs to a node of another cluster"):
                    await site.call("broker-2")
            else:
                assert await site.call("broker-2") == b"2"

    asyncio.run(scenario())


@pytest.mark.long
@WAYS
def test_a_connection_for_any_receiver_is_replaced_although_it_is_in_use(way, tmp_path, monkeypatch):
    for module in (channels, dialer):
        monkeypatch.setattr(module, "UNNAMED_S", 0.05)

    async def scenario():
        async with Site(way, tmp_path) as site, asyncio.timeout(TIMEOUT_MS / 1000):
            assert await site.call("") == b"2"
            site.target = 1
            while await site.call("") != b"1":
                pass

    asyncio.run(scenario())
