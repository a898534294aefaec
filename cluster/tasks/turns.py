"""Runs the steps of a long computation in separate turns of the event loop."""

import asyncio
from typing import TypeVar

from cluster.tasks.steps import Steps

T = TypeVar("T")


async def finish(steps: Steps[T]) -> T:
    """Run all steps, the first one at once."""
    try:
        while True:
            next(steps)
            await asyncio.sleep(0)
    except StopIteration as end:
        result: T = end.value
        return result
