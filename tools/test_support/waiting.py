"""Waits for a condition, and says what was missing if the time runs out."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final, TypeVar

from client.network.retry import TRANSIENT_OR_UNKNOWN_TOPIC
from cluster.errors import ErrorCode, KafkaError
from cluster.host.steady_clock import SteadyEventLoop
from cluster.host.steady_clock import steady_s as steady_s

T = TypeVar("T")

_INTERVAL_S: Final = 0.05
_NOT_YET: Final = {*TRANSIENT_OR_UNKNOWN_TOPIC, ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.REQUEST_TIMED_OUT}


def run_in_thread(work: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Run a coroutine to its end, although the test's thread may run an event loop, and its clock may be frozen."""

    def run() -> T:
        with asyncio.Runner(loop_factory=SteadyEventLoop) as runner:
            return runner.run(work())

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(run).result()


async def wait_until(obstacle: Callable[[], Awaitable[str | None]], timeout_ms: int) -> None:
    """Call `obstacle` until it returns None. Raises TimeoutError with its last result, and KafkaError."""
    last: str | None = "the cluster has not responded"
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
                await asyncio.sleep(_INTERVAL_S)
    except TimeoutError:
        raise TimeoutError(f"after {timeout_ms / 1000:g} s, {last}") from None
