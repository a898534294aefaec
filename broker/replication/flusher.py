"""Syncs logs to disk without blocking the event loop.

It serves the periodic flushes, and group commit for the appends that the journal does not take. Records appended
during a sync are covered by the next one. A failed sync is never retried: the error goes to the caller, which takes the
log directory offline.
"""

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass, field

from broker.log.files import FileCache
from broker.log.partition_log import PartitionLog
from broker.log.storage.steps import SyncDue
from broker.log.storage.unsynced import FlushPlan
from broker.log.syncs import SyncFailed
from broker.replication.partition import Partition
from cluster.seams import Disk, Job, wait_ignoring_failure

#: Maximum number of concurrent syncs.
CONCURRENT_SYNCS = 8
#: A large backlog is written in pieces of this size, so that no other sync on the disk waits behind all of it.
WRITE_BACK_BYTES = 8 * 2**20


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
        # A sync that went on after another's failure would outlive the broker's tasks, and its own failure be lost.
        results = await asyncio.gather(*(self._error_of_flush(partition.log) for partition in partitions))
        if any(results):
            raise max(filter(None, results), key=lambda each: isinstance(each, SyncFailed))

    async def _error_of_flush(self, log: PartitionLog) -> OSError | None:
        try:
            await self.flush_log(log)
        except OSError as error:
            return error
        return None

    async def flush_log(self, log: PartitionLog, *, sealed_only: bool = False, records_only: bool = False) -> None:
        """Like `flush`; see `PartitionLog.flush_plan`. A log that is closed meanwhile was deleted, and is skipped."""
        target_offset = log.flush_end_offset(sealed_only)
        sync_lock = self._locks.setdefault(log, _SyncLock())
        sync_lock.count += 1
        try:
            async with sync_lock.lock:
                # Another task's sync may have covered these records while this one waited.
                if log.recovery_point < target_offset:
                    async with self._slots:
                        backlog = log.unsynced.unwritten_sealed_bytes if sealed_only else log.unsynced.unwritten_bytes
                        for _ in range(backlog // WRITE_BACK_BYTES):
                            await self.write_back(log)
                        if not log.closed:
                            await self._execute(log, log.flush_plan(sealed_only=sealed_only, records_only=records_only))
        finally:
            sync_lock.count -= 1
            if not sync_lock.count:
                del self._locks[log]

    async def write_back(self, log: PartitionLog) -> int:
        """Write the oldest piece of a log's backlog to the device, and return its size. Raises SyncFailed."""
        segment = None if log.closed else log.unsynced.oldest_unwritten()
        if segment is None:
            return 0
        file, start = segment.file, segment.written_back
        size = min(segment.size - start, WRITE_BACK_BYTES)
        segment.on_written_back(start + size)
        try:
            await file.write_back(size, start)
        except OSError as error:
            raise SyncFailed(*error.args) from error
        return size

    async def _execute(self, log: PartitionLog, plan: FlushPlan) -> None:
        # Ignore errors of a closed log: its files were deleted or belong to a new log by now.
        try:
            await _wait_for_changes(log.files, log.directory, plan.jobs)
        except OSError:
            if not log.closed:
                raise
        try:
            await self.sync(SyncDue(files=plan.files, paths=plan.paths, directories=plan.directories))
        except FileNotFoundError:
            if not log.closed:
                raise
        except OSError as error:
            if not log.closed:
                raise SyncFailed(*error.args) from error
        log.mark_flushed(plan)

    async def sync(self, due: SyncDue) -> None:
        """Wait for the jobs, and sync the open files, the paths that exist, and the directories. Raises OSError."""
        for job in due.jobs:
            await job.wait()
        for file in due.files:
            await file.sync_async()
        for path in due.paths:
            try:
                file = self._disk.open(path)
            except FileNotFoundError:
                continue
            try:
                await file.sync_async()
            finally:
                file.close()
        for directory in due.directories:
            await self._disk.fsync_dir_async(directory)


async def _wait_for_changes(files: FileCache, directory: str, jobs: tuple[Job[None], ...]) -> None:
    """Raise the first error of `jobs`. A later attempt does not get that error again."""
    if jobs:
        for job in jobs:
            await wait_ignoring_failure(job)
        files.check_deferred(directory)
        for job in jobs:
            await job.wait()
