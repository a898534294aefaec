"""A wildcard address takes IPv4 and IPv6, on the ports of nodes and of HTTP servers."""

import asyncio
import socket

import pytest

from cluster.config.addresses import ANY_ADDRESS
from cluster.ids import Endpoint
from cluster.net.listening import listening_socket
from cluster.net.port import Port


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


pytestmark = pytest.mark.skipif(not has_ipv6(), reason="this machine has no ::1")


def connect_with_both_families(port):
    for host in ("127.0.0.1", "::1"):
        socket.create_connection((host, port), 10).close()


@pytest.mark.parametrize("host", ANY_ADDRESS)
def test_an_http_server(host):
    with listening_socket(host, 0) as listener:
        connect_with_both_families(listener.getsockname()[1])


@pytest.mark.parametrize("host", ANY_ADDRESS)
def test_a_node(host):
    async def main():
        port = Port("PLAINTEXT")
        number = await port.bind(Endpoint(host, 0), 8)
        port.start(asyncio.Protocol, None)
        try:
            connect_with_both_families(number)
        finally:
            port.stop()

    asyncio.run(main())
