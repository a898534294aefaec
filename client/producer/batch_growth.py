"""How large the next batch of a partition may get, if the program has left batch.size at its default. No I/O.

Most of a send's cost is per batch, so a partition under load gets larger batches. A topic may refuse those, and a
refused batch must be sent again in parts. So only one batch at a time is larger than any that the leader has accepted.
"""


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
        if self._trial is None:
            self._trial = number
            return max(self._bytes_min, self._bytes_max)
        return max(self._bytes_min, min(self._accepted_bytes, self._bytes_max))

    def on_sent(self, number: int, size_bytes: int) -> None:
        """A batch that has stayed small tries nothing new, so the next one need not wait for its result."""
        if size_bytes <= max(self._bytes_min, self._accepted_bytes):
            self.on_removed(number)

    def on_accepted(self, size_bytes: int) -> None:
        self._accepted_bytes = max(self._accepted_bytes, size_bytes)

    def on_too_large(self, size_bytes: int) -> None:
        """A size that was accepted before may be refused too: the topic's limit or the compression ratio can change."""
        safe_bytes = self._accepted_bytes if self._accepted_bytes < size_bytes else 0
        self._bytes_max = min(self._bytes_max, safe_bytes)

    def on_removed(self, number: int) -> None:
        if number == self._trial:
            self._trial = None
