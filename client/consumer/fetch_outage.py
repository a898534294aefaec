"""How long a partition has needed a response since its last successful one. No I/O."""

from client.network.outage import Outage


class FetchOutage(Outage):
    """Only a success ends it. Otherwise a program would hide it by pausing its partitions in turn."""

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
