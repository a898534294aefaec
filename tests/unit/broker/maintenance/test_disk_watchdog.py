"""A disk counts as hung while one job has run for the timeout."""

import asyncio

from broker.maintenance.disk_watchdog import DiskWatchdog
from tests.fakes.clocks import LoopClock
from tests.fakes.virtual_loop import run


class Disk:
    job_ms = 0

    def longest_job_ms(self):
        return self.job_ms


def test_a_disk_is_hung_only_while_a_job_has_waited_for_the_timeout_in_a_running_process():
    async def main():
        disk = Disk()
        watchdog = DiskWatchdog(disk, LoopClock(), 2000)
        watching = asyncio.create_task(watchdog.run())
        for _ in range(2):
            # As after a pause of the process.
            disk.job_ms = 60_000
            await asyncio.sleep(1.2)
            assert not watchdog.is_hung
            await asyncio.sleep(1.5)
            assert watchdog.is_hung
            disk.job_ms = 0
            assert not watchdog.is_hung
            await asyncio.sleep(1)
        watching.cancel()

    run(main)
