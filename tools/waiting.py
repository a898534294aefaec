"""Waits for a condition, and says what was missing if the time runs out."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from concurrent.futures import Future, ThreadPoolExecutor, wait
from typing import Any, Final, TypeVar

from client.network.retry import TRANSIENT_OR_UNKNOWN_TOPIC
from cluster.errors import ErrorCode, KafkaError
from cluster.host.steady_clock import SteadyEventLoop
from cluster.host.steady_clock import steady_s as steady_s

T = TypeVar("T")

_PAUSE_MIN_S: Final = 0.002
_PAUSE_MAX_S: Final = 0.05
_NOT_YET: Final = {*TRANSIENT_OR_UNKNOWN_TOPIC, ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.REQUEST_TIMED_OUT}


def run_in_thread(work: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Run a coroutine to its end, although the test's thread may run an event loop, and its clock may be frozen."""

    is_abandoned: Future[None] = Future()

    async def until_abandoned() -> T:
        task = asyncio.create_task(work())
        asyncio.wrap_future(is_abandoned).add_done_callback(lambda _: task.cancel())
        return await task

    def run() -> T:
        with asyncio.Runner(loop_factory=SteadyEventLoop) as runner:
            return runner.run(until_abandoned())

    with ThreadPoolExecutor(1) as thread:
        try:
            outcome = thread.submit(run)
            wait([outcome])
        except BaseException:
            # Ctrl-C, or the signal of a plugin that limits a test's time.
            is_abandoned.set_result(None)
            raise
    return outcome.result()


def pause_s(waited_s: float) -> float:
    """Return the time until the next look at a condition. Most conditions hold within milliseconds."""
    return min(_PAUSE_MIN_S + waited_s / 5, _PAUSE_MAX_S)


async def wait_until(obstacle: Callable[[], Awaitable[str | None]], timeout_ms: int) -> None:
    """Call `obstacle` until it returns None. Raises TimeoutError with its last result, and KafkaError."""
    last: str | None = "the cluster has not responded"
    started_s = steady_s()
    try:
        async with asyncio.timeout(timeout_ms / 1000):
            while True:
                try:
                    last = await obstacle()
                except KafkaError as error:
                    if error.code not in _NOT_YET:
                        raise
                    last = str(error)
                if last is None:
                    return
                await asyncio.sleep(pause_s(steady_s() - started_s))
    except TimeoutError:
        raise TimeoutError(f"after {timeout_ms / 1000:g} s, {last}") from None
