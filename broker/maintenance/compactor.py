"""Compacts the logs that are due, those with the highest dirty ratio first.

On a busy disk, a short pass spends most of its time waiting for syncs. So a few short passes run together: one works
while the others wait for the disk. Together they get the memory and the share of the event loop of a single pass.
"""

import asyncio
import logging
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from broker.agreement.witnesses import Witnesses
from broker.log.cleaner.cleaner import CompactionPass, dirty_part_of
from broker.log.cleaner.offset_map import ENTRY_BYTES, OffsetMap
from broker.log.cleaner.policy import DirtyPart
from broker.log.config import LONG_MAX
from broker.log.integrity import lacks_derived_state
from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from broker.log.retention import AgreedTime
from broker.maintenance import ageing
from broker.maintenance.pacing import Pacer, SharedPacer
from broker.replication.cached_reads import when_cached
from broker.replication.flusher import Flusher
from broker.replication.manager import ReplicaManager
from broker.replication.partition import Partition
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode, KafkaError
from cluster.seams import Clock
from cluster.storage import FULL
from cluster.tasks.wakeup import Wakeup

log = logging.getLogger(__name__)

RETRY_MS = 600_000
#: Each pass occupies one of the disk's threads for syncs, and one thread must remain for appends.
PASSES_MAX = 3
#: The most that a short pass reads. This also limits the disk space for its new segments.
SHORT_PASS_BYTES = 128 * 2**20

#: See `Compactor.request`.
RequestCompaction = Callable[[Partition, int], int]


class _Due(NamedTuple):
    partition: Partition
    dirty: DirtyPart
    time: AgreedTime


class Compactor:
    def __init__(
        self,
        *,
        logs: LogDir,
        replicas: ReplicaManager,
        flusher: Flusher,
        witnesses: Witnesses,
        clock: Clock,
        properties: BrokerProperties,
    ) -> None:
        self._logs = logs
        self._replicas = replicas
        self._flusher = flusher
        self._witnesses = witnesses
        self._clock = clock
        self._properties = properties
        #: The logs whose compaction has failed unexpectedly, each with the time of its next attempt.
        self._failed: dict[PartitionLog, int] = {}
        self._requested: dict[Partition, int] = {}
        self._wakeup = Wakeup()
        self._pacer = SharedPacer(clock)

    def request(self, partition: Partition, offset: int) -> int:
        """Try once to compact below `offset`, whatever the dirty ratio. Return the end of the compacted part."""
        if not self._properties.boolean("log.cleaner.enable"):
            raise KafkaError(ErrorCode.POLICY_VIOLATION, "log.cleaner.enable is false")
        reached = max(partition.log.clean_end_offset, partition.log.log_start_offset)
        if reached < offset <= partition.high_watermark and partition.log.config.compacted:
            self._requested[partition] = offset
            self._wakeup.set()
        return reached

    async def run(self) -> None:
        while self._properties.boolean("log.cleaner.enable"):
            map_bytes = self._properties.integer("log.cleaner.dedupe.buffer.size")
            if (requested := await self._next_requested()) is not None:
                completed = [await self._compact(*requested, map_bytes)]
            else:
                chosen = await self._dirtiest(map_bytes)
                completed = await asyncio.gather(
                    *(self._compact_if_due(each, map_bytes // len(chosen)) for each in chosen)
                )
            if not completed or not all(completed):
                await self._wakeup.wait_at_most(self._clock, self._properties.integer("log.cleaner.backoff.ms"))

    async def _next_requested(self) -> _Due | None:
        while self._requested and not self._replicas.is_disk_full:
            partition, offset = self._requested.popitem()
            if partition.log not in self._failed and (due := await self._due_part(partition, offset)):
                return due
        return None

    async def _dirtiest(self, map_bytes: int) -> list[Partition]:
        """Return the partitions to compact next: several only if all their passes are short."""
        due: list[_Due] = []
        pacer, now_ms = Pacer(self._clock), self._clock.now_ms()
        self._failed = {each: retry_ms for each, retry_ms in self._failed.items() if retry_ms > now_ms}
        for partition in self._replicas.partitions():
            if _may_be_due(partition.log) and partition.log not in self._failed:
                found = await self._due_part(partition)
                due += [] if found is None else [found]
                await pacer.step()
        due = sorted(due, key=lambda each: -each.dirty.ratio)[:PASSES_MAX]
        if not all(_is_short(each.dirty, map_bytes // len(due)) for each in due):
            del due[1:]
        return [each.partition for each in due]

    async def _compact_if_due(self, partition: Partition, map_bytes: int) -> bool:
        # The log may have changed while the others were looked at.
        due = await self._due_part(partition)
        return due is not None and await self._compact(*due, map_bytes)

    async def _due_part(self, partition: Partition, requested: int = 0) -> _Due | None:
        if (time := self._witnesses.time_for(partition.image)) is None:
            return None
        try:
            each = partition.log
            if (
                requested
                and _may_compact(partition)
                and each.segments.active.base_offset < requested <= each.log_end_offset
            ):
                each.roll()
            elif _has_deadline(each) and _may_compact(partition):
                ageing.note_arrivals(each, time)
                ageing.roll_if_old(each, time)
            return await when_cached(self._logs.files, partial(_due_part, partition, time, requested))
        except OSError as error:
            self._replicas.on_storage_error(error)
        except AssertionError:
            raise
        except Exception:
            self._on_unexpected_error(partition.log)
        return None

    async def _compact(self, partition: Partition, dirty: DirtyPart, time: AgreedTime, map_bytes: int) -> bool:
        """Compact one log, and return whether the compaction completed."""
        if self._replicas.is_disk_full:
            return False
        partition_log = partition.log
        latest = OffsetMap.of_size(map_bytes)
        compaction = CompactionPass(partition_log, dirty, latest, time, partition.purge_limit)
        started_ms, steps = self._clock.now_ms(), compaction.steps()
        try:
            while (sync := await self._pacer.run_until_wait(steps)) is not None:
                await self._flusher.sync(sync)
            if not compaction.completed:
                return False
        except OSError as error:
            # A closed log was deleted together with its files.
            if not partition_log.closed:
                self._on_failure(partition_log, error)
            return False
        except AssertionError:
            raise
        except Exception:
            self._on_unexpected_error(partition_log)
            return False
        finally:
            compaction.abandon()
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

    def _on_failure(self, partition_log: PartitionLog, error: OSError) -> None:
        if error.errno in FULL:
            # Compaction is optional, so give up and leave the space to appends.
            log.warning("%s: not enough disk space for compaction (%s)", partition_log.partition, error)
        else:
            self._replicas.on_storage_error(error)

    def _on_unexpected_error(self, partition_log: PartitionLog) -> None:
        """A pass changes its log only by whole segments, so the log is intact and the broker goes on."""
        self._failed[partition_log] = self._clock.now_ms() + RETRY_MS
        log.exception("%s: compaction failed, and is tried again in %d s", partition_log.partition, RETRY_MS // 1000)


def _is_short(dirty: DirtyPart, map_bytes: int) -> bool:
    keys_max = dirty.end_offset - dirty.start_offset
    return keys_max * ENTRY_BYTES <= map_bytes and dirty.clean_bytes + dirty.dirty_bytes <= SHORT_PASS_BYTES


def _may_be_due(each: PartitionLog) -> bool:
    return each.config.compacted and (len(each.segments) > 1 or _has_deadline(each))


def _has_deadline(each: PartitionLog) -> bool:
    """Return whether the active segment has records that max.compaction.lag.ms applies to."""
    return each.config.max_compaction_lag_ms != LONG_MAX and each.segments.active.size > 0


def _may_compact(partition: Partition) -> bool:
    each = partition.log
    if each.closed or partition.role is None or each.damage() or each.to_remove or lacks_derived_state(each):
        return False
    # A broker's default policy can ask to compact a tiered log. The uploaded records would outlive their tombstones.
    return partition.tiers.remote is None and not partition.is_being_copied


def _due_part(partition: Partition, time: AgreedTime, requested: int) -> _Due | None:
    if not _may_compact(partition):
        return None
    each = partition.log
    dirty = dirty_part_of(each, now_ms=time.earliest_ms, high_watermark=partition.high_watermark)
    return _Due(partition, dirty, time) if dirty is not None and (requested or dirty.is_due(each.config)) else None
