"""Contract tests for the `Net` interface. Every implementation must pass them."""

import asyncio
import random
import socket
import tempfile
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from cluster.host.disk import HostDisk
from cluster.ids import Endpoint
from cluster.net.loop_net import LoopNet
from cluster.seams import Net, Refused, Stream, StreamBroken, Unavailable
from tests.fakes.grpc_peer import GrpcPeer
from tests.fakes.open_net import open_net
from tests.sim.simulator.loop import SimLoop
from tests.sim.simulator.net import SimNet
from tests.sim.simulator.wire import Network
from tests.unit.cluster.net.node_certificates import files_of, tls_node

ANY_PORT = Endpoint("127.0.0.1", 0)
#: Timeout for events that must happen. It is generous because the machine may be busy.
CALL_TIMEOUT_MS = 10_000

Scenario = Callable[[Net, Net], Awaitable[None]]
Run = Callable[[Scenario], None]


async def _converse(scenario: Scenario, server: Net, client: Net) -> None:
    try:
        await asyncio.wait_for(scenario(server, client), 6 * CALL_TIMEOUT_MS / 1000)
    finally:
        await client.stop()
        await server.stop()


def _run_over_grpc(scenario: Scenario) -> None:
    async def main() -> None:
        await _converse(scenario, GrpcPeer("broker-1"), GrpcPeer("broker-2"))

    asyncio.run(main())


def _on_loop(name: str) -> LoopNet:
    return open_net(name)


def _run_on_loop(scenario: Scenario) -> None:
    async def main() -> None:
        await _converse(scenario, _on_loop("broker-1"), _on_loop("broker-2"))

    asyncio.run(main())


def _run_from_loop(scenario: Scenario) -> None:
    async def main() -> None:
        await _converse(scenario, GrpcPeer("broker-1"), _on_loop("broker-2"))

    asyncio.run(main())


def _run_to_loop(scenario: Scenario) -> None:
    async def main() -> None:
        await _converse(scenario, _on_loop("broker-1"), GrpcPeer("broker-2"))

    asyncio.run(main())


def _run_over_tls(scenario: Scenario) -> None:
    async def main() -> None:
        with tempfile.TemporaryDirectory() as directory:
            files = files_of(Path(directory), 1, 2)
            await _converse(scenario, tls_node("broker-1", files[1]), tls_node("broker-2", files[2]))

    asyncio.run(main())


def _run_simulated(scenario: Scenario) -> None:
    loop = SimLoop()
    network = Network(loop, seed=1)
    server, client = (
        SimNet(name, loop, network, loop.new_process(name, ANY_PORT.host)) for name in ("broker-1", "broker-2")
    )
    loop.run_until_complete(_converse(scenario, server, client))
    loop.dispose()


@pytest.fixture(
    params=[_run_over_grpc, _run_over_tls, _run_simulated, _run_on_loop, _run_from_loop, _run_to_loop],
    ids=["grpc", "tls", "simulated", "loop", "loop-to-grpc", "grpc-to-loop"],
)
def run(request: pytest.FixtureRequest) -> Run:
    """Return a function that runs a scenario with (server, client). The scenario registers handlers and starts the
    server.
    """
    chosen: Run = request.param
    return chosen


@pytest.mark.parametrize("run_real", [_run_over_grpc, _run_over_tls])
def test_a_call_to_a_closed_port_is_refused(run_real):
    async def scenario(_server, client):
        with socket.socket() as unused:
            unused.bind((ANY_PORT.host, 0))
            port = unused.getsockname()[1]
        with pytest.raises(Refused):
            await client.call(Endpoint(ANY_PORT.host, port), "t.T/Echo", b"", CALL_TIMEOUT_MS)

    run_real(scenario)


def test_a_call_is_answered_and_the_handler_gets_the_peer_name(run: Run) -> None:
    async def scenario(server: Net, client: Net) -> None:
        async def echo(peer: str, request: bytes) -> bytes:
            return peer.encode() + b":" + request

        server.serve_call("t.T/Echo", echo)
        endpoint = await server.start(ANY_PORT)
        assert await client.call(endpoint, "t.T/Echo", b"hello", CALL_TIMEOUT_MS) == b"broker-2:hello"

    run(scenario)


@pytest.mark.long
def test_any_call_failure_raises_unavailable(run: Run) -> None:
    async def scenario(server: Net, client: Net) -> None:
        async def broken(peer: str, request: bytes) -> bytes:
            raise ValueError("inside")

        async def stuck(peer: str, request: bytes) -> bytes:
            await asyncio.Event().wait()
            return b""

        server.serve_call("t.T/Broken", broken)
        server.serve_call("t.T/Stuck", stuck)
        endpoint = await server.start(ANY_PORT)
        for method, peer in (
            ("t.T/Broken", endpoint),
            ("t.T/Stuck", endpoint),
            ("t.T/Absent", endpoint),
            ("t.T/Broken", Endpoint("127.0.0.1", 1)),
        ):
            with pytest.raises(Unavailable):
                await client.call(peer, method, b"", 100)

    run(scenario)


@pytest.mark.long
def test_a_stream_carries_messages_both_ways_in_order(run: Run) -> None:
    async def scenario(server: Net, client: Net) -> None:
        async def double(peer: str, stream: Stream) -> None:
            while True:
                await stream.send(2 * await stream.recv())

        server.serve_stream("t.T/Double", double)
        stream = await client.open(await server.start(ANY_PORT), "t.T/Double", CALL_TIMEOUT_MS)
        for number in range(50):
            await stream.send(b"%d," % number)
        assert [await stream.recv() for _ in range(50)] == [b"%d,%d," % (n, n) for n in range(50)]
        stream.abort()

    run(scenario)


@pytest.mark.long
def test_an_immediate_send_preserves_order_or_sends_nothing(run: Run) -> None:
    messages = [b"%d," % number * (100_000 if number % 10 == 0 else 1) for number in range(100)]

    async def scenario(server: Net, client: Net) -> None:
        async def tell(_peer: str, stream: Stream) -> None:
            for message in messages:
                if not stream.try_send(message):
                    await stream.send(message)
            await stream.recv()

        server.serve_stream("t.T/Talk", tell)
        stream = await client.open(await server.start(ANY_PORT), "t.T/Talk", CALL_TIMEOUT_MS)
        assert [await stream.recv() for _ in messages] == messages
        stream.abort()
        assert not stream.try_send(b"too late")

    run(scenario)


@pytest.mark.long
def test_a_multipart_message_arrives_whole_and_in_order(run: Run, tmp_path: Path) -> None:
    content = random.Random(1).randbytes(3_000_000)
    file = HostDisk(str(tmp_path)).open("a", create=True)
    file.pwrite([content], 0)

    async def send_all(stream: Stream) -> None:
        for number in range(4):
            await stream.send_pieces((b"head", file.file_range(len(content) - number, number), b"tail"))
            await stream.send_pieces((b"no", b"file"))
            await stream.send(b"%d" % number)

    async def expect_all(stream: Stream) -> None:
        for number in range(4):
            assert await stream.recv() == b"head" + content[number:] + b"tail"
            assert await stream.recv() == b"nofile"
            assert await stream.recv() == b"%d" % number

    async def talk(_peer: str, stream: Stream) -> None:
        await asyncio.gather(send_all(stream), expect_all(stream))
        await stream.recv()

    async def scenario(server: Net, client: Net) -> None:
        server.serve_stream("t.T/Talk", talk)
        stream = await client.open(await server.start(ANY_PORT), "t.T/Talk", CALL_TIMEOUT_MS)
        await asyncio.gather(send_all(stream), expect_all(stream))
        stream.abort()

    run(scenario)


@pytest.mark.long
def test_a_message_may_hold_the_largest_batch(run: Run, tmp_path: Path) -> None:
    size = 100 * 2**20
    file = HostDisk(str(tmp_path)).open("a", create=True)
    file.pwrite([b"end"], size - 3)

    async def tell(_peer: str, stream: Stream) -> None:
        await stream.send_pieces((b"head", file.file_range(size, 0), b"tail"))
        await stream.recv()

    async def scenario(server: Net, client: Net) -> None:
        server.serve_stream("t.T/Talk", tell)
        stream = await client.open(await server.start(ANY_PORT), "t.T/Talk", CALL_TIMEOUT_MS)
        message = await stream.recv()
        assert (len(message), message[:5], message[-8:]) == (size + 8, b"head\0", b"\0endtail")
        stream.abort()

    run(scenario)


@pytest.mark.long
def test_abort_on_either_side_breaks_both(run: Run) -> None:
    async def scenario(server: Net, client: Net) -> None:
        ended = asyncio.Queue[str]()

        async def listen(peer: str, stream: Stream) -> None:
            try:
                if await stream.recv() == b"end it":
                    stream.abort()
                await stream.send(b"listening")
                await stream.recv()
            except StreamBroken:
                ended.put_nowait("broken")

        server.serve_stream("t.T/Listen", listen)
        endpoint = await server.start(ANY_PORT)
        by_server = await client.open(endpoint, "t.T/Listen", CALL_TIMEOUT_MS)
        await by_server.send(b"end it")
        with pytest.raises(StreamBroken):
            await by_server.recv()
        assert await ended.get() == "broken"
        by_client = await client.open(endpoint, "t.T/Listen", CALL_TIMEOUT_MS)
        await by_client.send(b"go on")
        assert await by_client.recv() == b"listening"
        waiting = asyncio.ensure_future(by_client.recv())
        await asyncio.sleep(0)
        by_client.abort()
        with pytest.raises(StreamBroken):
            await waiting
        with pytest.raises(StreamBroken):
            await by_client.send(b"too late")
        assert await ended.get() == "broken"

    run(scenario)


@pytest.mark.long
def test_a_stream_breaks_when_the_handler_returns_or_raises_or_the_server_stops(run: Run) -> None:
    async def scenario(server: Net, client: Net) -> None:
        async def short(peer: str, stream: Stream) -> None:
            if await stream.recv() == b"raise":
                raise ValueError("inside")

        async def long(peer: str, stream: Stream) -> None:
            await stream.recv()

        server.serve_stream("t.T/Short", short)
        server.serve_stream("t.T/Long", long)
        endpoint = await server.start(ANY_PORT)
        for message in (b"return", b"raise"):
            stream = await client.open(endpoint, "t.T/Short", CALL_TIMEOUT_MS)
            await stream.send(message)
            with pytest.raises(StreamBroken):
                await stream.recv()
        stream = await client.open(endpoint, "t.T/Long", CALL_TIMEOUT_MS)
        await server.stop()
        with pytest.raises(StreamBroken):
            await stream.recv()
        with pytest.raises(Unavailable):
            await client.open(endpoint, "t.T/Long", 300)

    run(scenario)


@pytest.mark.long
def test_a_message_over_the_limit_is_rejected_by_the_sender(run: Run) -> None:
    async def scenario(server: Net, client: Net) -> None:
        async def echo(peer: str, request: bytes) -> bytes:
            return b"%d" % len(request)

        server.serve_call("t.T/Echo", echo)
        endpoint = await server.start(ANY_PORT)
        with pytest.raises(ValueError, match="longer than"):
            await client.call(endpoint, "t.T/Echo", bytes(client.max_message_bytes + 1), CALL_TIMEOUT_MS)
        assert await client.call(endpoint, "t.T/Echo", bytes(8 * 2**20), 5000) == b"8388608"

    run(scenario)


def test_a_port_in_use_is_an_os_error(run: Run) -> None:
    async def scenario(server: Net, client: Net) -> None:
        endpoint = await server.start(ANY_PORT)
        with pytest.raises(OSError, match="cannot listen"):
            await client.start(endpoint)

    run(scenario)


@pytest.mark.long
def test_cancellation_propagates_while_calling_an_unreachable_peer(run: Run) -> None:
    """This must hold at every stage of connecting, or a task that retries forever could not be stopped."""

    async def scenario(_server: Net, client: Net) -> None:
        async def ask_for_ever() -> None:
            while True:
                try:
                    await client.open(Endpoint("127.0.0.1", 1), "t.T/Talk", CALL_TIMEOUT_MS)
                except Unavailable:
                    await asyncio.sleep(0)

        for number in range(40):
            task = asyncio.ensure_future(ask_for_ever())
            await asyncio.sleep(number * 1e-4)
            task.cancel()
            _, stuck = await asyncio.wait([task], timeout=1)
            assert not stuck

    run(scenario)
