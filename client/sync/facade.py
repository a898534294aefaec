"""What the blocking clients have in common: the wrapping of methods, forks, and the end without `close`."""

import atexit
import os
import sys
import threading
import weakref
from collections.abc import Callable, Coroutine
from contextlib import suppress
from functools import cache, update_wrapper
from types import TracebackType
from typing import Any, Concatenate, Final, Generic, ParamSpec, Self, TypeVar

from client.fork_mark import fork_mark
from client.producer.exit_code import uncaught_exception
from client.producer.sender import INTERRUPTED_FLUSH_MS
from client.signals import is_interrupt
from client.sync.log_relay import relay
from client.sync.loop_thread import LoopThread
from cluster.host.steady_clock import steady_s

InnerT = TypeVar("InnerT")
Inner_co = TypeVar("Inner_co", covariant=True)
ResultT = TypeVar("ResultT")
P = ParamSpec("P")

_FLUSH_THREAD: Final = "blumfeld flush"

#: For each client that is not closed: a function that returns the facade, and the asyncio client. A forked child keeps
#: its parent's entries for ever, because their finalizers would disturb the sockets that the parent still uses.
_open: Final[dict[LoopThread, tuple[Callable[[], "Facade[Any] | None"], object]]] = {}
#: By process id, because a child may inherit a lock that is held.
_restart_locks: Final[dict[int, threading.Lock]] = {}


class Facade(Generic[Inner_co]):
    """Wraps an asyncio client that runs on a private event loop. It cannot be used after closing.

    A forked child has no such loop. There the first call creates a new client, unless `_fork_obstacle` has a reason.
    """

    #: The process in which the client runs, or None if it is closed. A fork in C, as uWSGI's, runs no hook of Python.
    _process_id: int | None = None

    def __init__(self, create_client: Callable[[], Inner_co], name: str) -> None:
        self._create_client = create_client
        self._name = name
        #: Why a forked child cannot continue with a new client, and what to do. Empty if it can.
        self._fork_obstacle = ""
        self._start()
        self._claim()

    def _claim(self) -> None:
        self._process_id = os.getpid()
        #: While its first byte is set, code that runs for each record may use `_client` instead of `_inner`.
        self._fork_mark = fork_mark(self._process_id)

    def _start(self) -> None:
        self._thread = LoopThread(self._name)
        try:
            # A client must be created on the loop that will run it.
            self._client = self._thread.call(self._create_client)
        except BaseException:
            self._thread.stop()
            raise
        _open[self._thread] = weakref.ref(self), self._client
        _flush_at_exit_of(os.getpid())

    @property
    def _is_inherited(self) -> bool:
        return not self._fork_mark[0] and self._process_id not in (os.getpid(), None)

    @property
    def _inner(self) -> Inner_co:
        """The asyncio client of this process. Every method gets it before it uses `_thread`."""
        if self._is_inherited:
            if self._fork_obstacle:
                raise RuntimeError(f"this {self._name} was inherited through a fork, and {self._fork_obstacle}")
            with _restart_locks.setdefault(os.getpid(), threading.Lock()):
                if self._is_inherited:
                    self._start()
                    self._claim()
        return self._client

    def _close(self, close_client: Callable[[Inner_co], Coroutine[Any, Any, None]]) -> None:
        if self._is_inherited:
            # The client belongs to the parent.
            self._process_id, self._thread.is_stopped = None, True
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
            self._process_id = None
            self._discard_client()

    def _discard_client(self) -> None:
        _open.pop(self._thread, None)
        self._thread.stop()
        relay().flush()

    def __del__(self, is_finalizing: Callable[[], bool] = sys.is_finalizing) -> None:
        """Close in another thread: a finalizer may run on the loop, or under any lock."""
        if is_finalizing() or self._process_id != os.getpid():
            return

        def start_closing() -> None:
            # No thread starts while the interpreter is exiting. `_flush_all` then finds the client.
            with suppress(RuntimeError):
                threading.Thread(target=self._close_dropped, name=f"dropped {self._name}", daemon=True).start()

        _open[self._thread] = (lambda: self), self._client
        self._thread.call_soon(start_closing)

    def _close_dropped(self) -> None:
        """Close a client to which the program has no reference left."""
        self.close()

    def _flush_at_exit(self, timeout_ms: int | None) -> None:
        """Send what must not be lost, as the process ends without `close`. Log what is lost all the same.

        `timeout_ms` is None unless Ctrl-C or an abrupt exit has ended the program.
        """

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

    update_wrapper(call, method, updated=())
    return call


def on_loop(method: Callable[Concatenate[InnerT, P], ResultT]) -> Callable[Concatenate[Facade[InnerT], P], ResultT]:
    """Wrap a non-async method so that it runs on the loop."""

    def call(self: Facade[InnerT], /, *args: P.args, **kwargs: P.kwargs) -> ResultT:
        inner = self._inner
        return self._thread.call(lambda: method(inner, *args, **kwargs))

    update_wrapper(call, method, updated=())
    return call


@cache
def _flush_at_exit_of(process_id: int) -> None:
    """Register `_flush_all` once for each process."""
    atexit.unregister(_flush_all)
    atexit.register(_flush_all)
    if (multiprocessing := sys.modules.get("multiprocessing")) is not None:
        from multiprocessing.util import Finalize, is_exiting, register_after_fork

        def flush_at_end_of_child(_: object = None) -> None:
            # Its forked children end with `os._exit`, and run only these finalizers.
            if os.getpid() == process_id:
                Finalize(None, _flush_child, exitpriority=0)
                if is_exiting():
                    _flush_after_threads()

        if multiprocessing.parent_process() is not None:
            flush_at_end_of_child()
        else:
            # A child of the fork server imports the program before it knows its parent, and then drops all finalizers.
            register_after_fork(_flush_child, flush_at_end_of_child)
    if (celery_signals := sys.modules.get("celery.signals")) is not None:
        # Celery's children end with `os._exit` too, after this signal. Connecting anew puts the flush last.
        celery_signals.worker_process_shutdown.disconnect(_flush_all)
        celery_signals.worker_process_shutdown.connect(_flush_all)


def _flush_child() -> None:
    _flush_all()
    if _other_threads():
        _flush_after_threads()


def _flush_after_threads() -> None:
    """A child of multiprocessing runs its finalizers before it waits for its threads, which may go on sending."""

    def flush() -> None:
        while threads := _other_threads():
            threads[0].join()
        _flush_all()

    # No thread starts while the interpreter is exiting, and then the others have ended.
    with suppress(RuntimeError):
        threading.Thread(target=flush, name=_FLUSH_THREAD, daemon=False).start()


def _other_threads() -> list[threading.Thread]:
    """Return the program's threads for which the process waits at its end, except the caller."""
    waited_for = (each for each in threading.enumerate() if each.is_alive() and not each.daemon)
    return [each for each in waited_for if each is not threading.current_thread() and each.name != _FLUSH_THREAD]


def _flush_all(**_signal_arguments: object) -> None:
    flush_open_clients(INTERRUPTED_FLUSH_MS if is_interrupt(sys.exception() or uncaught_exception()) else None)


def flush_open_clients(timeout_ms: int | None) -> None:
    """Flush the clients of this process, all within `timeout_ms`, or else each within its own limit."""
    end_s = None if timeout_ms is None else steady_s() + timeout_ms / 1000
    # A client stays open, because an exit handler that runs later may still use it.
    for facade, _ in _open.copy().values():
        if (client := facade()) is not None and client._process_id == os.getpid():
            client._flush_at_exit(None if end_s is None else max(round((end_s - steady_s()) * 1000), 1))
    relay().flush()
