"""Runs the console's application with uvicorn."""

import asyncio
import socket

import uvicorn

from tools.console.app import create_app
from tools.console.node_control import NodeControl
from tools.console.session import Session
from tools.http.access import AccessPolicy
from tools.http.server import server_config
from tools.registry_target import RegistryTarget


async def serve(
    registry: RegistryTarget, listener: socket.socket, policy: AccessPolicy, nodes: NodeControl | None = None
) -> None:
    """Serve until SIGINT or SIGTERM. Raises ConfigError, and any unexpected error of the monitor."""
    session = Session(registry, read_only=policy.read_only, nodes=nodes)
    server = uvicorn.Server(server_config(create_app(session, policy)))

    def stop(_: "asyncio.Task[None]") -> None:
        server.should_exit = True

    async with session.running() as monitoring:
        # Without the monitor, the page would show an old state as current.
        monitoring.add_done_callback(stop)
        await server.serve([listener])
        if monitoring.done():
            monitoring.result()
