"""The relay passes bytes to one address, and each fault does to them what its name says."""

import asyncio
import socket
from contextlib import aclosing, asynccontextmanager

import pytest

from testkit.proxy.sink_relay import SinkFault, SinkRelay


@asynccontextmanager
async def relayed(read=asyncio.StreamReader.readline):
    """Yield a relay, a function that sends a line through it, and the lines that an echo server has got."""
    received, writers = [], []

    async def echo(reader, writer):
        writers.append(writer)
        while line := await read(reader):
            received.append(line)
            writer.write(line)
        writer.close()

    async with asyncio.timeout(60), await asyncio.start_server(echo, "127.0.0.1", 0) as server:
        async with aclosing(SinkRelay()) as relay:
            port = await relay.listen(*server.sockets[0].getsockname())

            async def send(data):
                reader, writer = await asyncio.open_connection("127.0.0.1", port)
                writers.append(writer)
                writer.write(data)
                return reader, writer

            yield relay, send, received
        for writer in writers:
            writer.close()


async def until(condition):
    while not condition():  # noqa: ASYNC110
        await asyncio.sleep(0.005)


def test_held_bytes_pass_later_unless_their_client_has_gone():
    async def main():
        async with relayed() as (relay, send, received):
            relay.faults.append(fault := SinkFault("hold", count=2))
            _, leaving = await send(b"dropped\n")
            await until(lambda: relay.is_holding)
            leaving.close()
            await until(lambda: not relay.is_holding)
            waiting, _ = await send(b"late\n")
            await until(lambda: fault.fired == 2)
            overtaking, writer = await send(b"early\n")
            writer.write_eof()
            assert await overtaking.read() == b"early\n"
            relay.faults.clear()
            assert await waiting.readline() == b"late\n"
            assert received == [b"early\n", b"late\n"]

    asyncio.run(main())


def test_a_refused_request_does_not_arrive_and_one_with_a_lost_response_does():
    async def main():
        async with relayed() as (relay, send, received):
            relay.faults[:] = [SinkFault("refuse")]
            assert await (await send(b"refused\n"))[0].read() == b""
            relay.faults[:] = [SinkFault("error", error="503")]
            assert (await (await send(b"POST / HTTP/1.1\r\n\r\n"))[0].read()).startswith(b"HTTP/1.1 503 ")
            relay.faults[:] = [
                SinkFault("lose-response", 1, lambda request: request.is_write),
                SinkFault("refuse", sink="other"),
            ]
            reader, writer = await send(b"begin\n")
            assert await reader.readline() == b"begin\n"
            writer.write(b"commit\n")
            assert await reader.read() == b""
            assert received == [b"begin\n", b"commit\n"]

    asyncio.run(main())


@pytest.mark.parametrize(
    "asking", [b"HTTP/1.1 100 Continue\n", b"G\0\0\0\x09\0\0\1\0\0", b"2\0\0\0\4G\0\0\0\x09\1\0\1\0\1"]
)
def test_a_response_is_lost_only_after_the_body_that_the_sink_has_asked_for(asking):
    async def main():
        async with relayed(lambda reader: reader.read(100)) as (relay, send, _):
            relay.faults[:] = [SinkFault("lose-response", 1)]
            reader, writer = await send(asking)
            assert await reader.readexactly(len(asking)) == asking
            writer.write(b"body\n")
            assert await reader.read() == b""

    asyncio.run(main())


def test_a_sink_that_is_down_is_named():
    async def main(address):
        async with aclosing(SinkRelay()) as relay:
            reader, writer = await asyncio.open_connection("127.0.0.1", await relay.listen(*address))
            assert await reader.read() == b""
            writer.close()
            assert relay.connect_error.startswith(f"127.0.0.1:{address[1]} cannot be reached")

    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        asyncio.run(main(closed.getsockname()))
