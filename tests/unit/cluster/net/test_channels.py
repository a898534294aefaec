"""Tests that idle connections to former node addresses do not accumulate."""

import asyncio
from unittest.mock import AsyncMock, Mock

import grpc.aio

from cluster.ids import Endpoint
from cluster.net.channels import IDLE_S, Channels
from cluster.net.grpc_net import GrpcNet
from cluster.seams import Stream, StreamBroken
from tests.fakes.open_net import open_net
from tests.fakes.virtual_loop import run


def at(port: int) -> Endpoint:
    return Endpoint("127.0.0.1", port)


def test_only_idle_connections_over_the_limit_are_closed_oldest_first() -> None:
    async def scenario() -> None:
        dialled: list[str] = []

        def dial(address: str) -> grpc.aio.Channel:
            dialled.append(address)
            return grpc.aio.insecure_channel(address)

        channels = Channels(dial, capacity=3)
        used = channels.acquire(at(1), "broker-1")
        for port in (2, 3, 4, 5):
            channels.release(channels.acquire(at(port), "broker-1"))
        assert len(channels) == 3
        assert channels.acquire(at(1), "broker-1") is used
        channels.acquire(at(5), "broker-1")
        channels.acquire(at(4), "broker-1")
        channels.acquire(at(6), "broker-1")
        assert dialled == [f"127.0.0.1:{port}" for port in (1, 2, 3, 4, 5, 6)]
        assert len(channels) == 4
        await channels.close()

    asyncio.run(scenario())


def test_a_connection_is_closed_only_after_a_time_without_use():
    async def scenario():
        channels = Channels(lambda _: Mock(close=AsyncMock()))
        held, periodic, unused = (channels.acquire(at(port), "controller-1") for port in (1, 2, 3))
        channels.release(channels.acquire(at(1), "controller-1"))
        channels.release(unused)
        for _ in range(4):
            channels.release(periodic)
            await asyncio.sleep(0.9 * IDLE_S)
            assert channels.acquire(at(2), "controller-1") is periodic
        assert [each.close.await_count for each in (held, periodic, unused)] == [0, 0, 1]
        assert channels.acquire(at(3), "controller-1") is not unused

    run(scenario)


def test_a_connection_is_in_use_while_it_has_streams_or_calls() -> None:
    async def scenario() -> None:
        server, client = open_net("broker-1"), GrpcNet("broker-2", cluster_id=str)

        async def hold(peer: str, stream: Stream) -> None:
            try:
                await stream.recv()
            except StreamBroken:
                pass

        async def echo(peer: str, request: bytes) -> bytes:
            return request

        server.serve_stream("s/S", hold)
        server.serve_call("s/C", echo)
        endpoint = await server.start(at(0))
        stream = await client.open(endpoint, "s/S", 5000)
        assert list(client._channels._uses.values()) == [1]
        assert await client.call(endpoint, "s/C", b"x", 5000) == b"x"
        assert list(client._channels._uses.values()) == [1]
        stream.abort()
        for _ in range(100):
            await asyncio.sleep(0)
        assert client._channels._uses == {}
        await client.stop()
        await server.stop()

    asyncio.run(scenario())
