"""Group commit: syncs the logs of leaders whose records count as written only once they are on disk."""

from collections.abc import Callable

from broker.replication.flusher import Flusher
from broker.replication.partition import Partition
from cluster.seams import Clock
from cluster.tasks.wakeup import Wakeup

#: The backoff after a round of syncs failed because the disk is full.
RETRY_MS = 1000


class GroupCommit:
    """Syncs logs in rounds. All appends that arrive during one round share the next."""

    def __init__(self, flusher: Flusher, clock: Clock, on_storage_error: Callable[[OSError], None]) -> None:
        self._flusher = flusher
        self._clock = clock
        self._on_storage_error = on_storage_error
        self._dirty: dict[Partition, None] = {}
        self._wake = Wakeup()

    def request(self, partition: Partition) -> None:
        """Schedule a sync of `partition`, which has new records. Returns at once."""
        self._dirty[partition] = None
        self._wake.set()

    async def run(self) -> None:
        while True:
            await self._wake.wait()
            dirty, self._dirty = self._dirty, {}
            try:
                await self._flusher.flush(dirty)
            except OSError as error:
                self._on_storage_error(error)
                for partition in dirty:
                    self.request(partition)
                await self._clock.sleep_ms(RETRY_MS)
                continue
            for partition in dirty:
                if partition.leadership is not None:
                    partition.leadership.on_durable()
