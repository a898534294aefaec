"""Runs the REST proxy on a listening socket."""

import logging
import socket

from cluster.ids import Endpoint
from tools.http.service import ServerCertificate, serve_api
from tools.rest.app import App
from tools.rest.settings import RestSettings

log = logging.getLogger(__name__)


def certificate_of(settings: RestSettings) -> ServerCertificate | None:
    """Raises ConfigError."""
    return None if settings.certificate is None else ServerCertificate(settings.certificate, "the REST proxy")


async def serve(listener: socket.socket, settings: RestSettings) -> None:
    """Serve until SIGINT or SIGTERM. Raises ConfigError."""
    address = Endpoint(*listener.getsockname()[:2])
    settings.check(address.host)
    certificate, needs_login = certificate_of(settings), settings.needs_login(address.host)
    access = "requests need authentication" if needs_login else "anyone who reaches the port may read and write records"
    log.info("the REST proxy listens on %s %s TLS: %s", address, "with" if certificate else "without", access)
    app = App(settings, needs_login=needs_login)
    await serve_api(app, listener, certificate, app.close_idle, on_stop=app.close)
