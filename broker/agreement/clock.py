"""A clock whose wall time is that of the other machines while they outvote this machine. No I/O."""

from collections.abc import Callable, Sequence
from typing import Final

from cluster.seams import Clock

#: Two clocks that differ by more than this disagree.
SKEW_MS_MAX: Final = 60_000
_UNBOUNDED_MS: Final = 1 << 62


class AgreedClock:
    """Implements `Clock`. The timestamps that a broker writes and checks come from here.

    The wall time is this machine's unless that disagrees with the median of all machines. If only two clocks disagree,
    the later one counts, because a timestamp that is too early would let its record expire too early.
    """

    def __init__(self, host: Clock) -> None:
        self.host = host
        self.now_ms = host.now_ms
        self.sleep_ms = host.sleep_ms
        self.call_later_ms = host.call_later_ms
        #: Called whenever another machine's time is used. All clocks may have been set since they were read.
        self.on_outvoted: Callable[[], None] = lambda: None
        #: This machine's clock is the median while its origin lies between these.
        self._lowest_ms, self._highest_ms = -_UNBOUNDED_MS, _UNBOUNDED_MS

    def set_origins(self, origins: Sequence[int]) -> None:
        """Take the origin of each other machine: its wall time minus this process's monotonic time."""
        bounds, median = [-_UNBOUNDED_MS, *sorted(origins), _UNBOUNDED_MS], (len(origins) + 1) // 2
        self._lowest_ms, self._highest_ms = bounds[median], bounds[median + 1]

    def wall_ms(self) -> int:
        own_ms, now_ms = self.host.wall_ms(), self.now_ms()
        if self._lowest_ms - SKEW_MS_MAX <= own_ms - now_ms <= self._highest_ms + SKEW_MS_MAX:
            return own_ms
        self.on_outvoted()
        return now_ms + min(max(own_ms - now_ms, self._lowest_ms), self._highest_ms)
