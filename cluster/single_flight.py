"""Work that many may ask for at the same time and that is done once for all of them.

Owns the task that is under way. Never does anything again by itself: who comes when it is over begins anew.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Generic, TypeVar

from cluster.await_shared import await_shared
from cluster.seams import Spawner

ResultT = TypeVar("ResultT")


class SharedWork(Generic[ResultT]):
    """`work` as a task named `name`. Everybody gets `otherwise` when it comes to no end, as the process stops."""

    def __init__(
        self, *, spawner: Spawner, name: str, work: Callable[[], Awaitable[ResultT]], otherwise: ResultT
    ) -> None:
        self._spawner = spawner
        self._name = name
        self._work = work
        self._otherwise = otherwise
        self._under_way: asyncio.Future[ResultT] | None = None

    def begin(self) -> asyncio.Future[ResultT]:
        """Begin unless it is under way. Await the future with `await_shared`: it is everybody's."""
        if self._under_way is None:
            self._under_way = asyncio.get_running_loop().create_future()
            self._spawner.spawn(self._run(self._under_way), self._name)
        return self._under_way

    async def result(self) -> ResultT:
        """Of the work that is under way, or begins now."""
        return await await_shared(self.begin())

    async def _run(self, outcome: asyncio.Future[ResultT]) -> None:
        result = self._otherwise
        try:
            result = await self._work()
        finally:
            self._under_way = None
            outcome.set_result(result)
