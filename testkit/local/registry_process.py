"""The schema registry of a local cluster, which starts on demand and outlives the failure of any node."""

from dataclasses import replace
from typing import Final

from testkit.local import on_demand
from testkit.local.cluster import HOST, LocalCluster
from testkit.local.secure_clients import has_secure_clients

DEFAULT_PORT: Final = 18081


def start_registry(cluster: LocalCluster, port: int | None, *, detach: bool) -> LocalCluster:
    """Fork the registry's process, and return the cluster with its address. Raises OSError."""
    stop_registry(cluster)
    listener = on_demand.listen(HOST, port, DEFAULT_PORT)
    is_secure = has_secure_clients(cluster.directory)
    url = f"{'https' if is_secure else 'http'}://{HOST}:{listener.getsockname()[1]}"
    arguments = ["--key-store", str(cluster.nodes[0].directory / "node.pem")] if is_secure else []
    on_demand.start(cluster, "registry", listener, detach=detach, arguments=arguments)
    return replace(cluster, schema_registry_url=url)


def stop_registry(cluster: LocalCluster) -> None:
    on_demand.stop(cluster, "registry")
