"""Tells a disk that hangs from one that is slow.

The event loop does not wait for the disk, so a broker with a hung disk would keep its lease for ever. Every job on the
disk is a small piece of work, and one that runs for `timeout_ms` means that the disk makes no progress.
"""

from typing import Final

from cluster.seams import Clock, Disk

INTERVAL_MS: Final = 500


async def wait_until_hung(disk: Disk, clock: Clock, timeout_ms: int) -> None:
    # Count only the time in which this process ran: its jobs stand still while it is paused.
    hung_ms = 0
    while hung_ms < timeout_ms:
        await clock.sleep_ms(INTERVAL_MS)
        hung_ms = min(hung_ms + INTERVAL_MS, disk.longest_job_ms())


def is_hung(disk: Disk, timeout_ms: int) -> bool:
    return disk.longest_job_ms() >= timeout_ms
