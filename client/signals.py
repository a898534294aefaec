"""Signal handlers that ask a worker to stop."""

import os
import signal
import threading
from collections.abc import Callable, Sequence
from types import FrameType
from typing import Any

from client.arguments import wrong_type


class StopSignals:
    """Calls `stop` at the first of some signals. A second one has its former effect, such as ending the process."""

    def __init__(self, stop: Callable[[], None]) -> None:
        self._stop = stop
        self._former_handlers: dict[int, Any] = {}
        self._process_id = 0

    def install(self, signals: Sequence[int]) -> None:
        """Raises ValueError outside the main thread."""
        for number in signals:
            _check_signal(number)
        self._process_id = os.getpid()
        for number in signals:
            self._former_handlers.setdefault(number, signal.signal(number, self._on_signal))

    def restore(self) -> None:
        """Put the former handlers back. Only the main thread can; in other threads this does nothing."""
        while self._former_handlers and threading.current_thread() is threading.main_thread():
            number, former = self._former_handlers.popitem()
            if signal.getsignal(number) == self._on_signal:
                signal.signal(number, signal.SIG_DFL if former is None else former)

    def _on_signal(self, number: int, _frame: FrameType | None) -> None:
        self.restore()
        if os.getpid() == self._process_id:
            self._stop()
        else:
            # A job has forked this process, which inherits the handler but is not the worker.
            signal.raise_signal(number)


def _check_signal(number: object) -> None:
    if not isinstance(number, int):
        raise wrong_type("each of signals", "a signal such as signal.SIGTERM", number)
    if number not in signal.valid_signals() - {getattr(signal, name, None) for name in ("SIGKILL", "SIGSTOP")}:
        raise ValueError(f"each of signals must be a signal that a program can handle, not {number!r}")
