"""Signal handlers that ask a worker to stop."""

import signal
import threading
from collections.abc import Callable, Iterable
from types import FrameType
from typing import Any


class StopSignals:
    """Calls `stop` at the first of some signals. A second one has its former effect, such as ending the process."""

    def __init__(self, stop: Callable[[], None]) -> None:
        self._stop = stop
        self._former_handlers: dict[int, Any] = {}

    def install(self, signals: Iterable[int]) -> None:
        """Raises ValueError outside the main thread."""
        for number in signals:
            self._former_handlers.setdefault(number, signal.signal(number, self._on_signal))

    def restore(self) -> None:
        """Put the former handlers back. Only the main thread can; in other threads this does nothing."""
        while self._former_handlers and threading.current_thread() is threading.main_thread():
            number, former = self._former_handlers.popitem()
            if signal.getsignal(number) == self._on_signal:
                signal.signal(number, signal.SIG_DFL if former is None else former)

    def _on_signal(self, _number: int, _frame: FrameType | None) -> None:
        self.restore()
        self._stop()
