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
from tests.unit.cluster.net.handshake_observer import FakeHandshakeObserver
from tests.unit.cluster.security.certificate_authority import Authority, Issued

AUTHORITY, UNTRUSTED_CA = Authority(), Authority("stranger")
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


class TlsRig:
    """A local TLS port and a record of its connections."""

    def __init__(
        self,
        directory: Path,
        client_auth: ClientAuth = ClientAuth.NONE,
        rules: str = "DEFAULT",
        own: Issued | None = None,
    ) -> None:
        self.key_store, self.trust_store = directory / "broker.pem", directory / "trusted.pem"
        self.show(own or BROKER)
        self.trust_store.write_bytes(AUTHORITY.pem)
        self.observer = FakeHandshakeObserver()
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
    async def open(self) -> AsyncIterator["TlsRig"]:
        self.number = await self.port.bind(Endpoint("127.0.0.1", 0), 10)
        self.port.start(lambda: Echo(self.port), self.observer)
        try:
            yield self
        finally:
            self.port.stop()

    async def receive(
        self, context: ssl.SSLContext | None, reported: bytes = b"hello\n", lines: int = 2
    ) -> list[bytes]:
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
            assert await self.receive(context, reported, 1) in ([b""], [ALERT])
        except OSError:
            pass
        return await self.observer.warnings.get()


def client(issued: Issued | None = None, authority: Authority = AUTHORITY, cert_dir: Path = Path()) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata=authority.pem.decode())
    if issued is not None:
        file = cert_dir / "client.pem"
        file.write_bytes(issued.pem())
        context.load_cert_chain(file)
    return context


@pytest.mark.long
@on_both_loops
async def test_a_client_without_a_certificate_is_anonymous(cert_dir: Path) -> None:
    async with TlsRig(cert_dir).open() as rig:
        for number in range(20):
            reported = b"%d\n" % number
            assert await rig.receive(client(), reported) == [b"User:ANONYMOUS\n", reported]
    assert rig.observer.warnings.empty()


@pytest.mark.long
@on_both_loops
async def test_the_principal_comes_from_the_client_certificate(cert_dir: Path) -> None:
    async with TlsRig(cert_dir, ClientAuth.REQUIRED).open() as rig:
        assert (await rig.receive(client(ALICE, cert_dir=cert_dir)))[0] == b"User:CN=alice\n"
    async with TlsRig(cert_dir, ClientAuth.REQUESTED, "RULE:CN=(.*)/$1/U").open() as rig:
        assert (await rig.receive(client(ALICE, cert_dir=cert_dir)))[0] == b"User:ALICE\n"
        assert (await rig.receive(client()))[0] == b"User:ANONYMOUS\n"
    async with TlsRig(cert_dir, ClientAuth.REQUIRED, "RULE:OU=(.*)/$1/").open() as rig:
        assert (await rig.receive(client(ALICE, cert_dir=cert_dir)))[0] == b"None\n"


@pytest.mark.long
@on_both_loops
async def test_the_descriptor_of_a_stopped_port_can_be_reused_at_once(cert_dir: Path) -> None:
    async with TlsRig(cert_dir).open() as other:
        async with TlsRig(cert_dir).open():
            await asyncio.sleep(0)
        # The client's socket gets the lowest free descriptor, which is that of the stopped port.
        assert (await other.receive(client()))[0] == b"User:ANONYMOUS\n"


@pytest.mark.long
@on_both_loops
async def test_invalid_client_certificates_are_rejected_with_a_reason(cert_dir: Path) -> None:
    async with TlsRig(cert_dir, ClientAuth.REQUIRED).open() as rig:
        assert "it presented no certificate, but ssl.client.auth=required" in await rig.refused(client())
        outsider = client(UNTRUSTED_CA.issue("alice"), cert_dir=cert_dir)
        assert "its certificate is not trusted: unable to get local issuer" in await rig.refused(outsider)
        expired = client(AUTHORITY.issue("alice", days=(-3, -1)), cert_dir=cert_dir)
        assert "its certificate is not trusted: certificate has expired" in await rig.refused(expired)


@on_both_loops
async def test_a_client_that_does_not_trust_the_node_is_logged(cert_dir: Path) -> None:
    async with TlsRig(cert_dir).open() as rig:
        assert "does not trust the certificate of this node" in await rig.refused(client(authority=UNTRUSTED_CA))


@on_both_loops
async def test_a_plaintext_client_is_logged_with_a_hint_and_gets_an_alert(cert_dir: Path) -> None:
    async with TlsRig(cert_dir).open() as rig:
        found = await rig.refused(None, b"\0\0\0\x17\0\x12\0\3")
        assert "a client without TLS on a port with TLS: it needs security.protocol=SSL" in found
        assert await rig.refused(None, b"\x16\x03\x01\0\x05hello") != found
        assert await rig.receive(None, b"\0\0\0\x17\0\x12\0\3", 1) == [ALERT]


@on_both_loops
async def test_a_port_check_is_not_logged(cert_dir: Path) -> None:
    async with TlsRig(cert_dir).open() as rig:
        socket.create_connection(("127.0.0.1", rig.number)).close()
        await rig.receive(client())
        assert rig.observer.warnings.empty()
        # Only the connection that completed its handshake is still counted.
        assert rig.observer.count == 1


@on_both_loops
async def test_no_handshake_happens_at_the_connection_limit(cert_dir: Path) -> None:
    async with TlsRig(cert_dir).open() as rig:
        rig.observer.full = True
        with pytest.raises(OSError):
            await rig.receive(client())


@pytest.mark.long
@on_both_loops
async def test_renewed_certificates_apply_to_new_connections(cert_dir: Path) -> None:
    """The CAs on both sides are replaced too, so the old certificates are no longer valid."""
    async with TlsRig(cert_dir, ClientAuth.REQUIRED).open() as rig:
        before = client(ALICE, cert_dir=cert_dir)
        reader, writer = await asyncio.open_connection("127.0.0.1", rig.number, ssl=before, server_hostname="localhost")
        assert await reader.readline() == b"User:CN=alice\n"
        rig.show(UNTRUSTED_CA.issue("broker"))
        rig.trust_store.write_bytes(UNTRUSTED_CA.pem)
        after = client(UNTRUSTED_CA.issue("bob"), UNTRUSTED_CA, cert_dir)
        assert (await rig.receive(after))[0] == b"User:CN=bob\n"
        await rig.refused(before)
        writer.write(b"still here\n")
        assert await reader.readline() == b"still here\n"
        writer.close()


@pytest.mark.long
@on_both_loops
async def test_an_expired_certificate_of_this_node_is_renewed_without_a_restart(cert_dir: Path) -> None:
    rig = TlsRig(cert_dir, own=AUTHORITY.issue("broker", days=(-3, -1)))
    async with rig.open():
        assert "the certificate of this node" in await rig.refused(client())
        rig.show(BROKER)
        assert (await rig.receive(client()))[0] == b"User:ANONYMOUS\n"


@pytest.mark.long
@on_both_loops
async def test_a_refused_client_gets_an_alert(cert_dir: Path) -> None:
    """Java clients fail at once on an alert, and retry until their timeout after a closed connection."""

    def handshake_error(context: ssl.SSLContext) -> str:
        with socket.create_connection(("127.0.0.1", rig.number), 10) as plain, pytest.raises(ssl.SSLError) as caught:  # noqa: PT012
            stream = context.wrap_socket(plain, server_hostname="localhost")
            stream.send(b"a request, which TLS 1.3 lets a client send before it is refused")
            stream.recv(1)
        return caught.value.reason

    async with TlsRig(cert_dir, ClientAuth.REQUIRED).open() as rig:
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            for issued in (None, UNTRUSTED_CA.issue("alice"), AUTHORITY.issue("alice", days=(-3, -1))):
                context = client(issued, cert_dir=cert_dir)
                context.maximum_version = version
                assert "ALERT" in await asyncio.to_thread(handshake_error, context)
