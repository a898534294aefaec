"""Decides whether an append needs a new segment: by `segment.bytes`, `segment.index.bytes` and `segment.ms`. No I/O."""

from broker.log.config import LogConfig
from broker.log.storage.index import INDEX_ENTRY_SIZE_MAX
from broker.log.storage.segment import RELATIVE_MAX, Segment, SegmentState
from cluster.records.batch import Batches


def must_roll(active: Segment, config: LogConfig, size: int, last_offset: int, max_timestamp: int) -> bool:
    """Return whether `active` must be rolled before `size` bytes of batches are appended in one write."""
    if active.state is SegmentState.TRUNCATED or last_offset - active.base_offset > RELATIVE_MAX:
        return True
    if active.size == 0:
        return False
    return (
        active.size + size > config.segment_bytes
        or active.indexes.index_bytes >= config.segment_index_bytes
        # Differs from Kafka: a segment without timestamps does not roll by time, as file times are not used.
        or (
            active.indexes.first_timestamp is not None
            and active.indexes.first_timestamp >= 0
            and max_timestamp - active.indexes.first_timestamp > config.roll_ms
        )
    )


def fits_segment(active: Segment, config: LogConfig, batches: Batches, size: int, last_offset: int) -> bool:
    """Return whether appending these batches one by one would certainly not roll `active`."""
    max_timestamp = max_timestamp_of(batches)
    # Each batch except the last may add an index entry before the next one is checked.
    if active.indexes.index_bytes + (len(batches) - 1) * INDEX_ENTRY_SIZE_MAX >= config.segment_index_bytes:
        return False
    if not active.size and (
        size > config.segment_bytes or max_timestamp - batches[0][1].latest_timestamp > config.roll_ms
    ):
        return False
    return not must_roll(active, config, size, last_offset, max_timestamp)


def max_timestamp_of(batches: Batches) -> int:
    if len(batches) == 1:
        return batches[0][1].latest_timestamp
    return max([header.latest_timestamp for _, header in batches])
