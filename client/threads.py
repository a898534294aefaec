"""Passes coroutines and items to an event loop that runs in another thread."""

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any, Generic, TypeVar

ItemT = TypeVar("ItemT")
ResultT = TypeVar("ResultT")


def start_on(loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, ResultT]) -> "Future[ResultT]":
    """Schedule `work` on `loop` and return its future.

    If the loop is closed, closes the coroutine to avoid a "never awaited" warning and raises RuntimeError.
    """
    try:
        return asyncio.run_coroutine_threadsafe(work, loop)
    except RuntimeError:
        work.close()
        raise


class Handoff(Generic[ItemT]):
    """Passes items from any thread to `receive`, which runs on `loop`. Items that come together wake the loop once.

    It needs no lock, so a signal handler or a KeyboardInterrupt cannot leave it blocked.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, receive: Callable[[ItemT], None]) -> None:
        self._loop = loop
        self._receive = receive
        self.items: deque[ItemT] = deque()
        self._is_scheduled = False
        #: A thread that finds no `items`, and then no `drains`, knows that `receive` has finished with all its items.
        self.drains = 0

    def put(self, item: ItemT) -> None:
        """If the loop is closed, the item stays until the next `drain`."""
        self.items.append(item)
        if not self._is_scheduled:
            try:
                self._is_scheduled = True
                self._loop.call_soon_threadsafe(self.drain)
            except BaseException:
                self._is_scheduled = False
                if not self._loop.is_closed():
                    raise

    def drain(self) -> None:
        """Pass on the items that are waiting now."""
        self._is_scheduled = False
        self.drains += 1
        try:
            for _ in range(len(self.items)):
                try:
                    item = self.items.popleft()
                except IndexError:
                    return
                self._receive(item)
        finally:
            self.drains -= 1
