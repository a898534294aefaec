"""Decides which part of a log to compact, when, and which segments to merge.

These are the rules of min.cleanable.dirty.ratio, min.compaction.lag.ms and max.compaction.lag.ms. No I/O.
"""

from bisect import bisect_right
from collections.abc import Sequence
from typing import NamedTuple

from broker.log.config import LONG_MAX, LogConfig
from broker.log.storage.segment import RELATIVE_MAX
from cluster.records.batch import NO_TIMESTAMP, BatchHeader


class SealedSegment(NamedTuple):
    """The properties of a segment that compaction uses. `next_offset` is exclusive; an unknown timestamp is -1."""

    base_offset: int
    next_offset: int
    size: int
    #: The size of the larger of its two indexes.
    index_bytes: int = 0
    first_timestamp: int = NO_TIMESTAMP
    max_timestamp: int = NO_TIMESTAMP
    #: Whether it ends in an unneeded empty batch. An imported log may have one in each segment.
    ends_in_empty_batch: bool = False


class DirtyPart(NamedTuple):
    """The part of a log that may be compacted now. It may start within a segment."""

    start_offset: int
    #: Exclusive. It is a segment boundary unless the disk is short of space.
    end_offset: int
    clean_bytes: int
    dirty_bytes: int
    #: Whether a record is older than max.compaction.lag.ms, or a segment has a leftover empty batch.
    overdue: bool
    #: (first offset, producer id) of the transactions that are open in the part, in ascending order. Usually none.
    open_transactions: tuple[tuple[int, int], ...] = ()

    @property
    def ratio(self) -> float:
        return self.dirty_bytes / (self.clean_bytes + self.dirty_bytes)

    def is_undecided(self, header: BatchHeader) -> bool:
        """Return whether a batch belongs to one of `open_transactions`."""
        return header.is_transactional and any(
            producer_id == header.producer_id and first_offset <= header.base_offset
            for first_offset, producer_id in self.open_transactions
        )

    def section_of(self, offset: int) -> int:
        """Return how many of `open_transactions` have begun by `offset`. A key supersedes only within its section."""
        return bisect_right(self.open_transactions, (offset, LONG_MAX))

    def is_due(self, config: LogConfig) -> bool:
        return self.overdue or self.ratio > config.min_cleanable_dirty_ratio


def find_dirty_part(
    segments: Sequence[SealedSegment],
    config: LogConfig,
    *,
    now_ms: int,
    start_offset: int,
    stable_offset: int,
    within_segments: bool = False,
) -> DirtyPart | None:
    """Return the part of the sealed `segments` that may be compacted, or None.

    `start_offset` is where the last compaction ended. Records at or above `stable_offset` are excluded, as they may be
    unreplicated or in open transactions. So are records younger than min.compaction.lag.ms. With `within_segments`, the
    part may end in the segment that has `stable_offset`, whose other records are then copied unchanged.
    """
    clean_bytes = dirty_bytes = 0
    end_offset = start_offset
    overdue = False
    for segment in segments:
        if segment.next_offset <= start_offset:
            clean_bytes += segment.size
            overdue = overdue or segment.ends_in_empty_batch
            continue
        has_unknown_age = segment.size > 0 and segment.max_timestamp == NO_TIMESTAMP
        lag_ms = config.min_compaction_lag_ms
        is_young = lag_ms > 0 and (has_unknown_age or segment.max_timestamp > now_ms - lag_ms)
        has_stable_part = within_segments and max(segment.base_offset, start_offset) < stable_offset
        if is_young or (segment.next_offset > stable_offset and not has_stable_part):
            break
        dirty_bytes += segment.size
        end_offset = min(segment.next_offset, stable_offset)
        if config.max_compaction_lag_ms != LONG_MAX and segment.first_timestamp != NO_TIMESTAMP:
            overdue = overdue or now_ms - segment.first_timestamp > config.max_compaction_lag_ms
    if not dirty_bytes and not overdue:
        return None
    return DirtyPart(start_offset, end_offset, clean_bytes, dirty_bytes, overdue)


def group_segments(segments: Sequence[SealedSegment], config: LogConfig, size_max: int) -> list[int]:
    """Return the sizes of the groups of adjacent segments to merge. Each fits in one segment, and in `size_max`."""
    counts: list[int] = []
    size = index_bytes = base_offset = 0
    for segment in segments:
        if (
            counts
            and size + segment.size <= min(config.segment_bytes, size_max)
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
