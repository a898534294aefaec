"""Which topics a client refreshes the metadata of, and which of them a refresh may create. No I/O.

Source: KIP-526 (metadata.max.idle.ms).
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import contextmanager


class TopicsInUse:
    """A topic is needed while it is tracked, looked up or written. After that it is kept for `idle_ms`."""

    def __init__(self, idle_ms: int) -> None:
        self._idle_ms = idle_ms
        self.tracked: set[str] = set()
        self._used_ms: dict[str, int] = {}
        self._lookups: Counter[str] = Counter()
        #: Each returns the topics for which a producer has unacknowledged records.
        self.writers: list[Callable[[], Collection[str]]] = []

    def track(self, topics: Iterable[str]) -> None:
        """Forget all other topics."""
        self.tracked, self._used_ms = set(topics), {}

    def use(self, topic: str, now_ms: int) -> None:
        self._used_ms[topic] = now_ms

    @contextmanager
    def looking_up(self, topic: str) -> Iterator[None]:
        self._lookups[topic] += 1
        try:
            yield
        finally:
            self._lookups[topic] -= 1
            if not self._lookups[topic]:
                del self._lookups[topic]

    def has_at_most(self, count: int) -> bool:
        """Return whether at most so many topics are tracked, and at most so many were used. It takes constant time."""
        return max(len(self.tracked), len(self._used_ms)) <= count

    def needed(self) -> set[str]:
        return self.tracked.union(self._lookups, *(written() for written in self.writers))

    def expire(self, now_ms: int) -> set[str]:
        """Forget the idle topics, and return the others."""
        self._used_ms = {name: at_ms for name, at_ms in self._used_ms.items() if now_ms - at_ms <= self._idle_ms}
        return self.needed().union(self._used_ms)
