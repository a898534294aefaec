"""How long a client has been without a response that it needs, and why. No I/O."""

from typing import Final

from client.errors import timed_out
from cluster.errors import KafkaError

#: A failover or a new connection takes less time, and is no trouble.
GRACE_MS: Final = 5000


class Outage:
    """The event loop reports the events, and any thread may call `trouble`."""

    __slots__ = ("_error", "_since_ms")

    def __init__(self) -> None:
        self._since_ms: int | None = None
        self._error: KafkaError | None = None

    def on_request(self, now_ms: int) -> None:
        """A response is needed from now on, unless one already is."""
        if self._since_ms is None:
            self._since_ms = now_ms

    def on_failure(self, error: KafkaError) -> None:
        self._error = error

    def end(self) -> None:
        """The response has arrived, or is no longer needed."""
        self._since_ms = self._error = None

    def trouble(self, subject: str, now_ms: int, expected_ms: int = 0) -> KafkaError | None:
        """Return the latest error, once the response is `GRACE_MS` later than `expected_ms`."""
        since_ms = self._since_ms
        if since_ms is None or now_ms - since_ms < expected_ms + GRACE_MS:
            return None
        reason = f"no broker has responded for {(now_ms - since_ms) // 1000} s"
        return self._error or timed_out(subject, reason, "check that the cluster is running and reachable")


class FetchOutage(Outage):
    """A partition's outage, which only a success ends. Otherwise a program could hide it by pausing in turn."""

    __slots__ = ("_counted_ms",)

    def __init__(self) -> None:
        super().__init__()
        #: How long it had lasted when it was suspended.
        self._counted_ms = 0

    def on_request(self, now_ms: int) -> None:
        super().on_request(now_ms - self._counted_ms)

    def suspend(self, now_ms: int) -> None:
        """No response is needed until the next `on_request`."""
        if self._since_ms is not None:
            self._counted_ms, self._since_ms = now_ms - self._since_ms, None

    def end(self) -> None:
        super().end()
        self._counted_ms = 0
