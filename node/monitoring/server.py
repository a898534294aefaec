"""The entry point of the monitor process, which serves `Endpoints` over HTTP. Only that process imports this module."""

import logging
import signal
import threading
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from http import HTTPStatus
from typing import Any, Final

import uvicorn

from cluster.config.node import NodeConfig
from cluster.net.listening import listening_socket
from cluster.net.web_pages import WebPageGuard
from node.monitoring.channel import Channel
from node.monitoring.endpoints import Endpoints, text_page
from tools.http.protocol import EvictingHttpProtocol

log = logging.getLogger(__name__)

#: Beyond this many connections with a request in progress, requests get 503.
_CONNECTIONS_MAX: Final = 256


def serve_metrics(
    config: NodeConfig, channels: Mapping[str, Channel], directories: Mapping[int, str], guard: WebPageGuard
) -> None:
    """Serve the metrics port until the process is killed. Raises OSError if the port cannot be bound."""
    bind = config.metrics_bind
    assert bind is not None, "the monitor runs only on a node with a metrics port"
    listening = listening_socket(bind.host, bind.port)
    # Ctrl-C and hangups reach the whole process group, but the monitor must report until the roles have stopped.
    for number in (signal.SIGINT, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    # Anyone who reaches the port could otherwise fill the log with warnings about invalid requests.
    logging.getLogger("uvicorn").setLevel(logging.ERROR)
    settings = uvicorn.Config(
        partial(_respond, Endpoints(config, channels, directories), guard),
        interface="asgi3",
        lifespan="off",
        http=EvictingHttpProtocol,
        ws="none",
        log_config=None,
        access_log=False,
        server_header=False,
        proxy_headers=False,
        limit_concurrency=_CONNECTIONS_MAX,
    )
    log.info("metrics and health checks are served at http://%s", bind)
    # Outside the main thread, uvicorn installs no signal handlers.
    thread = threading.Thread(target=uvicorn.Server(settings).run, args=([listening],))
    thread.start()
    thread.join()


async def _respond(
    endpoints: Endpoints,
    guard: WebPageGuard,
    scope: Mapping[str, Any],
    _receive: object,
    send: Callable[[Any], Awaitable[None]],
) -> None:
    """The ASGI application."""
    headers = [(b"allow", b"GET, HEAD"), (b"x-content-type-options", b"nosniff")]
    given = {name.decode("latin-1"): value.decode("latin-1") for name, value in scope["headers"]}
    if (refusal := guard.refusal(scope["method"], given)) is not None:
        page = text_page(HTTPStatus.FORBIDDEN, f"the metrics port {refusal}")
    elif scope["method"] in ("GET", "HEAD"):
        page = await endpoints.get(scope["path"])
    else:
        page = text_page(HTTPStatus.METHOD_NOT_ALLOWED, "use GET")
    headers += [(b"content-type", page.content_type.encode()), (b"content-length", b"%d" % len(page.body))]
    await send({"type": "http.response.start", "status": int(page.status), "headers": headers})
    await send({"type": "http.response.body", "body": page.body})
