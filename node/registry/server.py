"""Runs the registry's application with uvicorn."""

import asyncio
import logging
import socket
import ssl
from contextlib import suppress
from dataclasses import replace
from typing import Final

import uvicorn

from client.network.client import Cluster
from cluster.config.addresses import is_loopback
from cluster.config.tls import CertificateStores
from cluster.errors import KafkaError
from cluster.ids import Endpoint
from cluster.net.certificates import RenewableCertificates, RenewableContext, key_pair_context, watch_expiry
from node.registry.app import App
from node.registry.errors import RegistryError
from node.registry.logins import Logins
from node.registry.settings import RegistrySettings
from node.registry.store import Store
from node.registry.topic import Topic
from tools.http.protocol import EvictingHttpProtocol

log = logging.getLogger(__name__)

#: Beyond this many connections with a request in progress, requests get 503.
_CONNECTIONS_MAX: Final = 512
_REFRESH_INTERVAL_S: Final = 1.0


class _Protocol(EvictingHttpProtocol):
    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        # A response is written in two parts, and the second must not wait for the client to acknowledge the first.
        with suppress(OSError):
            transport.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        super().connection_made(transport)


def listen_and_serve(bind: Endpoint, settings: RegistrySettings) -> None:
    """Serve until SIGINT or SIGTERM. Raises ConfigError and OSError."""
    family = socket.AF_INET6 if ":" in bind.host else socket.AF_INET
    with socket.create_server((bind.host, bind.port), family=family) as listener, suppress(KeyboardInterrupt):
        asyncio.run(serve(listener, settings))


async def serve(listener: socket.socket, settings: RegistrySettings) -> None:
    """Serve until SIGINT or SIGTERM. Raises ConfigError."""
    address = Endpoint(*listener.getsockname()[:2])
    certificates = None if settings.certificate is None else _certificates(settings.certificate)
    tls = None if certificates is None else _renewing_context(certificates)
    cluster = Cluster(settings.client())
    store = Store(Topic(cluster, settings.topic), settings.compatibility)
    logins = Logins(cluster, settings.topic) if settings.needs_login(address.host) else None
    access = "requests need a login" if logins else "anyone who reaches the port may read and change all schemas"
    log.info("the schema registry listens on %s %s TLS: %s", address, "with" if tls else "without", access)
    config = uvicorn.Config(
        App(store, logins, is_on_loopback=is_loopback(address.host)),
        interface="asgi3",
        lifespan="off",
        http=_Protocol,
        ws="none",
        log_level="error",
        proxy_headers=False,
        server_header=False,
        limit_concurrency=_CONNECTIONS_MAX,
        timeout_keep_alive=60,
        timeout_graceful_shutdown=1,
    )
    config.load()
    config.ssl = tls
    try:
        async with asyncio.TaskGroup() as tasks:
            background = [tasks.create_task(_refresh(store))]
            if certificates is not None:
                background.append(tasks.create_task(watch_expiry(certificates)))
            await uvicorn.Server(config).serve([listener])
            for task in background:
                task.cancel()
    finally:
        await cluster.close()


def tls_context(stores: CertificateStores) -> ssl.SSLContext:
    """Return a context that gives each new connection the current certificate. Raises ConfigError."""
    return _renewing_context(_certificates(stores))


def _certificates(stores: CertificateStores) -> RenewableCertificates:
    return RenewableCertificates(replace(stores, trust_store=None), None)


def _renewing_context(certificates: RenewableCertificates) -> ssl.SSLContext:
    renewable = RenewableContext(certificates, key_pair_context, "the registry")

    def use_current(connection: ssl.SSLObject | ssl.SSLSocket, _name: str | None, _context: object) -> None:
        connection.context = renewable.current()

    # uvicorn takes one context for good. OpenSSL calls this in every handshake, also in one without a server name.
    context = renewable.current()
    context.sni_callback = use_current
    return context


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
