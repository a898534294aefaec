"""Tells which task or thread has asked for records, and whether its work on them may have been cut short.

A task works for the tasks that wait for it. Its calls count as theirs, and its records become theirs when it returns.
"""

import asyncio
import inspect
import sys
import threading
import traceback
import weakref
from collections.abc import Callable
from contextvars import ContextVar
from functools import wraps
from typing import Any, Final, NamedTuple, TypeVar, cast

from client.consumer.waiting_tasks import handled_exceptions, waits_for

MethodT = TypeVar("MethodT", bound=Callable[..., Any])


class Caller(NamedTuple):
    """A task, or the id of a thread, with the id of the exception that it is handling."""

    identity: "asyncio.Task[Any] | int | None"
    exception_id: int


#: The reference is weak, because asyncio logs the exception of a task that nobody awaits only when it is dropped.
_caller: Final[ContextVar[tuple["weakref.ref[asyncio.Task[Any]] | None", int]]] = ContextVar("caller")


def notes_caller(method: MethodT) -> MethodT:
    """Let an async method learn its `caller`, also if `wait_for` or `gather` runs it in a new task."""

    def call(*args: Any, **kwargs: Any) -> Any:
        try:
            task = asyncio.current_task()
        except RuntimeError:
            task = None
        _caller.set((None if task is None else weakref.ref(task), id(sys.exception())))
        return method(*args, **kwargs)

    # Mocks and frameworks must still take it for an async method.
    if sys.version_info >= (3, 12):
        inspect.markcoroutinefunction(call)
    else:
        call.__code__ = call.__code__.replace(co_flags=call.__code__.co_flags | inspect.CO_COROUTINE)
    return cast("MethodT", wraps(method)(call))


def caller() -> Caller:
    """Return the caller of the running method, which has `notes_caller`."""
    task, exception_id = _caller.get((None, id(None)))
    return Caller(None if task is None else task(), exception_id)


def calling_thread() -> Caller:
    return Caller(threading.get_ident(), id(sys.exception()))


class Worker:
    """The task or thread that has asked for records. This class stands for a caller of which nothing more is known."""

    def __init__(self, asker: Caller) -> None:
        self._asker = asker
        #: Workers with the same task have one set of records in hand. So have all threads, as a pool takes turns.
        self.task: asyncio.Task[Any] | None = None
        #: `task` and the tasks that have waited for it, each with its number of cancellations at that time.
        self.tasks: dict[asyncio.Task[Any], int] = {}

    def note_waiting_tasks(self) -> None:
        """Add to `tasks` those that wait now."""

    def is_continued_by(self, other: "Worker") -> bool:
        """Return whether a request of `other` says that this worker's records are handled."""
        return other.task is self.task

    def has_finished(self, closer: Caller) -> bool:
        """Return whether the work has ended, or has led to this call of `close`."""
        return self.is_same(closer) or not self.is_running()

    def is_same(self, other: Caller) -> bool:
        return other.identity == self._asker.identity

    def has_new_exception(self, other: Caller) -> bool:
        """Return whether `other` is handling an exception that was raised since this worker asked."""
        return other.exception_id not in (id(None), self._asker.exception_id)

    def is_running(self) -> bool:
        return False

    def is_interrupted(self) -> bool:
        return False


class TaskWorker(Worker):
    task: "asyncio.Task[Any]"

    def __init__(self, asker: Caller, task: "asyncio.Task[Any]") -> None:
        super().__init__(asker)
        self.task = task
        self.tasks[task] = task.cancelling()
        self._waiting: dict[asyncio.Task[Any], list[asyncio.Task[Any]]] = {}
        self.note_waiting_tasks()

    def note_waiting_tasks(self) -> None:
        for task, waiting in waits_for(self.task, includes_races=True).items():
            self.tasks.setdefault(task, task.cancelling())
            if waiting:
                self._waiting[task] = waiting

    def is_continued_by(self, other: Worker) -> bool:
        return other.task is self.task or any(each in other.tasks and not each.done() for each in self._holders())

    def has_finished(self, closer: Caller) -> bool:
        closing = waits_for(closer.identity, includes_races=False) if isinstance(closer.identity, asyncio.Task) else {}
        return all(task.done() or task in closing for task in self._holders())

    def has_new_exception(self, other: Caller) -> bool:
        """Another task than the worker's also stands for the tasks that wait for it."""
        if isinstance(other.identity, asyncio.Task) and not self.is_same(other):
            for task in waits_for(other.identity, includes_races=True).keys() - {other.identity}:
                if any(id(each) != self._asker.exception_id for each in handled_exceptions(task)):
                    return True
        return super().has_new_exception(other)

    def is_same(self, other: Caller) -> bool:
        return other.identity in self._holders()

    def is_running(self) -> bool:
        return not all(each.done() for each in self._holders())

    def is_interrupted(self) -> bool:
        return any(map(self._is_interrupted, self._holders()))

    def _holders(self) -> "list[asyncio.Task[Any]]":
        """Return the task that has asked, and the tasks to which its records may have been returned since."""
        holders = [self.task]
        for task in holders:
            if task.done() and not self._is_interrupted(task):
                holders.extend(each for each in self._waiting.get(task, ()) if each not in holders)
        return holders

    def _is_interrupted(self, task: "asyncio.Task[Any]") -> bool:
        """Return whether the task has raised, or was cancelled, even if it has caught that."""
        # Only a failed task keeps a stack. `exception` would keep asyncio from logging the failure.
        return (
            task.cancelled() or task.cancelling() > self.tasks[task] or (task.done() and bool(task.get_stack(limit=1)))
        )


class ThreadWorker(Worker):
    """The current thread, for as long as it runs the function that has called the module of the creator."""

    def __init__(self) -> None:
        self._thread_id = threading.get_ident()
        super().__init__(calling_thread())
        frame = creator = sys._getframe(1)
        while frame.f_globals is creator.f_globals and frame.f_back is not None:
            frame = frame.f_back
        self._function = frame.f_code

    def is_running(self) -> bool:
        frame = sys._current_frames().get(self._thread_id)
        return frame is not None and any(each.f_code is self._function for each, _ in traceback.walk_stack(frame))


def worker_for(asker: Caller) -> Worker:
    return TaskWorker(asker, asker.identity) if isinstance(asker.identity, asyncio.Task) else Worker(asker)
