"""Group commit: syncs the replicas whose records count as written only once they are on disk.

The small appends of all leaders and followers share the rounds of the journal, and all that arrive during one round
share the next. Any other log is flushed by a task of its own, for which no round waits.
"""

from collections.abc import Callable, Iterable
from typing import Final

from broker.log.journal.journal import Journal
from broker.log.journal.rounds import WRITE_OVERHEAD_BYTES_MAX, size_of_write
from broker.log.storage.unsynced import JournalPlan
from broker.replication.flusher import Flusher
from broker.replication.partition import Partition
from cluster.seams import Clock, Spawner
from cluster.tasks.wakeup import Wakeup

#: The backoff after a failure that may pass, such as a full disk.
RETRY_MS: Final = 1000
#: A log that has grown by more than this syncs its own segment, instead of being written twice.
COPIED_BYTES_MAX: Final = 256 * 1024

#: Takes replicas that have become durable up to the end that they had when they were requested, unless truncated since.
OnSynced = Callable[[list[Partition]], None]


def _notify_leaders(partitions: list[Partition]) -> None:
    for partition in partitions:
        if partition.leadership is not None:
            partition.leadership.on_durable()


class GroupCommit:
    def __init__(
        self,
        *,
        journal: Journal,
        flusher: Flusher,
        clock: Clock,
        spawner: Spawner,
        on_storage_error: Callable[[OSError], None],
    ) -> None:
        self._journal = journal
        self._flusher = flusher
        self._clock = clock
        self._spawner = spawner
        self._on_storage_error = on_storage_error
        self._due: dict[Partition, OnSynced] = {}
        #: The replicas that are being flushed, each with the request that has arrived meanwhile.
        self._flushing: dict[Partition, OnSynced | None] = {}
        #: For one task that measures the disk.
        self.began_syncs = Wakeup()
        self._round_due, self._round_synced, self._freeing_due = Wakeup(), Wakeup(), Wakeup()

    def request(self, partition: Partition, on_synced: OnSynced = _notify_leaders) -> None:
        """Schedule a sync, and return at once. This replaces a request for the same replica that has not begun."""
        self._due[partition] = on_synced
        self._round_due.set()

    @property
    def is_flushing(self) -> bool:
        """Whether a log is being synced without the journal."""
        return bool(self._flushing)

    async def run(self) -> None:
        while True:
            await self._round_due.wait()
            due, self._due = self._due, {}
            if not (plans := self._plan_round(due)):
                continue
            try:
                self._journal.write([plan.write for plan in plans.values()]).on_done(self._round_synced.set)
                await self._round_synced.wait()
                self._journal.check_syncs()
            except OSError as error:
                # A file system that copies on write needs free space for a round.
                self._on_storage_error(error)
                for partition in plans:
                    self._start_flush(partition, due[partition])
                continue
            for partition, plan in plans.items():
                partition.log.mark_journaled(plan)
            _notify(plans, due)
            if self._journal.needs_freeing:
                self._freeing_due.set()

    def _plan_round(self, due: dict[Partition, OnSynced]) -> dict[Partition, JournalPlan]:
        """Return the replicas that the journal takes. Have the others flushed, unless they are durable already."""
        plans, durable, free_bytes = {}, [], self._journal.free_bytes
        for partition, on_synced in due.items():
            log = partition.log
            if log.closed or log.durable_end_offset == log.log_end_offset:
                durable.append(partition)
            elif partition in self._flushing:
                self._flushing[partition] = on_synced
            elif plan := log.journal_plan(min(COPIED_BYTES_MAX, free_bytes - WRITE_OVERHEAD_BYTES_MAX)):
                free_bytes -= size_of_write(plan.write)
                plans[partition] = plan
            else:
                self._start_flush(partition, on_synced)
        if len(durable) < len(due):
            self.began_syncs.set()
        if durable:
            _notify(durable, due)
        return plans

    def _start_flush(self, partition: Partition, on_synced: OnSynced) -> None:
        self._flushing[partition] = None
        self._spawner.spawn(self._flush(partition, on_synced), "flush-log")

    async def _flush(self, partition: Partition, on_synced: OnSynced) -> None:
        later: OnSynced | None
        try:
            await self._flusher.flush_log(partition.log, records_only=True)
        except OSError as error:
            self._on_storage_error(error)
            await self._clock.sleep_ms(RETRY_MS)
            later = self._flushing.pop(partition) or on_synced
        else:
            later = self._flushing.pop(partition)
            on_synced([partition])
        if later is not None and partition not in self._due:
            self.request(partition, later)

    async def free_journal(self) -> None:
        """Keep half of the journal free, and overwrite its obsolete rounds, which may have erased records."""
        while True:
            await self._freeing_due.wait_at_most(self._clock, RETRY_MS)
            try:
                self._journal.check_syncs()
                while self._journal.needs_freeing:
                    await self._journal.free_next().wait()
            except OSError as error:
                self._on_storage_error(error)
                await self._clock.sleep_ms(RETRY_MS)


def _notify(partitions: Iterable[Partition], requests: dict[Partition, OnSynced]) -> None:
    by_callback: dict[OnSynced, list[Partition]] = {}
    for partition in partitions:
        by_callback.setdefault(requests[partition], []).append(partition)
    for on_synced, synced in by_callback.items():
        on_synced(synced)
