"""One periodic timer for many callbacks, so that the process wakes once in each interval."""

import asyncio
from collections.abc import Callable

from cluster.net.failures import report_failure


class SharedTimer:
    """The first call of a callback may come early. Later ones are a full interval apart, also after a stall."""

    def __init__(self, interval_s: float) -> None:
        self._interval_s = interval_s
        self._callbacks: dict[object, Callable[[], None]] = {}
        self._timer: asyncio.TimerHandle | None = None

    def add(self, owner: object, callback: Callable[[], None]) -> None:
        self._callbacks[owner] = callback
        if self._timer is None:
            self._start()

    def discard(self, owner: object) -> None:
        self._callbacks.pop(owner, None)
        if not self._callbacks and self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _start(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(self._interval_s, self._on_time)

    def _on_time(self) -> None:
        self._start()
        for owner in tuple(self._callbacks):
            if (callback := self._callbacks.get(owner)) is not None:
                try:
                    callback()
                except Exception as error:
                    report_failure("a periodic callback", error)
