"""Tests that file ranges and in-memory buffers arrive in order, however slowly the peer reads."""

import asyncio
import random
import socket
import ssl
from collections import deque
from collections.abc import Callable
from pathlib import Path

import pytest
import uvloop

from cluster.host.disk import HostDisk
from cluster.net.payload_writer import PayloadWriter
from cluster.seams import Payload
from tests.unit.cluster.net.node_certificates import files_of, key_file

CONTENT = random.Random(1).randbytes(6_000_000)


class Sender(asyncio.Protocol):
    def __init__(self, payloads: deque[Payload]) -> None:
        self.payloads = payloads
        self.paused = asyncio.Event()

    def connection_made(self, transport: asyncio.Transport) -> None:
        self.transport = transport
        # The transport may already have buffered data when the writer is created.
        transport.write(b"before")
        self.writer = PayloadWriter(transport)
        self.resume_writing()

    def pause_writing(self) -> None:
        self.paused.set()

    def resume_writing(self) -> None:
        if hasattr(self, "writer"):
            self.writer.write(self.payloads)
            if not self.payloads:
                self.transport.close()

    def connection_lost(self, exc: Exception | None) -> None:
        self.writer.close()


@pytest.mark.long
@pytest.mark.parametrize("new_loop", [asyncio.new_event_loop, uvloop.new_event_loop])
@pytest.mark.parametrize("tls", [False, True])
def test_everything_arrives_in_order(
    tmp_path: Path, new_loop: Callable[[], asyncio.AbstractEventLoop], tls: bool
) -> None:
    file = HostDisk(str(tmp_path)).open("a", create=True)
    file.pwrite([CONTENT], 0)
    payloads: deque[Payload] = deque(
        (
            b"head",
            file.file_range(len(CONTENT), 0),
            b"x" * 300_000,
            file.file_range(70_000, 5),
            file.file_range(1, 9),
            b"tail",
        )
    )
    expected = b"beforehead" + CONTENT + b"x" * 300_000 + CONTENT[5:70_005] + CONTENT[9:10] + b"tail"

    async def scenario() -> None:
        served = trusted = None
        if tls:
            served, trusted = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            served.load_cert_chain(key_file(files_of(tmp_path, 1)[1]))
            trusted.check_hostname, trusted.verify_mode = False, ssl.CERT_NONE
        loop = asyncio.get_running_loop()
        sender = Sender(payloads)
        server = await loop.create_server(lambda: sender, "127.0.0.1", 0, ssl=served)
        reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname(), ssl=trusted)
        # Start reading only after the socket buffers are full.
        await sender.paused.wait()
        received = bytearray()
        async with asyncio.timeout(20):
            while data := await reader.read(1 << 20):
                received += data
                await asyncio.sleep(0)
        assert received == expected
        writer.close()
        server.close()

    with asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(scenario())


@pytest.mark.skipif(not hasattr(socket, "TCP_CORK"), reason="only Linux holds back short packets on request")
def test_the_socket_is_corked_only_while_more_data_is_pending(tmp_path):
    """A socket that stayed corked would delay the end of every response by 200 ms."""
    file = HostDisk(str(tmp_path)).open("a", create=True)
    file.pwrite([CONTENT], 0)
    corked = {}

    class Watched(Sender):
        def resume_writing(self):
            if hasattr(self, "writer"):
                self.writer.write(self.payloads)
                is_corked = self.transport.get_extra_info("socket").getsockopt(socket.IPPROTO_TCP, socket.TCP_CORK)
                corked["more to come" if self.payloads else "at the end"] = bool(is_corked)

    async def scenario():
        payloads = deque(file.file_range(len(CONTENT), 0) for _ in range(4))
        sender = Watched(payloads)
        async with await asyncio.get_running_loop().create_server(lambda: sender, "127.0.0.1", 0) as server:
            reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
            await reader.readexactly(len(b"before") + 4 * len(CONTENT))
            writer.close()
            sender.transport.close()

    asyncio.run(scenario())
    assert corked == {"more to come": True, "at the end": False}
