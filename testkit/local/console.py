"""The console, with the control of the nodes if its cluster is a local one."""

import socket

from testkit.local.node_control import LocalNodeControl
from tools.console import server, session
from tools.http.access import AccessPolicy
from tools.http.server import server_config
from tools.registry_target import RegistryTarget

__all__ = ["Session", "serve", "server_config"]


def _nodes_of(registry: RegistryTarget) -> LocalNodeControl | None:
    return None if registry.directory is None else LocalNodeControl(registry.directory)


class Session(session.Session):
    """What `node.console.session.Session` was up to 0.7.0. Raises ConfigError."""

    def __init__(self, registry: RegistryTarget, *, read_only: bool = False) -> None:
        super().__init__(registry, read_only=read_only, nodes=_nodes_of(registry))


async def serve(registry: RegistryTarget, listener: socket.socket, policy: AccessPolicy) -> None:
    """Serve until SIGINT or SIGTERM. Raises ConfigError, and any unexpected error of the monitor."""
    await server.serve(registry, listener, policy, _nodes_of(registry))
