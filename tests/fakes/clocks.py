"""Fake implementations of the `Clock` seam."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass

from cluster.host.clock import SystemClock

#: The wall time at monotonic time 0.
WALL_MS = 1_700_000_000_000


@dataclass(eq=False)
class ManualTimer:
    due_ms: float
    callback: Callable[[], None]
    cancelled: bool = False

    def cancel(self) -> None:
        self.cancelled = True


class ManualClock:
    """A clock that the test advances. A sleep adds its delay to `time_ms` at once; only `advance` runs timers."""

    def __init__(self, time_ms: int = 1000, wall_offset_ms: int = WALL_MS) -> None:
        self.time_ms = time_ms
        self.timers: list[ManualTimer] = []
        self._wall_offset_ms = wall_offset_ms

    def now_ms(self) -> int:
        return self.time_ms

    def wall_ms(self) -> int:
        return self._wall_offset_ms + self.time_ms

    async def sleep_ms(self, delay_ms: float) -> None:
        self.time_ms += int(delay_ms)
        await asyncio.sleep(0)

    def call_later_ms(self, delay_ms: float, callback: Callable[[], None]) -> ManualTimer:
        timer = ManualTimer(self.time_ms + delay_ms, callback)
        self.timers.append(timer)
        return timer

    def advance(self, by_ms: int) -> None:
        """Advance the time and run the timers that are due."""
        self.time_ms += by_ms
        for timer in [timer for timer in self.timers if timer.due_ms <= self.time_ms]:
            self.timers.remove(timer)
            if not timer.cancelled:
                timer.callback()

    @property
    def pending(self) -> int:
        return sum(not timer.cancelled for timer in self.timers)


class BlockingClock(ManualClock):
    """A manual clock whose sleeps block until the test advances the time."""

    async def sleep_ms(self, delay_ms: float) -> None:
        woken = asyncio.Event()
        self.call_later_ms(delay_ms, woken.set)
        await woken.wait()


class ReadOnlyClock(ManualClock):
    """A manual clock that starts at 0, for pure code that may only read the time."""

    def __init__(self) -> None:
        super().__init__(time_ms=0, wall_offset_ms=0)

    async def sleep_ms(self, delay_ms: float) -> None:
        raise AssertionError("pure code must not sleep")

    def call_later_ms(self, delay_ms: float, callback: Callable[[], None]) -> ManualTimer:
        raise AssertionError("pure code must not set a timer")


class FastForwardClock(SystemClock):
    """A clock for tests with real sockets. Only sleeps advance it, so deadlines do not depend on machine speed.

    Timers run in real time with a 20-fold delay, so that a slow response does not time out.
    """

    def __init__(self) -> None:
        self.time_ms = 1000

    def now_ms(self) -> int:
        return self.time_ms

    async def sleep_ms(self, delay_ms: float) -> None:
        self.time_ms += max(1, round(delay_ms))
        await asyncio.sleep(0)

    def call_later_ms(self, delay_ms: float, callback: Callable[[], None]) -> asyncio.TimerHandle:
        return super().call_later_ms(20 * delay_ms, callback)


class LoopClock:
    """A clock that follows the running event loop, usually a `VirtualLoop`."""

    def now_ms(self) -> int:
        return int(asyncio.get_running_loop().time() * 1000)

    def wall_ms(self) -> int:
        return WALL_MS + self.now_ms()

    async def sleep_ms(self, delay_ms: float) -> None:
        await asyncio.sleep(delay_ms / 1000)

    def call_later_ms(self, delay_ms: float, callback: Callable[[], None]) -> asyncio.TimerHandle:
        return asyncio.get_running_loop().call_later(delay_ms / 1000, callback)
