"""Frees the space of deleted records at once when the disk is nearly full.

Normally a segment is removed only when all its records are deleted and replicated. Full disks stop replication, so the
newest records are never replicated, and they would keep a whole segment on the disk.
"""

from contextlib import nullcontext

from broker.log.log_dir import LogDir
from broker.log.reserve import DiskReserve
from broker.maintenance.segment_access import SegmentAccess
from broker.replication.flusher import Flusher
from broker.replication.partition import Partition
from cluster.records.record import build_empty_batch
from cluster.seams import Clock

#: The start of a segment is cut off only if that frees at least this much.
TRIM_BYTES_MIN = 64 * 1024


async def reclaim_space(
    logs: LogDir, partition: Partition, reserve: DiskReserve, flusher: Flusher, clock: Clock
) -> None:
    """Apply retention to one log, and remove its deleted records from the disk. Raises OSError."""
    log = partition.log
    log.increment_log_start_offset(min(log.retention_start_offset(clock.wall_ms()), partition.high_watermark))
    stored = log.stored()
    if stored.segments.active.size and log.log_start_offset == log.log_end_offset:
        log.roll()
    log.delete_old_segments(clock.wall_ms(), partition.high_watermark)
    first = stored.segments.first
    found = first.locate(log.log_start_offset) if first.base_offset < log.log_start_offset and first.size else None
    if found is None:
        return
    position, kept = found
    remaining = first.size - position
    # The remaining records are copied, which must leave space for the metadata.
    missing_bytes = 2 * remaining - logs.disk.free_bytes()
    if position >= max(TRIM_BYTES_MIN, remaining) and missing_bytes <= reserve.held_bytes:
        # An empty batch takes the place of the deleted ones, so that the segment keeps its name and has no gap.
        _, oldest = next(first.walk(0, first.base_offset))
        # It must not cover the log start offset, whose leader epoch may be a later one.
        filler = build_empty_batch(first.base_offset, min(kept.base_offset, log.log_start_offset), oldest.leader_epoch)
        logs.write(logs.log_starts)
        with reserve.used() if missing_bytes > 0 else nullcontext():
            await SegmentAccess(logs, log.partition, first).splice(0, position, filler, flusher, clock)
