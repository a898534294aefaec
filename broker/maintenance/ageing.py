"""Notes when a log's records have arrived, and rolls its active segment by that. Both raise WouldBlock and OSError."""

from broker.log import arrivals
from broker.log.partition_log import PartitionLog
from broker.log.retention import AgreedTime


def note_arrivals(log: PartitionLog, time: AgreedTime) -> None:
    # Without a witness, only a record that this clock would have refused can show that the clock has gone back.
    last = None if time.has_witness else log.last_segment_with_batches
    if last is None or last.max_timestamp - time.latest_ms <= log.config.message_timestamp_after_max_ms:
        log.set_arrivals(
            arrivals.noted(log.arrivals, log.high_watermark, time.latest_ms, log.segments.active.base_offset)
        )


def roll_if_old(log: PartitionLog, time: AgreedTime) -> None:
    """Roll for segment.ms whatever the timestamps are, and for max.compaction.lag.ms also without an append."""
    active, config = log.segments.active, log.config
    first_ms = arrivals.arrived_by(log.arrivals, active.base_offset)
    if not active.size or first_ms is None:
        return
    spans_ms = log.arrivals[-1].wall_ms - first_ms
    age_ms = time.earliest_ms - first_ms
    if spans_ms > config.segment_ms or (config.compacted and age_ms > config.max_compaction_lag_ms):
        log.roll()
