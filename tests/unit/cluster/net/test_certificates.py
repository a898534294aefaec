"""Tests that nodes with certificates accept only authenticated peers."""

import asyncio
import ssl
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization

from cluster.config.tls import CertificateStores
from cluster.config.values import ConfigError
from cluster.ids import Endpoint
from cluster.net.certificates import CertificateRefused, load_certificates
from cluster.net.identity import authenticates
from cluster.net.loop_net import LoopNet
from cluster.seams import Stream, Unavailable
from testkit.local import certificate_authority
from tests.fakes.open_net import open_net
from tests.unit.cluster.net.node_certificates import files_of, key_file, tls_node, trust_file

ANY_PORT = Endpoint("127.0.0.1", 0)


def _refusal(server: LoopNet, client: LoopNet) -> str:
    """Assert that the client's call and stream do not reach the server's handlers, and return the client's error."""
    reached: list[str] = []

    async def answer(peer: str, _request: bytes) -> bytes:
        reached.append(peer)
        return b""

    async def talk(peer: str, stream: Stream) -> None:
        reached.append(peer)
        await stream.recv()

    async def main() -> str:
        server.serve_call("t.T/Ask", answer)
        server.serve_stream("t.T/Talk", talk)
        endpoint = await server.start(ANY_PORT)
        try:
            with pytest.raises(Unavailable):
                await client.open(endpoint, "t.T/Talk", 5000)
            with pytest.raises(Unavailable) as refused:
                await client.call(endpoint, "t.T/Ask", b"", 5000)
        finally:
            await client.stop()
            await server.stop()
        return str(refused.value)

    refusal = asyncio.run(main())
    assert reached == []
    return refusal


@pytest.mark.long
def test_a_node_cannot_impersonate_another(tmp_path: Path) -> None:
    files = files_of(tmp_path, 1, 2)
    refusal = _refusal(tls_node("broker-1", files[1]), tls_node("controller-3", files[2], node_id=2))
    assert "the certificate of node-2, localhost does not belong to controller-3" in refusal


@pytest.mark.long
def test_a_client_certificate_from_another_ca_is_rejected(tmp_path: Path) -> None:
    ours, theirs = files_of(tmp_path, 1), files_of(tmp_path / "theirs", 2)
    mixed = replace(theirs[2], trust_store=ours[1].trust_store)
    _refusal(tls_node("broker-1", ours[1]), tls_node("broker-2", mixed))


@pytest.mark.long
def test_a_server_certificate_from_another_ca_is_rejected(tmp_path: Path) -> None:
    ours, theirs = files_of(tmp_path, 2), files_of(tmp_path / "theirs", 1)
    mixed = replace(theirs[1], trust_store=ours[2].trust_store)
    assert "its certificate is not trusted" in _refusal(tls_node("broker-1", mixed), tls_node("broker-2", ours[2]))


def test_a_plaintext_client_is_rejected(tmp_path: Path) -> None:
    refusal = _refusal(tls_node("broker-1", files_of(tmp_path, 1)[1]), open_net("broker-2"))
    assert "this node expects SSL from other nodes" in refusal


def test_a_tls_client_without_a_certificate_is_rejected(tmp_path: Path) -> None:
    """With TLS 1.3 the handshake appears to succeed on the client, and the server then closes the connection."""
    files = files_of(tmp_path, 1)[1]

    async def main() -> None:
        server = tls_node("broker-1", files)
        endpoint = await server.start(ANY_PORT)
        context = ssl.create_default_context(cafile=trust_file(files))
        context.set_alpn_protocols(["h2"])
        try:
            with pytest.raises((ssl.SSLError, ConnectionError, asyncio.IncompleteReadError)):
                await asyncio.wait_for(_greeting(endpoint, context), 10)
        finally:
            await server.stop()

    asyncio.run(main())


async def _greeting(endpoint: Endpoint, context: ssl.SSLContext) -> bytes:
    """Connect and return the header of the first frame that the HTTP/2 server sends."""
    reader, writer = await asyncio.open_connection(endpoint.host, endpoint.port, ssl=context)
    writer.write(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes(9))
    return await reader.readexactly(9)


@pytest.mark.parametrize("role", ["", "node-2", "broker-3", "broker-22", "broker-2 ", "broker--2", "admin-2"])
def test_a_certificate_authenticates_only_the_two_roles_of_its_node(role: str) -> None:
    names = ["node-2", "localhost"]
    assert authenticates(names, "broker-2")
    assert authenticates(names, "controller-2")
    assert not authenticates(names, role)


def test_only_the_owner_may_read_a_private_key(tmp_path: Path) -> None:
    files = files_of(tmp_path, 1)
    assert key_file(files[1]).stat().st_mode & 0o777 == 0o600
    assert b"PRIVATE" not in trust_file(files[1]).read_bytes()


def _of_another_node(files: CertificateStores) -> CertificateStores:
    return replace(files, key_store=replace(files.key_store, path=str(key_file(files).with_name("2.pem"))))


def _without_key(files: CertificateStores) -> CertificateStores:
    path = key_file(files)
    path.write_bytes(path.read_bytes().partition(b"-----END PRIVATE KEY-----\n")[2])
    return files


def _with_the_key_of_another(files: CertificateStores) -> CertificateStores:
    own, other = key_file(files), key_file(_of_another_node(files))
    end = b"-----END PRIVATE KEY-----\n"
    own.write_bytes(other.read_bytes().partition(end)[0] + end + own.read_bytes().partition(end)[2])
    return files


def _without_authority(files: CertificateStores) -> CertificateStores:
    trust_file(files).write_text("nothing")
    return files


@pytest.mark.parametrize(
    ("spoil", "words"),
    [
        (_of_another_node, "node 1 needs one with the alternative name DNS:node-1"),
        (_without_key, "holds no private key"),
        (_with_the_key_of_another, "holds no certificate that belongs to its private key"),
        (_without_authority, "neither PEM nor PKCS#12"),
    ],
)
def test_invalid_certificate_files_are_rejected(
    tmp_path: Path, spoil: Callable[[CertificateStores], CertificateStores], words: str
) -> None:
    files = spoil(files_of(tmp_path, 1, 2)[1])
    with pytest.raises(ValueError, match=words):
        load_certificates(files, 1)


def test_an_expired_certificate_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    class LongAgo(datetime):
        @classmethod
        def now(cls, tz: object = None) -> "LongAgo":
            return cls.fromtimestamp((datetime.now(UTC) - timedelta(days=2)).timestamp(), UTC)

    monkeypatch.setattr(certificate_authority, "datetime", LongAgo)
    monkeypatch.setattr(certificate_authority, "VALID_DAYS", 1)
    files = files_of(tmp_path, 1)[1]
    with pytest.raises(CertificateRefused, match="renew it"):
        load_certificates(files, 1)


def test_an_encrypted_key_requires_its_password_and_never_prompts(tmp_path: Path) -> None:
    files = files_of(tmp_path, 1)[1]
    pem = key_file(files).read_bytes()
    secret = serialization.load_pem_private_key(pem, None).private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.BestAvailableEncryption(b"open sesame"),
    )
    key_file(files).write_bytes(secret + pem[pem.index(b"-----BEGIN CERTIFICATE") :])
    with pytest.raises(ConfigError, match=r"encrypted, and ssl\.key\.password is not set"):
        load_certificates(files, 1)
    with pytest.raises(ConfigError, match=r"ssl\.key\.password is not the password"):
        load_certificates(replace(files, key_password="open"), 1)
    assert b"ENCRYPTED" not in load_certificates(replace(files, key_password="open sesame"), 1).private_key
