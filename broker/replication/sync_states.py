"""Keeps the `SyncState` of each log in the catalog true. An election after a crash relies on it.

A state changes only while its replica is in the ISR, and so has all committed records. The log is synced first.
"""

from collections.abc import Callable
from itertools import islice
from typing import Final

from broker.log.catalog.catalog import Catalog
from broker.log.catalog.entry import SyncState
from broker.replication.flusher import Flusher
from broker.replication.full_disks import FullDisks
from broker.replication.partition import Partition
from cluster.seams import Clock
from cluster.tasks.wakeup import Wakeup

#: Syncs that follow a failover wait for this long, so that they do not prolong it.
DELAY_MS: Final = 200
RETRY_MS: Final = 1000
LOGS_PER_ROUND_MAX: Final = 200


class SyncStates:
    """`on_stored` is called for each replica once the catalog has its new state."""

    def __init__(
        self,
        *,
        broker_id: int,
        catalog: Catalog,
        clock: Clock,
        full_disks: FullDisks,
        on_stored: Callable[[Partition], None],
        on_storage_error: Callable[[OSError], None],
    ) -> None:
        self._broker_id = broker_id
        self._catalog = catalog
        self._clock = clock
        self._full_disks = full_disks
        self._on_stored = on_stored
        self._on_storage_error = on_storage_error
        self._due: dict[Partition, SyncState] = {}
        self._wakeup = Wakeup()

    def update(self, partition: Partition, *, is_flushed: bool) -> None:
        """Handle a change of a partition's ISR or config. `is_flushed` says whether it has flush.messages=1."""
        image = partition.image
        self._due.pop(partition, None)
        if image is not None and self._broker_id in image.isr:
            # A replica that still counts may get committed records which this log has not synced.
            current = (*image.isr, *self._full_disks.counted(partition.log, image))
            state = SyncState(is_flushed, tuple([each for each in image.replicas if each not in current]))
            if state != partition.log.sync_state:
                self._due[partition] = state
                self._wakeup.set()

    def must_flush(self, partition: Partition) -> bool:
        """Return whether the catalog may say that the replica is flushed, whatever its topic's config says now."""
        stored = self._catalog.stored.logs.get(partition.log.directory)
        return partition.log.sync_state.is_flushed or (stored is not None and stored.sync_state.is_flushed)

    async def run(self, flusher: Flusher) -> None:
        while True:
            await self._wakeup.wait()
            if any(state.outdated_replicas for state in self._due.values()):
                await self._clock.sleep_ms(DELAY_MS)
            while self._due:
                try:
                    await self._store(dict(islice(self._due.items(), LOGS_PER_ROUND_MAX)), flusher)
                except OSError as error:
                    self._on_storage_error(error)
                    await self._clock.sleep_ms(RETRY_MS)

    async def _store(self, states: dict[Partition, SyncState], flusher: Flusher) -> None:
        # A replica that is flushed already has acknowledged nothing but durable records.
        await flusher.flush(
            each
            for each, state in states.items()
            if (state.is_flushed or state.outdated_replicas) and not each.log.sync_state.is_flushed
        )
        for partition, state in states.items():
            # Even an equal state is due again if the ISR has changed during the sync.
            if self._due.get(partition) is state:
                del self._due[partition]
                if not partition.log.closed:
                    partition.log.set_sync_state(state)
        await self._catalog.commit().wait()
        for partition in states:
            if not partition.log.closed:
                self._on_stored(partition)
