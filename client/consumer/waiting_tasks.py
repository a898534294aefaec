"""Finds the tasks that wait for a task, and the exceptions that a waiting task is handling.

asyncio has no public interface for the first before Python 3.14, and none for the second. So this module reads the
callbacks of futures and the state of coroutines. It changes nothing, and leaves out a wait that it does not know.
"""

import asyncio
import gc
from collections.abc import Iterator
from functools import partial
from types import CoroutineType, FunctionType
from typing import Any


def waits_for(task: "asyncio.Task[Any]", *, includes_races: bool) -> "dict[asyncio.Task[Any], list[asyncio.Task[Any]]]":
    """Return the tasks that wait for `task`, those that wait for each of them, and so on, by the awaited task.

    A race is a wait for the first of several futures.
    """
    waits, pending = {}, [task]
    while pending:
        if (awaited := pending.pop()) not in waits:
            waits[awaited] = _nearest_tasks(awaited, includes_races=includes_races)
            pending += waits[awaited]
    return waits


def handled_exceptions(task: "asyncio.Task[Any]") -> Iterator[BaseException]:
    """Yield the exceptions in whose `except`, `finally` or `__aexit__` a task is suspended."""
    coroutine: object = task.get_coro()
    while isinstance(coroutine, CoroutineType):
        # CPython reports that exception as the last reference of its coroutine.
        if isinstance(last := gc.get_referents(coroutine)[-1], BaseException):
            yield last
        coroutine = coroutine.cr_await


def _nearest_tasks(future: "asyncio.Future[Any]", *, includes_races: bool) -> "list[asyncio.Task[Any]]":
    """Follow `await`, `wait_for`, `wait`, `gather`, `shield` and the end of a `TaskGroup` to the nearest tasks."""
    tasks, futures = [], [future]
    for awaited in futures:
        for callback, _ in getattr(awaited, "_callbacks", None) or ():
            values = _bound_values(callback)
            if not includes_races and any(each is asyncio.FIRST_COMPLETED for each in values):
                continue
            for value in values:
                if isinstance(value, asyncio.Task):
                    if getattr(value, "_fut_waiter", None) is awaited:
                        tasks.append(value)
                elif isinstance(value, asyncio.Future) and value not in futures:
                    futures.append(value)
    return tasks


def _bound_values(callback: object) -> list[object]:
    """Return the values of a callback among which is the future that it completes, or the task that it wakes."""
    if isinstance(callback, partial):
        return list(callback.args)
    if isinstance(callback, FunctionType):
        return gc.get_referents(*callback.__closure__ or ())
    owner = getattr(callback, "__self__", None)
    return [getattr(owner, "_on_completed_fut", None) if isinstance(owner, asyncio.TaskGroup) else owner]
