"""Sends the deferred responses of all connections once in each turn of the event loop.

One acknowledgement of a follower completes the requests of many clients. All their responses are encoded before the
first is written, because a write wakes a client, which may take the processor and its caches.
"""

import asyncio
from typing import Protocol


class Sender(Protocol):
    def encode_delivered(self) -> None: ...

    def go_on(self) -> None: ...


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
            sender.encode_delivered()
        for sender in senders:
            sender.go_on()
