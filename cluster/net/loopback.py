"""Ports that only this machine can reach."""

import socket
from contextlib import suppress
from ipaddress import ip_address
from typing import Final

#: Only Linux has this option, and it lets every user choose Reno.
_CONGESTION_CONTROL: Final[int | None] = getattr(socket, "TCP_CONGESTION", None)


def stop_pacing_on_loopback(listening: socket.socket) -> None:
    """If `listening` is bound to a loopback address, let its future connections send without pauses.

    Where the system's congestion control is BBR, a timer spaces out packets to protect the network, even if they never
    leave the machine. The choice must be made on the listening socket: a connection that began with BBR stays paced.
    """
    if _CONGESTION_CONTROL is not None and ip_address(listening.getsockname()[0]).is_loopback:
        # Some sandboxes refuse it, which only costs speed.
        with suppress(OSError):
            listening.setsockopt(socket.IPPROTO_TCP, _CONGESTION_CONTROL, b"reno")
