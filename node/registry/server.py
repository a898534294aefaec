"""Runs the registry's application with uvicorn."""

import asyncio
import logging
import socket
import ssl
from typing import Final

from client.network.client import Cluster
from cluster.config.tls import CertificateStores
from cluster.errors import KafkaError
from cluster.ids import Endpoint
from node.registry.app import App
from node.registry.errors import RegistryError
from node.registry.logins import Logins
from node.registry.settings import RegistrySettings
from node.registry.store import Store
from node.registry.topic import Topic
from tools.http.service import ServerCertificate, listen_and_run, serve_api

log = logging.getLogger(__name__)

_NAME: Final = "the registry"
_REFRESH_INTERVAL_S: Final = 1.0


def listen_and_serve(bind: Endpoint, settings: RegistrySettings) -> None:
    """Serve until SIGINT or SIGTERM. Raises ConfigError and OSError."""
    listen_and_run(bind, lambda listener: serve(listener, settings))


async def serve(listener: socket.socket, settings: RegistrySettings) -> None:
    """Serve until SIGINT or SIGTERM. Raises ConfigError."""
    address = Endpoint(*listener.getsockname()[:2])
    certificate = None if settings.certificate is None else ServerCertificate(settings.certificate, _NAME)
    cluster = Cluster(settings.client())
    store = Store(Topic(cluster, settings.topic), settings.compatibility)
    logins = Logins(cluster, settings.topic) if settings.needs_login(address.host) else None
    access = "requests need authentication" if logins else "anyone who reaches the port may read and change all schemas"
    log.info("the schema registry listens on %s %s TLS: %s", address, "with" if certificate else "without", access)
    app = App(store, logins, settings.guard)
    try:
        await serve_api(app, listener, certificate, lambda: _refresh(store))
    finally:
        await cluster.close()


def tls_context(stores: CertificateStores) -> ssl.SSLContext:
    """Return a context that gives each new connection the current certificate. Raises ConfigError."""
    return ServerCertificate(stores, _NAME).context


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
