"""Runs long work on the event loop in slices, at a bounded share of its time."""

import asyncio
from collections.abc import Iterator
from typing import Final, TypeVar

from cluster.seams import Clock

WaitT = TypeVar("WaitT")

#: The shortest pause between two slices.
PAUSE_MS: Final = 1
#: A slice lasts half as long as the pause before it did, so the work gets at most a third of the loop's time. A busy
#: loop makes the pauses longer, and with them the slices, up to this limit.
SLICE_MS_MAX: Final = 8
#: A slice also ends after this many steps, in case the clock is too coarse to measure them.
SLICE_STEPS_MAX: Final = 32


class Pacer:
    """Await `step` after each step of one task. A step should take less than a millisecond."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._slice_ms = 1
        self.restart()

    def restart(self) -> None:
        """Begin a new slice, because the task has waited for something else."""
        self._started_ms = self._clock.now_ms()
        self._steps = 0

    def resume(self, idle_since_ms: int) -> None:
        """Go on with the slice after a wait. Only a wait that was as long as the due pause begins a new slice."""
        waited_ms = self._clock.now_ms() - idle_since_ms
        if waited_ms >= 2 * (idle_since_ms - self._started_ms):
            self.restart()
        else:
            self._started_ms += waited_ms

    async def step(self) -> None:
        self._steps += 1
        paused_ms = self._clock.now_ms()
        elapsed_ms = paused_ms - self._started_ms
        if elapsed_ms >= self._slice_ms or self._steps >= SLICE_STEPS_MAX * self._slice_ms:
            await self._clock.sleep_ms(max(min(elapsed_ms, SLICE_MS_MAX) * 2, PAUSE_MS))
            self.restart()
            waited_ms = self._started_ms - paused_ms
            self._slice_ms = min(max(waited_ms - 2 * elapsed_ms + 2, 2) // 2, SLICE_MS_MAX)


class SharedPacer:
    """Limits several tasks together to the loop time of one `Pacer`. Each task works until it has to wait."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._pacer = Pacer(clock)
        self._lock = asyncio.Lock()
        self._idle_since_ms = clock.now_ms()

    async def run_until_wait(self, steps: Iterator[WaitT | None]) -> WaitT | None:
        """Return the first step that is not None, or None at the end of `steps`."""
        async with self._lock:
            self._pacer.resume(self._idle_since_ms)
            try:
                await self._pacer.step()
                for step in steps:
                    if step is not None:
                        return step
                    await self._pacer.step()
                return None
            finally:
                self._idle_since_ms = self._clock.now_ms()
