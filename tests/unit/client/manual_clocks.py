"""Deterministic clocks and randomness for tests."""

import asyncio
from collections.abc import Callable

from cluster.host.clock import SystemClock
from cluster.ids import ZERO_UUID, Uuid


class HandClock:
    """A clock that advances only when a test sets `now` or code sleeps. Sleeps return at once and timers never fire."""

    class Never:
        def cancel(self) -> None:
            """There is nothing to cancel."""

    def __init__(self) -> None:
        self.now = 0

    def now_ms(self) -> int:
        return self.now

    def wall_ms(self) -> int:
        return self.now

    async def sleep_ms(self, delay_ms: float) -> None:
        self.now += round(delay_ms)

    def call_later_ms(self, delay_ms: float, callback: Callable[[], None]) -> Never:
        return HandClock.Never()


class HeldClock(SystemClock):
    """A clock that advances only by sleeps, which take no real time, so deadlines do not depend on machine speed.

    Timers run in real time with a 20-fold delay, so that a slow response does not time out.
    """

    def __init__(self) -> None:
        self.now = 1000

    def now_ms(self) -> int:
        return self.now

    async def sleep_ms(self, delay_ms: float) -> None:
        self.now += max(1, round(delay_ms))
        await asyncio.sleep(0)

    def call_later_ms(self, delay_ms: float, callback: Callable[[], None]) -> asyncio.TimerHandle:
        return super().call_later_ms(20 * delay_ms, callback)


class HalfRng:
    """A random source that always returns 0.5, or the lowest value of a range."""

    def random(self) -> float:
        return 0.5

    def randint(self, low: int, high: int) -> int:
        return low

    def uuid(self) -> Uuid:
        return ZERO_UUID
