"""Runs the console's application with uvicorn."""

import asyncio
import socket
from collections.abc import Collection, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack

import uvicorn

from cluster.config.values import ConfigError
from tools.console.clusters import ShownCluster, route_by_cluster
from tools.console.node_control import NodeControl
from tools.console.session import Session
from tools.http.access import AccessPolicy
from tools.http.server import CONNECTIONS_MAX, server_config
from tools.registry_target import RegistryTarget


async def serve(
    registry: RegistryTarget, listener: socket.socket, policy: AccessPolicy, nodes: NodeControl | None = None
) -> None:
    """Serve one cluster, as `serve_clusters` does."""
    await serve_clusters([ShownCluster(registry=registry, nodes=nodes)], listener, policy)


async def serve_clusters(clusters: Sequence[ShownCluster], listener: socket.socket, policy: AccessPolicy) -> None:
    """Serve until SIGINT or SIGTERM. Raises ConfigError, and any unexpected error of a monitor."""
    read_only = {each.name: _session_of(each, policy, ()) for each in clusters if policy.read_only or each.read_only}
    sessions = {
        each.name: read_only.get(each.name) or _session_of(each, policy, read_only.values()) for each in clusters
    }
    server = uvicorn.Server(server_config(route_by_cluster(sessions, policy)))
    # Requests that wait for one cluster's registry or host names must leave threads for the other clusters.
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(CONNECTIONS_MAX))

    def stop(_: "asyncio.Task[None]") -> None:
        server.should_exit = True

    async with AsyncExitStack() as stack:
        monitors = [await stack.enter_async_context(session.running()) for session in sessions.values()]
        # A cluster may be replaced before its first page is opened.
        learning = asyncio.gather(*(session.learn_id() for session in sessions.values()), return_exceptions=True)
        stack.callback(learning.cancel)
        for monitor in monitors:
            # Without its monitor, a page would show an old state as current.
            monitor.add_done_callback(stop)
        await server.serve([listener])
        for monitor in monitors:
            if monitor.done():
                monitor.result()


def _session_of(cluster: ShownCluster, policy: AccessPolicy, read_only_sessions: Collection[Session]) -> Session:
    read_only = policy.read_only or cluster.read_only
    try:
        return Session(
            cluster.registry,
            read_only=read_only,
            nodes=cluster.nodes,
            faults=cluster.faults,
            read_only_sessions=read_only_sessions,
        )
    except ConfigError as error:
        if not cluster.name:
            raise
        raise ConfigError(f"cluster {cluster.name}: {error}") from None
