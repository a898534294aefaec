"""The records that one call of a handler has sent, with any producer. The worker of `run` waits for them.

The call is known through a context variable, so the tasks that a handler starts count too. The records of a transaction
do not, because its commit waits for them.
"""

import asyncio
from collections.abc import Iterable, Sequence
from contextlib import suppress
from contextvars import ContextVar
from copy import copy
from typing import Final, Protocol

from cluster.errors import KafkaError


class Send(Protocol):
    """What either producer's `send` returns. Any thread may call these methods."""

    def _watch(self, result: "asyncio.Future[None]") -> None:
        """Let the record not linger. Pass `result` to `complete_all` at least once when the record has ended."""

    def _take_error(self) -> KafkaError | None:
        """Return the error of a record that has failed, unless the program has already got it from a call."""


class HandlerSends:
    """It has no constructor, because one is created for each record."""

    #: Each with an object that stands for its producer.
    sends: Sequence[tuple[Send, object]] = ()
    #: False once the call has ended. A task that outlives the call then answers for its own sends.
    is_open = True

    def add(self, send: Send, producer: object) -> None:
        vars(self).setdefault("sends", []).append((send, producer))

    async def wait(self) -> None:
        """Wait until each record is acknowledged or has failed."""
        loop = asyncio.get_running_loop()
        results = [loop.create_future() for _ in self.sends]
        for (send, _), result in zip(self.sends, results, strict=False):
            send._watch(result)
        for result in results:
            await result

    def take_error(self, producer: object = None) -> KafkaError | None:
        """Return the first unreported error of one producer, or of all. Their other errors then count as reported."""
        sends = [send for send, owner in self.sends if producer is None or owner is producer]
        errors = [error for send in sends if (error := send._take_error()) is not None]
        # The records of a batch share their error, to which the worker adds notes.
        return copy(errors[0]) if errors else None


handler_sends: Final[ContextVar[HandlerSends | None]] = ContextVar("handler_sends", default=None)


def running_handler() -> HandlerSends | None:
    """Return the sends of the handler in which the caller runs, if any."""
    return sends if (sends := handler_sends.get()) is not None and sends.is_open else None


def complete_all(results: "Iterable[asyncio.Future[None]]") -> None:
    """Complete futures of `Send._watch`. Any thread may call it, and each loop is woken only once."""
    by_loop: dict[asyncio.AbstractEventLoop, list[asyncio.Future[None]]] = {}
    for result in results:
        by_loop.setdefault(result.get_loop(), []).append(result)
    for loop, own_results in by_loop.items():
        # The worker's loop may have ended.
        with suppress(RuntimeError):
            loop.call_soon_threadsafe(_complete, own_results)


def _complete(results: "list[asyncio.Future[None]]") -> None:
    for result in results:
        if not result.done():
            result.set_result(None)
