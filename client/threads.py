"""Submits coroutines to an event loop that runs in another thread."""

import asyncio
from collections.abc import Coroutine
from concurrent.futures import Future
from typing import Any, TypeVar

ResultT = TypeVar("ResultT")


def start_on(loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, ResultT]) -> "Future[ResultT]":
    """Schedule `work` on `loop` and return its future.

    If the loop is closed, closes the coroutine to avoid a "never awaited" warning and raises RuntimeError.
    """
    try:
        return asyncio.run_coroutine_threadsafe(work, loop)
    except RuntimeError:
        work.close()
        raise
