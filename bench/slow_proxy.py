"""A TCP proxy on the loopback interface that delays each GET request, as a distant object store would (Linux)."""

import multiprocessing
import os
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

_CHUNK_BYTES = 2**20


@contextmanager
def slow_proxy(target_port: int, delay_s: float) -> Iterator[int]:
    """Yield the port of the proxy, which runs in a process of its own."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        process = multiprocessing.get_context("fork").Process(target=_serve, args=(listener, target_port, delay_s))
        process.start()
        try:
            yield listener.getsockname()[1]
        finally:
            process.kill()
            process.join()


def _serve(listener: socket.socket, target_port: int, delay_s: float) -> None:
    while True:
        client, server = listener.accept()[0], socket.create_connection(("127.0.0.1", target_port))
        for each in (client, server):
            each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        threading.Thread(target=_forward, args=(client, server, delay_s), daemon=True).start()
        threading.Thread(target=_forward, args=(server, client, 0), daemon=True).start()


def _forward(source: socket.socket, destination: socket.socket, delay_s: float) -> None:
    """Copy in the kernel, so that the proxy takes little of the processors."""
    output, into = os.pipe()
    with suppress(OSError):
        while start := source.recv(4, socket.MSG_PEEK):
            if start == b"GET ":
                time.sleep(delay_s)
            size = os.splice(source.fileno(), into, _CHUNK_BYTES)
            while size:
                size -= os.splice(output, destination.fileno(), size)
        destination.shutdown(socket.SHUT_WR)
    os.close(output)
    os.close(into)
