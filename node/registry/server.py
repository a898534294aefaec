"""Runs the registry's application with uvicorn."""

import asyncio
import logging
import socket
from typing import Final

import uvicorn

from client.config import client_config
from client.network.client import Cluster
from client.target import Target
from cluster.config.addresses import is_loopback
from cluster.errors import KafkaError
from node.monitoring.http_protocol import EvictingHttpProtocol
from node.registry.app import App
from node.registry.errors import RegistryError
from node.registry.store import Store
from node.registry.topic import Topic

log = logging.getLogger(__name__)

#: Beyond this many connections with a request in progress, requests get 503.
_CONNECTIONS_MAX: Final = 512
_REFRESH_INTERVAL_S: Final = 1.0


async def serve(target: Target, listener: socket.socket, *, topic: str, compatibility: str) -> None:
    """Serve until SIGINT or SIGTERM. Raises ConfigError."""
    settings = target.config(
        client_id="blumfeld-registry", request_timeout_ms=2_000, retry_backoff_ms=10, retry_backoff_max_ms=250
    )
    cluster = Cluster(client_config(settings))
    store = Store(Topic(cluster, topic), compatibility)
    # A response is written in two parts. Accepted sockets inherit this, so that the second part does not wait.
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    config = uvicorn.Config(
        App(store, is_on_loopback=is_loopback(listener.getsockname()[0])),
        interface="asgi3",
        lifespan="off",
        http=EvictingHttpProtocol,
        ws="none",
        log_level="error",
        proxy_headers=False,
        server_header=False,
        limit_concurrency=_CONNECTIONS_MAX,
        timeout_keep_alive=60,
        timeout_graceful_shutdown=1,
    )
    try:
        async with asyncio.TaskGroup() as tasks:
            refreshing = tasks.create_task(_refresh(store))
            await uvicorn.Server(config).serve([listener])
            refreshing.cancel()
    finally:
        await cluster.close()


async def _refresh(store: Store) -> None:
    """Read the topic now and then, so that lookups by id, which do not wait for it, notice permanent deletes."""
    is_failing = False
    while True:
        try:
            await store.catch_up(store.topic.cluster.deadline())
            if is_failing:
                log.info("the topic %s can be read again", store.topic.name)
            is_failing = False
        except (KafkaError, RegistryError) as error:
            if not is_failing:
                log.error("only known ids are served, because %s cannot be read: %s", store.topic.name, error)
            is_failing = True
        await asyncio.sleep(_REFRESH_INTERVAL_S)
