"""Syncs logs to disk without blocking the event loop.

It serves group commit (topics with flush.messages=1) and the periodic flushes of all other logs. Records appended
during a sync are covered by the next one. A failed sync is never retried: the error goes to the caller, which takes the
log directory offline.
"""

import asyncio
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from broker.log.files import SyncFailed
from broker.log.partition_log import FlushPlan, PartitionLog
from broker.replication.partition import Partition
from cluster.seams import Disk, File

#: Maximum number of concurrent syncs.
CONCURRENT_SYNCS = 8


@dataclass(slots=True)
class _SyncLock:
    """Serializes the syncs of one log."""

    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    #: The number of tasks that hold the lock or wait for it.
    count: int = 0


class Flusher:
    def __init__(self, disk: Disk) -> None:
        self._disk = disk
        self._slots = asyncio.Semaphore(CONCURRENT_SYNCS)
        #: Holds only the logs that are being synced.
        self._locks: dict[PartitionLog, _SyncLock] = {}

    async def flush(self, partitions: Iterable[Partition]) -> None:
        """Make everything appended so far durable. Raises SyncFailed, or OSError for a failure before the sync."""
        await asyncio.gather(*(self.flush_log(partition.log) for partition in partitions))

    async def flush_log(self, log: PartitionLog) -> None:
        """Like `flush`. If the log is closed meanwhile, its partition was deleted and it is skipped."""
        target_offset = log.log_end_offset
        sync_lock = self._locks.setdefault(log, _SyncLock())
        sync_lock.count += 1
        try:
            async with sync_lock.lock:
                # Another task's sync may have covered these records while this one waited.
                if log.recovery_point < target_offset:
                    async with self._slots:
                        if not log.closed:
                            await self._execute(log, log.flush_plan())
        finally:
            sync_lock.count -= 1
            if not sync_lock.count:
                del self._locks[log]

    async def _execute(self, log: PartitionLog, plan: FlushPlan) -> None:
        try:
            await self.sync(plan.files, plan.paths, plan.directories)
        except OSError as error:
            # Ignore errors of a closed log: its files were deleted or belong to a new log by now.
            if not log.closed:
                raise SyncFailed(*error.args) from error
        log.mark_flushed(plan)

    async def sync(self, files: Sequence[File], paths: Sequence[str], directories: Sequence[str]) -> None:
        """Sync the open `files`, the files at `paths` that exist, and `directories`, in order. Raises OSError."""
        for file in files:
            await file.sync_async()
        for path in paths:
            try:
                file = self._disk.open(path)
            except FileNotFoundError:
                continue
            try:
                await file.sync_async()
            finally:
                file.close()
        for directory in directories:
            await self._disk.fsync_dir_async(directory)
