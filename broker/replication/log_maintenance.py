"""The housekeeping of a log directory: checkpoints, periodic flushes, retention, compaction, and files to unlink."""

import logging
from collections.abc import Callable, Coroutine, Iterator
from functools import partial
from typing import Any

from broker.log import names
from broker.log.cleaner.cleaner import Cleaning, dirty_part_of
from broker.log.cleaner.offset_map import OffsetMap
from broker.log.cleaner.policy import DirtyPart
from broker.log.config import LogConfig
from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from broker.replication.flusher import Flusher
from broker.replication.manager import ReplicaManager
from broker.replication.partition import Partition
from cluster.config.properties import BrokerProperties
from cluster.seams import Clock
from cluster.storage import FULL

log = logging.getLogger(__name__)

#: How often due flushes and files to unlink are looked for.
TICK_MS = 1000
#: Logs that keep a file open although nobody has written to them for a second.
OPEN_LOGS_MAX = 500
#: Of those that are too many, how many are brought to the disk in one go.
FLUSHED_AT_ONCE = 200
#: Logs whose files are open at the same time before the end.
SYNCED_TOGETHER = 256
#: How often it is looked whether there are logs to be made.
MAKE_MS = 50
#: What a compaction leaves to others between two of its steps, each of which takes about as long.
PAUSE_MS = 1


class LogKeeper:
    """Five endless tasks. What the disk refuses goes to the replica manager, which decides what to do about it."""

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
        self._flusher = flusher
        self._clock = clock
        self._properties = properties
        #: When a log was first seen with records that are not on disk.
        self._unflushed_since: dict[PartitionLog, int] = {}
        #: Where the logs that keep a file open ended at the last tick.
        self._ends: dict[PartitionLog, int] = {}
        #: When files of removed segments, and folders of deleted partitions, are unlinked.
        self._doomed_files: dict[str, int] = {}
        self._doomed_folders: dict[str, int] = {}

    def tasks(self) -> Iterator[tuple[str, Coroutine[Any, Any, None]]]:
        """Each of them, with its name."""
        yield "checkpoints", self.checkpoint()
        yield "retention", self.apply_retention()
        yield "compaction", self.compact()
        yield "log-tick", self.tick()
        yield "log-maker", self.make_logs()

    async def write_out(self) -> None:
        """Before the end: bring to the disk what the logs hold, many at a time, so that closing them is quick.

        Nothing may be appended any more. Raises OSError.
        """
        logs, disk = self._logs, self._logs.disk
        changed = [each for each in logs.logs.values() if each.finish()]
        if len(changed) > SYNCED_TOGETHER:
            await disk.write_back()
        for start in range(0, len(changed), SYNCED_TOGETHER):
            due = [(each, each.flush_plan()) for each in changed[start : start + SYNCED_TOGETHER]]
            await disk.together([partial(logs.sync, plan) for _, plan in due])
            if any(names.ROOT in plan.folders for _, plan in due):
                await disk.fsync_dir_async(names.ROOT)
            for each, plan in due:
                each.mark_flushed(plan)
                each.rest()

    async def checkpoint(self) -> None:
        """High watermarks often, so that a restarted broker knows most of what is committed; the rest less often."""
        interval_ms = self._properties.integer("replica.high.watermark.checkpoint.interval.ms")
        full_interval_ms = self._properties.integer("log.flush.offset.checkpoint.interval.ms")
        last_full_ms = self._clock.now_ms()
        while True:
            await self._clock.sleep_ms(interval_ms)
            self._guarded(lambda: self._logs.write_high_watermarks(self._replicas.high_watermarks()))
            if self._clock.now_ms() - last_full_ms >= full_interval_ms:
                last_full_ms = self._clock.now_ms()
                await self._flush([partition.log for partition in self._replicas.partitions()])
                self._guarded(self._logs.write_recovery_points)
                self._guarded(self._logs.write_log_starts)

    async def apply_retention(self) -> None:
        """Drop old segments and idle producers."""
        interval_ms = self._properties.integer("log.retention.check.interval.ms")
        while True:
            await self._clock.sleep_ms(interval_ms)
            for partition in self._replicas.partitions():
                self._guarded(partial(self._clean, partition))

    async def compact(self) -> None:
        """Compact the logs that are due, one at a time, the one with the largest share of dirt first."""
        while self._properties.boolean("log.cleaner.enable"):
            backoff_ms = self._properties.integer("log.cleaner.backoff.ms")
            due = self._dirtiest()
            if due is None or not await self._compact_log(*due):
                await self._clock.sleep_ms(backoff_ms)

    async def tick(self) -> None:
        """Flush logs whose flush.ms has passed, close the files of idle ones, unlink what is dead for long enough."""
        while True:
            await self._clock.sleep_ms(TICK_MS)
            await self._flush(self._overdue())
            await self._rest_idle_logs()
            self._replicas.open_missing()
            self._guarded(self._unlink_doomed)

    async def make_logs(self) -> None:
        """Make the logs of new replicas that were too many to be made when the metadata came."""
        while True:
            await self._clock.sleep_ms(PAUSE_MS if self._replicas.make_some() else MAKE_MS)

    def _clean(self, partition: Partition) -> None:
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
            if each.config.compacted and partition.role is not None:
                try:
                    dirty = dirty_part_of(each, now_ms=now_ms, high_watermark=partition.high_watermark)
                except OSError as error:
                    self._replicas.on_storage_error(error)
                    continue
                if dirty is not None and dirty.is_due(each.config):
                    due.append((each, dirty))
        return max(due, key=lambda entry: entry[1].ratio, default=None)

    async def _compact_log(self, log_: PartitionLog, dirty: DirtyPart) -> bool:
        """Whether it was taken to its end."""
        latest = OffsetMap.of_size(self._properties.integer("log.cleaner.dedupe.buffer.size"))
        cleaning = Cleaning(log_, dirty, latest, self._clock.wall_ms())
        started_ms = self._clock.now_ms()
        try:
            for step in cleaning.steps():
                if step is None:
                    await self._clock.sleep_ms(PAUSE_MS)
                else:
                    await self._flusher.sync(step.files, step.paths, step.folders)
            if cleaning.completed:
                self._logs.write_clean_ends()
        except OSError as error:
            if log_.closed:
                # Its partition was deleted, and the files with it.
                return False
            if error.errno not in FULL:
                self._replicas.on_storage_error(error)
                return False
            # Nothing that counts was to be written: others may need the space more.
            log.warning("%s: no space to compact it (%s)", log_.partition, error)
            self._guarded(cleaning.abandon)
        if cleaning.completed:
            took_ms = self._clock.now_ms() - started_ms
            log.info(
                "%s: compacted up to offset %d, %d of %d bytes are left, %d keys in %d ms",
                log_.partition,
                log_.clean_end_offset,
                cleaning.bytes_written,
                cleaning.bytes_before,
                len(latest),
                took_ms,
            )
        return cleaning.completed

    def _overdue(self) -> list[PartitionLog]:
        now_ms = self._clock.now_ms()
        logs = [partition.log for partition in self._replicas.partitions()]
        since = {each: self._unflushed_since.get(each, now_ms) for each in logs if each.unflushed_records}
        self._unflushed_since = since
        return [each for each, when in since.items() if now_ms - when >= each.config.flush_ms]

    async def _rest_idle_logs(self) -> None:
        awake = {p.log: p.log.log_end_offset for p in self._replicas.partitions() if not p.log.is_resting}
        idle = [each for each, end in awake.items() if self._ends.get(each) == end]
        self._ends = awake
        for each in idle:
            each.rest()
        # A file stays open until what was written to it is on the disk, which only matters when there are many.
        too_many = sum(not each.is_resting for each in awake) - OPEN_LOGS_MAX
        if too_many > 0:
            written = [each for each in idle if not each.is_resting][: min(too_many, FLUSHED_AT_ONCE)]
            await self._flush(written)
            for each in written:
                each.rest()

    async def _flush(self, logs: list[PartitionLog]) -> None:
        for each in logs:
            self._unflushed_since.pop(each, None)
            try:
                await self._flusher.flush_log(each)
            except OSError as error:
                self._replicas.on_storage_error(error)

    def _unlink_doomed(self) -> None:
        now_ms = self._clock.now_ms()
        for partition in self._replicas.partitions():
            for path in partition.log.take_removed_files():
                self._doomed_files[path] = now_ms + partition.log.config.file_delete_delay_ms
        for path in [path for path, due_ms in self._doomed_files.items() if due_ms <= now_ms]:
            del self._doomed_files[path]
            if self._logs.disk.exists(path):
                self._logs.disk.unlink(path)
        folders = self._logs.deleted_folders()
        delay_ms = LogConfig().file_delete_delay_ms
        self._doomed_folders = {folder: self._doomed_folders.get(folder, now_ms + delay_ms) for folder in folders}
        for folder, due_ms in self._doomed_folders.items():
            if due_ms <= now_ms:
                self._logs.remove_folder(folder)

    def _guarded(self, work: Callable[[], None]) -> None:
        try:
            work()
        except OSError as error:
            self._replicas.on_storage_error(error)
