"""The listening socket of an HTTP server."""

import socket

from cluster.config.addresses import ANY_ADDRESS


def listening_socket(host: str, port: int) -> socket.socket:
    """As in Java, either wildcard address means both IPv4 and IPv6. Raises OSError."""
    if host in ANY_ADDRESS and socket.has_dualstack_ipv6():
        return socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True)
    return socket.create_server((host, port), family=socket.AF_INET6 if ":" in host else socket.AF_INET)
