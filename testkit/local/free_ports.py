"""Allocates local ports for clusters that run concurrently, such as those of parallel tests."""

import socket
from collections import deque
from functools import cache

from testkit.local.cluster import CONTROLLER_PORT_OFFSET, HOST, ClusterError

#: The port range to use. It lies below the OS's ephemeral ports.
_FIRST_PORT = 20_000
_END_PORT = 32_000
#: Each process claims its own block of ports.
_BLOCK_SIZE = 2 * CONTROLLER_PORT_OFFSET
#: The sockets that hold the claims. They stay open until the process exits.
_CLAIMS: list[socket.socket] = []
#: Offsets of broker ports within the block, in the order in which they are tried.
_OFFSETS = deque(range(CONTROLLER_PORT_OFFSET))


def free_ports(nodes: int, second_listener_offset: int = 0) -> int:
    """Return the first of `nodes` consecutive free ports whose controller ports and second listeners are also free.

    Ports are handed out in rotation, because the port of a starting or killed node looks free. Raises ClusterError.
    """
    block = _own_block()
    for skipped, offset in enumerate(list(_OFFSETS)):
        if offset + second_listener_offset + nodes >= CONTROLLER_PORT_OFFSET:
            continue
        ports = range(block + offset, block + offset + nodes)
        if all(_is_free(port + each) for port in ports for each in {0, second_listener_offset, CONTROLLER_PORT_OFFSET}):
            _OFFSETS.rotate(-(skipped + nodes))
            return ports.start
    raise ClusterError(f"no {nodes} consecutive ports are free from {block} up; stop unused clusters")


@cache
def _own_block() -> int:
    """Claim a block for this process by binding its last port, and return its first port."""
    for first in range(_FIRST_PORT, _END_PORT, _BLOCK_SIZE):
        claim = socket.socket()
        try:
            claim.bind((HOST, first + _BLOCK_SIZE - 1))
        except OSError:
            claim.close()
        else:
            _CLAIMS.append(claim)
            return first
    raise ClusterError(f"other processes have taken all ports from {_FIRST_PORT} to {_END_PORT}")


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        return probe.connect_ex((HOST, port)) != 0
