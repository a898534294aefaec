"""Carries out the steps of long work on segments, while their log may be truncated, compacted or deleted."""

from collections.abc import Iterable, Sequence

from broker.log.partition_log import PartitionLog
from broker.log.storage.segment import Segment
from broker.log.storage.steps import Step
from broker.maintenance.pacing import Pacer
from broker.replication.flusher import Flusher
from cluster.seams import Clock, wait_ignoring_failure


class LogChanged(Exception):
    """The segments that a task was working on have been truncated, replaced or removed."""


class StepRunner:
    """For work on `segments` of `log`. Methods raise LogChanged and OSError."""

    def __init__(self, log: PartitionLog, segments: Sequence[Segment], flusher: Flusher, clock: Clock) -> None:
        self._log = log
        self._segments = segments
        self._generation = log.generation
        self._checked_layout = -1
        self._flusher = flusher
        self._pacer = Pacer(clock)

    def check(self) -> None:
        """Call this after every other wait."""
        log = self._log
        if log.layout_version != self._checked_layout:
            if log.closed or log.generation != self._generation or not all(map(log.segments.has, self._segments)):
                raise LogChanged
            self._checked_layout = log.layout_version

    async def settle(self) -> None:
        """Wait for the changes of the log's files that are under way."""
        for job in self._log.files.deferred(self._log.directory):
            await wait_ignoring_failure(job)
        self.check()

    async def step(self, step: Step) -> None:
        if step is None:
            await self._pacer.step()
        else:
            await self._flusher.sync(step)
            self._pacer.restart()
        self.check()

    async def run(self, steps: Iterable[Step]) -> None:
        self.check()
        for step in steps:
            await self.step(step)
