"""Takes a broker whose disk is full out of service, and back into service once the disk has free space.

While the disk is full, the broker refuses appends and the metadata says so. It then joins no ISR, and leads only the
partitions that no other replica can lead, where it serves reads, applies deletions and compacts. Only the records
that end transactions are still written (`broker/replication/full_disks.py`).
"""

import errno
import logging
from contextlib import suppress
from typing import Final

from broker.log.reserve import DiskReserve
from broker.metadata.controller_link import ControllerLink
from broker.replication.manager import ReplicaManager
from cluster.errors import KafkaError
from cluster.metadata.commands import SetDiskFull
from cluster.seams import Clock
from cluster.tasks.wakeup import Wakeup

log = logging.getLogger(__name__)

#: How often a broker with a full disk checks whether it can resume.
RETRY_MS: Final = 200
#: How often the broker checks that the supervisor has not released the disk reserve for the controller.
RESERVE_CHECK_MS: Final = 500
COMMAND_TIMEOUT_MS: Final = 2000


class FullDisk:
    def __init__(
        self,
        *,
        broker_id: int,
        reserve: DiskReserve,
        replicas: ReplicaManager,
        link: ControllerLink,
        clock: Clock,
    ) -> None:
        self._broker_id = broker_id
        self._reserve = reserve
        self._replicas = replicas
        self._link = link
        self._clock = clock
        self._wakeup = Wakeup()

    def on_full(self, error: OSError) -> None:
        """Called when the replicas begin to refuse appends."""
        self._reserve.release()
        self._replicas.storage.full_disks.spared_bytes = self._reserve.spared_bytes
        log.error(
            "the disk of the log directory is full (%s): appends are refused until compaction or retention frees "
            "space, or you delete a topic or records, shorten a retention or enlarge the disk",
            error,
        )
        self._wakeup.set()

    def check_space(self) -> None:
        """Hold the reserve. The disk is full from when that fails until twice the reserve is free."""
        try:
            if self._replicas.is_disk_full:
                if not self._reserve.has_space_to_resume() or not self._reserve.hold():
                    return
                log.info("the disk of the log directory has free space again: appends are accepted")
                self._replicas.resume_appending()
            elif not self._reserve.hold():
                raise OSError(errno.ENOSPC, "no space for the reserve")
        except OSError as error:
            self._replicas.on_storage_error(error)

    async def run(self) -> None:
        while True:
            await self._update_metadata()
            await self._wakeup.wait_at_most(self._clock, RETRY_MS if self._replicas.is_disk_full else RESERVE_CHECK_MS)
            self.check_space()

    async def _update_metadata(self) -> None:
        """Submit the state if the metadata has another one.

        A command that has timed out may still be applied, so this compares in every round.
        """
        link, is_full = self._link, self._replicas.is_disk_full
        broker = link.image.brokers.get(self._broker_id)
        if broker is None or broker.broker_epoch != link.broker_epoch or broker.is_disk_full == is_full:
            return
        command = SetDiskFull(broker_id=self._broker_id, broker_epoch=broker.broker_epoch, is_full=is_full)
        with suppress(KafkaError):
            await link.submit(command, COMMAND_TIMEOUT_MS)
