"""A signal that wakes a task that is waiting for work."""

import asyncio

from cluster.seams import Clock


class Wakeup:
    """An auto-resetting `asyncio.Event` for a single task: `wait` returns once `set` was called since the last wait."""

    __slots__ = ("_is_set", "_waiter")

    def __init__(self) -> None:
        self._is_set = False
        self._waiter: asyncio.Future[None] | None = None

    def set(self) -> None:
        """Wake the waiting task. If no task is waiting, the next `wait` returns immediately."""
        self._is_set = True
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)

    async def wait(self) -> None:
        if not self._is_set:
            self._waiter = asyncio.get_running_loop().create_future()
            try:
                await self._waiter
            finally:
                self._waiter = None
        self._is_set = False

    async def wait_at_most(self, clock: Clock, timeout_ms: float) -> None:
        timer = clock.call_later_ms(timeout_ms, self.set)
        try:
            await self.wait()
        finally:
            timer.cancel()
