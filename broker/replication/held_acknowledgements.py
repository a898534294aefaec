"""Delays a follower's acknowledgements while its disk falls behind, so that its leaders send it less."""

from collections import deque
from collections.abc import Callable
from functools import partial

from broker.quotas.backpressure import Backpressure, WriterPace
from cluster.seams import Clock


class HeldAcknowledgements:
    """For one stream. Each subscription has its own pace, and `release(handle, end_offset)` is called in order."""

    def __init__(self, backpressure: Backpressure, clock: Clock, release: Callable[[int, int], None]) -> None:
        self._backpressure = backpressure
        self._clock = clock
        self._release = release
        self._paces: dict[int, WriterPace] = {}
        self._held: dict[int, deque[int]] = {}

    def hold(self, handle: int, size: int, end_offset: int) -> bool:
        """Return whether the acknowledgement of `size` bytes, which end at `end_offset`, is released later."""
        if not (self._backpressure.ms_per_byte or self._held):
            self._paces.clear()
            return False
        pace = self._paces.get(handle) or self._paces.setdefault(handle, WriterPace(self._backpressure))
        pause_ms = pace.pause_ms(size, self._clock.now_ms())
        if not (pause_ms or handle in self._held):
            return False
        self._held.setdefault(handle, deque()).append(end_offset)
        self._clock.call_later_ms(pause_ms, partial(self._release_oldest, handle))
        return True

    def close(self) -> None:
        """Release nothing more, and end the reference cycle with the stream's session."""
        self._release = lambda handle, end_offset: None

    def _release_oldest(self, handle: int) -> None:
        held = self._held[handle]
        end_offset = held.popleft()
        if not held:
            del self._held[handle]
        self._release(handle, end_offset)
