"""When the scrubber reads which file. No I/O.

Each file has a fixed moment in a period of the log directory's running time, which the catalog stores. So the reads
are spread over the period, their amount follows the size of the data, and a restart does not begin them again.
"""

from typing import Final, NamedTuple
from zlib import crc32

#: The longest pause between two searches for files that are due.
PAUSE_MS_MAX: Final = 60_000


class ScrubWindow(NamedTuple):
    """The running time from `start_ms` up to `end_ms`, which is exclusive."""

    start_ms: int
    end_ms: int
    period_ms: int

    def includes(self, name: str) -> bool:
        moment_ms = crc32(name.encode()) * self.period_ms >> 32
        return (moment_ms - self.start_ms) % self.period_ms < self.end_ms - self.start_ms
