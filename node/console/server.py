"""Runs the console's application with uvicorn."""

import asyncio
import socket
from typing import Final

import uvicorn
from starlette.types import ASGIApp

from client.registry_target import RegistryTarget
from node.console.access import AccessPolicy
from node.console.app import create_app
from node.console.session import Session
from node.monitoring.http_protocol import EvictingHttpProtocol

#: Beyond this many connections with a request in progress, requests get 503.
_CONNECTIONS_MAX: Final = 200


def server_config(app: ASGIApp) -> uvicorn.Config:
    return uvicorn.Config(
        app,
        interface="asgi3",
        lifespan="off",
        http=EvictingHttpProtocol,
        ws="none",
        log_level="warning",
        proxy_headers=False,
        server_header=False,
        limit_concurrency=_CONNECTIONS_MAX,
        timeout_graceful_shutdown=1,
    )


async def serve(registry: RegistryTarget, listener: socket.socket, policy: AccessPolicy) -> None:
    """Serve until SIGINT or SIGTERM. Raises ConfigError, and any unexpected error of the monitor."""
    session = Session(registry, read_only=policy.read_only)
    server = uvicorn.Server(server_config(create_app(session, policy)))

    def stop(_: "asyncio.Task[None]") -> None:
        server.should_exit = True

    async with session.running() as monitoring:
        # Without the monitor, the page would show an old state as current.
        monitoring.add_done_callback(stop)
        await server.serve([listener])
        if monitoring.done():
            monitoring.result()
