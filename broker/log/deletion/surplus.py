"""Decides which of the segments that are set aside are removed for good. No I/O."""

from collections import deque
from collections.abc import Iterator, Mapping
from heapq import heapify, heappop, heappush
from itertools import islice
from typing import Final, NamedTuple

from broker.log.deletion.deleted_segments import HOUR_MS, DeletedSegment
from cluster.ids import Uuid
from cluster.storage import free_bytes_wanted

KEPT_MS: Final = 24 * HOUR_MS
FILES_MAX: Final = 10_000
#: A disk with more free inodes than this is never short of them.
_AMPLE_INODES: Final = 100_000


class DiskUsage(NamedTuple):
    free_bytes: int
    size_bytes: int
    #: Both are 0 if the file system has no fixed number.
    free_inodes: int
    inodes: int

    @property
    def missing_bytes(self) -> int:
        """The margin frees the space well before the disk counts as nearly full."""
        return free_bytes_wanted(self.size_bytes) * 3 // 2 - self.free_bytes

    @property
    def missing_inodes(self) -> int:
        return min(self.inodes // 4, _AMPLE_INODES) - self.free_inodes

    @property
    def is_short(self) -> bool:
        return self.missing_bytes > 0 or self.missing_inodes > 0


def surplus(
    sizes: Mapping[DeletedSegment, int], running_ms: int, bytes_max: int | None, usage: DiskUsage
) -> dict[DeletedSegment, str]:
    """Return the segments to remove, each with the end of the sentence "... are removed, because"."""
    total_bytes, removed = sum(sizes.values()), {}
    oldest_first = sorted(sizes, key=lambda each: (each.running_ms, each.base_offset))
    for number, each in enumerate(oldest_first):
        if running_ms - each.running_ms >= KEPT_MS:
            removed[each] = "they have been kept for a day"
        elif number < usage.missing_inodes:
            removed[each] = "the disk is short of inodes"
        else:
            break
    # A wrong retention goes on adding small files, which must not displace the large ones of its first check.
    smallest_first = sorted(oldest_first[len(removed) :], key=sizes.__getitem__)
    excess = max(len(smallest_first) - FILES_MAX, 0)
    for each in islice(_largest_topic_first(smallest_first, dict.fromkeys(sizes, 1)), excess):
        removed[each] = f"more than {FILES_MAX:,} files are set aside"
    freed_bytes = sum(sizes[each] for each in removed)
    for each in _largest_topic_first([each for each in oldest_first if each not in removed], sizes):
        if bytes_max is not None and total_bytes - freed_bytes > bytes_max:
            removed[each] = "blumfeld.deleted.segments.bytes is reached"
        elif freed_bytes < usage.missing_bytes:
            removed[each] = "the disk is short of space"
        else:
            break
        freed_bytes += sizes[each]
    return removed


def _largest_topic_first(
    segments: list[DeletedSegment], sizes: Mapping[DeletedSegment, int]
) -> Iterator[DeletedSegment]:
    """Yield the first segment of the topic with the largest size left, so that no busy topic displaces the others."""
    by_topic: dict[Uuid, deque[DeletedSegment]] = {}
    for each in segments:
        by_topic.setdefault(each.topic_id, deque()).append(each)
    heap = [(-sum(sizes[each] for each in queue), age, queue) for age, queue in enumerate(by_topic.values())]
    heapify(heap)
    while heap:
        negative_bytes, age, queue = heappop(heap)
        yield (segment := queue.popleft())
        if queue:
            heappush(heap, (negative_bytes + sizes[segment], age, queue))
