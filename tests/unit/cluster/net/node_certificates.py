"""Node certificates issued by a temporary CA, for tests."""

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from cluster.config.tls import CertificateStores, Store
from cluster.net.certificates import load_certificates
from cluster.net.identity import NodeCertificates
from node.local.certificate_authority import make_certificates


def files_of(directory: Path, *node_ids: int) -> dict[int, CertificateStores]:
    """Create certificate files for nodes at 127.0.0.1 that trust each other, and return the stores by node id."""
    key_stores = {node_id: directory / f"{node_id}.pem" for node_id in node_ids}
    make_certificates(directory / "ca.pem", key_stores, "127.0.0.1")
    return {
        node_id: CertificateStores(
            key_store=Store(key="ssl.keystore.location", path=str(file)),
            trust_store=Store(key="ssl.truststore.location", path=str(directory / "ca.pem")),
        )
        for node_id, file in key_stores.items()
    }


def key_file(stores: CertificateStores) -> Path:
    return Path(str(stores.key_store))


def trust_file(stores: CertificateStores) -> Path:
    return Path(str(stores.trust_store))


@contextmanager
def certificates(*node_ids: int) -> Iterator[dict[int, NodeCertificates]]:
    with tempfile.TemporaryDirectory() as directory:
        files = files_of(Path(directory), *node_ids)
        yield {node_id: load_certificates(files[node_id], node_id) for node_id in node_ids}
