"""Gives the partitions of a broker their turns at one kind of work. Each kind has workers of its own."""

from typing import Protocol

from broker.maintenance.pacing import PAUSE_MS
from cluster.seams import Clock, Spawner


class Work(Protocol):
    def is_due(self) -> bool: ...

    async def run_round(self) -> bool:
        """Return whether work is left for another round."""
        ...


class Rounds:
    def __init__(self, name: str, workers_max: int, clock: Clock, spawner: Spawner) -> None:
        self._name = name
        self._workers_max = workers_max
        self._workers = 0
        self._clock = clock
        self._spawner = spawner
        self._queue: dict[Work, None] = {}
        self._running: set[Work] = set()

    def offer(self, work: Work) -> None:
        if work not in self._running and work.is_due():
            self._queue[work] = None
            if self._workers < self._workers_max:
                self._workers += 1
                self._spawner.spawn(self._work(), self._name)

    async def _work(self) -> None:
        while self._queue:
            work = next(iter(self._queue))
            del self._queue[work]
            self._running.add(work)
            has_more = await work.run_round()
            self._running.remove(work)
            if has_more and work.is_due():
                self._queue[work] = None
            await self._clock.sleep_ms(PAUSE_MS)
        self._workers -= 1
