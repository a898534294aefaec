"""The console, with the control of the nodes and the faults of each local cluster."""

import socket
from collections.abc import Sequence
from dataclasses import replace

from testkit.local.fault_control import LocalFaultControl
from testkit.local.node_control import LocalNodeControl
from tools.console import server, session
from tools.console.clusters import ShownCluster
from tools.http.access import AccessPolicy
from tools.http.server import server_config
from tools.registry_target import RegistryTarget

__all__ = ["Session", "serve", "serve_clusters", "server_config"]


def _nodes_of(registry: RegistryTarget) -> LocalNodeControl | None:
    return None if registry.directory is None else LocalNodeControl(registry.directory)


class Session(session.Session):
    """What `node.console.session.Session` was up to 0.7.0. Raises ConfigError."""

    def __init__(self, registry: RegistryTarget, *, read_only: bool = False) -> None:
        super().__init__(registry, read_only=read_only, nodes=_nodes_of(registry))


async def serve(registry: RegistryTarget, listener: socket.socket, policy: AccessPolicy) -> None:
    """Serve one cluster, as `serve_clusters` does."""
    await serve_clusters([ShownCluster(registry=registry)], listener, policy)


async def serve_clusters(clusters: Sequence[ShownCluster], listener: socket.socket, policy: AccessPolicy) -> None:
    """Serve until SIGINT or SIGTERM. Raises ConfigError, and any unexpected error of a monitor."""
    await server.serve_clusters([_with_controls(each) for each in clusters], listener, policy)


def _with_controls(cluster: ShownCluster) -> ShownCluster:
    if (directory := cluster.registry.directory) is None:
        return cluster
    return replace(cluster, nodes=LocalNodeControl(directory), faults=LocalFaultControl(directory))
