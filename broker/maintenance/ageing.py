"""Rolls the active segment of a log by the arrival of its records."""

from broker.log.partition_log import PartitionLog


def roll_if_old(log: PartitionLog) -> None:
    """Roll for segment.ms whatever the timestamps are, and for max.compaction.lag.ms also without an append.

    Raises WouldBlock and OSError.
    """
    active, config = log.segments.active, log.config
    first_ms = log.stored_ms(active.base_offset)
    if not active.size or first_ms is None:
        return
    spans_ms = first_ms - (log.stored_ms(log.arrivals[-1].end_offset - 1) or 0)
    if spans_ms > config.segment_ms or (config.compacted and first_ms > config.max_compaction_lag_ms):
        log.roll()
