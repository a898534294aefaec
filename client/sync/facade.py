"""What the blocking clients have in common: the wrapping of methods, and their behaviour at a fork and at exit."""

import atexit
import os
import sys
import threading
import time
from collections.abc import Callable, Coroutine
from functools import cache
from types import TracebackType
from typing import Any, Concatenate, Final, Generic, ParamSpec, Self, TypeVar

from client.producer.sender import EXIT_FLUSH_MS
from client.sync.loop_thread import LoopThread, forget_shared_loop

InnerT = TypeVar("InnerT")
Inner_co = TypeVar("Inner_co", covariant=True)
ResultT = TypeVar("ResultT")
P = ParamSpec("P")

#: The clients that run in this process and are not closed.
_running: Final[set["Facade[Any]"]] = set()
#: What a forked child has inherited. Its finalizers would disturb the sockets that the parent still uses.
_inherited: Final[list[object]] = []


class Facade(Generic[Inner_co]):
    """Wraps an asyncio client that runs on a private event loop. It cannot be used after closing.

    A forked child has no such loop. There the first call creates a new client, unless `_fork_obstacle` has a reason.
    """

    def __init__(self, create_client: Callable[[], Inner_co], name: str) -> None:
        self._create_client = create_client
        self._name = name
        self._is_inherited = False
        self._restart_lock = threading.Lock()
        #: Why a forked child cannot continue with a new client, and what to do. Empty if it can.
        self._fork_obstacle = ""
        self._start()

    def _start(self) -> None:
        self._thread = LoopThread(self._name)
        try:
            # A client must be created on the loop that will run it.
            self._client = self._thread.call(self._create_client)
        except BaseException:
            self._thread.stop()
            raise
        _running.add(self)
        _flush_at_exit_of(os.getpid())

    @property
    def _inner(self) -> Inner_co:
        """The asyncio client of this process. Every method gets it before it uses `_thread`."""
        if self._is_inherited:
            if self._fork_obstacle:
                raise RuntimeError(f"this {self._name} was inherited through a fork, and {self._fork_obstacle}")
            with self._restart_lock:
                if self._is_inherited:
                    self._start()
                    self._is_inherited = False
        return self._client

    def _close(self, close_client: Callable[[Inner_co], Coroutine[Any, Any, None]]) -> None:
        if self._is_inherited:
            # The client belongs to the parent.
            self._is_inherited, self._thread.is_stopped = False, True
        if self._thread.is_stopped:
            return
        self._thread.check_may_block("close")
        try:
            self._thread.wait(close_client(self._client))
        except ValueError:
            # Another thread may have finished closing first.
            if not self._thread.is_stopped:
                raise
        finally:
            _running.discard(self)
            self._thread.stop()

    def _flush_at_exit(self, timeout_ms: int) -> None:
        """Send what must not be lost, as the process ends without `close`. Log what is lost all the same."""

    def close(self) -> None:
        raise NotImplementedError

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()


def blocking(
    method: Callable[Concatenate[InnerT, P], Coroutine[Any, Any, ResultT]],
) -> Callable[Concatenate[Facade[InnerT], P], ResultT]:
    """Wrap an async method as a blocking method."""

    def call(self: Facade[InnerT], /, *args: P.args, **kwargs: P.kwargs) -> ResultT:
        inner = self._inner
        self._thread.check_may_block(method.__name__)
        return self._thread.wait(method(inner, *args, **kwargs))

    call.__name__, call.__doc__ = method.__name__, method.__doc__
    return call


def on_loop(method: Callable[Concatenate[InnerT, P], ResultT]) -> Callable[Concatenate[Facade[InnerT], P], ResultT]:
    """Wrap a non-async method so that it runs on the loop."""

    def call(self: Facade[InnerT], /, *args: P.args, **kwargs: P.kwargs) -> ResultT:
        inner = self._inner
        return self._thread.call(lambda: method(inner, *args, **kwargs))

    call.__name__, call.__doc__ = method.__name__, method.__doc__
    return call


@cache
def _flush_at_exit_of(process_id: int) -> None:
    """Register `_flush_all` once for each process."""
    atexit.unregister(_flush_all)
    atexit.register(_flush_all)
    multiprocessing = sys.modules.get("multiprocessing")
    if multiprocessing is not None and multiprocessing.parent_process() is not None:
        # Its forked children end with `os._exit`, and run only these finalizers.
        from multiprocessing.util import Finalize

        Finalize(None, _flush_all, exitpriority=0)


def _flush_all() -> None:
    end_s = time.monotonic() + EXIT_FLUSH_MS / 1000
    # A client stays open, because an exit handler that runs later may still use it.
    for client in _running.copy():
        client._flush_at_exit(max(round((end_s - time.monotonic()) * 1000), 1))


def _after_fork() -> None:
    forget_shared_loop()
    for client in _running:
        _inherited.append(vars(client).copy())
        client._is_inherited, client._restart_lock = True, threading.Lock()
    _running.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
