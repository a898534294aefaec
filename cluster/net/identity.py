"""Node identity in mutual TLS.

A certificate may identify its node with the DNS name `node-N`, in addition to the node's host names. That name
authenticates both roles of the node, `controller-N` and `broker-N`.
"""

import re
from collections.abc import Collection, Iterable
from dataclasses import field
from datetime import timedelta
from typing import Final, NamedTuple, Protocol

from cluster.structures.value_class import value_class

#: A certificate causes warnings in the last quarter of its lifetime, but at most this long before its expiry.
#: cert-manager and ACME clients renew it when a third is left, or earlier.
EXPIRY_WARNING_PERIOD: Final = timedelta(days=30)
_ROLE = re.compile(r"(?:broker|controller)-(\d+)")


@value_class(frozen=True, slots=True)
class NodeCertificates:
    """A node's private key, certificate chain and trusted CAs, validated and in PEM format."""

    private_key: bytes = field(repr=False)
    chain: bytes = field(repr=False)
    ca_certificates: bytes = field(repr=False)


class CertificateExpiry(NamedTuple):
    #: The wall time.
    at_ms: int
    #: Names the certificate and its store.
    description: str
    #: The wall time from which the expiry causes warnings.
    warning_at_ms: int


def most_urgent(expiries: Collection[CertificateExpiry], now_ms: int) -> CertificateExpiry:
    """Return the first expiry among those that cause warnings, or else among all."""
    return min(expiries, key=lambda each: (each.warning_at_ms > now_ms, each))


class CertificateNames(NamedTuple):
    #: None if no mapping rule matches the subject.
    principal: str | None
    dns_names: list[str]
    #: The DNS names in lower case, and the IP addresses.
    hosts: frozenset[str]


class CertificateSource(Protocol):
    """Certificates that may be renewed while the node runs."""

    #: Why peers may refuse the current certificate, or None.
    problem: str | None

    def current(self) -> NodeCertificates:
        """Return the current certificates, which stay the same object until they are renewed. Thread-safe."""
        ...

    async def renewed(self) -> NodeCertificates:
        """Like `current`, without blocking the event loop."""
        ...


def node_name(node_id: int) -> str:
    """Return the DNS name that identifies a node in its certificate."""
    return f"node-{node_id}"


def authenticates(names: Iterable[str], role: str) -> bool:
    """Return whether a certificate with the alternative names `names` authenticates the process name `role`."""
    claimed = _ROLE.fullmatch(role)
    return claimed is not None and node_name(int(claimed[1])) in names


def is_valid_for(names: Collection[str], host: str) -> bool:
    """Return whether a certificate with the lower-case alternative names `names` is valid for `host` (RFC 9525)."""
    host = host.lower()
    return host in names or f"*.{host.partition('.')[2]}" in names
