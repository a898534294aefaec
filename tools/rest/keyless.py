"""Chooses the partitions of records without a key. No I/O.

They move to another partition every 16 KiB, as with Java's producer. But each move costs a request to a broker, so a
small request stays together, and so do the requests that are in progress at once.
"""

from collections.abc import Iterator, Sequence
from itertools import repeat
from typing import Final

from cluster.seams import Rng

_STEP_BYTES: Final = 2**14
_SMALL_REQUEST_BYTES: Final = 2**16
_BUSY_STEP_BYTES: Final = 2**18


class KeylessPartitions:
    """Serves one topic."""

    def __init__(self, rng: Rng) -> None:
        self._turn = rng.randint(0, 2**30)
        self._assigned_bytes = 0

    def choose(self, available: Sequence[int], count: int, size_bytes: int, *, is_busy: bool) -> Iterator[int]:
        """Yield a partition for each of a request's `count` records, which have `size_bytes` together."""
        is_small = size_bytes <= _SMALL_REQUEST_BYTES
        step_bytes = _BUSY_STEP_BYTES if is_small and is_busy else _STEP_BYTES
        run = count if is_small else _STEP_BYTES * count // size_bytes + 1
        for _ in range(0, count, run):
            if self._assigned_bytes >= step_bytes:
                self._turn, self._assigned_bytes = self._turn + 1, 0
            self._assigned_bytes += size_bytes * run // count
            yield from repeat(available[self._turn % len(available)], run)
