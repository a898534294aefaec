"""Tells a disk that hangs from one that is slow.

The event loop does not wait for the disk, so a broker with a hung disk would keep its lease for ever. Every job on the
disk is a small piece of work, and one that runs for `timeout_ms` means that the disk makes no progress.
"""

from typing import Final

from cluster.seams import Clock, Disk

INTERVAL_MS: Final = 500


class DiskWatchdog:
    """Watches the age of a disk's jobs while `run` or `wait_until_hung` is awaited. It never calls the device."""

    def __init__(self, disk: Disk, clock: Clock, timeout_ms: int) -> None:
        self._disk = disk
        self._clock = clock
        self.timeout_ms = timeout_ms
        #: The part of the oldest job's age in which this process ran: its jobs stand still while it is paused.
        self._waited_ms = 0

    @property
    def is_hung(self) -> bool:
        return self._waited_ms >= self.timeout_ms and self._disk.longest_job_ms() >= self.timeout_ms

    async def run(self) -> None:
        while True:
            await self._watch_one_interval()

    async def wait_until_hung(self) -> None:
        while self._waited_ms < self.timeout_ms:
            await self._watch_one_interval()

    async def _watch_one_interval(self) -> None:
        await self._clock.sleep_ms(INTERVAL_MS)
        self._waited_ms = min(self._waited_ms + INTERVAL_MS, self._disk.longest_job_ms())
