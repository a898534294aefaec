"""Tests that any error that gRPC raises after the peer disconnects ends the stream."""

import asyncio

import grpc.aio
import pytest
from hpack import Encoder

from cluster.ids import Endpoint
from cluster.net.grpc_net import GrpcNet, GrpcStream
from cluster.net.http2 import PREFACE
from cluster.seams import Stream, StreamBroken
from tests.unit.cluster.net.test_http2 import frame

HEADERS, SETTINGS, END_HEADERS = 1, 4, 4
#: SETTINGS_INITIAL_WINDOW_SIZE = 0
NO_WINDOW = bytes.fromhex("0004 00000000")


@pytest.mark.parametrize(
    "error", [grpc.aio.InternalError("write"), grpc.aio.UsageError("done"), grpc.RpcError("reset")]
)
def test_a_library_error_breaks_the_stream(error: Exception) -> None:
    """On the server, a peer that dies during a write surfaces as an internal grpcio error."""
    ended = []

    async def fail(*_: object) -> None:
        raise error

    async def scenario() -> None:
        stream = GrpcStream(fail, fail, lambda: ended.append(True))
        with pytest.raises(StreamBroken):
            await stream.send(b"x")
        with pytest.raises(StreamBroken):
            await stream.recv()

    asyncio.run(scenario())
    assert ended == [True], "the call is ended once"


def test_cancellation_propagates_while_the_stream_breaks() -> None:
    """If the cancellation were mistaken for a wakeup by `abort`, the task would keep running and its owner would
    hang.
    """

    async def fail(_: bytes) -> None:
        raise grpc.RpcError("reset")

    async def wait() -> None:
        await asyncio.Event().wait()

    async def scenario() -> None:
        stream = GrpcStream(wait, fail, lambda: None)
        receiver = asyncio.ensure_future(stream.recv())
        await asyncio.sleep(0)
        with pytest.raises(StreamBroken):
            await stream.send(b"x")
        receiver.cancel()
        with pytest.raises(asyncio.CancelledError):
            await receiver

    asyncio.run(scenario())


def test_aborting_and_exiting_a_stream_wakes_its_receiver_once() -> None:
    async def wait() -> None:
        await asyncio.Event().wait()

    async def send(_: bytes) -> None:
        pass

    async def scenario() -> None:
        stream = GrpcStream(wait, send, lambda: None)
        receiver = asyncio.ensure_future(stream.recv())
        await asyncio.sleep(0)
        stream.abort()
        stream.interrupt()
        with pytest.raises(StreamBroken):
            await receiver

    asyncio.run(scenario())


def test_a_disconnect_before_the_greeting_runs_no_handler_and_logs_no_error(caplog) -> None:
    """The caller advertises a zero flow-control window, so the greeting is still pending when it disconnects."""
    handled = []

    async def handler(peer: str, _stream: Stream) -> None:
        handled.append(peer)

    async def scenario() -> None:
        server = GrpcNet("broker-1")
        server.serve_stream("t.T/Talk", handler)
        endpoint = await server.start(Endpoint("127.0.0.1", 0))
        reader, writer = await asyncio.open_connection(endpoint.host, endpoint.port)
        call = {":method": "POST", ":scheme": "http", ":path": "/t.T/Talk", ":authority": "a", "te": "trailers"}
        writer.write(PREFACE + frame(SETTINGS, 0, 0, NO_WINDOW))
        writer.write(frame(HEADERS, END_HEADERS, 1, Encoder().encode({**call, "content-type": "application/grpc"})))
        while (head := await reader.readexactly(9))[3] != HEADERS:
            await reader.readexactly(int.from_bytes(head[:3]))
        writer.close()
        await asyncio.wait(server._handler_tasks)
        await server.stop()

    asyncio.run(asyncio.wait_for(scenario(), 60))
    assert not handled
    assert not [record for record in caplog.records if record.name.startswith("grpc")]
