"""The deferred response of a fetch. It is not compiled, because a compiled class cannot have an uncompiled base."""

from collections.abc import Callable

from broker.requests.responses import DeferredResponse
from cluster.wire.messages.fetch import FetchResponse


class WaitingFetch(DeferredResponse[FetchResponse]):
    __slots__ = ("_stop_waiting",)

    def __init__(self, stop_waiting: Callable[[], None]) -> None:
        super().__init__()
        self._stop_waiting = stop_waiting

    def abandon(self) -> None:
        self._stop_waiting()
