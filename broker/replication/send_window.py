"""How many unacknowledged bytes a leader allows on one replication stream. No I/O.

Bytes beyond those that keep the follower busy only wait in socket buffers, where a small write cannot pass them. The
window therefore shrinks while acknowledgements take much longer than the shortest recent round trip, and grows
otherwise.
"""

from typing import Final

#: An acknowledgement is late if it takes this much longer than two round trips.
QUEUE_DELAY_MS: Final = 10
#: The shortest round trip counts for one to two such periods, because the network may change.
PERIOD_MS: Final = 30_000
_UNKNOWN_MS: Final = 10**8


class SendWindow:
    __slots__ = ("_bytes_max", "_bytes_min", "_period_end_ms", "_shortest_before_ms", "_shortest_ms", "limit_bytes")

    def __init__(self, bytes_min: int, bytes_max: int) -> None:
        self._bytes_min = min(bytes_min, bytes_max)
        self._bytes_max = bytes_max
        self.limit_bytes = bytes_max
        self._period_end_ms = 0
        #: The shortest round trips of this period and of the previous one.
        self._shortest_ms = self._shortest_before_ms = _UNKNOWN_MS

    def on_acknowledged(self, size: int, sent_ms: int, now_ms: int, *, includes_sync: bool) -> None:
        """With `includes_sync`, the bytes have waited for the follower's disk, which a smaller window would slow."""
        if now_ms >= self._period_end_ms:
            self._period_end_ms = now_ms + PERIOD_MS
            self._shortest_before_ms, self._shortest_ms = self._shortest_ms, _UNKNOWN_MS
        delay_ms = now_ms - sent_ms
        if delay_ms < self._shortest_ms:
            self._shortest_ms = delay_ms
        is_late = delay_ms > 2 * min(self._shortest_ms, self._shortest_before_ms) + QUEUE_DELAY_MS
        if is_late and not includes_sync:
            self.limit_bytes = max(self.limit_bytes - size // 2, self._bytes_min)
        elif self.limit_bytes < self._bytes_max:
            self.limit_bytes = min(self.limit_bytes + size // 4, self._bytes_max)
