"""The server side of a TLS handshake, which sends a rejected peer the TLS alert.

Event loops close the socket as soon as a handshake fails, and drop the alert that OpenSSL produced. A Java client
treats a closed connection as a network fault and retries until its timeout, but fails immediately on an alert.
"""

import asyncio
import socket
import ssl
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

from cluster.config.tls import ClientAuth, TlsSettings
from cluster.net.identity import NodeCertificates
from cluster.net.key_stores import read_key_pair, trust
from cluster.security.connection_denials import ConnectionDenial, TlsCause
from cluster.security.distinguished_names import distinguished_name
from cluster.security.principal_rules import PrincipalRules
from cluster.security.principals import user

#: Timeouts for the TLS handshake and the TLS shutdown.
HANDSHAKE_S: Final = 30.0
SHUTDOWN_S: Final = 5.0
#: Limits on the time and the number of reads spent waiting for a rejected peer to close.
_LINGER_S: Final = 1.0
_LINGER_READS_MAX: Final = 16
_READ_SIZE: Final = 64 * 1024

_VERSIONS: Final = {"TLSv1.2": ssl.TLSVersion.TLSv1_2, "TLSv1.3": ssl.TLSVersion.TLSv1_3}
_NOT_TRUSTED: Final = "it does not trust the certificate of this node, or the host name does not match"
_UNTRUSTED_NODE: Final = ConnectionDenial(TlsCause.UNTRUSTED_NODE, _NOT_TRUSTED)
HANDSHAKE_TIMED_OUT: Final = ConnectionDenial(TlsCause.OTHER_TLS, f"no handshake within {HANDSHAKE_S:g} s")
#: By OpenSSL's error reason.
_DENIALS: Final = {
    "PEER_DID_NOT_RETURN_A_CERTIFICATE": ConnectionDenial(
        TlsCause.UNTRUSTED_CLIENT, "it presented no certificate, but ssl.client.auth=required"
    ),
    "UNSUPPORTED_PROTOCOL": ConnectionDenial(
        TlsCause.OTHER_TLS, "it supports none of the TLS versions in ssl.enabled.protocols"
    ),
    "NO_SHARED_CIPHER": ConnectionDenial(TlsCause.OTHER_TLS, "it has no cipher that fits the certificate of this node"),
    "TLSV1_ALERT_UNKNOWN_CA": _UNTRUSTED_NODE,
    "SSLV3_ALERT_BAD_CERTIFICATE": _UNTRUSTED_NODE,
    "SSLV3_ALERT_CERTIFICATE_UNKNOWN": _UNTRUSTED_NODE,
    "SSLV3_ALERT_CERTIFICATE_EXPIRED": ConnectionDenial(
        TlsCause.OTHER_TLS, "it says that the certificate of this node has expired"
    ),
}


class _AlertKeepingObject(ssl.SSLObject):
    """Attaches the unsent bytes, which include the alert, to the error of a failed handshake."""

    outgoing: ssl.MemoryBIO

    def do_handshake(self) -> None:
        try:
            super().do_handshake()
        except (ssl.SSLWantReadError, ssl.SSLWantWriteError):
            raise
        except ssl.SSLError as error:
            vars(error)["unsent"] = self.outgoing.read()
            raise


class _AlertKeepingContext(ssl.SSLContext):
    sslobject_class = _AlertKeepingObject

    def wrap_bio(self, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO, *rest: Any, **more: Any) -> ssl.SSLObject:
        wrapped = super().wrap_bio(incoming, outgoing, *rest, **more)
        assert isinstance(wrapped, _AlertKeepingObject), "made from sslobject_class"
        wrapped.outgoing = outgoing
        return wrapped


def server_context(certificates: NodeCertificates, settings: TlsSettings) -> ssl.SSLContext:
    """Create a context for `accept_tls`. Raises ConfigError."""
    context = _AlertKeepingContext(ssl.PROTOCOL_TLS_SERVER)
    load_key_pair_and_versions(context, certificates, settings)
    if settings.client_auth is not ClientAuth.NONE:
        is_required = settings.client_auth is ClientAuth.REQUIRED
        context.verify_mode = ssl.CERT_REQUIRED if is_required else ssl.CERT_OPTIONAL
        trust(context, certificates.ca_certificates, str(settings.stores.trust_store))
    return context


def load_key_pair_and_versions(context: ssl.SSLContext, certificates: NodeCertificates, settings: TlsSettings) -> None:
    """Give `context` this node's TLS versions, key and certificate. Raises ConfigError."""
    versions = [_VERSIONS[version] for version in sorted(settings.versions)]
    context.minimum_version, context.maximum_version = versions[0], versions[-1]
    read_key_pair(certificates.private_key, certificates.chain, str(settings.stores.key_store)).load_into(context)


async def accept_tls(
    client: socket.socket,
    connect: Callable[[], asyncio.BaseProtocol],
    context: ssl.SSLContext,
    on_denial: Callable[[ConnectionDenial], None],
) -> bool:
    """Do the TLS handshake and pass the socket to `connect`'s protocol. On failure, close it and return False."""
    try:
        # The event loop closes `client` after a failure, so the alert is sent through a duplicate descriptor.
        with client.dup() as spare:
            try:
                await asyncio.get_running_loop().connect_accepted_socket(
                    connect, client, ssl=context, ssl_handshake_timeout=HANDSHAKE_S, ssl_shutdown_timeout=SHUTDOWN_S
                )
                return True
            except OSError as error:
                on_denial(denial_of(error))
                if alert := vars(error).get("unsent"):
                    await send_alert(spare, alert)
    except OSError as error:
        on_denial(ConnectionDenial(TlsCause.OTHER_TLS, str(error.strerror)))
        client.close()
    return False


async def send_alert(client: socket.socket, alert: bytes) -> None:
    """Send `alert` and wait briefly for the peer to close: closing with unread data would reset the connection."""
    loop = asyncio.get_running_loop()
    with suppress(OSError):
        async with asyncio.timeout(_LINGER_S):
            await loop.sock_sendall(client, alert)
            client.shutdown(socket.SHUT_WR)
            for _ in range(_LINGER_READS_MAX):
                if not await loop.sock_recv(client, _READ_SIZE):
                    break


def peer_certificate(transport: asyncio.BaseTransport) -> bytes | None:
    """Return the peer's verified certificate as DER, or None if it presented none."""
    certificate: bytes | None = transport.get_extra_info("ssl_object").getpeercert(binary_form=True)
    return certificate


def certificate_principal(certificate: bytes, rules: PrincipalRules) -> str | None:
    """Map a DER certificate to a principal with `rules`. Return None if no rule matches."""
    from cryptography.x509 import load_der_x509_certificate

    name = rules.name(distinguished_name(load_der_x509_certificate(certificate).subject.public_bytes()))
    return None if name is None else user(name)


def denial_of(error: OSError) -> ConnectionDenial:
    """Return the cause of a failed handshake."""
    if isinstance(error, TimeoutError) or "is taking longer" in str(error):
        return HANDSHAKE_TIMED_OUT
    if isinstance(error, ssl.SSLCertVerificationError):
        return ConnectionDenial(TlsCause.UNTRUSTED_CLIENT, f"its certificate is not trusted: {error.verify_message}")
    if isinstance(error, ssl.SSLError) and error.reason:
        return _DENIALS.get(error.reason) or ConnectionDenial(
            TlsCause.OTHER_TLS, error.reason.replace("_", " ").lower()
        )
    return ConnectionDenial(
        TlsCause.DISCONNECTED, f"it disconnected during the handshake, perhaps because {_NOT_TRUSTED}"
    )
