"""Await a future that several tasks share, without cancelling it when one of them is cancelled.

`asyncio.shield` does the same, but since Python 3.14 it logs exceptions that are raised after its caller was cancelled.
"""

import asyncio
from typing import TypeVar

from cluster.net.failures import discard_outcome

ResultT = TypeVar("ResultT")


async def await_shared(shared: asyncio.Future[ResultT]) -> ResultT:
    """Return the result of `shared`. Cancelling the caller does not cancel `shared`."""
    if not shared.done():
        finished: asyncio.Future[None] = shared.get_loop().create_future()

        def wake(_: object) -> None:
            if not finished.done():
                finished.set_result(None)

        shared.add_done_callback(wake)
        try:
            await finished
        except asyncio.CancelledError:
            shared.remove_done_callback(wake)
            shared.remove_done_callback(discard_outcome)
            shared.add_done_callback(discard_outcome)
            raise
    return shared.result()
