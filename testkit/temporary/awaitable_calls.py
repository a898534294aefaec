"""Lets an async test wait for its cluster while the application runs on the same event loop."""

import asyncio
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from functools import wraps
from typing import Any, ParamSpec, TypeVar

from testkit.local.cluster import ClusterError

P = ParamSpec("P")
T = TypeVar("T")


def awaitable(method: Callable[P, T]) -> Callable[P, Coroutine[Any, Any, T]]:
    """Return a coroutine function that runs `method` in a thread.

    `asyncio.to_thread` would make the end of the event loop wait for a cancelled call, until that call's timeout.
    """

    @wraps(method)
    async def call(*args: P.args, **kwargs: P.kwargs) -> T:
        outcome: Future[T] = Future()
        outcome.set_running_or_notify_cancel()

        def run() -> None:
            try:
                outcome.set_result(method(*args, **kwargs))
            except BaseException as error:
                outcome.set_exception(error)

        threading.Thread(target=run, name=f"blumfeld-{method.__name__}", daemon=True).start()
        return await asyncio.wrap_future(outcome)

    return call


def explains_blocked_loop(method: Callable[P, T]) -> Callable[P, T]:
    """If `method` fails in a thread that runs an event loop, name the blocked loop as the likely cause."""

    @wraps(method)
    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        try:
            return method(*args, **kwargs)
        except ClusterError as error:
            if not _is_loop_running():
                raise
            raise ClusterError(
                f"{method.__name__}() has blocked the event loop, so no task could run meanwhile -> use "
                f"`await cluster.aio.{method.__name__}(...)`. The call failed with: {error}"
            ) from None

    return call


def _is_loop_running() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True
