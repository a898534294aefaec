"""The segments of one log, sorted by offset. The last one is active. No I/O."""

from bisect import bisect_right
from collections.abc import Iterator, Sequence

from broker.log.segment import Segment


class SegmentList:
    """Never empty once its log is loaded. Base offsets increase strictly."""

    #: The last segment. It is a plain attribute because every append reads it several times.
    active: Segment

    def __init__(self) -> None:
        self._segments: list[Segment] = []
        self._bases: list[int] = []
        #: Whether the manifest has seen the list as it is now. Every change clears it.
        self.is_listed = False

    def __len__(self) -> int:
        return len(self._segments)

    def __iter__(self) -> Iterator[Segment]:
        return iter(self._segments)

    @property
    def first(self) -> Segment:
        return self._segments[0]

    def append(self, segment: Segment) -> None:
        assert not self._bases or segment.base_offset > self._bases[-1]
        self._segments.append(segment)
        self._bases.append(segment.base_offset)
        self.active = segment
        self.is_listed = False

    def insert_after(self, previous: Segment, segment: Segment) -> None:
        at = self._segments.index(previous) + 1
        assert previous.base_offset < segment.base_offset < self.end_of(previous, segment.base_offset + 1)
        self._segments.insert(at, segment)
        self._bases.insert(at, segment.base_offset)
        self.active = self._segments[-1]
        self.is_listed = False

    def missing(self) -> list[Segment]:
        return [segment for segment in self._segments if segment.is_missing]

    def count_through_missing_below(self, offset: int) -> int:
        """Return the number of segments up to and including the last missing one that ends at or below `offset`."""
        below = self._segments[: max(bisect_right(self._bases, offset) - 1, 0)]
        return max((number for number, segment in enumerate(below, 1) if segment.is_missing), default=0)

    def pop_first(self) -> Segment:
        del self._bases[0]
        self.is_listed = False
        return self._segments.pop(0)

    def pop_last(self) -> Segment:
        del self._bases[-1]
        self.is_listed = False
        last = self._segments.pop()
        if self._segments:
            self.active = self._segments[-1]
        return last

    def replace(self, old: Sequence[Segment], new: Segment) -> None:
        """Replace the adjacent sealed segments `old` with `new`."""
        at = self._segments.index(old[0])
        assert self._segments[at : at + len(old)] == list(old)
        self._segments[at : at + len(old)] = [new]
        self._bases[at : at + len(old)] = [new.base_offset]
        self.active = self._segments[-1]
        self.is_listed = False

    def floor(self, offset: int) -> Segment:
        """The segment that `offset` belongs to; the first one for an offset below all of them."""
        return self._segments[max(bisect_right(self._bases, offset) - 1, 0)]

    def from_offset(self, offset: int) -> list[Segment]:
        """Return the segment that contains `offset`, and all later ones."""
        return self._segments[max(bisect_right(self._bases, offset) - 1, 0) :]

    def end_of(self, segment: Segment, log_end_offset: int) -> int:
        """Return the base offset of the segment after `segment`, or `log_end_offset`."""
        at = bisect_right(self._bases, segment.base_offset)
        return self._bases[at] if at < len(self._bases) else log_end_offset
