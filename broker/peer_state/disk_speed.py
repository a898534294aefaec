"""Decides whether this broker's disk is far slower than those of other brokers. No I/O.

Each flushed write waits for the slowest disk in its ISR. So a leader keeps a replica out of the ISR, also its own,
while min.insync.replicas other members have far faster disks. If all disks are slow, no replica leaves. Differs from
Kafka, whose writes wait for no disk.
"""

from collections import deque
from collections.abc import Mapping
from typing import Final, NamedTuple

TICK_MS: Final = 250
#: A disk is slow once every sync of this many ticks has taken `SLOW_MS`.
SLOW_TICKS: Final = 5
SLOW_MS: Final = 100
#: Another disk is far faster if its syncs take at most this part of the time.
FACTOR: Final = 10
#: A disk counts as slow until it has not been so for this many ticks, so that its replicas do not come and go.
RECOVERY_TICKS: Final = 15_000 // TICK_MS


class DiskReport(NamedTuple):
    """The attributes of another broker's `DiskSpeed`."""

    sync_ms: float | None
    slow_ms: float
    faster_brokers: frozenset[int]


class DiskSpeed:
    """Counts ticks instead of time, so that a pause of the process is no evidence against its disk."""

    def __init__(self) -> None:
        self._recent: deque[float] = deque([0.0] * SLOW_TICKS, SLOW_TICKS)
        self._ticks_since_slow = 0
        self._waited_ms = 0
        #: What a sync takes now at least. None before the first.
        self.sync_ms: float | None = None
        #: What the syncs took when the disk was last slow, or 0 once it has recovered.
        self.slow_ms = 0.0
        self.faster_brokers: frozenset[int] = frozenset()

    def on_tick(self, fastest_ms: float | None, *, is_stuck: bool) -> None:
        """`fastest_ms` is of the syncs that have ended since the last tick. With `is_stuck`, one has run all along."""
        self._waited_ms = self._waited_ms + TICK_MS if is_stuck else 0
        if fastest_ms is not None:
            self.sync_ms = fastest_ms
        elif is_stuck:
            self.sync_ms = max(self.sync_ms or 0, self._waited_ms)
        self._recent.append(self.sync_ms or 0)
        if (sustained_ms := min(self._recent)) >= SLOW_MS:
            self.slow_ms, self._ticks_since_slow = sustained_ms, 0
        elif self._ticks_since_slow < RECOVERY_TICKS:
            self._ticks_since_slow += 1
        else:
            self.slow_ms, self.faster_brokers = 0.0, frozenset()

    @property
    def is_suspect(self) -> bool:
        """Whether the disk must be measured even without writes."""
        return bool(self.slow_ms) or (self.sync_ms or 0) >= SLOW_MS

    def compare(self, others: Mapping[int, DiskReport]) -> None:
        """Take fresh reports of the other brokers. A faster one stays so until it is slow itself."""
        limit_ms = self.slow_ms / FACTOR
        self.faster_brokers = frozenset(
            broker_id
            for broker_id, report in others.items()
            if self.slow_ms
            and report.slow_ms <= limit_ms
            and (broker_id in self.faster_brokers or (report.sync_ms is not None and report.sync_ms <= limit_ms))
        )
