"""Tests for TLS client connections: authentication, principal names, certificate renewal and rejection messages."""

import asyncio
import socket
import ssl
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from functools import wraps
from pathlib import Path

import pytest
import uvloop

from cluster.config.tls import CertificateStores, ClientAuth, Store, TlsSettings
from cluster.ids import Endpoint
from cluster.net.certificates import RenewableCertificates
from cluster.net.tls_port import TlsPort
from cluster.security.principal_rules import PrincipalRules
from tests.unit.cluster.security.certificate_authority import Authority, Issued

AUTHORITY, STRANGER = Authority(), Authority("stranger")
BROKER, ALICE = AUTHORITY.issue("broker"), AUTHORITY.issue("alice")


def on_both_loops(test: Callable[..., Coroutine[None, None, None]]) -> Callable[..., None]:
    """Run the test on both asyncio and uvloop, which handle connections differently."""

    @pytest.mark.parametrize("loop", [asyncio.new_event_loop, uvloop.new_event_loop])
    @wraps(test)
    def run(loop: Callable[[], asyncio.AbstractEventLoop], tmp_path: Path) -> None:
        with asyncio.Runner(loop_factory=loop) as runner:
            runner.run(test(tmp_path))

    del run.__wrapped__  # type: ignore[attr-defined]
    return run


class Echo(asyncio.BufferedProtocol):
    """Sends the client's principal, then echoes all input."""

    def __init__(self, port: TlsPort) -> None:
        self._port = port
        self._buffer = bytearray(1000)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport
        transport.write(f"{self._port.principal(transport)}\n".encode())  # type: ignore[attr-defined]

    def get_buffer(self, sizehint: int) -> bytearray:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        self._transport.write(bytes(self._buffer[:nbytes]))  # type: ignore[attr-defined]


#: The TLS alert that lets a plaintext client detect that the port requires TLS.
ALERT = b"\x15\x03\x03\0\x02\x02\x0a"


class Guests:
    def __init__(self) -> None:
        self.complaints: asyncio.Queue[str] = asyncio.Queue()
        self.count = 0
        self.full = False

    def has_capacity(self, listener: str, host: str) -> bool:
        return not self.full

    def on_handshake(self, client: str, listener: str, host: str) -> bool:
        self.count += not self.full
        return not self.full

    def on_handshake_failure(self, listener: str, host: str) -> None:
        self.count -= 1

    def warn(self, text: str) -> None:
        self.complaints.put_nowait(text)


class Door:
    """A local TLS port and a record of its connections."""

    def __init__(self, directory: Path, client_auth: ClientAuth = ClientAuth.NONE, rules: str = "DEFAULT") -> None:
        self.key_store, self.trust_store = directory / "broker.pem", directory / "trusted.pem"
        self.show(BROKER)
        self.trust_store.write_bytes(AUTHORITY.pem)
        self.guests = Guests()
        stores = CertificateStores(
            key_store=Store(key="ssl.keystore.location", path=str(self.key_store)),
            trust_store=Store(key="ssl.truststore.location", path=str(self.trust_store)),
        )
        settings = TlsSettings(
            stores=stores,
            client_auth=client_auth,
            versions=frozenset({"TLSv1.2", "TLSv1.3"}),
            principal_rules=PrincipalRules(rules),
        )
        self.port = TlsPort("SSL", "SSL", settings, RenewableCertificates(stores, None))
        self.number = 0

    def show(self, issued: Issued) -> None:
        self.key_store.write_bytes(issued.pem())

    @asynccontextmanager
    async def open(self) -> AsyncIterator["Door"]:
        self.number = await self.port.bind(Endpoint("127.0.0.1", 0), 10)
        self.port.start(lambda: Echo(self.port), self.guests)
        try:
            yield self
        finally:
            self.port.stop()

    async def hear(self, context: ssl.SSLContext | None, reported: bytes = b"hello\n", lines: int = 2) -> list[bytes]:
        """Connect, send `reported` and return the response lines. Raises OSError."""
        reader, writer = await asyncio.open_connection(
            "127.0.0.1", self.number, ssl=context, server_hostname="localhost" if context else None
        )
        writer.write(reported)
        try:
            return [await reader.readline() for _ in range(lines)]
        finally:
            writer.close()

    async def refused(self, context: ssl.SSLContext | None, reported: bytes = b"hello\n") -> str:
        """Assert that the client is rejected, and return the logged reason."""
        try:
            assert await self.hear(context, reported, 1) in ([b""], [ALERT])
        except OSError:
            pass
        return await self.guests.complaints.get()


def client(issued: Issued | None = None, authority: Authority = AUTHORITY, folder: Path = Path()) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata=authority.pem.decode())
    if issued is not None:
        file = folder / "client.pem"
        file.write_bytes(issued.pem())
        context.load_cert_chain(file)
    return context


@on_both_loops
async def test_a_client_without_a_certificate_is_anonymous(folder: Path) -> None:
    async with Door(folder).open() as door:
        for number in range(20):
            reported = b"%d\n" % number
            assert await door.hear(client(), reported) == [b"User:ANONYMOUS\n", reported]
    assert door.guests.complaints.empty()


@on_both_loops
async def test_the_principal_comes_from_the_client_certificate(folder: Path) -> None:
    async with Door(folder, ClientAuth.REQUIRED).open() as door:
        assert (await door.hear(client(ALICE, folder=folder)))[0] == b"User:CN=alice\n"
    async with Door(folder, ClientAuth.REQUESTED, "RULE:CN=(.*)/$1/U").open() as door:
        assert (await door.hear(client(ALICE, folder=folder)))[0] == b"User:ALICE\n"
        assert (await door.hear(client()))[0] == b"User:ANONYMOUS\n"
    async with Door(folder, ClientAuth.REQUIRED, "RULE:OU=(.*)/$1/").open() as door:
        assert (await door.hear(client(ALICE, folder=folder)))[0] == b"None\n"


@on_both_loops
async def test_invalid_client_certificates_are_rejected_with_a_reason(folder: Path) -> None:
    async with Door(folder, ClientAuth.REQUIRED).open() as door:
        assert "it presented no certificate, but ssl.client.auth=required" in await door.refused(client())
        outsider = client(STRANGER.issue("alice"), folder=folder)
        assert "its certificate is not trusted: unable to get local issuer" in await door.refused(outsider)
        expired = client(AUTHORITY.issue("alice", days=(-3, -1)), folder=folder)
        assert "its certificate is not trusted: certificate has expired" in await door.refused(expired)


@on_both_loops
async def test_a_client_that_does_not_trust_the_node_is_logged(folder: Path) -> None:
    async with Door(folder).open() as door:
        assert "does not trust the certificate of this node" in await door.refused(client(authority=STRANGER))


@on_both_loops
async def test_a_plaintext_client_is_logged_with_a_hint_and_gets_an_alert(folder: Path) -> None:
    async with Door(folder).open() as door:
        found = await door.refused(None, b"\0\0\0\x17\0\x12\0\3")
        assert "a client without TLS on a port with TLS: it needs security.protocol=SSL" in found
        assert await door.refused(None, b"\x16\x03\x01\0\x05hello") != found
        assert await door.hear(None, b"\0\0\0\x17\0\x12\0\3", 1) == [ALERT]


@on_both_loops
async def test_a_port_check_is_not_logged(folder: Path) -> None:
    async with Door(folder).open() as door:
        socket.create_connection(("127.0.0.1", door.number)).close()
        await door.hear(client())
        assert door.guests.complaints.empty()
        # Only the connection that completed its handshake is still counted.
        assert door.guests.count == 1


@on_both_loops
async def test_no_handshake_happens_at_the_connection_limit(folder: Path) -> None:
    async with Door(folder).open() as door:
        door.guests.full = True
        with pytest.raises(OSError):
            await door.hear(client())


@on_both_loops
async def test_renewed_certificates_apply_to_new_connections(folder: Path) -> None:
    """The CAs on both sides are replaced too, so the old certificates are no longer valid."""
    async with Door(folder, ClientAuth.REQUIRED).open() as door:
        before = client(ALICE, folder=folder)
        reader, writer = await asyncio.open_connection(
            "127.0.0.1", door.number, ssl=before, server_hostname="localhost"
        )
        assert await reader.readline() == b"User:CN=alice\n"
        door.show(STRANGER.issue("broker"))
        door.trust_store.write_bytes(STRANGER.pem)
        after = client(STRANGER.issue("bob"), STRANGER, folder)
        assert (await door.hear(after))[0] == b"User:CN=bob\n"
        await door.refused(before)
        writer.write(b"still here\n")
        assert await reader.readline() == b"still here\n"
        writer.close()


@on_both_loops
async def test_an_expired_certificate_of_this_node_is_renewed_without_a_restart(folder: Path) -> None:
    door = Door(folder)
    door.show(AUTHORITY.issue("broker", days=(-3, -1)))
    async with door.open():
        assert "the certificate of this node" in await door.refused(client())
        door.show(BROKER)
        assert (await door.hear(client()))[0] == b"User:ANONYMOUS\n"


@on_both_loops
async def test_a_refused_client_gets_an_alert(folder: Path) -> None:
    """Java clients fail at once on an alert, and retry until their timeout after a closed connection."""

    def told(context: ssl.SSLContext) -> str:
        with socket.create_connection(("127.0.0.1", door.number), 10) as plain, pytest.raises(ssl.SSLError) as caught:  # noqa: PT012
            stream = context.wrap_socket(plain, server_hostname="localhost")
            stream.send(b"a request, which TLS 1.3 lets a client send before it is refused")
            stream.recv(1)
        return caught.value.reason

    async with Door(folder, ClientAuth.REQUIRED).open() as door:
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            for issued in (None, STRANGER.issue("alice"), AUTHORITY.issue("alice", days=(-3, -1))):
                context = client(issued, folder=folder)
                context.maximum_version = version
                assert "ALERT" in await asyncio.to_thread(told, context)
