"""Serves a consumer's health and metrics over HTTP during `run`.

It has threads of its own, so it also responds while a handler blocks the event loop.
"""

import json
import socket
import threading
from collections.abc import Callable
from contextlib import suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from typing import Any, Final, Self

from client.consumer.health import ConsumerHealth
from client.consumer.run.metrics import render
from client.consumer.run.options import health_endpoint
from cluster.net.listening import listening_socket
from cluster.net.web_pages import WebPageGuard

#: A further connection ends the oldest one, so that idle connections cannot keep a health check out.
_CONNECTIONS_MAX: Final = 32
_IDLE_S: Final = 10
_ACCEPT_S: Final = 0.1
_TEXT: Final = "text/plain; charset=utf-8"


class HealthPort:
    """A context manager. The constructor binds the port, and raises OSError."""

    def __init__(self, listener: str, group_id: str, health: Callable[[], ConsumerHealth]) -> None:
        self._group_id = group_id
        self._health = health
        self._guard = WebPageGuard()
        endpoint = health_endpoint(listener)
        try:
            self._listening = listening_socket(endpoint.host, endpoint.port)
        except OSError as error:
            reason = f"health_listener={listener} cannot be used: {error.strerror} -> choose another address or port"
            raise OSError(error.errno, reason) from None
        # Not every system ends an `accept` when another thread closes its socket.
        self._listening.settimeout(_ACCEPT_S)
        self._connections: dict[socket.socket, None] = {}
        self._is_closed = threading.Event()
        self._thread = threading.Thread(target=self._accept, name="blumfeld health port", daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_exception: object) -> None:
        """The port is free on return, for the next `run`."""
        self._is_closed.set()
        _shut_down(self._listening)
        self._thread.join()
        self._listening.close()
        for connection in self._connections.copy():
            _shut_down(connection)

    def respond(self, method: str, path: str, headers: dict[str, str]) -> tuple[HTTPStatus, str, bytes]:
        """Return the status, the content type and the body."""
        if self._guard.refusal(method, headers) is not None:
            return HTTPStatus.FORBIDDEN, _TEXT, b"a browser must open this port itself, by IP address or as localhost\n"
        match path.partition("?")[0]:
            case "/health":
                health = self._health()
                status = HTTPStatus.OK if health.trouble is None else HTTPStatus.SERVICE_UNAVAILABLE
                return status, "application/json", json.dumps(health.to_dict()).encode() + b"\n"
            case "/live":
                if (health := self._health()).is_live:
                    return HTTPStatus.OK, _TEXT, b"live\n"
                return HTTPStatus.SERVICE_UNAVAILABLE, _TEXT, f"{health.trouble}\n".encode()
            case "/metrics":
                return HTTPStatus.OK, "text/plain; version=0.0.4; charset=utf-8", render(self._health(), self._group_id)
        return HTTPStatus.NOT_FOUND, _TEXT, b"use /health, /live or /metrics\n"

    def _accept(self) -> None:
        while not self._is_closed.is_set():
            try:
                connection, address = self._listening.accept()
            except TimeoutError:
                continue
            except OSError:
                # The process may lack file descriptors for a while.
                self._is_closed.wait(_ACCEPT_S)
                continue
            self._connections[connection] = None
            for oldest in list(self._connections.copy())[:-_CONNECTIONS_MAX]:
                _shut_down(oldest)
            try:
                threading.Thread(target=self._serve, args=(connection, address), daemon=True).start()
            except RuntimeError:
                self._close(connection)

    def _serve(self, connection: socket.socket, address: object) -> None:
        server: Any = self
        try:
            with suppress(OSError):
                _Request(connection, address, server)
        finally:
            self._close(connection)

    def _close(self, connection: socket.socket) -> None:
        del self._connections[connection]
        connection.close()


class _Request(BaseHTTPRequestHandler):
    """Reads one request, and responds."""

    timeout = _IDLE_S
    server: Any

    def do_GET(self) -> None:
        headers = {name.lower(): value for name, value in self.headers.items()}
        status, content_type, body = self.server.respond(self.command, self.path, headers)
        self.send_response_only(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("X-Content-Type-Options", "nosniff")
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)

    def do_HEAD(self) -> None:
        self.do_GET()

    def log_message(self, format: str, *arguments: object) -> None:
        """Anyone who reaches the port could otherwise fill the program's log."""


def _shut_down(connection: socket.socket) -> None:
    with suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)
