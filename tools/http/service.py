"""Runs an HTTP API for programs, the schema registry or the REST proxy, with uvicorn and a renewable certificate."""

import asyncio
import socket
import ssl
from collections.abc import Callable, Coroutine
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

import uvicorn

from cluster.config.tls import CertificateStores
from cluster.ids import Endpoint
from cluster.net.certificates import RenewableCertificates, RenewableContext, key_pair_context, watch_expiry
from cluster.net.listening import listening_socket
from tools.http.protocol import EvictingHttpProtocol

#: Beyond this many connections with a request in progress, requests get 503.
CONNECTIONS_MAX: Final = 512


class _Protocol(EvictingHttpProtocol):
    """Gives each request its connection as `scope["state"]["send_queue"]`."""

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        # A response is written in two parts, and the second must not wait for the client to acknowledge the first.
        with suppress(OSError):
            transport.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        super().connection_made(transport)
        self.app_state = {"send_queue": self.send_queue}


def listen_and_run(bind: Endpoint, serve: Callable[[socket.socket], Coroutine[Any, Any, None]]) -> None:
    """Open the port, and run `serve` until it ends or is interrupted. Raises OSError."""
    with listening_socket(bind.host, bind.port) as listener, suppress(KeyboardInterrupt):
        asyncio.run(serve(listener))


class ServerCertificate:
    """The certificate of the server `name`. The constructor raises ConfigError."""

    def __init__(self, stores: CertificateStores, name: str) -> None:
        self.files = RenewableCertificates(replace(stores, trust_store=None), None)
        self._renewable = RenewableContext(self.files, key_pair_context, name)
        #: Gives each new connection the current certificate.
        self.context = self._renewable.current()
        # uvicorn takes one context for good. OpenSSL calls this in every handshake, also in one without a server name.
        self.context.sni_callback = self._use_current

    def _use_current(self, connection: ssl.SSLObject | ssl.SSLSocket, _name: str | None, _context: object) -> None:
        connection.context = self._renewable.current()


async def serve_api(
    app: Callable[..., Any],
    listener: socket.socket,
    certificate: ServerCertificate | None,
    background: Callable[[], Coroutine[Any, Any, None]],
    *,
    on_stop: Callable[[], Coroutine[Any, Any, None]] | None = None,
) -> None:
    """Serve the ASGI application `app` until SIGINT or SIGTERM, and run `background` meanwhile."""

    class Server(uvicorn.Server):
        # uvicorn raises the signal again once it has stopped, so no code after `serve` may run.
        async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
            await super().shutdown(sockets)
            if on_stop is not None:
                await on_stop()

    config = uvicorn.Config(
        app,
        interface="asgi3",
        lifespan="off",
        http=_Protocol,
        ws="none",
        log_level="error",
        access_log=False,
        proxy_headers=False,
        server_header=False,
        limit_concurrency=CONNECTIONS_MAX,
        timeout_keep_alive=60,
        timeout_graceful_shutdown=1,
    )
    config.load()
    config.ssl = None if certificate is None else certificate.context
    async with asyncio.TaskGroup() as tasks:
        started = [tasks.create_task(background())]
        if certificate is not None:
            started.append(tasks.create_task(watch_expiry(certificate.files)))
        await Server(config).serve([listener])
        for task in started:
            task.cancel()
