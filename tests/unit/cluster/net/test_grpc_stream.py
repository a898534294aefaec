"""Tests that any error that gRPC raises after the peer disconnects ends the stream."""

import asyncio

import grpc.aio
import pytest

from cluster.net.grpc_net import GrpcStream
from cluster.seams import StreamBroken


@pytest.mark.parametrize(
    "error", [grpc.aio.InternalError("write"), grpc.aio.UsageError("done"), grpc.RpcError("reset")]
)
def test_a_library_error_breaks_the_stream(error: Exception) -> None:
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


def test_a_task_that_nobody_has_cancelled_sees_a_cancelled_call_as_a_broken_stream():
    async def cancelled(*_):
        raise asyncio.CancelledError

    with pytest.raises(StreamBroken):
        asyncio.run(GrpcStream(cancelled, cancelled, lambda: None).recv())
