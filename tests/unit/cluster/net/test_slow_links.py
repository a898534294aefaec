"""Tests that keepalive distinguishes a slow link from a frozen peer."""

import asyncio
from contextlib import asynccontextmanager
from random import Random

import pytest

from cluster.ids import Endpoint
from cluster.net.grpc_net import GrpcNet
from cluster.seams import StreamBroken
from tests.fakes.open_net import open_net

METHOD = "t.T/Talk"
DELAY_S = 0.1
#: Time limit for detecting a frozen peer: well below grpcio's default of one minute, and well above the expected time.
FROZEN_S = 30


def on_loop(name):
    return open_net(name)


@asynccontextmanager
async def link_to(server, bits_a_second, frozen):
    """Yield the address of a proxy that delays and throttles both directions, and stops forwarding once `frozen` is
    set.
    """
    loop = asyncio.get_running_loop()
    carriers = []

    async def carry(reader, writer):
        try:
            while (data := await reader.read(8192)) and not frozen.is_set():
                await asyncio.sleep(8 * len(data) / bits_a_second)
                loop.call_later(DELAY_S, lambda data=data: writer.is_closing() or writer.write(data))
            await asyncio.Event().wait()
        finally:
            writer.close()

    async def accept(reader, writer):
        far_reader, far_writer = await asyncio.open_connection(server.host, server.port)
        carriers.extend(map(asyncio.ensure_future, (carry(reader, far_writer), carry(far_reader, writer))))

    proxy = await asyncio.start_server(accept, "127.0.0.1", 0)
    try:
        yield Endpoint("127.0.0.1", proxy.sockets[0].getsockname()[1])
    finally:
        proxy.close()
        for carrier in carriers:
            carrier.cancel()
        await asyncio.gather(*carriers, return_exceptions=True)


async def transfer(size, bits_a_second, is_upload):
    message, arrived = Random(size).randbytes(size), asyncio.get_running_loop().create_future()

    async def send(stream):
        await stream.send(message)
        arrived.set_result(await stream.recv())

    async def receive(stream):
        await stream.send(b"whole" if await stream.recv() == message else b"damaged")
        await arrived

    server, client = on_loop("broker-1"), on_loop("broker-2")
    server.serve_stream(METHOD, lambda _, stream: (receive if is_upload else send)(stream))
    try:
        async with link_to(await server.start(Endpoint("127.0.0.1", 0)), bits_a_second, asyncio.Event()) as far:
            stream = await client.open(far, METHOD, 10_000)
            await asyncio.wait_for((send if is_upload else receive)(stream), 60)
            return await arrived
    finally:
        await client.stop()
        await server.stop()


@pytest.mark.long
def test_a_message_that_takes_longer_than_the_keepalive_timeout_arrives():
    async def main():
        links = ((900_000, 2e6), (8_000_000, 20e6))
        return await asyncio.gather(*(transfer(*link, is_upload) for link in links for is_upload in (False, True)))

    assert asyncio.run(main()) == [b"whole"] * 4


@pytest.mark.long
def test_a_stream_to_a_frozen_peer_breaks_with_either_transport():
    async def freeze(client):
        server, frozen = on_loop("broker-1"), asyncio.Event()
        server.serve_stream(METHOD, lambda _, stream: stream.recv())
        async with link_to(await server.start(Endpoint("127.0.0.1", 0)), 1e9, frozen) as far:
            stream = await client.open(far, METHOD, 10_000)
            frozen.set()
            with pytest.raises(StreamBroken):
                await asyncio.wait_for(stream.recv(), FROZEN_S)
        await client.stop()
        await server.stop()

    async def main():
        await asyncio.gather(freeze(on_loop("broker-2")), freeze(GrpcNet("broker-2", cluster_id=str)))

    asyncio.run(main())
