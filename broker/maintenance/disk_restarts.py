"""Hands over a broker's leaderships while its disk is unusable, and restarts the broker afterwards."""

import asyncio
import logging
from collections.abc import Awaitable, Callable

from broker.log.reserve import DiskReserve
from broker.maintenance.disk_watchdog import DiskWatchdog
from broker.metadata.controller_link import ControllerLink
from broker.replication.storage_health import StorageHealth
from cluster.seams import Clock

log = logging.getLogger(__name__)

#: How long a broker that must restart waits for its leaderships to move.
HAND_OVER_MS = 2000
#: How often a broker that waits for its disk checks whether it can restart.
DISK_RETRY_MS = 200


class DiskRestarts:
    """`restart` replaces the process at once, and `stop_and_restart` after a clean stop. Both take the reason."""

    def __init__(
        self,
        *,
        link: ControllerLink,
        storage: StorageHealth,
        reserve: DiskReserve,
        watchdog: DiskWatchdog,
        clock: Clock,
        restart: Callable[[str], None],
        stop_and_restart: Callable[[str], Awaitable[None]],
    ) -> None:
        self._link = link
        self._storage = storage
        self._reserve = reserve
        self._watchdog = watchdog
        self._clock = clock
        self._restart = restart
        self._stop_and_restart = stop_and_restart
        self._restarting: asyncio.Future[None] | None = None

    async def restart_with_space(self) -> None:
        """Leave the service with a full disk by a controlled shutdown, which nodes before 0.8.0 know too.

        That cannot be cancelled, so the broker can only come back as a new process, also after it was fenced.
        """
        link = self._link
        await self._stand_by_until(lambda: link.is_fenced_for_good or self._has_space())
        reason = "it was fenced while its disk was full" if link.is_fenced_for_good else "the disk has free space again"
        # Stopping cancels the spawner's tasks, so this task is not one of them.
        self._restarting = asyncio.ensure_future(self._stop_and_restart(reason))

    def _has_space(self) -> bool:
        return not self._storage.full_disks.includes_own or self._reserve.has_space_to_resume()

    async def restart_after_hang(self) -> None:
        """Leave the service while the disk hangs."""
        await self._watchdog.wait_until_hung()
        log.error(
            "the disk of the log directory has not completed an operation in %d s (blumfeld.disk.timeout.ms): this "
            "broker hands over its leaderships, and restarts when the disk responds",
            self._watchdog.timeout_ms // 1000,
        )
        await self._stand_by_until(lambda: not self._watchdog.is_hung)
        if not self._link.is_fenced:
            await self._link.shut_down(HAND_OVER_MS)
        self._restart("the disk responds again")

    async def _stand_by_until(self, can_resume: Callable[[], bool]) -> None:
        link = self._link
        while not can_resume():
            if not link.is_fenced:
                await link.shut_down(HAND_OVER_MS)
            await self._clock.sleep_ms(DISK_RETRY_MS)
