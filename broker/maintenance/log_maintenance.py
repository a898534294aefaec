"""Background work on a log directory: checkpoints, periodic flushes, retention, compaction and unlinking files."""

import logging
from collections.abc import Callable, Coroutine, Iterator
from functools import partial
from typing import Any

from broker.log import names
from broker.log.cleaner.cleaner import CompactionPass, dirty_part_of
from broker.log.cleaner.offset_map import OffsetMap
from broker.log.cleaner.policy import DirtyPart
from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from broker.maintenance.segment_access import PAUSE_MS
from broker.maintenance.space_reclaimer import reclaim_space
from broker.replication.flusher import Flusher
from broker.replication.manager import ReplicaManager
from broker.replication.partition import Partition
from cluster.config.properties import BrokerProperties
from cluster.seams import Clock, Unreadable
from cluster.storage import FULL, free_files, is_nearly_full

log = logging.getLogger(__name__)

#: How often to check for due flushes and for files to unlink.
TICK_MS = 1000
#: The number of logs that may keep a file open after a second without writes.
OPEN_LOGS_MAX = 500
#: How many of the excess logs are flushed at a time, so that their files can be closed.
IDLE_FLUSH_BATCH = 200
#: How many logs have their files open at a time during the shutdown flush.
SHUTDOWN_SYNC_BATCH = 256
#: How often to check for logs whose creation was deferred.
CREATE_INTERVAL_MS = 50


class LogMaintenance:
    """Five background tasks. Disk errors are passed to the replica manager, which decides how to react."""

    def __init__(
        self,
        *,
        logs: LogDir,
        replicas: ReplicaManager,
        flusher: Flusher,
        clock: Clock,
        properties: BrokerProperties,
    ) -> None:
        self._logs = logs
        self._replicas = replicas
        #: Whether the disk was full or nearly full at the last tick.
        self.is_short_of_space = False
        self._flusher = flusher
        self._clock = clock
        self._properties = properties
        #: When each log was first seen with unsynced records.
        self._unflushed_since: dict[PartitionLog, int] = {}
        #: The end offset, at the last tick, of each log that has an open file.
        self._last_end_offsets: dict[PartitionLog, int] = {}
        #: When to unlink the files of removed segments and the directories of deleted partitions.
        self._files_to_unlink: dict[str, int] = {}
        self._directories_to_remove: dict[str, int] = {}

    def tasks(self) -> Iterator[tuple[str, Coroutine[Any, Any, None]]]:
        """Yield each task with its name."""
        yield "checkpoints", self.checkpoint()
        yield "retention", self.apply_retention()
        yield "compaction", self.compact()
        yield "log-tick", self.tick()
        yield "log-creation", self.create_deferred_logs()

    async def flush_for_shutdown(self) -> None:
        """Flush all logs at shutdown, many at a time, so that closing them is quick.

        Nothing may be appended afterwards. Raises OSError.
        """
        logs, disk = self._logs, self._logs.disk
        changed = [each for each in logs.logs.values() if each.finish()]
        if len(changed) > SHUTDOWN_SYNC_BATCH:
            await disk.write_back()
        for start in range(0, len(changed), SHUTDOWN_SYNC_BATCH):
            due = [(each, each.flush_plan()) for each in changed[start : start + SHUTDOWN_SYNC_BATCH]]
            await disk.run_concurrently([partial(logs.sync, plan) for _, plan in due])
            if any(names.ROOT in plan.directories for _, plan in due):
                await disk.fsync_dir_async(names.ROOT)
            for each, plan in due:
                each.mark_flushed(plan)
                each.close_idle_file()

    async def checkpoint(self) -> None:
        """Write the checkpoints. High watermarks are written more often, so that they are recent after a restart."""
        interval_ms = self._properties.integer("replica.high.watermark.checkpoint.interval.ms")
        full_interval_ms = self._properties.integer("log.flush.offset.checkpoint.interval.ms")
        last_full_ms = self._clock.now_ms()
        while True:
            await self._clock.sleep_ms(interval_ms)
            self._run_reporting_errors(lambda: self._logs.write_high_watermarks(self._replicas.high_watermarks()))
            if self._clock.now_ms() - last_full_ms >= full_interval_ms:
                last_full_ms = self._clock.now_ms()
                await self._flush([partition.log for partition in self._replicas.partitions()])
                self._run_reporting_errors(self._logs.write_recovery_points)
                self._run_reporting_errors(self._logs.write_log_starts)

    async def apply_retention(self) -> None:
        """Drop old segments and idle producers."""
        interval_ms = self._properties.integer("log.retention.check.interval.ms")
        while True:
            await self._clock.sleep_ms(interval_ms)
            for partition in self._replicas.partitions():
                self._run_reporting_errors(partial(self._apply_retention_to, partition))

    async def compact(self) -> None:
        """Compact the logs that are due, one at a time, the one with the highest dirty ratio first."""
        while self._properties.boolean("log.cleaner.enable"):
            backoff_ms = self._properties.integer("log.cleaner.backoff.ms")
            due = self._dirtiest()
            if due is None or not await self._compact_log(*due):
                await self._clock.sleep_ms(backoff_ms)

    async def tick(self) -> None:
        """Flush logs whose flush.ms has passed, close the files of idle logs, and unlink deleted files."""
        while True:
            await self._clock.sleep_ms(TICK_MS)
            await self._flush(self._overdue())
            await self._close_idle_logs()
            self._replicas.retry_unopened()
            self._run_reporting_errors(self._unlink_expired)
            self.is_short_of_space = self._check_space()
            if self.is_short_of_space:
                await self._reclaim_space()

    async def create_deferred_logs(self) -> None:
        """Create the logs of new replicas that were deferred because too many arrived at once."""
        while True:
            await self._clock.sleep_ms(PAUSE_MS if self._replicas.create_deferred_logs() else CREATE_INTERVAL_MS)

    def _check_space(self) -> bool:
        disk = self._logs.disk
        try:
            return self._replicas.is_disk_full or is_nearly_full(disk.free_bytes(), disk.size_bytes())
        except OSError as error:
            self._replicas.on_storage_error(error)
            return False

    async def _reclaim_space(self) -> None:
        """Remove everything that is deleted or past retention, without the usual delays."""
        self._run_reporting_errors(partial(self._unlink_expired, at_once=True))
        for partition in self._replicas.partitions():
            try:
                if not partition.log.closed:
                    await reclaim_space(self._logs, partition, self._flusher, self._clock)
            except OSError as error:
                self._replicas.on_storage_error(error)
        self._run_reporting_errors(partial(self._unlink_expired, at_once=True))

    def _apply_retention_to(self, partition: Partition) -> None:
        now_ms = self._clock.wall_ms()
        removed = partition.log.delete_old_segments(now_ms, partition.high_watermark)
        if removed:
            start = partition.log.log_start_offset
            log.info("%s: %d segments removed, the log starts at %d", partition.log.partition, removed, start)
        partition.log.expire_producers(now_ms)

    def _dirtiest(self) -> tuple[PartitionLog, DirtyPart] | None:
        now_ms = self._clock.wall_ms()
        due: list[tuple[PartitionLog, DirtyPart]] = []
        for partition in self._replicas.partitions():
            each = partition.log
            if each.config.compacted and partition.role is not None and not each.stored().damage():
                try:
                    dirty = dirty_part_of(each, now_ms=now_ms, high_watermark=partition.high_watermark)
                except OSError as error:
                    self._replicas.on_storage_error(error)
                    continue
                if dirty is not None and dirty.is_due(each.config):
                    due.append((each, dirty))
        return max(due, key=lambda entry: entry[1].ratio, default=None)

    async def _compact_log(self, partition_log: PartitionLog, dirty: DirtyPart) -> bool:
        """Compact one log, and return whether the compaction completed."""
        if self._replicas.is_disk_full:
            return False
        latest = OffsetMap.of_size(self._properties.integer("log.cleaner.dedupe.buffer.size"))
        compaction = CompactionPass(partition_log, dirty, latest, self._clock.wall_ms())
        started_ms = self._clock.now_ms()
        try:
            for step in compaction.steps():
                if step is None:
                    await self._clock.sleep_ms(PAUSE_MS)
                else:
                    await self._flusher.sync(step.files, step.paths, step.directories)
            if compaction.completed:
                self._logs.write_clean_ends()
        except OSError as error:
            if partition_log.closed:
                # The partition and its files were deleted.
                return False
            if isinstance(error, Unreadable):
                self._run_reporting_errors(compaction.abandon)
            if error.errno not in FULL:
                self._replicas.on_storage_error(error)
                return False
            # Compaction is optional, so give up and leave the space to appends.
            log.warning("%s: not enough disk space for compaction (%s)", partition_log.partition, error)
            self._run_reporting_errors(compaction.abandon)
        if compaction.completed:
            elapsed_ms = self._clock.now_ms() - started_ms
            log.info(
                "%s: compacted up to offset %d, %d of %d bytes are left, %d keys in %d ms",
                partition_log.partition,
                partition_log.clean_end_offset,
                compaction.bytes_written,
                compaction.bytes_before,
                len(latest),
                elapsed_ms,
            )
        return compaction.completed

    def _overdue(self) -> list[PartitionLog]:
        now_ms = self._clock.now_ms()
        logs = [partition.log for partition in self._replicas.partitions()]
        since = {each: self._unflushed_since.get(each, now_ms) for each in logs if each.unflushed_records}
        self._unflushed_since = since
        return [each for each, when in since.items() if now_ms - when >= each.config.flush_ms]

    async def _close_idle_logs(self) -> None:
        open_logs = {p.log: p.log.log_end_offset for p in self._replicas.partitions() if not p.log.has_no_open_file}
        idle = [each for each, end in open_logs.items() if self._last_end_offsets.get(each) == end]
        self._last_end_offsets = open_logs
        for each in idle:
            each.close_idle_file()
        # A file stays open until its data is synced. Force the sync only when too many files are open.
        excess = sum(not each.has_no_open_file for each in open_logs) - OPEN_LOGS_MAX
        if excess > 0:
            written = [each for each in idle if not each.has_no_open_file][: min(excess, IDLE_FLUSH_BATCH)]
            await self._flush(written)
            for each in written:
                each.close_idle_file()

    async def _flush(self, logs: list[PartitionLog]) -> None:
        for each in logs:
            self._unflushed_since.pop(each, None)
            try:
                await self._flusher.flush_log(each)
            except OSError as error:
                self._replicas.on_storage_error(error)

    def _unlink_expired(self, *, at_once: bool = False) -> None:
        now_ms = self._clock.now_ms()
        for partition in self._replicas.partitions():
            for path in partition.log.take_removed_files():
                self._files_to_unlink[path] = now_ms + partition.log.config.file_delete_delay_ms
        for path in [path for path, due_ms in self._files_to_unlink.items() if at_once or due_ms <= now_ms]:
            del self._files_to_unlink[path]
            if self._logs.disk.exists(path):
                if at_once and path.endswith(names.LOG_SUFFIX + names.DELETED_SUFFIX):
                    free_files(self._logs.disk, path.rpartition("/")[0], [path])
                self._logs.disk.unlink(path)
        directories = self._logs.deleted_directories()
        delay_ms = self._properties.integer("log.segment.delete.delay.ms")
        self._directories_to_remove = {
            directory: self._directories_to_remove.get(directory, now_ms + delay_ms) for directory in directories
        }
        for directory, due_ms in self._directories_to_remove.items():
            if at_once or due_ms <= now_ms:
                if at_once and self._logs.disk.exists(directory):
                    paths = [f"{directory}/{name}" for name in self._logs.disk.listdir(directory)]
                    free_files(self._logs.disk, names.ROOT, paths)
                self._logs.remove_directory(directory)

    def _run_reporting_errors(self, work: Callable[[], None]) -> None:
        try:
            work()
        except OSError as error:
            self._replicas.on_storage_error(error)
