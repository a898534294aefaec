"""Write buffers and file ranges to a transport in order, using sendfile for the file ranges where possible.

sendfile bypasses the transport, so it is used only while the transport's buffer is empty.
"""

import asyncio
import os
import socket
from collections import deque
from typing import Final

from cluster.seams import Buffer, Payload

#: Bytes of a file to pass through the transport at a time: when the socket is full, and with TLS.
_STEP: Final = 64 * 1024
_STEP_TLS: Final = 256 * 1024
#: The Linux option that holds back partial packets. Other systems may send a few more packets.
_CORK: Final[int | None] = getattr(socket, "TCP_CORK", None)


class PayloadWriter:
    """Writes to one transport, which it configures to pause writing whenever any data is buffered."""

    def __init__(self, transport: asyncio.Transport) -> None:
        self._transport = transport
        is_encrypted = transport.get_extra_info("sslcontext") is not None
        self._socket = None if is_encrypted else _plain_socket(transport)
        # Plaintext transports pause above this limit, but TLS transports pause at it.
        transport.set_write_buffer_limits(high=1 if is_encrypted else 0)

    def write(self, payloads: deque[Payload]) -> None:
        """Write and remove as many `payloads` as possible. If some remain, call again when writing resumes.

        Raises OSError if a file cannot be read completely, in which case the peer has received a partial message.
        """
        transport, raw_socket = self._transport, self._socket
        if raw_socket is not None:
            # Avoid waking the peer for a small packet.
            _cork(raw_socket, True)
        while payloads and not transport.get_write_buffer_size() and not transport.is_closing():
            payload, data = payloads[0], None
            if isinstance(payload, Buffer):
                data = payload
            elif raw_socket is None:
                data = payload.read(_STEP_TLS)
            elif not payload.send(raw_socket.fileno()):
                # The socket is full. Give the transport some data, so that it waits for writability.
                data = payload.read(_STEP)
            if data is payload or not len(payload):
                payloads.popleft()
            # Write last, because the transport may re-enter this method through a callback.
            if data is not None:
                transport.write(data)
        if self._socket is not None and not payloads:
            _cork(self._socket, False)

    def close(self) -> None:
        """Close the duplicate descriptor. The peer does not see the connection close until this is called."""
        if self._socket is not None:
            self._socket.close()
            self._socket = None


def _plain_socket(transport: asyncio.Transport) -> socket.socket | None:
    """Return a duplicate of the transport's socket, or None if there is none or no descriptor is available.

    A duplicate is needed because the transport's descriptor may be closed and reused without notice.
    """
    found = transport.get_extra_info("socket")
    if found is None or transport.is_closing():
        return None
    try:
        return socket.socket(fileno=os.dup(found.fileno()))
    except OSError:
        return None


def _cork(raw_socket: socket.socket, corked: bool) -> None:
    if _CORK is not None:
        raw_socket.setsockopt(socket.IPPROTO_TCP, _CORK, corked)
