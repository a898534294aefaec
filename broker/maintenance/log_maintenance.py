"""The periodic work on a log directory: the catalog, flushes, retention, and closing and creating logs.

It also starts the tasks that compact logs, write them back and unlink their files.
"""

import logging
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Any

from broker.agreement.witnesses import Witnesses
from broker.clocks import AgreedTime
from broker.log import names
from broker.log.config import LONG_MAX
from broker.log.log_dir import VANISHED, LogDir
from broker.log.partition_log import PartitionLog
from broker.log.reserve import DiskReserve, lacks_inodes
from broker.maintenance import rolling
from broker.maintenance.catalog_writer import CatalogWriter
from broker.maintenance.compactor import Compactor
from broker.maintenance.file_remover import FileRemover
from broker.maintenance.pacing import PAUSE_MS, Pacer
from broker.maintenance.space_reclaimer import TooLarge, reclaim_space, split_smallest
from broker.maintenance.write_behind import WriteBehind
from broker.peer_state.polling import INTERVAL_MS
from broker.quotas.backpressure import Backpressure
from broker.replication.cached_reads import when_cached
from broker.replication.flusher import Flusher
from broker.replication.manager import ReplicaManager
from broker.replication.partition import Partition
from cluster.config.properties import BrokerProperties
from cluster.seams import Clock, wait_ignoring_failure
from cluster.storage import FREE_BYTES_MIN, is_nearly_full
from cluster.tasks import steps

log = logging.getLogger(__name__)

#: How often to check for due flushes and for changes of the segments.
TICK_MS = 1000
#: The number of logs that may keep a file open after a second without writes.
OPEN_LOGS_MAX = 500
#: How many of the excess logs are flushed at a time, so that their files can be closed.
IDLE_FLUSH_BATCH = 200
#: How many logs that have become quiet are flushed at each checkpoint.
QUIET_FLUSH_BATCH = 50
#: How many logs have their files open at a time during the shutdown flush.
SHUTDOWN_SYNC_BATCH = 256
#: How many logs are rolled for space in one tick.
ROLLS_MAX = 50
#: How soon retention and the expiry of producers are tried again without an agreed time.
RECHECK_MS = 5 * INTERVAL_MS


class LogMaintenance:
    """Disk errors are passed to the replica manager, which decides how to react."""

    def __init__(
        self,
        *,
        logs: LogDir,
        replicas: ReplicaManager,
        flusher: Flusher,
        backpressure: Backpressure,
        reserve: DiskReserve,
        witnesses: Witnesses,
        clock: Clock,
        properties: BrokerProperties,
    ) -> None:
        self._logs = logs
        self._replicas = replicas
        self._reserve = reserve
        self._storage = replicas.storage
        self.has_no_inodes = False
        self._flusher = flusher
        logs.catalog.run_by(clock.now_ms)
        self._catalog = CatalogWriter(logs, clock)
        self._witnesses = witnesses
        self._clock = clock
        self._properties = properties
        #: When each log was first seen with unsynced records.
        self._unflushed_since: dict[PartitionLog, int] = {}
        #: The end offset, at the last tick, of each log that has an open file.
        self._last_end_offsets: dict[PartitionLog, int] = {}
        self.compactor = Compactor(
            logs=logs, replicas=replicas, flusher=flusher, witnesses=witnesses, clock=clock, properties=properties
        )
        self._write_behind = WriteBehind(
            logs=logs,
            flusher=flusher,
            backpressure=backpressure,
            clock=clock,
            on_storage_error=replicas.on_storage_error,
        )
        self._remover = FileRemover(
            logs=logs,
            clock=clock,
            properties=properties,
            is_short_of_space=lambda: self._storage.is_short_of_space,
        )

    def tasks(self) -> Iterator[tuple[str, Coroutine[Any, Any, None]]]:
        """Yield each task with its name."""
        yield "checkpoints", self.checkpoint()
        yield "catalog", self.record_segments()
        yield "retention", self.apply_retention()
        yield "producer-expiry", self.expire_producers()
        yield "log-tick", self.tick()
        yield "disk-space", self.watch_space()
        yield "empty-segments", self.sync_empty_segments()
        yield "deferred-changes", self.apply_deferred()
        yield "compaction", self.compactor.run()
        yield "write-behind", self._write_behind.run()
        yield "write-backlog", self._write_behind.measure()
        yield "file-removal", self._remover.run()

    async def flush_for_shutdown(self) -> None:
        """Flush all logs at shutdown, many at a time, so that closing them is quick.

        Nothing may be appended afterwards. Raises OSError.
        """
        logs, disk = self._logs, self._logs.disk
        changed = []
        for each in logs.logs.values():
            with suppress(*VANISHED):
                changed += [each] if each.finish() else []
        if len(changed) > SHUTDOWN_SYNC_BATCH:
            await disk.write_back()
        for start in range(0, len(changed), SHUTDOWN_SYNC_BATCH):
            # `LogDir.close` then flushes these logs one by one.
            with suppress(*VANISHED):
                await self._flush_together(changed[start : start + SHUTDOWN_SYNC_BATCH])

    async def _flush_together(self, changed: list[PartitionLog]) -> None:
        logs, disk = self._logs, self._logs.disk
        due = [(each, each.flush_plan()) for each in changed]
        await disk.run_concurrently([partial(logs.sync, plan) for _, plan in due])
        if any(names.ROOT in plan.directories for _, plan in due):
            await disk.fsync_dir_async(names.ROOT)
        for each, plan in due:
            each.mark_flushed(plan)
            each.close_idle_file()

    async def checkpoint(self) -> None:
        """Flush logs, and record their recovery points and high watermarks.

        After a crash, damage below the recovery point is repaired, and damage above it cuts off the rest of the log.
        A sync of the active segment delays appends, so between the flushes of all logs, only sealed segments and logs
        that have become quiet are synced.
        """
        interval_ms = self._properties.integer("replica.high.watermark.checkpoint.interval.ms")
        full_interval_ms = self._properties.integer("log.flush.offset.checkpoint.interval.ms")
        logs, last_full_ms = self._logs, self._clock.now_ms()
        end_offsets: dict[PartitionLog, int] = {}
        while True:
            await self._clock.sleep_ms(interval_ms)
            await self._reporting_errors(self._catalog.record(with_high_watermarks=True))
            is_full = self._clock.now_ms() - last_full_ms >= full_interval_ms
            if is_full:
                last_full_ms = self._clock.now_ms()
            due = [each for each in logs.logs.values() if each.unflushed_records]
            quiet = [each for each in due if end_offsets.get(each) == each.log_end_offset][:QUIET_FLUSH_BATCH]
            end_offsets = {each: each.log_end_offset for each in due}
            await self._flush(due if is_full else quiet)
            await self._flush([each for each in due if each.unsynced.sealed], sealed_only=True)
            await self._reporting_errors(self._catalog.record(with_high_watermarks=False))
            await self._reporting_errors(self._catalog.export(even_if_unchanged=is_full))

    async def record_segments(self) -> None:
        while True:
            await self._clock.sleep_ms(TICK_MS)
            await self._reporting_errors(self._record_segments())

    async def _record_segments(self) -> None:
        await self._catalog.record(with_high_watermarks=False)
        self._logs.files.check_deferred()

    async def apply_retention(self) -> None:
        """Drop old segments."""
        await self._check_logs("log.retention.check.interval.ms", self._apply_retention)

    def _apply_retention(self, partition: Partition, time: AgreedTime | None) -> None:
        if partition.tiers.is_in_snapshot and partition.tiers.remote is None:
            return
        if time is not None:
            partition.apply_retention(time)
            if rolling.is_old(partition.log) and not self._replicas.is_disk_full:
                partition.log.roll()
        partition.log.delete_all_below_start()

    async def expire_producers(self) -> None:
        await self._check_logs("producer.id.expiration.check.interval.ms", _expire_producers)

    async def _check_logs(
        self, interval_key: str, check: Callable[[Partition, AgreedTime | None], steps.Steps[None] | None]
    ) -> None:
        """Check all logs in each interval, and sooner again while a log has no agreed time."""
        interval_ms = pause_ms = self._properties.integer(interval_key)
        while True:
            await self._clock.sleep_ms(pause_ms)
            pacer, pause_ms = Pacer(self._clock), interval_ms
            for partition in self._replicas.partitions():
                try:
                    time = await when_cached(partition.log.files, partial(self._read_ages, partition))
                    if not partition.log.closed:
                        pause_ms = pause_ms if time is not None else min(pause_ms, RECHECK_MS)
                        for _ in check(partition, time) or ():
                            await pacer.step()
                except OSError as error:
                    self._replicas.on_storage_error(error)
                await pacer.step()

    def _read_ages(self, partition: Partition) -> AgreedTime | None:
        """Return the agreed time, once the arrivals and the timestamps that retention needs are in memory."""
        each, time = partition.log, self._witnesses.time_for(partition.image)
        if not each.closed:
            each.note_arrivals()
        if time is not None and not each.closed:
            each.retention_start_offset(time, each.high_watermark)
        return time

    async def tick(self) -> None:
        """Flush the logs that are due, and close the files of idle logs."""
        while True:
            await self._clock.sleep_ms(TICK_MS)
            await self._flush(self._overdue())
            await self._close_idle_logs()
            self._replicas.retry_unopened()

    async def watch_space(self) -> None:
        """Remove everything that is deleted or past retention at once while the disk is nearly full."""
        disk = self._logs.disk
        while True:
            await self._clock.sleep_ms(TICK_MS)
            try:
                free_bytes = disk.free_bytes() + self._logs.files.deleted_segments.size_bytes
                self._storage.is_short_of_space = self._replicas.is_disk_full or is_nearly_full(
                    free_bytes, disk.size_bytes()
                )
                self.has_no_inodes = lacks_inodes(disk)
                self._roll_for_space(free_bytes)
                self.compactor.on_space(free_bytes, is_short=self._storage.is_short_of_space)
            except OSError as error:
                self._replicas.on_storage_error(error)
            pacer = Pacer(self._clock)
            if self._storage.is_short_of_space:
                await self._reclaim_space(pacer)
            full, rolls = self._replicas.storage.full_disks.brokers, 0
            if full:
                for partition in self._replicas.leaders():
                    if _has_records_on(partition, full):
                        try:
                            rolls += self._expire_for_full_replica(partition, may_roll=rolls < ROLLS_MAX)
                        except OSError as error:
                            self._replicas.on_storage_error(error)
                        await pacer.step()

    async def _reclaim_space(self, pacer: Pacer) -> None:
        too_large: list[TooLarge] = []
        for partition in self._replicas.partitions():
            time, is_full = self._witnesses.time_for(partition.image), self._replicas.is_disk_full
            if not partition.log.closed:
                try:
                    found = await reclaim_space(
                        partition, time, self._reserve, self._flusher, self._clock, is_disk_full=is_full
                    )
                    too_large += [] if found is None else [found]
                except OSError as error:
                    self._replicas.on_storage_error(error)
            await pacer.step()
        await self._reporting_errors(split_smallest(too_large, self._flusher, self._clock))

    def _expire_for_full_replica(self, partition: Partition, *, may_roll: bool) -> bool:
        """Apply retention as if the full disk of a follower were the leader's. Return whether the log was rolled."""
        each, tiers, time = partition.log, partition.tiers, self._witnesses.time_for(partition.image)
        if time is None or each.closed or not each.config.deletes or tiers.remote is not None or tiers.is_in_snapshot:
            return False
        is_due = may_roll and rolling.takes_needed_space(each, LONG_MAX, is_short=True, is_full=False)
        if rolls := is_due and not self.has_no_inodes and not self._replicas.is_disk_full:
            each.roll()
        partition.apply_retention(time, within_segments=True, is_disk_full=True)
        return rolls

    def _roll_for_space(self, free_bytes: int) -> None:
        is_short, is_full = self._storage.is_short_of_space, self._replicas.is_disk_full
        if self.has_no_inodes or (not is_short and free_bytes > rolling.AMPLE_BYTES):
            return
        logs = (each.log for each in self._replicas.partitions() if each.role is not None and each.tiers.remote is None)
        due = (
            each for each in logs if rolling.takes_needed_space(each, free_bytes, is_short=is_short, is_full=is_full)
        )
        if not is_full:
            for each in islice(due, ROLLS_MAX):
                each.roll()
        elif free_bytes > FREE_BYTES_MIN and (largest := max(due, key=_active_bytes, default=None)):
            # The files of a roll take a part of the reserve, and only one log is compacted in each tick.
            largest.roll()

    async def sync_empty_segments(self) -> None:
        """After a crash, an empty active segment must be synced before its first append, which would block for that."""
        pacer = Pacer(self._clock)
        for each in tuple(self._logs.logs.values()):
            await self._reporting_errors(when_cached(each.files, each.sync_empty_segment))
            await pacer.step()

    async def apply_deferred(self) -> None:
        """Apply the changes of replicas that were deferred because too many arrived at once."""
        while True:
            job = self._replicas.prepare_deferred_logs()
            if job is not None:
                await wait_ignoring_failure(job)
            if not self._replicas.apply_deferred():
                await self._replicas.deferred.added.wait()
            await self._clock.sleep_ms(PAUSE_MS)

    def _overdue(self) -> list[PartitionLog]:
        """Return the logs whose flush.ms has passed."""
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

    async def _flush(self, logs: list[PartitionLog], *, sealed_only: bool = False) -> None:
        for each in logs:
            if not sealed_only:
                self._unflushed_since.pop(each, None)
            await self._reporting_errors(self._flusher.flush_log(each, sealed_only=sealed_only))

    async def _reporting_errors(self, work: Awaitable[None]) -> None:
        try:
            await work
        except OSError as error:
            self._replicas.on_storage_error(error)


def _active_bytes(each: PartitionLog) -> int:
    return each.segments.active.size


def _has_records_on(partition: Partition, brokers: frozenset[int]) -> bool:
    """Return whether a follower on one of `brokers` has records that its leader has not deleted."""
    followers = partition.leading().role.followers
    return any(followers[each].end_offset > partition.log.log_start_offset for each in followers.keys() & brokers)


def _expire_producers(partition: Partition, time: AgreedTime | None) -> steps.Steps[None]:
    each = partition.log
    producer_ids = list(each.producers.entries)
    for start in range(0, len(producer_ids), steps.WORK_PER_STEP):
        if time is None or each.closed:
            return
        each.expire_producers(time, producer_ids[start : start + steps.WORK_PER_STEP])
        yield
