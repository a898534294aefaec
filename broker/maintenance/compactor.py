"""Compacts the logs that are due, those with the highest dirty ratio first.

On a busy disk, a short pass spends most of its time waiting for syncs. So a few short passes run together: one works
while the others wait for the disk. Together they get the memory and the share of the event loop of a single pass.

A pass writes new segments before it frees the old ones, and may use half of the free space for that, or nearly all on a
full disk. So an active segment is rolled before it outgrows the free space (`rolling.py`), and a sealed segment that
does not fit is split (`splitting.py`). While the disk is short of space, the log with the most dirty bytes is compacted
first, whatever its dirty ratio, and expired tombstones go even if nothing is dirty. On a full disk, the records behind
an open transaction are compacted too.

A pass works in steps of less than a millisecond, and gets at most a third of the event loop's time. Keys that do not
fit into the offset map wait for the next pass. The sealed segments are synced first, so that power loss leaves each key
its old or its new value. The batch that ends at the last stable offset stays even if it is empty, because a
`read_committed` consumer reaches that offset only through it.
"""

import asyncio
import logging
from collections.abc import Callable, Mapping
from functools import partial
from typing import NamedTuple

from broker.agreement.witnesses import Witnesses
from broker.clocks import AgreedTime
from broker.log.cleaner.cleaner import CompactionPass, clean_part_of, dirty_part_of, part_with_open_transactions
from broker.log.cleaner.offset_map import ENTRY_BYTES, OffsetMap
from broker.log.cleaner.policy import DirtyPart
from broker.log.config import LONG_MAX
from broker.log.integrity import lacks_derived_state
from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from broker.log.storage.segment import Segment
from broker.log.syncs import SyncFailed
from broker.maintenance import rolling
from broker.maintenance.pacing import Pacer, SharedPacer
from broker.maintenance.splitting import frees_space, split
from broker.maintenance.step_runner import LogChanged
from broker.replication.cached_reads import when_cached
from broker.replication.flusher import Flusher
from broker.replication.manager import ReplicaManager
from broker.replication.partition import Partition
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode, KafkaError
from cluster.seams import Clock
from cluster.storage import FREE_BYTES_MIN, FULL
from cluster.tasks.wakeup import Wakeup

log = logging.getLogger(__name__)

RETRY_MS = 600_000
#: Each pass occupies one of the disk's threads for syncs, and one thread must remain for appends.
PASSES_MAX = 3
#: The most that a short pass reads. This also limits the disk space for its new segments.
SHORT_PASS_BYTES = 128 * 2**20

#: While the disk is short of space but not full, a log is due at this dirty ratio.
SHORT_DIRTY_RATIO = 0.1
#: How long a pass for expired tombstones waits after one that had to keep some, as for a follower.
PURGE_RETRY_MS = 30_000

#: See `Compactor.request`.
RequestCompaction = Callable[[Partition, int], int]


class _Due(NamedTuple):
    partition: Partition
    dirty: DirtyPart
    time: AgreedTime


class _Wait(NamedTuple):
    """A pass that did not fit. Another amount of space, a part with another end, or `retry_ms` ends the wait."""

    usable_bytes: int
    end_offset: int
    #: The wall time from which tombstones in other segments may have expired.
    retry_ms: int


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
        self._too_large: dict[PartitionLog, _Wait] = {}
        #: The wall time from which a pass can remove tombstones or markers of a log. Before its first pass, that is 0.
        self._purge_ms: dict[PartitionLog, int] = {}
        #: The end offset of each log's last pass over open transactions, since the disk is full.
        self._unstable_ends: dict[PartitionLog, int] = {}
        self._free_bytes = LONG_MAX
        #: The free bytes when the logs were last looked at, or 0.
        self._checked_free_bytes = 0
        self._is_short_of_space = False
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

    def on_space(self, free_bytes: int, *, is_short: bool) -> None:
        """Take a new measurement of the disk."""
        # One more check follows each large change, because the next may leave no room for a pass.
        if is_short or 4 * free_bytes < 3 * self._checked_free_bytes:
            self._wakeup.set()
        self._free_bytes, self._is_short_of_space = free_bytes, is_short

    async def run(self) -> None:
        while self._properties.boolean("log.cleaner.enable"):
            map_bytes = self._properties.integer("log.cleaner.dedupe.buffer.size")
            if (requested := await self._next_requested()) is not None:
                completed = [await self._compact(requested, map_bytes, 1)]
            else:
                chosen = await self._dirtiest(map_bytes)
                completed = await asyncio.gather(
                    *(self._compact_if_due(each, map_bytes, len(chosen)) for each in chosen)
                )
            if not completed or not all(completed):
                await self._wakeup.wait_at_most(self._clock, self._properties.integer("log.cleaner.backoff.ms"))

    async def _next_requested(self) -> _Due | None:
        while self._requested:
            partition, offset = self._requested.popitem()
            if partition.log not in self._failed and (due := await self._due_part(partition, offset)):
                return due
        return None

    async def _dirtiest(self, map_bytes: int) -> list[Partition]:
        """Return the partitions to compact next: several only if all their passes are short."""
        due: list[_Due] = []
        pacer, now_ms = Pacer(self._clock), self._clock.now_ms()
        self._failed = {each: retry_ms for each, retry_ms in self._failed.items() if retry_ms > now_ms}
        free_bytes = self._free_bytes
        self._checked_free_bytes = 0 if free_bytes == LONG_MAX else free_bytes
        self._too_large = {
            each: wait
            for each, wait in self._too_large.items()
            if 4 * abs(self._usable_bytes() - wait.usable_bytes) <= wait.usable_bytes and not each.closed
        }
        self._purge_ms = {each: due_ms for each, due_ms in self._purge_ms.items() if not each.closed}
        if not self._replicas.is_disk_full:
            self._unstable_ends.clear()
        for partition in self._replicas.partitions():
            if self._may_be_due(partition.log):
                found = await self._due_part(partition)
                due += [] if found is None else [found]
                await pacer.step()
        if self._is_short_of_space:
            return [each.partition for each in sorted(due, key=lambda each: -each.dirty.dirty_bytes)[:1]]
        due = sorted(due, key=lambda each: -each.dirty.ratio)[:PASSES_MAX]
        if not all(_is_short(each.dirty, map_bytes // len(due)) for each in due):
            del due[1:]
        return [each.partition for each in due]

    def _may_be_due(self, each: PartitionLog) -> bool:
        if not each.config.compacted or each in self._failed:
            return False
        return len(each.segments) > 1 or _has_deadline(each) or rolling.delays_loading(each)

    async def _compact_if_due(self, partition: Partition, map_bytes: int, passes: int) -> bool:
        # The log may have changed while the others were looked at.
        due = await self._due_part(partition)
        return due is not None and await self._compact(due, map_bytes, passes)

    async def _due_part(self, partition: Partition, requested: int = 0) -> _Due | None:
        if (time := self._witnesses.time_for(partition.image)) is None:
            return None
        try:
            if _may_compact(partition):
                self._roll_if_due(partition.log, requested)
            return await when_cached(self._logs.files, partial(self._find_due, partition, time, requested))
        except OSError as error:
            self._replicas.on_storage_error(error)
        except AssertionError:
            raise
        except Exception:
            self._on_unexpected_error(partition.log)
        return None

    def _roll_if_due(self, each: PartitionLog, requested: int) -> None:
        delays_loading = rolling.delays_loading(each) and not self._replicas.is_disk_full
        if each.segments.active.base_offset < requested <= each.log_end_offset or delays_loading:
            each.roll()
        elif _has_deadline(each):
            each.note_arrivals()
            if rolling.is_old(each) and not self._replicas.is_disk_full:
                each.roll()

    def _find_due(self, partition: Partition, time: AgreedTime, requested: int) -> _Due | None:
        if not _may_compact(partition):
            return None
        each, is_short = partition.log, self._is_short_of_space
        # Full disks stop replication, so the end of the newest segment may never be committed.
        dirty = dirty_part_of(each, time=time, high_watermark=each.high_watermark, within_segments=is_short)
        part = self._part_for_space(each, dirty, time) if is_short else None
        if part is None and dirty is not None and (requested or dirty.is_due(each.config)):
            part = dirty
        if part is None:
            return None
        wait = None if requested else self._too_large.get(each)
        if wait is not None and wait.end_offset == part.end_offset and time.earliest_ms < wait.retry_ms:
            return None
        return _Due(partition, part, time)

    def _part_for_space(self, each: PartitionLog, dirty: DirtyPart | None, time: AgreedTime) -> DirtyPart | None:
        """Return the part whose pass may free space on a disk that is short of it."""
        is_full = self._replicas.is_disk_full
        unstable = part_with_open_transactions(each, time) if is_full else None
        if unstable is not None and unstable.end_offset != self._unstable_ends.get(each):
            return unstable
        if dirty is not None and (is_full or dirty.ratio >= SHORT_DIRTY_RATIO):
            return dirty
        return (dirty or clean_part_of(each)) if self._purge_ms.get(each, 0) <= time.earliest_ms else None

    async def _compact(self, due: _Due, map_bytes: int, passes: int) -> bool:
        """Compact one log beside `passes` - 1 others, and return whether another pass may follow at once."""
        partition, dirty, time = due
        partition_log = partition.log
        latest = OffsetMap.of_size(map_bytes // passes)
        usable_bytes = self._usable_bytes() // passes
        compaction = CompactionPass(partition_log, dirty, latest, time, partition.purge_limit, usable_bytes)
        started_ms, steps = self._clock.now_ms(), compaction.steps()
        try:
            # The pass removes values from the disk, so the later values of their keys must be there first.
            await self._flusher.flush_log(partition_log, sealed_only=True)
            while (sync := await self._pacer.run_until_wait(steps)) is not None:
                await self._flusher.sync(sync)
            if not compaction.completed:
                return False
            if compaction.too_large:
                has_split = await self._split(partition_log, compaction.too_large, passes)
                if not has_split and compaction.bytes_after >= compaction.bytes_before:
                    retry_ms = max(compaction.next_purge_ms, self._witnesses.clock.bounds().earliest_ms + RETRY_MS)
                    self._wait_for_space(partition_log, _Wait(usable_bytes, dirty.end_offset, retry_ms))
                return False
        except LogChanged:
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
        if dirty.open_transactions:
            self._unstable_ends[partition_log] = dirty.end_offset
        is_overdue = compaction.next_purge_ms <= time.earliest_ms
        self._purge_ms[partition_log] = time.earliest_ms + PURGE_RETRY_MS if is_overdue else compaction.next_purge_ms
        # The replaced files may stay for a while.
        self._free_bytes -= 0 if compaction.frees_at_once else compaction.bytes_after
        log.info(
            "%s: compacted up to offset %d, %d of %d bytes are left, %d keys in %d ms",
            partition_log.partition,
            compaction.end_offset,
            compaction.bytes_after,
            compaction.bytes_before,
            compaction.key_count,
            self._clock.now_ms() - started_ms,
        )
        # The old segments are freed, and the disk is measured again, within a second.
        return not self._is_short_of_space

    async def _split(self, partition_log: PartitionLog, garbage: Mapping[Segment, int], passes: int) -> bool:
        """Split those with the most garbage, until that would double the space. Return False if none can be split."""
        wanted_bytes, has_split = self._usable_bytes(), False
        for segment in sorted(garbage, key=lambda each: -garbage[each]):
            if not frees_space(garbage[segment], segment.size, self._usable_bytes()):
                continue
            head = segment
            while shorter := await split(
                partition_log, head, self._usable_bytes() // passes, self._flusher, self._clock
            ):
                head = shorter
            if head is not segment:
                log.info(
                    "%s: the segment at offset %d is split, so that compaction can copy its pieces",
                    partition_log.partition,
                    segment.base_offset,
                )
                wanted_bytes, has_split = wanted_bytes - garbage[segment], True
            if wanted_bytes <= 0:
                break
        return has_split

    def _wait_for_space(self, partition_log: PartitionLog, wait: _Wait) -> None:
        self._too_large[partition_log] = wait
        log.warning(
            "%s: compaction waits: the live records of a segment need more than %d of the %d free bytes",
            partition_log.partition,
            wait.usable_bytes,
            self._free_bytes,
        )

    def _usable_bytes(self) -> int:
        """Return how much all passes together may write."""
        # A full disk takes no appends, so only the metadata needs the rest.
        spared_bytes = min(self._free_bytes // 2, FREE_BYTES_MIN if self._replicas.is_disk_full else LONG_MAX)
        return self._free_bytes - spared_bytes

    def _on_failure(self, partition_log: PartitionLog, error: OSError) -> None:
        if error.errno in FULL and not isinstance(error, SyncFailed):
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


def _has_deadline(each: PartitionLog) -> bool:
    """Return whether the active segment has records that max.compaction.lag.ms applies to."""
    return each.config.max_compaction_lag_ms != LONG_MAX and each.segments.active.size > 0


def _may_compact(partition: Partition) -> bool:
    each = partition.log
    if each.closed or partition.role is None or each.damage() or each.to_remove or lacks_derived_state(each):
        return False
    # A broker's default policy can ask to compact a tiered log. The uploaded records would outlive their tombstones.
    return partition.tiers.remote is None and not partition.tiers.is_in_snapshot
