"""Run an operation once for all callers that request it concurrently.

Callers that arrive during a run share its result. A call after completion starts a new run.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Generic, TypeVar

from cluster.seams import Spawner
from cluster.tasks.await_shared import await_shared

ResultT = TypeVar("ResultT")


class SingleFlight(Generic[ResultT]):
    """Runs `work` as a task named `name`. Callers get `fallback` if the task is cancelled or fails."""

    def __init__(
        self, *, spawner: Spawner, name: str, work: Callable[[], Awaitable[ResultT]], fallback: ResultT
    ) -> None:
        self._spawner = spawner
        self._name = name
        self._work = work
        self._fallback = fallback
        self._in_flight: asyncio.Future[ResultT] | None = None

    def begin(self) -> asyncio.Future[ResultT]:
        """Start a run unless one is in flight. The returned future is shared, so await it with `await_shared`."""
        if self._in_flight is None:
            self._in_flight = asyncio.get_running_loop().create_future()
            self._spawner.spawn(self._run(self._in_flight), self._name)
        return self._in_flight

    async def result(self) -> ResultT:
        """Return the result of the run in flight, starting one if necessary."""
        return await await_shared(self.begin())

    async def _run(self, outcome: asyncio.Future[ResultT]) -> None:
        result = self._fallback
        try:
            result = await self._work()
        finally:
            self._in_flight = None
            outcome.set_result(result)
