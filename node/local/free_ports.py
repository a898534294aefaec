"""Ports of this machine for clusters that are started beside each other, as tests do."""

import socket
from collections import deque
from functools import cache

from node.local.cluster import CONTROLLER_PORT_OFFSET, HOST, ClusterError

#: They lie below those that systems give to connections.
_FIRST = 20_000
_END = 32_000
#: Only one process gives out the ports of a block.
_BLOCK = 2 * CONTROLLER_PORT_OFFSET
#: Open until the process ends.
_CLAIMS: list[socket.socket] = []
#: The brokers' ports, counted from the start of the block, in the order in which they are tried.
_TURNS = deque(range(CONTROLLER_PORT_OFFSET))


def free_ports(nodes: int) -> int:
    """A port for the first of `nodes` nodes: the others, and the controllers' ports, are free too.

    Ports are given out in turn, because a node that is starting, or was killed, does not listen on its own.
    Raises ClusterError.
    """
    block = _own_block()
    for skipped, turn in enumerate(list(_TURNS)):
        if turn + nodes >= CONTROLLER_PORT_OFFSET:
            continue
        ports = range(block + turn, block + turn + nodes)
        if all(_is_free(port) and _is_free(port + CONTROLLER_PORT_OFFSET) for port in ports):
            _TURNS.rotate(-(skipped + nodes))
            return ports.start
    raise ClusterError(f"no {nodes} ports in a row are free from {block} on; end clusters that are not needed any more")


@cache
def _own_block() -> int:
    """The first port of a block that is this process's own, as it holds the last one."""
    for first in range(_FIRST, _END, _BLOCK):
        claim = socket.socket()
        try:
            claim.bind((HOST, first + _BLOCK - 1))
        except OSError:
            claim.close()
        else:
            _CLAIMS.append(claim)
            return first
    raise ClusterError(f"other processes have taken all ports from {_FIRST} to {_END}")


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        return probe.connect_ex((HOST, port)) != 0
