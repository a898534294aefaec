"""When the scrubber reads which file. No I/O.

Each file has a fixed moment in a period of the log directory's running time, which the catalog stores. So the reads
are spread over the period, their amount follows the size of the data, and a restart neither repeats nor skips them.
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


def next_window(scrubbed_until_ms: int, running_ms: int, period_ms: int) -> ScrubWindow:
    """Return the window to read once its end has passed. A scrubber that is whole periods behind skips those."""
    start_ms = (
        min(scrubbed_until_ms, running_ms) + max(running_ms - scrubbed_until_ms - period_ms, 0) // period_ms * period_ms
    )
    return ScrubWindow(start_ms, start_ms + min(period_ms, PAUSE_MS_MAX), period_ms)
