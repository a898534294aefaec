"""Runs the handler of a blocking consumer's `run` in threads.

They are daemon threads, unlike those of `concurrent.futures`, so a handler that never ends lets the process exit.
"""

import asyncio
import contextvars
import inspect
import threading
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from client.consumer.run.handlers import Steps, UnusableHandler
from client.consumer.run.runs import OptionsT, Runs
from client.sync.loop_thread import LoopThread, ThreadQueue, new_queue
from client.threads import Handoff

_NOT_BLOCKING: Final = (
    "the handler is an async function or a generator, which a thread cannot run: "
    "pass a plain function, or use the asyncio class for an async one"
)

#: It raises what the handler has raised.
_Outcome = asyncio.Future[None]


def run_in_threads(
    runs: Runs[OptionsT], thread: LoopThread, handler: Callable[[Any], object], options: OptionsT
) -> None:
    """Like `Runs.run`, for a plain function, in the caller's thread."""
    with runs.calling(handler, options):
        if inspect.iscoroutinefunction(handler):
            raise TypeError(_NOT_BLOCKING)
        was_closed = runs.member.is_closed
        try:
            failure = thread.wait(runs.work(partial(_HandlerThreads, handler), options))
        except ValueError:
            # Another thread may have finished closing before the run has ended.
            if was_closed or not runs.member.is_closed:
                raise
            failure = runs.last_failure
        if failure is not None:
            raise failure


def _with_steps(function: Callable[[Any], object], steps: Steps) -> Callable[[Any], object]:
    """A step that is not needed costs no time."""
    decode, span = steps
    untraced = function if decode is None else lambda item: function(decode(item))
    if span is None:
        return untraced

    def traced(item: Any) -> object:
        with span(item):
            return untraced(item)

    return traced


class _HandlerThreads:
    """A `Handler` with one thread for each concurrent call. Create and call it on the consumer's loop."""

    is_cancellable = False

    def __init__(self, function: Callable[[Any], object], steps: Steps) -> None:
        self._function = _with_steps(function, steps)
        self._loop = asyncio.get_running_loop()
        #: None ends a thread.
        self._calls: ThreadQueue[tuple[Any, contextvars.Context, _Outcome] | None] = new_queue()
        self._outcomes: Handoff[tuple[_Outcome, BaseException | None]] = Handoff(self._loop, self._on_outcome)
        self._thread_count = 0
        self._busy_count = 0

    def call(self, item: Any) -> _Outcome:
        if self._busy_count == self._thread_count:
            try:
                threading.Thread(target=self._serve, name=f"blumfeld handler {self._thread_count}", daemon=True).start()
            except RuntimeError as cause:
                raise UnusableHandler(f"no thread for the handler can be started: {cause}; lower concurrency") from None
            self._thread_count += 1
        self._busy_count += 1
        outcome: _Outcome = asyncio.Future(loop=self._loop)
        # The context has come from the thread that has called `run`.
        self._calls.put((item, contextvars.copy_context(), outcome))
        return outcome

    def close(self) -> None:
        for _ in range(self._thread_count):
            self._calls.put(None)

    def _on_outcome(self, ended: tuple[_Outcome, BaseException | None]) -> None:
        self._busy_count -= 1
        outcome, error = ended
        if outcome.cancelled():
            return
        if error is None:
            outcome.set_result(None)
        else:
            outcome.set_exception(error)

    def _serve(self) -> None:
        while (call := self._calls.get()) is not None:
            item, context, outcome = call
            self._outcomes.put((outcome, context.run(self._handle, item)))

    def _handle(self, item: Any) -> BaseException | None:
        try:
            result = self._function(item)
        except StopIteration as cause:
            # A future refuses this exception. A coroutine replaces it in the same way.
            failure = RuntimeError("the handler has raised StopIteration")
            failure.__cause__ = cause
            return failure
        except BaseException as error:
            return error
        if result is None or not (
            inspect.isawaitable(result) or inspect.isgenerator(result) or inspect.isasyncgen(result)
        ):
            return None
        if inspect.iscoroutine(result):
            result.close()
        return UnusableHandler(_NOT_BLOCKING)
