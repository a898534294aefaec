"""Tests for a port shared by clients and nodes."""

import asyncio
import errno
import socket
from contextlib import asynccontextmanager

import pytest
import uvloop

from cluster.ids import Endpoint
from cluster.net import port as port_module
from cluster.net.grpc_net import GrpcNet
from cluster.net.port import Port
from cluster.timeouts import Timeouts
from tests.fakes.open_net import open_net
from tests.unit.cluster.net.handshake_observer import FakeHandshakeObserver


class Greeter(asyncio.Protocol):
    def connection_made(self, transport):
        transport.write(b"client\n")


@asynccontextmanager
async def shared_port(host="127.0.0.1"):
    async def echo(_, request):
        return request

    server, caller, clients = open_net("broker-1"), GrpcNet("broker-2", cluster_id=str), FakeHandshakeObserver()
    server.serve_call("t.T/Echo", echo)
    port = Port("PLAINTEXT", server)
    number = await port.bind(Endpoint(host, 0), 10)
    port.start(Greeter, clients)

    async def ask_as_node(host="127.0.0.1"):
        return await caller.call(Endpoint(host, number), "t.T/Echo", b"node", 10_000)

    async def ask_as_client(first=b"\0\0\0\x17"):
        reader, writer = await asyncio.open_connection("127.0.0.1", number)
        writer.write(first)
        try:
            return await reader.readline()
        except ConnectionResetError:
            return b""
        finally:
            writer.close()

    try:
        yield clients, ask_as_node, ask_as_client
    finally:
        port.stop()
        await caller.stop()
        await server.stop()


def run(scenario):
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        runner.run(scenario())


def test_nodes_and_clients_are_both_served_and_only_clients_are_counted():
    async def scenario():
        async with shared_port() as (clients, ask_as_node, ask_as_client):
            assert (await ask_as_node(), await ask_as_client()) == (b"node", b"client\n")
            assert clients.count == 1

    run(scenario)


def test_a_node_can_connect_when_the_client_limit_is_reached(monkeypatch):
    monkeypatch.setattr(port_module, "_FIRST_BYTES_WHEN_FULL_S", 10.0)

    async def scenario():
        async with shared_port() as (clients, ask_as_node, ask_as_client):
            clients.full = True
            assert (await ask_as_node(), await ask_as_client()) == (b"node", b"")
            assert clients.count == 0

    run(scenario)


def test_a_client_waits_at_a_limit_unless_too_many_wait(monkeypatch):
    monkeypatch.setattr(port_module, "WAITING_MAX", 1)

    async def scenario():
        async with shared_port() as (clients, _, ask_as_client):
            clients.full = clients.is_worth_waiting = True
            first, second = asyncio.as_completed([ask_as_client(), ask_as_client()])
            assert await first == b""
            clients.full = False
            assert await second == b"client\n"

    run(scenario)


def test_a_client_waits_only_for_a_while(monkeypatch):
    monkeypatch.setattr(port_module, "WAITING_S", 0.01)

    async def scenario():
        async with shared_port() as (clients, _, ask_as_client):
            clients.full = clients.is_worth_waiting = True
            assert await ask_as_client() == b""

    run(scenario)


@pytest.mark.parametrize("first", [b"", b"PR", b"\x16\x03\x01\x02\0"])
def test_an_unclassified_connection_is_treated_as_a_client(monkeypatch, first):
    """The client timeouts then apply to the connection."""
    monkeypatch.setattr(Timeouts, "progress_ms", 20)

    async def scenario():
        async with shared_port() as (_, _, ask_as_client):
            assert await ask_as_client(first) == b"client\n"

    run(scenario)


def test_port_zero_on_all_addresses_binds_the_same_port_for_ipv4_and_ipv6():
    async def scenario():
        async with shared_port("") as (_, ask_as_node, _):
            assert await ask_as_node("127.0.0.1") == await ask_as_node("::1") == b"node"

    run(scenario)


def test_a_connection_without_an_address_is_dropped_and_the_next_is_served(monkeypatch):
    """On macOS, `accept` returns no address for a connection that was reset while it waited."""
    accept, accepted = socket.socket.accept, []

    def accept_like_macos(listening):
        connection, address = accept(listening)
        accepted.append(address)
        return connection, None if len(accepted) == 1 else address

    monkeypatch.setattr(socket.socket, "accept", accept_like_macos)

    async def scenario():
        async with shared_port() as (_, _, ask_as_client), asyncio.timeout(30):
            assert (await ask_as_client(), await ask_as_client()) == (b"", b"client\n")

    run(scenario)


@pytest.mark.parametrize("error", [OSError(errno.EMFILE, "no files"), ConnectionAbortedError(), TypeError("a bug")])
def test_a_port_goes_on_after_an_error_and_backs_off_without_resources(monkeypatch, error):
    accept, errors, backoffs = socket.socket.accept, [error], []
    back_off = Port._back_off

    def accept_or_fail(listening):
        if errors:
            raise errors.pop()
        return accept(listening)

    monkeypatch.setattr(socket.socket, "accept", accept_or_fail)
    monkeypatch.setattr(port_module, "_ACCEPT_BACKOFF_S", 0.01)
    monkeypatch.setattr(Port, "_back_off", lambda *arguments: backoffs.append(1) or back_off(*arguments))

    async def scenario():
        async with shared_port() as (_, _, ask_as_client), asyncio.timeout(30):
            assert await ask_as_client() == b"client\n"

    run(scenario)
    assert len(backoffs) == (getattr(error, "errno", None) == errno.EMFILE)
