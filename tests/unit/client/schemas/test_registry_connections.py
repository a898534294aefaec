"""The registry's client reuses connections only where it is asked to, and survives one that the server has closed."""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from client.schemas.registry import SchemaRegistry


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.server.clients.append(self.client_address)
        self.wfile.write(b'HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n["s"]')
        self.close_connection = self.server.closes_silently


@pytest.fixture
def server():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.clients, server.closes_silently = [], False
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


@pytest.mark.parametrize(("closes_silently", "connections"), [(False, 1), (True, 3)])
def test_requests_in_the_block_share_a_connection_while_it_is_open(server, closes_silently, connections):
    registry, server.closes_silently = SchemaRegistry(f"http://127.0.0.1:{server.server_port}"), closes_silently
    with registry.reusing_connections():
        assert [registry.subjects() for _ in range(3)] == [["s"]] * 3
    assert (len(server.clients), len(set(server.clients))) == (3, connections)
    assert registry.subjects() == registry.subjects() == ["s"]
    assert len(set(server.clients)) == connections + 2
