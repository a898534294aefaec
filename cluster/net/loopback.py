"""TCP tuning for ports that are bound to a loopback address."""

import socket
from contextlib import suppress
from ipaddress import ip_address
from typing import Final

#: Only Linux has this option, and it lets every user choose Reno.
_CONGESTION_CONTROL: Final[int | None] = getattr(socket, "TCP_CONGESTION", None)


def stop_pacing_on_loopback(listening: socket.socket) -> None:
    """Disable packet pacing for the future connections of `listening` if it is bound to a loopback address.

    The BBR congestion control paces packets with a timer, even on loopback. The option must be set on the listening
    socket, because a connection that starts with BBR stays paced.
    """
    if _CONGESTION_CONTROL is not None and ip_address(listening.getsockname()[0]).is_loopback:
        # Some sandboxes reject this option, which only affects speed.
        with suppress(OSError):
            listening.setsockopt(socket.IPPROTO_TCP, _CONGESTION_CONTROL, b"reno")
