"""Tests for client TLS: broker verification, client certificates and error messages."""

import asyncio
import os
import ssl
from pathlib import Path
from typing import Any

import pytest
import uvloop

from client.admin.admin import Admin
from client.config import client_config
from client.errors import AuthenticationError, ClientError
from client.security.tls import ClientTls, explain
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode
from cluster.ids import Endpoint
from tests.unit.client.fake_cluster import FakeCluster
from tests.unit.client.fake_logins import FakeLogins
from tests.unit.client.security.tls_server import AUTHORITY, server
from tests.unit.cluster.security.certificate_authority import shake_hands

ALICE = AUTHORITY.issue("alice", hosts=())
QUICK = {"retry.backoff.ms": 1, "retry.backoff.max.ms": 2, "default.api.timeout.ms": 10_000}
BELIEVING = {"ssl.truststore.certificates": AUTHORITY.pem.decode()}


def ask(
    tls: ssl.SSLContext | None, settings: dict[str, Any], logins: FakeLogins | None = None, loop: Any = None
) -> None:
    """Send one request from a new client. Raises the client's error."""

    async def main() -> None:
        async with FakeCluster(tls=tls, logins=logins) as fake:
            config = {"bootstrap.servers": fake.bootstrap_servers, "security.protocol": "SSL", **QUICK}
            async with Admin({**config, **settings}) as admin:
                await admin.describe_cluster()

    with asyncio.Runner(loop_factory=loop) as runner:
        runner.run(main())


@pytest.mark.long
@pytest.mark.parametrize("loop", [None, uvloop.new_event_loop])
def test_a_client_trusts_brokers_signed_by_its_ca(loop: Any) -> None:
    ask(server(), BELIEVING, loop=loop)
    own = {"ssl.key.pem": ALICE.key_pem("p").decode(), "ssl.key.password": "p"}
    own["ssl.certificate.pem"] = ALICE.chain.decode()
    ask(server(wants_certificates=True), BELIEVING | own, loop=loop)
    alice = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "alice", "sasl.password": "p"}
    ask(server(), BELIEVING | alice | {"security.protocol": "sasl_ssl"}, FakeLogins({"alice": "p"}), loop=loop)


REFUSALS: list[tuple[Any, dict[str, Any], str]] = [
    (server, {}, "this client does not trust the broker's certificate .* -> configure the CA"),
    (
        lambda: server(AUTHORITY.issue("broker", hosts=["kafka.example.com"])),
        BELIEVING,
        r"certificate is not valid for 127\.0\.0\.1 -> use a name that is in the certificate",
    ),
    (lambda: server(AUTHORITY.issue("broker", days=(-9, -1))), BELIEVING, "certificate has expired"),
    (lambda: server(AUTHORITY.issue("broker", days=(1, 2))), BELIEVING, "certificate is not valid yet"),
    (lambda: None, BELIEVING, "this client uses TLS, but the port does not -> set security.protocol"),
]


@pytest.mark.long
@pytest.mark.parametrize("loop", [None, uvloop.new_event_loop])
@pytest.mark.parametrize("number", range(len(REFUSALS)))
def test_a_failed_tls_handshake_is_not_retried(number: int, loop: Any) -> None:
    tls, settings, reported = REFUSALS[number]
    with pytest.raises(AuthenticationError, match=reported) as refused:
        ask(tls(), settings, loop=loop)
    assert refused.value.code is ErrorCode.INVALID_CONFIG


def test_host_name_verification_can_be_disabled() -> None:
    broker = server(AUTHORITY.issue("broker", hosts=["kafka.example.com"]))
    ask(broker, {**BELIEVING, "ssl.endpoint.identification.algorithm": ""})
    ask(broker, {**BELIEVING, "ssl_endpoint_identification_algorithm": "none"})


@pytest.mark.parametrize(
    ("alert", "own", "expected"),
    [
        ("SSLV3_ALERT_BAD_CERTIFICATE", {}, "the broker requires a client certificate"),
        ("TLSV13_ALERT_CERTIFICATE_REQUIRED", {}, "the broker requires a client certificate"),
        (
            "SSLV3_ALERT_CERTIFICATE_UNKNOWN",
            {"ssl.keystore.key": "x"},
            "the broker does not trust this client's certificate",
        ),
        ("TLSV1_ALERT_UNKNOWN_CA", {"ssl.keystore.key": "x"}, "the broker does not trust this client's certificate"),
        ("TLSV1_ALERT_PROTOCOL_VERSION", {}, "no TLS version or cipher in common"),
        ("TLSV1_ALERT_INTERNAL_ERROR", {}, None),
    ],
)
def test_a_tls_alert_from_the_broker_is_explained(alert: str, own: dict[str, str], expected: str | None) -> None:
    """With TLS 1.3, Java brokers send an alert after the client has finished its handshake. Other servers just
    close.
    """
    error = ssl.SSLError(1, "[SSL] ...")
    error.reason = alert
    refused = explain(client_config({"bootstrap.servers": "a:1", **own}), error, Endpoint("a", 1))
    assert (expected is None and refused is None) or (expected or "") in str(refused)
    assert str(refused).count("trusted certificate") <= 1


@pytest.mark.long
def test_a_silent_close_after_the_handshake_suggests_a_client_certificate() -> None:
    with pytest.raises(ClientError, match="the broker may require a client certificate or not trust this one"):
        ask(server(wants_certificates=True), {**BELIEVING, "default.api.timeout.ms": 500})


@pytest.mark.long
def test_a_silent_close_on_a_plaintext_connection_suggests_a_start_or_tls() -> None:
    with pytest.raises(ClientError, match=r"still be starting, or this port may require TLS.* security.protocol=SSL"):
        ask(server(), {"security.protocol": "PLAINTEXT", "default.api.timeout.ms": 500})


def test_a_tls_alert_on_a_plaintext_connection_is_recognized() -> None:
    async def main() -> None:
        async def alert(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            writer.write(b"\x15\x03\x03\x00\x02\x02P")
            writer.close()

        listener = await asyncio.start_server(alert, "127.0.0.1", 0)
        async with Admin(bootstrap_servers=f"127.0.0.1:{listener.sockets[0].getsockname()[1]}") as admin:
            await admin.list_topics()

    with pytest.raises(AuthenticationError, match=r"the port uses TLS.* -> set security.protocol=SSL"):
        asyncio.run(main())


@pytest.mark.long
@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({"ssl.truststore.location": "/no/such"}, "ssl.truststore.location=/no/such cannot be read"),
        ({"ssl.ca.location": "/no/such", **BELIEVING}, "cannot be combined"),
        ({"ssl.keystore.location": "/no/such"}, "ssl.keystore.location=/no/such cannot be read"),
        ({"ssl.keystore.location": "a", "ssl.key.location": "b"}, "cannot be combined"),
        ({"ssl.certificate.location": "a"}, "without its private key"),
        ({"ssl.keystore.key": "s3cret"}, "ssl.keystore.key is not PEM"),
        ({"ssl.keystore.key": ALICE.pem("s3cret").decode()}, "is encrypted, and ssl.key.password is not set"),
        ({"ssl.enabled.protocols": "TLSv1.1"}, "one of TLSv1.2, TLSv1.3"),
        ({"ssl.enabled.protocols": ""}, "ssl.enabled.protocols is empty"),
    ],
)
def test_unusable_certificates_are_rejected_by_the_constructor(settings: dict[str, Any], expected: str) -> None:
    with pytest.raises(ConfigError, match=expected) as refused:
        Admin({"bootstrap.servers": "a:1", "security.protocol": "SSL", **settings})
    assert "s3cret" not in str(refused.value)


def test_renewed_certificate_files_apply_to_new_connections(tmp_path: Path) -> None:
    own, authorities = tmp_path / "own.pem", tmp_path / "authorities.pem"
    own.write_bytes(ALICE.pem())
    authorities.write_bytes(AUTHORITY.pem)
    settings = {"ssl.keystore.location": str(own), "ssl.ca.location": str(authorities), "bootstrap.servers": "a:1"}
    tls = ClientTls(client_config(settings))
    broker = server(wants_certificates=True)
    assert shake_hands(tls.context(), broker) == ALICE.certificate
    assert tls.context() is tls.context()
    # The new file may be only partly written.
    own.write_bytes(ALICE.pem()[:100])
    assert shake_hands(tls.context(), broker) == ALICE.certificate
    renewed = AUTHORITY.issue("alice")
    (tmp_path / "new.pem").write_bytes(renewed.pem())
    os.replace(tmp_path / "new.pem", own)
    assert shake_hands(tls.context(), broker) == renewed.certificate
