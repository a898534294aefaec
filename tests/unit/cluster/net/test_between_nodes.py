"""Tests that nodes connect despite proxy variables, high latency, DNS failures and certificate renewal."""

import asyncio
import logging
import shutil
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

import grpc
import pytest

from cluster.ids import Endpoint
from cluster.net import channels, node_tls
from cluster.net.certificates import RenewableCertificates, RenewableContext, load_certificates
from cluster.net.channels import Channels
from cluster.net.loop_net import LoopNet
from cluster.seams import Net, Stream, StreamBroken, Unavailable
from testkit.local import certificate_authority
from tests.fakes.grpc_peer import GrpcPeer
from tests.fakes.open_net import open_net
from tests.unit.cluster.net.node_certificates import files_of, key_file, tls_node

CALL_TIMEOUT_MS = 10_000


async def echo(_peer: str, request: bytes) -> bytes:
    return request


async def hold(_peer: str, stream: Stream) -> None:
    try:
        while True:
            await stream.send(await stream.recv())
    except StreamBroken:
        pass


@asynccontextmanager
async def serving(server: Net, host: str = "127.0.0.1") -> AsyncIterator[Endpoint]:
    server.serve_call("t.T/Echo", echo)
    server.serve_stream("t.T/Hold", hold)
    try:
        yield await server.start(Endpoint(host, 0))
    finally:
        await server.stop()


def test_a_proxy_in_the_environment_is_not_used(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("http_proxy", "https_proxy", "grpc_proxy"):
        monkeypatch.setenv(name, "http://127.0.0.1:9")
    for name in ("no_proxy", "no_grpc_proxy"):
        monkeypatch.delenv(name, raising=False)

    async def main() -> None:
        client = open_net("broker-2")
        async with serving(open_net("broker-1")) as endpoint:
            assert await client.call(endpoint, "t.T/Echo", b"x", CALL_TIMEOUT_MS) == b"x"
            await client.stop()

    asyncio.run(main())


@pytest.mark.long
@pytest.mark.parametrize("tls", [False, True])
def test_nodes_connect_over_a_high_latency_link(tmp_path: Path, tls: bool) -> None:
    """The link delays all data by 250 ms."""

    async def carry(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        loop = asyncio.get_running_loop()
        while data := await reader.read(1 << 16):
            loop.call_later(0.25, writer.write, data)

    async def main() -> None:
        files = files_of(tmp_path, 1, 2)
        server, client = (
            tls_node(f"broker-{node}", files[node]) if tls else open_net(f"broker-{node}") for node in (1, 2)
        )
        async with serving(server) as endpoint:
            carriers: list[asyncio.Task[None]] = []

            async def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
                far_reader, far_writer = await asyncio.open_connection(endpoint.host, endpoint.port)
                carriers.append(asyncio.ensure_future(carry(reader, far_writer)))
                carriers.append(asyncio.ensure_future(carry(far_reader, writer)))

            link = await asyncio.start_server(accept, "127.0.0.1", 0)
            distant = Endpoint("127.0.0.1", link.sockets[0].getsockname()[1])
            assert await client.call(distant, "t.T/Echo", b"x", CALL_TIMEOUT_MS) == b"x"
            await client.stop()
            link.close()
            for carrier in carriers:
                carrier.cancel()
            await asyncio.wait(carriers)

    asyncio.run(main())


@pytest.mark.parametrize(("listens", "dialled"), [("", "::1"), ("", "127.0.0.1"), ("::", "::1"), ("::1", "::1")])
def test_nodes_connect_over_ipv6_and_dual_stack_listeners(listens: str, dialled: str) -> None:
    async def main() -> None:
        client = open_net("broker-2")
        async with serving(open_net("broker-1"), listens) as endpoint:
            assert await client.call(Endpoint(dialled, endpoint.port), "t.T/Echo", b"x", CALL_TIMEOUT_MS) == b"x"
            await client.stop()

    asyncio.run(main())


#: A script that stops a node while 20 calls are in flight.
STOP_WHILE_ASKED = """
import asyncio
from cluster.ids import Endpoint
from cluster.net.loop_net import LoopNet
from tests.fakes.open_net import open_net

async def main():
    asked = asyncio.Semaphore(0)

    async def think(_peer, request):
        asked.release()
        await asyncio.sleep(60)
        return request

    server, client = open_net("broker-1"), open_net("broker-2")
    server.serve_call("t.T/Think", think)
    endpoint = await server.start(Endpoint("127.0.0.1", 0))
    for _ in range(20):
        pending_call = asyncio.ensure_future(client.call(endpoint, "t.T/Think", b"x", 10_000))
        pending_call.add_done_callback(lambda done: done.cancelled() or done.exception())
        await asked.acquire()
    await server.stop()

asyncio.run(main())
print("stopped")
"""


@pytest.mark.long
def test_stopping_with_calls_in_flight_prints_no_traceback() -> None:
    """It uses its own process, as a node does: with several loops, gRPC reports the shutdown of one to another."""
    node = subprocess.run([sys.executable, "-c", STOP_WHILE_ASKED], capture_output=True, text=True, timeout=60)
    assert node.stdout == "stopped\n"
    assert "Traceback" not in node.stderr


class FakeChannel:
    """A channel that always fails, as if its host name did not resolve."""

    state = grpc.ChannelConnectivity.TRANSIENT_FAILURE
    closed = False

    def get_state(self) -> grpc.ChannelConnectivity:
        return self.state

    async def close(self) -> None:
        self.closed = True


def test_a_failed_channel_is_recreated_after_a_delay(monkeypatch: pytest.MonkeyPatch) -> None:
    """Recreating the channel resolves the host name again. gRPC alone would wait for up to two minutes."""

    async def main() -> None:
        made: list[FakeChannel] = []

        def dial(_address: str) -> FakeChannel:
            made.append(FakeChannel())
            return made[-1]

        peer = Endpoint("late.example", 1)
        known = Channels(dial)

        def use() -> None:
            known.release(known.acquire(peer, "broker-1"))

        for _ in range(3):
            use()
        assert len(made) == 1
        monkeypatch.setattr(channels, "FAILED_AGE_S", 0.0)
        use()
        assert len(made) == 2
        made[1].state = grpc.ChannelConnectivity.READY
        use()
        assert len(made) == 2
        await known.close()
        assert all(channel.closed for channel in made)

    asyncio.run(main())


@pytest.mark.long
def test_renewed_certificates_are_used_without_restart_or_interruption(tmp_path: Path) -> None:
    """The CA changes too, so neither side could connect with its original certificates."""
    files = files_of(tmp_path, 1, 2)

    async def main() -> None:
        server, client = (tls_node(f"broker-{node}", files[node]) for node in (1, 2))
        stranger_files = files_of(tmp_path / "new", 1, 2)
        outsider = tls_node("broker-2", stranger_files[2])
        async with serving(server) as endpoint:
            stream = await client.open(endpoint, "t.T/Hold", CALL_TIMEOUT_MS)
            with pytest.raises(Unavailable):
                await outsider.call(endpoint, "t.T/Echo", b"x", 1000)
            for name in ("1.pem", "2.pem", "ca.pem"):
                shutil.move(tmp_path / "new" / name, tmp_path / name)
            assert await client.call(endpoint, "t.T/Echo", b"x", CALL_TIMEOUT_MS) == b"x"
            await stream.send(b"still here")
            assert await stream.recv() == b"still here"
            await client.stop()
            await outsider.stop()

    asyncio.run(main())


@pytest.mark.long
def test_nodes_reconnect_once_their_expired_certificates_are_renewed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The nodes keep retrying during the renewal and are not restarted."""
    long_ago = datetime.now(UTC) - timedelta(days=2)

    class LongAgo(datetime):
        @classmethod
        def now(cls, tz: object = None) -> datetime:
            return long_ago

    with monkeypatch.context() as patched:
        patched.setattr(certificate_authority, "datetime", LongAgo)
        patched.setattr(certificate_authority, "VALID_DAYS", 1)
        files = files_of(tmp_path, 1, 2)
    now = long_ago
    monkeypatch.setattr(node_tls, "RenewableCertificates", partial(RenewableCertificates, now=lambda: now))

    async def main() -> None:
        nonlocal now
        server, client = (tls_node(f"broker-{number}", files[number]) for number in (1, 2))
        async with serving(server) as endpoint:
            refused: asyncio.Queue[str] = asyncio.Queue()

            async def reconnect() -> None:
                while True:
                    try:
                        stream = await client.open(endpoint, "t.T/Hold", CALL_TIMEOUT_MS)
                    except Unavailable as error:
                        refused.put_nowait(str(error))
                    else:
                        stream.abort()
                        return

            reconnecting = asyncio.ensure_future(reconnect())
            for _ in range(3):
                assert "certificate has expired" in await refused.get()
            now = datetime.now(UTC)
            files_of(tmp_path, 1, 2)
            async with asyncio.timeout(CALL_TIMEOUT_MS / 1000):
                await reconnecting
            await client.stop()

    asyncio.run(main())


def test_a_tls_context_is_built_again_only_when_the_certificates_were_renewed(tmp_path: Path) -> None:
    source = RenewableCertificates(files_of(tmp_path, 1)[1], 1)
    context = RenewableContext(source, lambda _: object(), "this node")
    first = context.current()
    assert context.current() is first
    files_of(tmp_path, 1)
    assert context.current() is context.current() is not first


def test_a_node_and_grpcio_connect_to_each_other_with_certificates(tmp_path: Path) -> None:
    """Nodes before 0.3.0 use grpcio for TLS."""
    files = files_of(tmp_path, 1, 2)

    async def main() -> None:
        node, peer = tls_node("broker-1", files[1]), GrpcPeer("broker-2", load_certificates(files[2], 2))
        async with serving(node) as node_endpoint, serving(peer) as peer_endpoint:
            for client, endpoint in ((node, peer_endpoint), (peer, node_endpoint)):
                assert await client.call(endpoint, "t.T/Echo", b"x", CALL_TIMEOUT_MS) == b"x"
                stream = await client.open(endpoint, "t.T/Hold", CALL_TIMEOUT_MS)
                await stream.send(b"y")
                assert await stream.recv() == b"y"
                stream.abort()

    asyncio.run(main())


@pytest.mark.long
def test_many_nodes_connect_at_once(tmp_path: Path) -> None:
    files = files_of(tmp_path, 1, 2)

    async def connect(client: LoopNet, endpoint: Endpoint) -> bytes:
        try:
            return await client.call(endpoint, "t.T/Echo", b"x", CALL_TIMEOUT_MS)
        finally:
            await client.stop()

    async def main() -> None:
        # Loading keys is slow, and must not count towards the timeouts of the calls.
        clients = [tls_node("broker-2", files[2]) for _ in range(20)]
        async with serving(tls_node("broker-1", files[1])) as endpoint:
            assert await asyncio.gather(*(connect(client, endpoint) for client in clients)) == [b"x"] * 20

    asyncio.run(main())


def test_an_invalid_certificate_file_is_logged_once_and_the_previous_certificate_is_kept(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    files = files_of(tmp_path, 1)[1]
    source = RenewableCertificates(files, 1)
    before = source.current()
    good = key_file(files).read_bytes()
    key_file(files).write_bytes(good[: len(good) // 2])
    assert source.current() is source.current() is before
    assert [record.levelname for record in caplog.records] == ["ERROR"]
    key_file(files).unlink()
    assert source.current() is before
    key_file(files).write_bytes(good)
    assert source.current() is before


def test_an_expiring_certificate_is_logged_by_name_once_a_day(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    now = datetime.now(UTC)
    source = RenewableCertificates(files_of(tmp_path, 7)[7], 7, lambda: now)
    source.current()
    assert not caplog.records
    ends_in = timedelta(days=3650)
    for before_end, words in ((timedelta(days=20), "expires at"), (timedelta(days=-1), "expired at")):
        caplog.clear()
        now = datetime.now(UTC) + ends_in - before_end
        source.current()
        now += timedelta(hours=23)
        source.current()
        reported = [record.getMessage() for record in caplog.records]
        assert len(reported) == 2, "the node's and the authority's"
        assert f"the certificate of node-7, localhost in {tmp_path}/7.pem {words}" in reported[0]
        now += timedelta(hours=2)
        source.current()
        assert len(caplog.records) == 4
