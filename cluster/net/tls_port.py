"""A listening port for TLS clients. Each new connection uses the current certificates."""

import asyncio
import socket
from collections.abc import Callable
from typing import Final

from cluster.config.node import BoundListener
from cluster.config.tls import CertificateStores, TlsSettings
from cluster.diagnostics.denials import publish_denial
from cluster.net.certificates import RenewableCertificates, RenewableContext, watch_expiry
from cluster.net.first_bytes import TLS_HANDSHAKE
from cluster.net.identity import CertificateExpiry, CertificateSource
from cluster.net.port import Connect, HandshakeObserver, NodeServer, Port, peek
from cluster.net.tls_server import (
    HANDSHAKE_S,
    HANDSHAKE_TIMED_OUT,
    accept_tls,
    certificate_principal,
    peer_certificate,
    send_alert,
    server_context,
)
from cluster.security.connection_denials import ConnectionDenial, TlsCause
from cluster.security.principals import ANONYMOUS

#: The TLS alert "unexpected message", which shows a plaintext client that this port uses TLS.
_NOT_TLS_ALERT: Final = b"\x15\x03\x03\x00\x02\x02\x0a"


class TlsPorts:
    """Creates a broker's TLS ports. Listeners with the same stores share them, so each warning is logged once.

    `between_nodes` are the certificates for other nodes. A port that also serves nodes gets only their renewals.
    """

    def __init__(self, between_nodes: RenewableCertificates | None = None) -> None:
        self._between_nodes = between_nodes
        self._sources: dict[CertificateStores, RenewableCertificates] = {}

    def __call__(self, listener: BoundListener, nodes: NodeServer | None = None) -> "TlsPort":
        """Create the port for `listener`. Raises ConfigError if its certificates cannot be used."""
        settings, advertised = listener.tls, listener.advertised
        assert settings is not None, "only called for listeners with TLS"
        source = self._between_nodes
        if nodes is None or source is None or source.stores != settings.stores:
            source = self._for_clients(settings.stores)
        return TlsPort(advertised.name, advertised.security_protocol, settings, source, nodes)

    def _for_clients(self, stores: CertificateStores) -> RenewableCertificates:
        if stores not in self._sources:
            self._sources[stores] = RenewableCertificates(stores, None)
        return self._sources[stores]

    def sources(self) -> list[RenewableCertificates]:
        """Return the certificates that only clients get."""
        return list(self._sources.values())

    def expiries(self) -> list[CertificateExpiry]:
        return [expiry for source in self._sources.values() for expiry in source.expiries()]


class TlsPort(Port):
    """The port of a listener with TLS. Raises ConfigError when its certificates cannot be used."""

    def __init__(
        self,
        name: str,
        protocol: str,
        settings: TlsSettings,
        source: CertificateSource,
        nodes: NodeServer | None = None,
    ) -> None:
        super().__init__(name, nodes)
        self._protocol = protocol
        self._settings = settings
        self._source = source
        self._context = RenewableContext(source, lambda current: server_context(current, settings), f"listener {name}")

    def start(self, connect: Connect, observer: HandshakeObserver) -> None:
        super().start(connect, observer)
        self._run(watch_expiry(self._source))

    def principal(self, transport: asyncio.BaseTransport) -> str | None:
        """Return the principal of the client's certificate, or None if no mapping rule matches."""
        certificate = peer_certificate(transport)
        return ANONYMOUS if certificate is None else certificate_principal(certificate, self._settings.principal_rules)

    async def _connect_client(self, client: socket.socket, connect: Connect, warn: Callable[[str], None]) -> bool:
        def on_denial(denial: ConnectionDenial, detail: str = "") -> None:
            publish_denial(denial)
            warn(f"no TLS connection: {denial.reason}{detail}")

        is_tls = False
        try:
            context = await self._context.renewed()
            async with asyncio.timeout(HANDSHAKE_S):
                first = await peek(client)
            is_tls = first.startswith(TLS_HANDSHAKE)
            # A peer that closes without a byte only checked whether the port is open.
            if first and not is_tls:
                reason = f"a client without TLS on a port with TLS: it needs security.protocol={self._protocol}"
                on_denial(ConnectionDenial(TlsCause.OTHER_TLS, reason), f"; the first bytes are {first[:8]!r}")
                await send_alert(client, _NOT_TLS_ALERT)
        except TimeoutError:
            on_denial(HANDSHAKE_TIMED_OUT)
        except OSError:
            pass
        finally:
            if not is_tls:
                client.close()
        return is_tls and await accept_tls(client, connect, context, on_denial)
