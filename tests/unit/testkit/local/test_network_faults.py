"""Tests that an isolated node has no connectivity with other nodes, while its own roles can still communicate."""

from contextlib import suppress

import pytest

from cluster.ids import Endpoint
from cluster.seams import StreamBroken, Unavailable
from testkit.local.network_faults import PartitionableNet
from tests.fakes.network import CalmNetwork, run

OWN_CONTROLLER, OWN_BROKER, OTHER = (Endpoint("127.0.0.1", port) for port in (1, 2, 3))


class Nodes:
    """Both roles of node 1, which can be isolated, and the broker of node 2."""

    def __init__(self):
        self.cut = False
        network = CalmNetwork()
        self.controller, self.broker = (self.own(network, name) for name in ("controller-1", "broker-1"))
        self.other = network.net("broker-2")

    def own(self, network, name):
        roles = frozenset({"controller-1", "broker-1"})
        return PartitionableNet(network.net(name), lambda: self.cut, OWN_CONTROLLER, roles)

    async def start(self):
        async def echo(peer, request):
            return request

        async def repeat(peer, stream):
            with suppress(StreamBroken):
                while True:
                    await stream.send(await stream.recv())

        places = ((self.controller, OWN_CONTROLLER), (self.broker, OWN_BROKER), (self.other, OTHER))
        for net, endpoint in places:
            net.serve_call("echo", echo)
            net.serve_stream("repeat", repeat)
            await net.start(endpoint)
        return self


def test_calls_between_nodes_get_no_response_until_the_node_rejoins():
    async def scenario():
        nodes = await Nodes().start()
        ways = ((nodes.broker, OTHER), (nodes.other, OWN_BROKER), (nodes.other, OWN_CONTROLLER))
        nodes.cut = True
        for net, endpoint in ways:
            with pytest.raises(Unavailable):
                await net.call(endpoint, "echo", b"a", 1000)
        assert await nodes.broker.call(OWN_CONTROLLER, "echo", b"a", 1000) == b"a"
        nodes.cut = False
        for net, endpoint in ways:
            assert await net.call(endpoint, "echo", b"a", 1000) == b"a"

    run(scenario)


@pytest.mark.parametrize("from_inside", [True, False])
def test_a_stream_between_nodes_breaks_when_the_partition_begins(from_inside):
    async def scenario():
        nodes = await Nodes().start()
        net, endpoint = (nodes.broker, OTHER) if from_inside else (nodes.other, OWN_BROKER)
        stream = await net.open(endpoint, "repeat", 1000)
        inner = await nodes.broker.open(OWN_CONTROLLER, "repeat", 1000)
        await stream.send(b"a")
        assert await stream.recv() == b"a"
        nodes.cut = True
        nodes.broker.abort_streams_if_partitioned()

        async def talk():
            await stream.send(b"b")
            await stream.recv()

        with pytest.raises(StreamBroken):
            await talk()
        await inner.send(b"c")
        assert await inner.recv() == b"c"

    run(scenario)


def test_no_stream_can_be_opened_during_isolation():
    async def scenario():
        nodes = await Nodes().start()
        nodes.cut = True
        with pytest.raises(Unavailable):
            await nodes.broker.open(OTHER, "repeat", 1000)
        with pytest.raises(StreamBroken):
            await (await nodes.other.open(OWN_BROKER, "repeat", 1000)).recv()

    run(scenario)
