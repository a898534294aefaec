"""Hands over a broker's leaderships while its disk hangs, and restarts the broker afterwards."""

import logging
from collections.abc import Callable

from broker.maintenance.disk_watchdog import DiskWatchdog
from broker.metadata.controller_link import ControllerLink
from cluster.seams import Clock

log = logging.getLogger(__name__)

#: How long a broker that must restart waits for its leaderships to move.
HAND_OVER_MS = 2000
#: How often a broker that waits for its disk checks whether it can restart.
DISK_RETRY_MS = 200


class DiskRestarts:
    """`restart` replaces the process at once, and takes the reason."""

    def __init__(
        self,
        *,
        link: ControllerLink,
        watchdog: DiskWatchdog,
        clock: Clock,
        restart: Callable[[str], None],
    ) -> None:
        self._link = link
        self._watchdog = watchdog
        self._clock = clock
        self._restart = restart

    async def restart_after_hang(self) -> None:
        """Leave the service while the disk hangs."""
        await self._watchdog.wait_until_hung()
        log.error(
            "the disk of the log directory has not completed an operation in %d s (blumfeld.disk.timeout.ms): this "
            "broker hands over its leaderships, and restarts when the disk responds",
            self._watchdog.timeout_ms // 1000,
        )
        while self._watchdog.is_hung:
            if not self._link.is_fenced:
                await self._link.shut_down(HAND_OVER_MS)
            await self._clock.sleep_ms(DISK_RETRY_MS)
        if not self._link.is_fenced:
            await self._link.shut_down(HAND_OVER_MS)
        self._restart("the disk responds again")
