"""Runs the steps of a long handler in separate turns of the event loop."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Generator
from typing import Any, Generic, TypeVar

from broker.requests.responses import DeferredResponse, HandlerResult
from cluster.tasks.steps import Steps
from cluster.tasks.turns import finish

T = TypeVar("T")


def in_turns(steps: Steps[T]) -> T | Coroutine[Any, Any, T]:
    """Run the first step. Return the result if it was the only one, and otherwise a coroutine that runs the others."""
    try:
        next(steps)
    except StopIteration as end:
        result: T = end.value
        return result
    return _resume(steps)


def respond_in_turns(steps: Steps[HandlerResult[Any]]) -> HandlerResult[Any]:
    """Like `in_turns`, for steps whose result may have to be awaited in turn."""

    async def resume() -> Any:
        await asyncio.sleep(0)
        return await as_future(await finish(steps))

    try:
        next(steps)
    except StopIteration as end:
        result: HandlerResult[Any] = end.value
        return result
    return resume()


async def _resume(steps: Steps[T]) -> T:
    await asyncio.sleep(0)
    return await finish(steps)


def as_future(result: HandlerResult[Any]) -> asyncio.Future[Any]:
    """Return a future for a handler's response. Call this in the same turn as the handler."""
    if isinstance(result, Coroutine):
        return asyncio.ensure_future(result)
    future = asyncio.get_running_loop().create_future()
    if isinstance(result, DeferredResponse):
        result.deliver_to(lambda response: None if future.done() else future.set_result(response))
        future.add_done_callback(lambda _: result.abandon() if future.cancelled() else None)
    else:
        future.set_result(result)
    return future


class Timed(Awaitable[T], Generic[T]):
    """Awaits a coroutine, and calls `on_turn` with the start time of each turn that it has run for."""

    def __init__(self, work: Coroutine[Any, Any, T], now_ms: Callable[[], int], on_turn: Callable[[int], None]):
        self._work = work
        self._now_ms = now_ms
        self._on_turn = on_turn

    def __await__(self) -> Generator[Any, None, T]:
        error: BaseException | None = None
        while True:
            started_ms = self._now_ms()
            try:
                awaited = self._work.send(None) if error is None else self._work.throw(error)
            except StopIteration as end:
                result: T = end.value
                return result
            finally:
                self._on_turn(started_ms)
            try:
                error = yield awaited
            except (Exception, asyncio.CancelledError) as thrown:
                error = thrown
