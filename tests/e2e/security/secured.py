"""Clusters with several listeners that use different security protocols."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from cluster.config.properties import render_properties
from testkit.local.cluster import HOST, create
from testkit.local.free_ports import free_ports
from tests.e2e.harness import Cluster, blumfeld

CLUSTER_ID = "ahjGwp6QSMyYBtzXS4iAXg"


@dataclass
class SecuredCluster(Cluster):
    #: Listener name -> security protocol, in port order.
    listeners: Mapping[str, str]

    def ports(self, listener: str) -> list[int]:
        """Return the listener's port on each node, in node order."""
        place = list(self.listeners).index(listener)
        return [node.port + len(self.local.nodes) * place for node in self.local.nodes]

    def servers(self, listener: str) -> str:
        return ",".join(f"{HOST}:{port}" for port in self.ports(listener))

    def logs(self) -> str:
        return "".join(node.log_file.read_text() for node in self.local.nodes)


@contextmanager
def secured_cluster(
    directory: Path, listeners: Mapping[str, str], settings: Mapping[str, str], nodes: int = 3
) -> Iterator[SecuredCluster]:
    """Create a cluster with `lay_out` and run it."""
    cluster = lay_out(directory, listeners, settings, nodes)
    try:
        cluster.start(*(node.node_id for node in cluster.local.nodes))
        yield cluster
    finally:
        blumfeld("down", "--dir", str(directory))


def lay_out(
    directory: Path, listeners: Mapping[str, str], settings: Mapping[str, str], nodes: int = 3
) -> SecuredCluster:
    """Create a cluster's files. The first listener must not require authentication, because readiness checks use it."""
    local = create(directory, nodes, free_ports(nodes * len(listeners)), CLUSTER_ID, {})
    for node in local.nodes:
        own = node.settings()
        places = [f"{name}://{HOST}:{node.port + nodes * place}" for place, name in enumerate(listeners)]
        del own["advertised.listeners"]
        own |= {
            "listeners": ",".join([*places, own["listeners"].rpartition(",")[2]]),
            "listener.security.protocol.map": ",".join(f"{name}:{spoken}" for name, spoken in listeners.items()),
            **settings,
        }
        node.properties_file.write_text(render_properties(own))
    return SecuredCluster(local, listeners)
