"""How large the next batch of a partition may get, if the program has left batch.size at its default. No I/O.

Most of a send's cost is per batch, so a partition under load gets larger batches. A topic may refuse those, and a
refused batch must be sent again in parts. So only one batch at a time is larger than any that the leader has accepted.
"""

from typing import Final

#: A refused batch is halved at most three times before its parts have a size that was accepted.
_GROWTH_FACTOR: Final = 8


class BatchGrowth:
    __slots__ = ("_accepted_bytes", "_bytes_max", "_bytes_min", "_trial")

    def __init__(self, bytes_min: int, bytes_max: int) -> None:
        self._bytes_min = bytes_min
        #: Never increases. If it is at most `_bytes_min`, batches do not grow.
        self._bytes_max = bytes_max
        self._accepted_bytes = 0
        #: The number of the pending batch that may exceed `_accepted_bytes`.
        self._trial: int | None = None

    def limit_for(self, number: int) -> int:
        """Return the size limit of a new batch."""
        size_bytes = self._accepted_bytes
        if self._trial is None and self._bytes_min < size_bytes * _GROWTH_FACTOR:
            self._trial, size_bytes = number, size_bytes * _GROWTH_FACTOR
        return max(self._bytes_min, min(size_bytes, self._bytes_max))

    def on_accepted(self, size_bytes: int) -> None:
        self._accepted_bytes = max(self._accepted_bytes, size_bytes)

    def on_too_large(self, size_bytes: int) -> None:
        """A size that was accepted before may be refused too: the topic's limit or the compression ratio can change."""
        safe_bytes = self._accepted_bytes if self._accepted_bytes < size_bytes else 0
        self._bytes_max = min(self._bytes_max, safe_bytes)

    def on_removed(self, number: int) -> None:
        if number == self._trial:
            self._trial = None
