"""Node certificates issued by a temporary CA, for tests."""

from pathlib import Path

from cluster.config.node import node_config
from cluster.config.properties import BrokerProperties
from cluster.config.tls import CertificateStores, Store
from cluster.metadata.image import MetadataImage
from cluster.net.loop_net import LoopNet
from node.runtime.node_auth import NodeAuth
from testkit.local.certificate_authority import make_certificates


def files_of(directory: Path, *node_ids: int) -> dict[int, CertificateStores]:
    """Create certificate files for nodes at 127.0.0.1 that trust each other, and return the stores by node id."""
    directory.mkdir(exist_ok=True)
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


def tls_node(name: str, stores: CertificateStores, node_id: int | None = None, cluster_id: str = "") -> LoopNet:
    """Return the `Net` of the role `name`, secured as in a node. With `node_id`, that node only claims the name."""
    role, _, own_id = name.partition("-")
    values = {
        "node.id": str(node_id or own_id),
        "security.inter.broker.protocol": "SSL",
        "ssl.keystore.location": str(key_file(stores)),
        "ssl.truststore.location": str(trust_file(stores)),
    }
    auth = NodeAuth(node_config(BrokerProperties.of(values)), role, MetadataImage)
    return LoopNet(name, cluster_id=lambda: cluster_id, security=auth)
