"""The segments of one log, sorted by offset. The last one is active. No I/O."""

from bisect import bisect_right
from collections.abc import Iterator, Sequence

from broker.log.storage.segment import Segment


class SegmentList:
    """Never empty once its log is loaded. Each segment begins where the one before it ends."""

    #: The last segment. It is a plain attribute because every append reads it several times.
    active: Segment

    def __init__(self) -> None:
        self._segments: list[Segment] = []
        self._bases: list[int] = []

    def __len__(self) -> int:
        return len(self._segments)

    def __iter__(self) -> Iterator[Segment]:
        return iter(self._segments)

    @property
    def first(self) -> Segment:
        return self._segments[0]

    def append(self, segment: Segment) -> None:
        assert not self._bases or self._bases[-1] < segment.base_offset == self.active.next_offset
        self._segments.append(segment)
        self._bases.append(segment.base_offset)
        self.active = segment

    def prepend(self, segment: Segment) -> None:
        assert segment.base_offset < segment.next_offset == self._bases[0]
        self._segments.insert(0, segment)
        self._bases.insert(0, segment.base_offset)

    def pop_first(self) -> Segment:
        del self._bases[0]
        return self._segments.pop(0)

    def pop_last(self) -> Segment:
        del self._bases[-1]
        last = self._segments.pop()
        if self._segments:
            self.active = self._segments[-1]
        return last

    def replace(self, old: Sequence[Segment], new: Sequence[Segment]) -> None:
        """Replace the adjacent sealed segments `old` with `new`, which leave no offset out except at the start."""
        at = self._segments.index(old[0])
        assert self._segments[at : at + len(old)] == list(old)
        assert old[-1] is not self.active
        bases = [each.base_offset for each in new]
        assert bases[0] == old[0].base_offset or not at
        assert [*bases[1:], old[-1].next_offset] == [each.next_offset for each in new]
        self._segments[at : at + len(old)] = new
        self._bases[at : at + len(old)] = bases

    def has(self, segment: Segment) -> bool:
        return self.floor(segment.base_offset) is segment

    def floor(self, offset: int) -> Segment:
        """The segment that `offset` belongs to; the first one for an offset below all of them."""
        return self._segments[max(bisect_right(self._bases, offset) - 1, 0)]

    def from_offset(self, offset: int) -> list[Segment]:
        """Return the segment that contains `offset`, and all later ones."""
        return self._segments[max(bisect_right(self._bases, offset) - 1, 0) :]
