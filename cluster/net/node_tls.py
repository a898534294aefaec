"""Client and server TLS contexts for connections between nodes, with certificates that can be renewed at runtime."""

import asyncio
import socket
import ssl
from collections.abc import Callable
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from cluster.config.node_links import NodeLink
from cluster.net.certificates import RenewableCertificates, RenewableContext, dns_names, host_names, watch_expiry
from cluster.net.identity import CertificateNames, NodeCertificates, node_name
from cluster.net.key_stores import trust
from cluster.net.port import Connect, NodeServer, Port
from cluster.net.tls_client import client_context
from cluster.net.tls_port import TlsPort
from cluster.net.tls_server import (
    accept_tls,
    certificate_principal,
    load_key_pair_and_versions,
    peer_certificate,
    server_context,
)
from cluster.net.trial_handshake import handshake_problem

_ALPN = ["h2"]


class NodeTls:
    """The TLS state of one `NodeLink`. Raises ConfigError or CertificateRefused if its certificates are unusable.

    `host` is the name by which other nodes reach this one over the link, if they do.
    """

    def __init__(self, link: NodeLink, node_id: int, host: str | None = None) -> None:
        assert link.tls is not None, "only made for links with TLS"
        self._link = link
        self._settings = link.tls
        self._node_id = node_id
        self._host = host or None
        self.source: Final = RenewableCertificates(link.tls.stores, node_id, trial=self._try_handshake)
        self._server = RenewableContext(self.source, self._server_context, "this node")
        self._client = RenewableContext(self.source, self._client_context, "this node")

    async def client_context(self) -> ssl.SSLContext:
        return await self._client.renewed()

    async def accept(self, connection: socket.socket, connect: Connect, warn: Callable[[str], None]) -> bool:
        """See `accept_tls`."""
        context = await self._server.renewed()
        return await accept_tls(
            connection, connect, context, lambda denial: warn(f"no TLS connection: {denial.reason}")
        )

    def port(self, name: str, nodes: NodeServer) -> Port:
        """Create the TLS port that serves `nodes`.

        A Kafka client that connects to it also completes the TLS handshake, so that it can be sent an error.
        """
        return TlsPort(name, self._link.protocol, self._settings, self.source, nodes)

    async def watch_expiry(self) -> None:
        await watch_expiry(self.source)

    @property
    def has_node_name(self) -> bool:
        """Whether this node's certificate has the name `node-N`. If so, other nodes must have such names too."""
        return node_name(self._node_id) in dns_names(self._own_certificate())

    @property
    def own(self) -> CertificateNames:
        """The names in this node's own certificate."""
        return self._names(self._own_certificate())

    def peer(self, transport: asyncio.BaseTransport) -> CertificateNames:
        """Return the names in the peer's certificate."""
        certificate = peer_certificate(transport)
        if certificate is None:
            return CertificateNames(None, [], frozenset())
        return self._names(x509.load_der_x509_certificate(certificate))

    def _names(self, certificate: x509.Certificate) -> CertificateNames:
        principal = certificate_principal(certificate.public_bytes(Encoding.DER), self._settings.principal_rules)
        return CertificateNames(principal, dns_names(certificate), host_names(certificate))

    def _own_certificate(self) -> x509.Certificate:
        return x509.load_pem_x509_certificates(self.source.in_use.chain)[0]

    def _try_handshake(self, certificates: NodeCertificates) -> str | None:
        client = self._client_context(certificates)
        client.check_hostname = client.check_hostname and self._host is not None
        return handshake_problem(client, self._server_context(certificates), self._host)

    def _server_context(self, certificates: NodeCertificates) -> ssl.SSLContext:
        context = server_context(certificates, self._settings)
        context.set_alpn_protocols(_ALPN)
        return context

    def _client_context(self, certificates: NodeCertificates) -> ssl.SSLContext:
        context = client_context(verifies_host=self._link.verifies_host)
        context.set_alpn_protocols(_ALPN)
        load_key_pair_and_versions(context, certificates, self._settings)
        if certificates.ca_certificates:
            trust(context, certificates.ca_certificates, str(self._settings.stores.trust_store))
        else:
            context.load_default_certs()
        return context
