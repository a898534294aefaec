"""Tells how much of what was written to a connection has yet to reach the peer.

Written bytes wait in up to three places: the buffer of asyncio's TLS transport, that of its socket transport, and the
kernel, which keeps them until the peer acknowledges them. The kernel's part is known only on Linux.

Source: tcp(7), and `struct tcp_info` in linux/tcp.h.
"""

import asyncio
import errno
import fcntl
import socket
import struct
import sys
import termios
from contextlib import suppress
from typing import Final, NamedTuple

#: tcpi_state, tcpi_bytes_acked and tcpi_bytes_received.
_TCP_INFO: Final = struct.Struct("=B119xQQ")
_TCP_CLOSE: Final = 7
_CHECK_S_MIN: Final = 0.001
_CHECK_S_MAX: Final = 0.02


class _KernelQueue(NamedTuple):
    acknowledged_bytes: int
    waiting_bytes: int
    is_reset: bool


class SendQueue:
    """Create it while the connection is open."""

    def __init__(self, transport: asyncio.Transport) -> None:
        # asyncio has no public way to the transport below TLS, and leaves its buffer out of `get_write_buffer_size`.
        tls = getattr(transport, "_ssl_protocol", None)
        self._transports: list[asyncio.Transport] = [transport] if tls is None else [transport, tls._transport]

    @property
    def is_open(self) -> bool:
        return not (self._transports[0].is_closing() or self._transports[-1].is_closing())

    def abort(self) -> None:
        # In Python 3.11.2, `abort` of a closed TLS transport raises AttributeError.
        self._transports[-1].abort()

    async def wait_until_sent(self, stall_s: float, *, needs_acknowledgement: bool) -> bool:
        """Return whether all that was written has left this process, or has been acknowledged by the peer.

        A peer that takes nothing for `stall_s` is disconnected.
        """
        if not self.is_open or not (needs_acknowledgement or self._buffered_bytes()):
            return self.is_open
        # The duplicate outlives the transport, which closes as soon as the peer has read the response and left.
        with self._transports[-1].get_extra_info("socket").dup() as connection:
            try:
                async with asyncio.timeout(stall_s) as timeout:
                    return await self._wait(connection, timeout, stall_s, needs_acknowledgement)
            except TimeoutError:
                # The kernel would otherwise go on sending.
                with suppress(OSError):
                    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                self.abort()
                return False

    async def _wait(
        self, connection: socket.socket, timeout: asyncio.Timeout, stall_s: float, needs_acknowledgement: bool
    ) -> bool:
        kernel, buffered_bytes, check_s = _kernel_queue(connection), self._buffered_bytes(), _CHECK_S_MIN
        end = 0 if kernel is None else kernel.acknowledged_bytes + kernel.waiting_bytes + buffered_bytes
        while True:
            if kernel is None or not needs_acknowledgement:
                if not buffered_bytes:
                    return self.is_open
            elif kernel.acknowledged_bytes >= end:
                return True
            elif kernel.is_reset or not (kernel.waiting_bytes or buffered_bytes):
                return False
            await asyncio.sleep(check_s)
            before, check_s = (kernel, buffered_bytes), min(1.5 * check_s, _CHECK_S_MAX)
            kernel, buffered_bytes = _kernel_queue(connection), self._buffered_bytes()
            if (kernel, buffered_bytes) != before:
                timeout.reschedule(asyncio.get_running_loop().time() + stall_s)

    def _buffered_bytes(self) -> int:
        size = 0
        for each in self._transports:
            size += 0 if each.is_closing() else each.get_write_buffer_size()
        return size


def _kernel_queue(connection: socket.socket) -> _KernelQueue | None:
    """Return None on a system that does not count acknowledged bytes."""
    if sys.platform != "linux":
        return None

    def counters() -> tuple[int, ...]:
        info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO.size)
        return _TCP_INFO.unpack(info.ljust(_TCP_INFO.size, b"\0"))

    try:
        state, acknowledged_bytes, received_bytes = counters()
    except OSError as error:
        if error.errno == errno.EBADF:
            raise
        # WSL 1 has no TCP_INFO.
        return None
    # Each connection has received a request.
    if not received_bytes:
        return None
    while True:
        (waiting_bytes,) = struct.unpack("i", fcntl.ioctl(connection, termios.TIOCOUTQ, bytes(4)))
        # An acknowledgement between two system calls would falsify the sum. Only the waiting bytes can get one.
        earlier_bytes, (state, acknowledged_bytes, _) = acknowledged_bytes, counters()
        if acknowledged_bytes == earlier_bytes:
            return _KernelQueue(acknowledged_bytes, waiting_bytes, state == _TCP_CLOSE)
