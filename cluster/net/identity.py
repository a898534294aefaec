"""Who a node is to the others: the rule by which a certificate proves it (mutual TLS).

A certificate may name its node with the DNS name `node-N`, beside the hosts under which others dial it. That name
proves both roles of the node, `controller-N` and `broker-N`.
"""

import re
from collections.abc import Iterable
from dataclasses import field
from typing import Protocol

from cluster.value_class import value_class

_ROLE = re.compile(r"(?:broker|controller)-(\d+)")


@value_class(frozen=True, slots=True)
class NodeCertificates:
    """PEM, checked."""

    private_key: bytes = field(repr=False)
    chain: bytes = field(repr=False)
    authorities: bytes = field(repr=False)


class CertificateSource(Protocol):
    """Certificates that may be renewed while the node runs."""

    def current(self) -> NodeCertificates:
        """What proves this node now: the same object until it is renewed. Any thread may ask, at any time."""
        ...


def node_name(node_id: int) -> str:
    """How a certificate names a node."""
    return f"node-{node_id}"


def proves(names: Iterable[str], role: str) -> bool:
    """Whether a certificate with these alternative names belongs to the node whose role a peer claims to be."""
    claimed = _ROLE.fullmatch(role)
    return claimed is not None and node_name(int(claimed[1])) in names
