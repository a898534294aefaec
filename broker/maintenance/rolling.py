"""When maintenance rolls the active segment of a log, which neither retention nor compaction can shrink. No I/O."""

from typing import Final

from broker.log.partition_log import PartitionLog
from cluster.metadata.topic_names import INTERNAL_TOPICS, SCHEMAS

#: No log is rolled for less space than this.
ROLL_BYTES_MIN: Final = 64 * 1024
#: With more free space than this, even the largest segment takes no needed space.
AMPLE_BYTES: Final = 4 * 2**31
#: No log is rolled for its loading with less than this, which loads in about 40 ms.
LOADING_BYTES_MIN: Final = 2**20
#: A new coordinator or registry reads all of such a log, and so does each export of the schemas to the object store.
_LOADED_WHOLE: Final = frozenset((*INTERNAL_TOPICS, SCHEMAS))
#: On a disk that is short of space, a log is rolled if its active segment is this part of it.
_SHORT_RATIO: Final = 0.1


def is_old(log: PartitionLog) -> bool:
    """Apply segment.ms whatever the timestamps are, and max.compaction.lag.ms also without an append."""
    active, config = log.segments.active, log.config
    first_ms = log.stored_ms(active.base_offset)
    if not active.size or first_ms is None:
        return False
    spans_ms = first_ms - (log.stored_ms(log.arrivals[-1].end_offset - 1) or 0)
    return spans_ms > config.segment_ms or (config.compacted and first_ms > config.max_compaction_lag_ms)


def delays_loading(log: PartitionLog) -> bool:
    """Return whether most of a log that is loaded whole is in the active segment, which compaction leaves alone.

    Differs from Kafka, which rolls these logs only by segment.bytes and segment.ms.
    """
    size = log.segments.active.size
    return size >= LOADING_BYTES_MIN and log.partition.topic in _LOADED_WHOLE and 2 * size > log.size_bytes


def takes_needed_space(log: PartitionLog, free_bytes: int, *, is_short: bool, is_full: bool) -> bool:
    """Return whether the active segment may have garbage whose space is needed now, or soon."""
    size, config = log.segments.active.size, log.config
    if not size or not (config.compacted or (config.deletes and max(config.retention_ms, config.retention_bytes) >= 0)):
        return False
    # A few tombstones can make the whole log garbage. Retention needs no roll on a full disk.
    if is_full:
        return config.compacted and log.size_bytes >= ROLL_BYTES_MIN
    return size >= ROLL_BYTES_MIN and (4 * size > free_bytes or (is_short and size >= _SHORT_RATIO * log.size_bytes))
