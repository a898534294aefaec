"""Tests that an isolated node has no connectivity with other nodes, while its own roles can still communicate."""

import asyncio
from contextlib import suppress

import pytest

from cluster.ids import Endpoint
from cluster.seams import StreamBroken, Unavailable
from testkit.local.network_faults import PartitionableNet
from tests.fakes.network import CalmNetwork, run

OWN_CONTROLLER, OWN_BROKER, OTHER = (Endpoint("127.0.0.1", port) for port in (1, 2, 3))
SILENCE_S = 5


class Nodes:
    """Both roles of node 1, which can be isolated, and the broker of node 2."""

    def __init__(self):
        self.cut = False
        network = CalmNetwork()
        self.controller, self.broker = (self.own(network, name) for name in ("controller-1", "broker-1"))
        self.other = network.net("broker-2")

    def own(self, network, name):
        roles = frozenset({"controller-1", "broker-1"})
        return PartitionableNet(network.net(name), lambda: self.cut, OWN_CONTROLLER, roles, SILENCE_S * 1000)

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
        assert await nodes.controller.call(OWN_BROKER, "echo", b"a", 1000, receiver="broker-1") == b"a"
        nodes.cut = False
        for net, endpoint in ways:
            assert await net.call(endpoint, "echo", b"a", 1000) == b"a"

    run(scenario)


@pytest.mark.parametrize("rejoin_s", [1, 60])
@pytest.mark.parametrize("from_inside", [True, False])
def test_a_stream_between_nodes_is_silent_until_its_timeout_or_the_rejoin(from_inside, rejoin_s):
    async def scenario():
        nodes, loop = await Nodes().start(), asyncio.get_running_loop()
        net, endpoint = (nodes.broker, OTHER) if from_inside else (nodes.other, OWN_BROKER)
        stream = await net.open(endpoint, "repeat", 1000)
        inner = await nodes.broker.open(OWN_CONTROLLER, "repeat", 1000)
        await stream.send(b"a")
        assert await stream.recv() == b"a"
        nodes.cut, cut_s = True, loop.time()
        nodes.broker.silence_streams_if_partitioned()
        loop.call_later(rejoin_s, setattr, nodes, "cut", False)
        await stream.send(b"b")
        with pytest.raises(StreamBroken):
            await stream.recv()
        assert loop.time() - cut_s == pytest.approx(min(rejoin_s, SILENCE_S), abs=0.1)
        await inner.send(b"c")
        assert await inner.recv() == b"c"

    run(scenario)


@pytest.mark.parametrize("way", ["recv", "consume"])
def test_a_node_that_is_cut_off_sees_neither_the_messages_of_a_peer_nor_its_hang_up(way):
    async def scenario():
        async def speak_and_hang_up(peer, stream):
            await asyncio.sleep(1)
            await stream.send(b"a")
            await asyncio.sleep(1)

        nodes, loop, received = await Nodes().start(), asyncio.get_running_loop(), []
        nodes.other.serve_stream("speak", speak_and_hang_up)
        stream = await nodes.broker.open(OTHER, "speak", 1000)
        nodes.cut, cut_s = True, loop.time()
        nodes.broker.silence_streams_if_partitioned()
        with pytest.raises(StreamBroken):
            await (stream.recv() if way == "recv" else stream.consume(received.append))
        assert not received
        assert loop.time() - cut_s >= SILENCE_S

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
