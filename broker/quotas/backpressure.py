"""Slows the writers down when the disk falls behind them, long before the kernel would stop the whole process.

Each writer pauses in proportion to its own bytes, so one that writes little does not wait behind bulk data. The pause
for a byte grows exponentially with the backlog, so any number of writers settles at the rate of the disk. No I/O.
"""

from typing import Final

#: The backlog at which writers are all but stopped: what the disk writes in this time, within the limits below.
BACKLOG_MS: Final = 8000
BACKLOG_BYTES_MIN: Final = 64 * 2**20
#: The backlog is at most this part of the memory. Linux stops writers at about 15 %, and a machine may run three nodes.
MEMORY_FRACTION: Final = 24
#: Writers are slowed from this part of the limit on.
_START: Final = 0.5
#: Well below the request timeout of clients.
PAUSE_MS_MAX: Final = 10_000
#: The weight of a new measurement of the disk's rate.
_RATE_WEIGHT: Final = 0.1
#: How fast the pauses may change in one update, and below what part of the disk's own time they end.
_RISE: Final = 1.2
_FALL: Final = 0.95
_SLOWDOWN_MIN: Final = 0.05


class Backpressure:
    """For one disk, whose page cache can hold `memory_bytes`."""

    def __init__(self, memory_bytes: int = 2**32) -> None:
        self._backlog_bytes_max = memory_bytes // MEMORY_FRACTION
        self._ms_per_byte_on_disk = BACKLOG_MS / self._backlog_bytes_max
        #: The bytes that are appended but not written to the device yet.
        self.backlog_bytes = 0
        #: The pause for a byte, as a multiple of the time that the disk needs for it.
        self._slowdown = 0.0
        #: How long a writer pauses for each byte. 0 while the disk keeps up.
        self.ms_per_byte = 0.0

    @property
    def limit_bytes(self) -> int:
        return min(max(int(BACKLOG_MS / self._ms_per_byte_on_disk), BACKLOG_BYTES_MIN), self._backlog_bytes_max)

    def on_written(self, size: int, elapsed_ms: int) -> None:
        """The disk has taken `elapsed_ms` to write `size` bytes."""
        self._ms_per_byte_on_disk += _RATE_WEIGHT * (max(elapsed_ms, 1) / size - self._ms_per_byte_on_disk)

    def on_backlog(self, backlog_bytes: int) -> None:
        """Call this about ten times a second."""
        self.backlog_bytes = backlog_bytes
        pressure = min(max((backlog_bytes / self.limit_bytes - _START) / (1 - _START), 0), 1)
        # One writer alone gets the disk's rate at a pressure of 0.3, and a thousand do at 1.
        wanted = (2 ** (14 * pressure) - 1) / 16
        # Long pauses take effect late. Following the backlog at once would make all writers stop and start together.
        self._slowdown = min(max(wanted, self._slowdown * _FALL), (self._slowdown + 1) * _RISE)
        self._slowdown = self._slowdown if self._slowdown > _SLOWDOWN_MIN else 0
        self.ms_per_byte = self._ms_per_byte_on_disk * self._slowdown


class WriterPace:
    """The pauses of one writer, such as a connection."""

    __slots__ = ("_backpressure", "_resume_ms")

    def __init__(self, backpressure: Backpressure) -> None:
        self._backpressure = backpressure
        self._resume_ms = 0.0

    def pause_ms(self, size: int, now_ms: int) -> int:
        """Return how long the writer must pause now that it has written `size` bytes."""
        resume_ms = max(self._resume_ms, now_ms) + size * self._backpressure.ms_per_byte
        self._resume_ms = min(resume_ms, now_ms + PAUSE_MS_MAX)
        return int(self._resume_ms - now_ms)
