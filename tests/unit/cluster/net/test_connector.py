"""The last addresses of a name serve while its lookup is slow, and never hide a move."""

import asyncio
import socket

from cluster.ids import Endpoint
from cluster.net import connector
from tests.fakes.virtual_loop import run


def test_a_connection_waits_for_a_slow_lookup_only_if_the_last_address_fails(monkeypatch):
    addresses = ["first"]

    async def look_up(_):
        await asyncio.sleep(4)
        return [(socket.AF_INET, addresses[-1])]

    async def connect(_, address):
        if address.host != addresses[-1]:
            raise ConnectionRefusedError
        return address.host, int(asyncio.get_running_loop().time())

    async def scenario():
        shared, peer = connector.Connector(), Endpoint("node.test", 1)
        _, time_s = await shared.connect(peer)
        assert await shared.connect(peer) == ("first", time_s)
        addresses.append("second")
        assert await shared.connect(peer) == ("second", time_s + 4)

    monkeypatch.setattr(connector, "_addresses", look_up)
    monkeypatch.setattr(connector, "_connect_to", connect)
    run(scenario)
