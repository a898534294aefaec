"""Which part of a log is to be compacted, when, and which segments are then made into one.

Owns the rules of min.cleanable.dirty.ratio, min.compaction.lag.ms and max.compaction.lag.ms. Pure: `cleaner` does it.
"""

from collections.abc import Sequence
from typing import NamedTuple

from broker.log.config import LONG_MAX, LogConfig
from broker.log.segment import RELATIVE_MAX
from cluster.records.batch import NO_TIMESTAMP


class SealedSegment(NamedTuple):
    """What compaction looks at. `next_offset` is exclusive; timestamps are -1 where none is known or needed."""

    base_offset: int
    next_offset: int
    size: int
    #: Of the larger of its two indexes.
    index_bytes: int = 0
    first_timestamp: int = NO_TIMESTAMP
    max_timestamp: int = NO_TIMESTAMP
    #: It ends in a batch without records that nobody needs: earlier versions left one in each segment.
    has_leftover: bool = False


class DirtyPart(NamedTuple):
    """The part of a log that may be compacted now, all of it in whole segments but for its start."""

    start_offset: int
    #: Exclusive; where a segment ends.
    end_offset: int
    clean_bytes: int
    dirty_bytes: int
    #: A record has been there for longer than max.compaction.lag.ms, or there are leftovers.
    overdue: bool

    @property
    def ratio(self) -> float:
        return self.dirty_bytes / (self.clean_bytes + self.dirty_bytes)

    def is_due(self, config: LogConfig) -> bool:
        return self.overdue or self.ratio > config.min_cleanable_dirty_ratio


def find_dirty_part(
    segments: Sequence[SealedSegment], config: LogConfig, *, now_ms: int, start_offset: int, stable_offset: int
) -> DirtyPart | None:
    """What of `segments`, all but the active one, may be compacted; None when it is nothing.

    `start_offset` is where the last compaction ended. Nothing at or above `stable_offset`, where transactions may be
    open and records not replicated, is touched; nor is what is younger than min.compaction.lag.ms.
    """
    clean_bytes = dirty_bytes = 0
    end_offset = start_offset
    overdue = False
    for segment in segments:
        if segment.next_offset <= start_offset:
            clean_bytes += segment.size
            overdue = overdue or segment.has_leftover
            continue
        is_young = config.min_compaction_lag_ms > 0 and segment.max_timestamp > now_ms - config.min_compaction_lag_ms
        if is_young or segment.next_offset > stable_offset:
            break
        dirty_bytes += segment.size
        end_offset = segment.next_offset
        if config.max_compaction_lag_ms != LONG_MAX and segment.first_timestamp != NO_TIMESTAMP:
            overdue = overdue or now_ms - segment.first_timestamp > config.max_compaction_lag_ms
    if not dirty_bytes and not overdue:
        return None
    return DirtyPart(start_offset, end_offset, clean_bytes, dirty_bytes, overdue)


def group_segments(segments: Sequence[SealedSegment], config: LogConfig) -> list[int]:
    """How many neighbours each become one, in order: together no larger than one segment may be."""
    counts: list[int] = []
    size = index_bytes = base_offset = 0
    for segment in segments:
        if (
            counts
            and size + segment.size <= config.segment_bytes
            and index_bytes + segment.index_bytes <= config.segment_index_bytes
            and segment.next_offset - 1 - base_offset <= RELATIVE_MAX
        ):
            counts[-1] += 1
            size += segment.size
            index_bytes += segment.index_bytes
        else:
            counts.append(1)
            size, index_bytes, base_offset = segment.size, segment.index_bytes, segment.base_offset
    return counts
