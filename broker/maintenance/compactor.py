"""Compacts the logs that are due, one at a time, the one with the highest dirty ratio first."""

import logging

from broker.log.cleaner.cleaner import CompactionPass, dirty_part_of
from broker.log.cleaner.offset_map import OffsetMap
from broker.log.cleaner.policy import DirtyPart
from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from broker.maintenance.checkpointer import Checkpointer
from broker.maintenance.pacing import Pacer
from broker.replication.cached_reads import when_cached
from broker.replication.flusher import Flusher
from broker.replication.manager import ReplicaManager
from broker.replication.partition import Partition
from cluster.config.properties import BrokerProperties
from cluster.seams import Clock
from cluster.storage import FULL

log = logging.getLogger(__name__)


class Compactor:
    def __init__(
        self,
        *,
        logs: LogDir,
        replicas: ReplicaManager,
        flusher: Flusher,
        checkpointer: Checkpointer,
        clock: Clock,
        properties: BrokerProperties,
    ) -> None:
        self._logs = logs
        self._replicas = replicas
        self._flusher = flusher
        self._checkpointer = checkpointer
        self._clock = clock
        self._properties = properties

    async def run(self) -> None:
        while self._properties.boolean("log.cleaner.enable"):
            due = await self._dirtiest()
            if due is None or not await self._compact(*due):
                await self._clock.sleep_ms(self._properties.integer("log.cleaner.backoff.ms"))

    async def _dirtiest(self) -> tuple[PartitionLog, DirtyPart] | None:
        due: list[tuple[float, Partition]] = []
        pacer = Pacer(self._clock)
        for partition in self._replicas.partitions():
            if partition.log.config.compacted and len(partition.log.segments) > 1:
                dirty = await self._due_part(partition)
                due += [] if dirty is None else [(dirty.ratio, partition)]
                await pacer.step()
        if not due:
            return None
        _, partition = max(due, key=lambda entry: entry[0])
        # The log may have changed while the others were looked at.
        dirty = await self._due_part(partition, is_chosen=True)
        return None if dirty is None else (partition.log, dirty)

    async def _due_part(self, partition: Partition, *, is_chosen: bool = False) -> DirtyPart | None:
        def look() -> DirtyPart | None:
            dirty = _due_part(partition, now_ms)
            if is_chosen and dirty is not None and not self._replicas.is_disk_full:
                partition.log.allow_gaps()
            return dirty

        now_ms = self._clock.wall_ms()
        try:
            return await when_cached(self._logs.files, look)
        except OSError as error:
            self._replicas.on_storage_error(error)
            return None

    async def _compact(self, partition_log: PartitionLog, dirty: DirtyPart) -> bool:
        """Compact one log, and return whether the compaction completed."""
        if self._replicas.is_disk_full:
            return False
        latest = OffsetMap.of_size(self._properties.integer("log.cleaner.dedupe.buffer.size"))
        compaction = CompactionPass(partition_log, dirty, latest, self._clock.wall_ms())
        started_ms, pacer = self._clock.now_ms(), Pacer(self._clock)
        try:
            for step in compaction.steps():
                if step is None:
                    await pacer.step()
                else:
                    await self._flusher.sync(step)
                    pacer.restart()
            if not compaction.completed:
                return False
            await self._checkpointer.write(self._logs.clean_ends)
        except OSError as error:
            # A closed log was deleted together with its files.
            if not partition_log.closed:
                self._on_failure(partition_log, compaction, error)
            return False
        log.info(
            "%s: compacted up to offset %d, %d of %d bytes are left, %d keys in %d ms",
            partition_log.partition,
            partition_log.clean_end_offset,
            compaction.bytes_written,
            compaction.bytes_before,
            len(latest),
            self._clock.now_ms() - started_ms,
        )
        return True

    def _on_failure(self, partition_log: PartitionLog, compaction: CompactionPass, error: OSError) -> None:
        if error.errno in FULL:
            # Compaction is optional, so give up and leave the space to appends.
            log.warning("%s: not enough disk space for compaction (%s)", partition_log.partition, error)
        else:
            self._replicas.on_storage_error(error)
        try:
            compaction.abandon()
        except OSError as later_error:
            self._replicas.on_storage_error(later_error)


def _due_part(partition: Partition, now_ms: int) -> DirtyPart | None:
    each = partition.log
    if each.closed or partition.role is None or each.stored().damage() or each.segments.missing():
        return None
    dirty = dirty_part_of(each, now_ms=now_ms, high_watermark=partition.high_watermark)
    return dirty if dirty is not None and dirty.is_due(each.config) else None
