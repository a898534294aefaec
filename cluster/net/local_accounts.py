"""Finds the account that owns the other end of a TCP connection on loopback.

TCP has no SO_PEERCRED, so this asks Linux for the peer's socket. Source: sock_diag(7).
"""

import os
import socket
import struct
from typing import Any, Final

_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_NLM_F_REQUEST: Final = 1
_TCP_ESTABLISHED: Final = 1
#: nlmsghdr, and inet_diag_req_v2 up to its socket id.
_REQUEST: Final = struct.Struct("=IHHII BBxxI")
#: inet_diag_sockid. An interface of 0 and a cookie of all ones match any socket.
_SOCKET_ID: Final = struct.Struct("!HH16s16s4x8s")
#: The type in nlmsghdr, and the state and the uid in inet_diag_msg.
_RESPONSE: Final = struct.Struct("=4xH10x xB62xI")


def peer_account(own: Any, peer: Any) -> int | None:
    """Return the uid of the socket at the address `peer` that is connected to `own`, or None if that is unknown."""
    if not (hasattr(socket, "AF_NETLINK") and own and peer):
        return None
    family = socket.AF_INET6 if ":" in peer[0] else socket.AF_INET
    size = _REQUEST.size + _SOCKET_ID.size
    header = _REQUEST.pack(size, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST, 0, 0, family, socket.IPPROTO_TCP, 2**32 - 1)
    try:
        hosts = socket.inet_pton(family, peer[0]), socket.inet_pton(family, own[0])
        with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, _NETLINK_SOCK_DIAG) as kernel:
            # The kernel responds within the call of `send`.
            kernel.send(header + _SOCKET_ID.pack(peer[1], own[1], *hosts, b"\xff" * 8))
            kind, state, uid = _RESPONSE.unpack_from(kernel.recv(8192, socket.MSG_DONTWAIT))
    except (OSError, struct.error):
        return None
    # A socket that its process has closed reports root as its owner.
    return uid if (kind, state) == (_SOCK_DIAG_BY_FAMILY, _TCP_ESTABLISHED) else None


def knows_peer_accounts() -> bool:
    """Return whether `peer_account` works on this system."""
    try:
        with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as client:
            return peer_account(server.getsockname(), client.getsockname()) == os.geteuid()
    except OSError:
        return False
