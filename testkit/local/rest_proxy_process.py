"""The REST proxy of a local cluster, which starts on demand and outlives the failure of any node."""

from dataclasses import replace
from typing import Final

from testkit.local import on_demand
from testkit.local.cluster import LocalCluster

DEFAULT_PORT: Final = 18082
_COMMAND: Final = "rest-proxy"


def start_rest_proxy(cluster: LocalCluster, port: int | None, *, detach: bool) -> LocalCluster:
    """Fork the proxy's process, and return the cluster with its address. Raises OSError."""
    url = on_demand.start_api(cluster, _COMMAND, port, DEFAULT_PORT, "--allow-topic-creation", detach=detach)
    return replace(cluster, rest_proxy_url=url)


def stop_rest_proxy(cluster: LocalCluster) -> None:
    on_demand.stop(cluster, _COMMAND)
