"""Sends the deferred responses of all connections once in each turn of the event loop.

One acknowledgement of a follower completes the requests of many clients. All their responses are encoded before the
first is written, because a write wakes a client, which may take the processor and its caches.
"""

import asyncio
from typing import Protocol

from cluster.net.failures import report_failure


class Sender(Protocol):
    def encode_delivered(self) -> None: ...

    def go_on(self) -> None: ...

    def abort(self) -> None: ...


class Outbox:
    def __init__(self) -> None:
        #: While there are any, `_send` is scheduled.
        self._senders: list[Sender] = []

    def add(self, sender: Sender, loop: asyncio.AbstractEventLoop) -> None:
        if not self._senders:
            loop.call_soon(self._send)
        self._senders.append(sender)

    def _send(self) -> None:
        senders, self._senders = self._senders, []
        for sender in senders:
            try:
                sender.encode_delivered()
            except Exception as error:
                _close(sender, error)
        for sender in senders:
            try:
                sender.go_on()
            except Exception as error:
                _close(sender, error)


def _close(sender: Sender, error: Exception) -> None:
    """An unexpected error costs one connection. The others must still get their responses."""
    report_failure(f"a response to {sender!r}", error)
    sender.abort()
