"""Signal handlers that ask a worker to stop, and the question whether the user has pressed Ctrl-C."""

import asyncio
import os
import signal
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from types import FrameType
from typing import Any, Final

from client.arguments import wrong_type

#: The signals that have stopped a client, each with the id of the process.
_received: Final[set[tuple[int, int]]] = set()


def is_interrupt(error: BaseException | None) -> bool:
    """Whether Ctrl-C has caused `error`. Under `asyncio.run`, it arrives as a cancellation."""
    if error is not None and any(isinstance(each, KeyboardInterrupt) for each in (error, error.__context__)):
        return True
    return getattr(_asyncio_runner(signal.getsignal(signal.SIGINT)), "_interrupt_count", 0) > 0


class StopSignals:
    """Calls `stop` at the first of some signals. A second one has its former effect, such as ending the process."""

    def __init__(self, stop: Callable[[], None]) -> None:
        self.stop = stop
        self._handlers: list[_Handler] = []

    @classmethod
    @contextmanager
    def unless_handled(cls, stop: Callable[[], None], *, is_enabled: bool) -> Iterator[None]:
        """Call `stop` at SIGTERM and SIGINT during the block, unless the program or its server handles them.

        A signal does so only once in a process, so that it can end a program that starts the block again and again.
        """
        signals = cls(stop)
        try:
            if is_enabled and threading.current_thread() is threading.main_thread():
                unused = [each for each in (signal.SIGTERM, signal.SIGINT) if (os.getpid(), each) not in _received]
                signals.install(list(filter(_is_unhandled, unused)))
            yield
        finally:
            signals.restore()

    def install(self, signals: Sequence[int]) -> None:
        """Raises ValueError outside the main thread."""
        for number in signals:
            _check_signal(number)
        for number in signals:
            current = signal.getsignal(number)
            handler = current if isinstance(current, _Handler) else _Handler(number, current)
            handler.clients[self] = os.getpid()
            self._handlers.append(handler)
            signal.signal(number, handler)

    def restore(self) -> None:
        """Put back the former handlers that no other client needs. Outside the main thread, the next signal does so."""
        for handler in self._handlers:
            handler.clients.pop(self, None)
            if not handler.clients and threading.current_thread() is threading.main_thread():
                handler.uninstall()


class BeforeDefault:
    """A signal handler that calls `work`, and then lets the signal have its default effect."""

    def __init__(self, work: Callable[[], None]) -> None:
        self._work = work

    def __call__(self, number: int, _frame: FrameType | None) -> None:
        signal.signal(number, signal.SIG_DFL)
        try:
            self._work()
        finally:
            signal.raise_signal(number)


class _Handler:
    """All clients that stop at a signal share its handler."""

    def __init__(self, number: int, former: Any) -> None:
        self._number = number
        self._former = signal.SIG_DFL if former is None else former
        #: With the process of each. A forked child inherits the handler, but is not the worker.
        self.clients: dict[StopSignals, int] = {}

    def uninstall(self) -> bool:
        """Return False if the program has replaced this handler."""
        current: object = signal.getsignal(self._number)
        if current is self:
            signal.signal(self._number, self._former)
        return current is self

    def __call__(self, _number: int, _frame: FrameType | None) -> None:
        own = [client for client, process_id in self.clients.copy().items() if process_id == os.getpid()]
        if self.uninstall() and not own:
            signal.raise_signal(self._number)
        for client in own:
            _received.add((os.getpid(), self._number))
            client.restore()
            client.stop()


def _is_unhandled(number: int) -> bool:
    """Whether a signal has its default effect, which for Ctrl-C under `asyncio.run` is to cancel the main task."""
    handler = signal.getsignal(number)
    is_asyncio = _asyncio_runner(handler) is not None
    is_own = isinstance(handler, _Handler | BeforeDefault)
    return is_asyncio or is_own or handler in (signal.SIG_DFL, signal.default_int_handler)


def _asyncio_runner(handler: object) -> asyncio.Runner | None:
    owner = getattr(getattr(handler, "func", None), "__self__", None)
    return owner if isinstance(owner, asyncio.Runner) else None


def _check_signal(number: object) -> None:
    if not isinstance(number, int):
        raise wrong_type("each of signals", "a signal such as signal.SIGTERM", number)
    if number not in signal.valid_signals() - {getattr(signal, name, None) for name in ("SIGKILL", "SIGSTOP")}:
        raise ValueError(f"each of signals must be a signal that a program can handle, not {number!r}")
