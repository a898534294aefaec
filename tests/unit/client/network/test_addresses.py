"""A client reaches its cluster through any address of a host name, whatever is wrong with the others."""

import asyncio
import socket

import pytest

from client import Admin, ClientError
from client.network import addresses
from cluster.wire.messages.metadata import METADATA
from tests.unit.client.fake_cluster import FakeCluster, InjectedFault
from tests.unit.client.network.rig import closed_port, on_loop

NEVER_MS = 10**6


def give_name(ports):
    """Give every host name one address for each port. A port of None drops all packets. Return the addresses tried."""
    loop, tried = asyncio.get_running_loop(), []
    by_address, connect = {f"10.0.0.{index}": port for index, port in enumerate(ports)}, loop.create_connection

    async def resolve(_host, port, **_options):
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (each, port)) for each in by_address]

    async def connect_to_loopback(factory, host, port):
        tried.append(host)
        if (port := by_address.get(host, port)) is None:
            await asyncio.Event().wait()
        return await connect(factory, "127.0.0.1", port)

    loop.getaddrinfo, loop.create_connection = resolve, connect_to_loopback
    return tried


@pytest.mark.parametrize("first", ["lost", "frozen", "closed", "without metadata"])
@on_loop
async def test_the_third_address_is_reached(first, monkeypatch):
    monkeypatch.setattr(addresses, "_STAGGER_MS_MAX", 1 if first in ("lost", "frozen") else NEVER_MS)
    async with FakeCluster(1) as good, FakeCluster(1) as bad:
        good.add_topic("orders")
        bad.brokers[1].is_paused = first == "frozen"
        bad.script(METADATA, *[InjectedFault.CLOSE] * 1000)
        port = {"lost": None, "closed": closed_port().port}.get(first, bad.brokers[1].endpoint.port)
        give_name([port, port, good.brokers[1].endpoint.port])
        settings = {"socket_connection_setup_timeout_ms": NEVER_MS, "retry_backoff_ms": 1}
        async with Admin(bootstrap_servers="shop:9092", **settings) as admin:
            assert [each.name for each in await admin.list_topics()] == ["orders"]
        bad.brokers[1].is_paused = False


@on_loop
async def test_a_first_address_that_responds_is_the_only_one_tried(monkeypatch):
    monkeypatch.setattr(addresses, "_STAGGER_MS_MAX", NEVER_MS)
    async with FakeCluster(1) as fake:
        tried = give_name([fake.brokers[1].endpoint.port] * 2)
        async with Admin(bootstrap_servers="shop:9092", socket_connection_setup_timeout_ms=NEVER_MS) as admin:
            await admin.list_topics()
    assert "10.0.0.1" not in tried


@on_loop
async def test_the_error_names_the_host_if_no_address_responds():
    give_name([closed_port().port] * 2)
    async with Admin(
        bootstrap_servers="shop:9092", retry_backoff_ms=10 * NEVER_MS, retry_backoff_max_ms=10 * NEVER_MS
    ) as admin:
        with pytest.raises(ClientError, match=r"shop:9092.*cannot connect"):
            await admin.list_topics()
