"""A set of deadlines that are moved far more often than they expire, such as the session timeouts of members.

A heartbeat moves its member's deadline later. The heap is only updated when the old entry reaches the top, so a
heartbeat costs one dict assignment. The caller passes in the time.
"""

from heapq import heapify, heappop, heappush

#: How many stale entries the heap may hold before it is rebuilt.
_STALE_MAX = 64


class Deadlines:
    """Deadlines in monotonic milliseconds by key."""

    __slots__ = ("_due", "_heap")

    def __init__(self) -> None:
        self._due: dict[str, int] = {}
        #: At least one entry for each key of `_due`, none of them later than its deadline.
        self._heap: list[tuple[int, str]] = []

    def __contains__(self, key: str) -> bool:
        return key in self._due

    def __len__(self) -> int:
        return len(self._due)

    def set(self, key: str, at_ms: int) -> None:
        """Set or move the deadline of `key`."""
        before = self._due.get(key)
        self._due[key] = at_ms
        if before is not None and before <= at_ms:
            return
        if len(self._heap) > 2 * len(self._due) + _STALE_MAX:
            self._heap = [(due, name) for name, due in self._due.items()]
            heapify(self._heap)
        else:
            heappush(self._heap, (at_ms, key))

    def cancel(self, key: str) -> None:
        self._due.pop(key, None)

    def clear(self) -> None:
        self._due.clear()
        self._heap.clear()

    @property
    def next_ms(self) -> int | None:
        """The earliest deadline."""
        while self._heap:
            at_ms, key = self._heap[0]
            due = self._due.get(key)
            if due == at_ms:
                return at_ms
            heappop(self._heap)
            if due is not None and due > at_ms:
                heappush(self._heap, (due, key))
        return None

    def pop_due(self, now_ms: int) -> str | None:
        """Remove and return the key with the earliest deadline, if that is at or before `now_ms`."""
        at_ms = self.next_ms
        if at_ms is None or at_ms > now_ms:
            return None
        _, key = heappop(self._heap)
        del self._due[key]
        return key
