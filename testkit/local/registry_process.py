"""The schema registry of a local cluster, which starts on demand and outlives the failure of any node."""

from dataclasses import replace
from typing import Final

from testkit.local import on_demand
from testkit.local.cluster import LocalCluster

DEFAULT_PORT: Final = 18081


def start_registry(cluster: LocalCluster, port: int | None, *, detach: bool) -> LocalCluster:
    """Fork the registry's process, and return the cluster with its address. Raises OSError."""
    url = on_demand.start_api(cluster, "registry", port, DEFAULT_PORT, detach=detach)
    return replace(cluster, schema_registry_url=url)


def stop_registry(cluster: LocalCluster) -> None:
    on_demand.stop(cluster, "registry")
