"""Works through the partitions of a copy a few at a time, and counts how far that is."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from typing import Final, TypeVar

T = TypeVar("T")

#: This many partitions are worked on at once, each with one chunk in memory.
_PARTITIONS_AT_ONCE: Final = 8


@dataclass(slots=True)
class Progress:
    """The present step of a backup or restore. `done` and `total` are in a unit of that step."""

    step: str = "connecting"
    done: int = 0
    total: int = 0
    size_bytes: int = 0

    def begin(self, step: str, total: int = 0) -> None:
        self.step, self.total, self.done, self.size_bytes = step, total, 0, 0

    def advance(self, amount: int, size_bytes: int) -> None:
        self.done += amount
        self.size_bytes += size_bytes


async def work_through(items: Iterable[T], work: Callable[[T], Awaitable[None]]) -> None:
    """Call `work` for each item. The first error cancels the other calls, and is raised."""
    remaining = iter(items)

    async def worker() -> None:
        for item in remaining:
            await work(item)

    workers = [asyncio.create_task(worker()) for _ in range(_PARTITIONS_AT_ONCE)]
    try:
        await asyncio.gather(*workers)
    finally:
        for task in workers:
            task.cancel()
        await asyncio.gather(*workers, return_exceptions=True)
