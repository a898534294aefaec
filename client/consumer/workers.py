"""The task or thread that has asked for records, and what asyncio and threading say about its state."""

import asyncio
import inspect
import sys
import threading
import traceback
import weakref
from collections.abc import Callable
from contextvars import ContextVar
from enum import Enum, auto
from functools import wraps
from itertools import pairwise
from typing import Any, Final, NamedTuple, TypeVar, cast

MethodT = TypeVar("MethodT", bound=Callable[..., Any])


class Raised(NamedTuple):
    """The exception that a caller is handling."""

    #: The id of the exception, or 0 if there is none or it only ends the program normally.
    failure_id: int = 0
    is_normal_exit: bool = False


def raised(error: BaseException | None) -> Raised:
    """`sys.exit(0)` is no failure, unless the program calls it while it handles an exception or a signal."""
    if isinstance(error, SystemExit) and error.code in (0, None) and not _is_from_signal_handler(error):
        return Raised(raised(error.__context__).failure_id, is_normal_exit=True)
    return Raised(0 if error is None else id(error))


def _is_from_signal_handler(error: BaseException) -> bool:
    """A signal handler gets the frame that it interrupts as an argument, which may be part of `*args`."""
    return any(
        value is outer or (type(value) is tuple and any(each is outer for each in value))
        for (outer, _), (inner, _) in pairwise(traceback.walk_tb(error.__traceback__))
        for value in list(inner.f_locals.values())
    )


class Caller(NamedTuple):
    identity: "asyncio.Task[Any] | threading.Thread | None"
    raised: Raised
    #: Whether the caller is a thread pool, which only returns the records to another thread.
    is_pool: bool = False


#: The reference is weak, because asyncio logs the exception of a task that nobody awaits only when it is dropped.
_caller: Final[ContextVar[tuple["weakref.ref[asyncio.Task[Any]] | None", Raised]]] = ContextVar("caller")


def notes_caller(method: MethodT) -> MethodT:
    """Let an async method learn its `caller`, also if `wait_for` or `gather` runs it in a new task."""

    def call(*args: Any, **kwargs: Any) -> Any:
        try:
            task = asyncio.current_task()
        except RuntimeError:
            task = None
        _caller.set((None if task is None else weakref.ref(task), raised(sys.exception())))
        return method(*args, **kwargs)

    # Mocks and frameworks must still take it for an async method.
    if sys.version_info >= (3, 12):
        inspect.markcoroutinefunction(call)
    else:
        call.__code__ = call.__code__.replace(co_flags=call.__code__.co_flags | inspect.CO_COROUTINE)
    return cast("MethodT", wraps(method)(call))


def caller() -> Caller:
    """Return the caller of the running method, which has `notes_caller`."""
    task, handling = _caller.get((None, Raised()))
    return Caller(None if task is None else task(), handling)


def calling_thread() -> Caller:
    return Caller(threading.current_thread(), raised(sys.exception()))


class State(Enum):
    RUNNING = auto()
    #: A task has raised, or was cancelled since it asked, even if it has caught that.
    INTERRUPTED = auto()
    #: A task or a thread pool has returned a value, which may be the records.
    RETURNED = auto()
    ENDED = auto()


class Worker:
    """A caller from one request for records to its next."""

    def __init__(self, asker: Caller) -> None:
        self.identity = None if asker.is_pool else asker.identity
        self.failure_id = asker.raised.failure_id
        self._cancellations = asker.identity.cancelling() if isinstance(asker.identity, asyncio.Task) else 0
        self._last_state = State.RETURNED if asker.is_pool else State.ENDED
        #: Whether another task has asked while this one had records.
        self.is_overtaken = False

    @property
    def state(self) -> State:
        task = self.identity
        if not isinstance(task, asyncio.Task):
            return State.RUNNING if task in threading.enumerate() else self._last_state
        # Only a failed task keeps a stack. `exception` would keep asyncio from logging the failure.
        if task.cancelled() or task.cancelling() > self._cancellations or (task.done() and task.get_stack(limit=1)):
            return State.INTERRUPTED
        if not task.done():
            return State.RUNNING
        return State.ENDED if task.result() is None else State.RETURNED

    def release_task(self) -> None:
        """Keep only the state of a task that has ended, so that asyncio can log its exception."""
        self._last_state, self.identity = self.state, None
