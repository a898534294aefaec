"""Measures the syncs of the journal, and compares a slow disk with those of the other brokers.

This is the I/O shell around `DiskSpeed`. Large appends bypass the journal, and a replica outside the ISR may get none,
so an empty round stands in for those.
"""

import logging
from collections.abc import Callable

from broker.log.journal.journal import Journal
from broker.peer_state.disk_speed import TICK_MS
from broker.peer_state.polling import Polling
from broker.peer_state.table import PeerTable
from broker.replication.group_commit import GroupCommit
from cluster.seams import Clock
from cluster.tasks.wakeup import Wakeup

log = logging.getLogger(__name__)


class DiskWatch:
    def __init__(
        self,
        *,
        journal: Journal,
        group_commit: GroupCommit,
        peers: PeerTable,
        polling: Polling,
        clock: Clock,
        on_storage_error: Callable[[OSError], None],
    ) -> None:
        self._journal = journal
        self._group_commit = group_commit
        self._peers = peers
        self._speed = peers.own_disk
        self._polling = polling
        self._clock = clock
        self._on_storage_error = on_storage_error
        self._comparison_due = Wakeup()

    async def measure(self) -> None:
        """An idle broker with a fast disk has no ticks."""
        while True:
            if not (self._speed.is_suspect or self._journal.running_sync or self._group_commit.is_flushing):
                await self._group_commit.began_syncs.wait()
            running = self._journal.running_sync
            await self._clock.sleep_ms(TICK_MS)
            try:
                self._tick(running)
            except OSError as error:
                self._on_storage_error(error)

    def _tick(self, running_before: object) -> None:
        journal, speed = self._journal, self._speed
        was_slow, fastest_ms = bool(speed.slow_ms), journal.take_fastest_sync_ms()
        speed.on_tick(fastest_ms, is_stuck=running_before is not None and journal.running_sync is running_before)
        if was_slow or speed.slow_ms:
            self._comparison_due.set()
        if was_slow and not speed.slow_ms:
            log.info("the disk of the log directory is no longer slow")
        if (speed.is_suspect or fastest_ms is None) and journal.running_sync is None and journal.free_bytes >= 0:
            journal.write(())

    async def compare(self) -> None:
        speed = self._speed
        while True:
            await self._comparison_due.wait()
            await self._polling.exchange_views()
            before = speed.faster_brokers
            speed.compare(self._peers.disks)
            if speed.faster_brokers and not before:
                log.warning(
                    "a sync of the log directory takes %d ms, far longer than on other brokers: this broker's replicas "
                    "leave their ISRs, unless writes need them. Check the disk",
                    speed.slow_ms,
                )
            if speed.faster_brokers != before:
                await self._polling.exchange_views()
