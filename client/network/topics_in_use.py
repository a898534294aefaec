"""Which topics a client refreshes the metadata of, and which of them a refresh may create. No I/O.

Source: KIP-526 (metadata.max.idle.ms).
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import contextmanager


class TopicsInUse:
    """A topic is needed while it is tracked, looked up or written. After that it is kept for `idle_ms`.

    A needed topic is creatable, unless the client only asks about it.
    """

    def __init__(self, idle_ms: int) -> None:
        self._idle_ms = idle_ms
        self.tracked: set[str] = set()
        self._used_ms: dict[str, int] = {}
        #: The lookups in progress, by topic and by whether they may create it.
        self._lookups: Counter[tuple[str, bool]] = Counter()
        #: Each returns the topics for which a producer has unacknowledged records.
        self.writers: list[Callable[[], Collection[str]]] = []

    def track(self, topics: Iterable[str]) -> None:
        """Forget all other topics."""
        self.tracked, self._used_ms = set(topics), {}

    def use(self, topic: str, now_ms: int) -> None:
        self._used_ms[topic] = now_ms

    @contextmanager
    def looking_up(self, topic: str, *, may_create: bool) -> Iterator[None]:
        lookup = topic, may_create
        self._lookups[lookup] += 1
        try:
            yield
        finally:
            self._lookups[lookup] -= 1
            if not self._lookups[lookup]:
                del self._lookups[lookup]

    def has_at_most(self, count: int) -> bool:
        """Return whether at most so many topics are tracked, and at most so many were used. It takes constant time."""
        return max(len(self.tracked), len(self._used_ms)) <= count

    def needed(self) -> set[str]:
        return self.creatable().union(topic for topic, _ in self._lookups)

    def creatable(self) -> set[str]:
        looked_up = (topic for topic, may_create in self._lookups if may_create)
        return self.tracked.union(looked_up, *(written() for written in self.writers))

    def expire(self, now_ms: int) -> set[str]:
        """Forget the idle topics, and return the others."""
        self._used_ms = {name: at_ms for name, at_ms in self._used_ms.items() if now_ms - at_ms <= self._idle_ms}
        return self.needed().union(self._used_ms)
