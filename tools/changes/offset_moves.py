"""Computes how many records a group skips or repeats when its offsets are moved. No I/O.

Unless the records were counted, the numbers count offsets. Those are upper bounds, because compaction and
transactions leave offsets without a record.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from client.wording import count
from cluster.ids import TopicPartition


class Span(NamedTuple):
    """A number that is known to lie between two bounds, both inclusive."""

    least: int = 0
    most: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Move:
    partition: TopicPartition
    #: The committed offset, or the start offset of a share group. None if the group has none.
    old: int | None
    new: int
    #: The log start offset and the high watermark.
    start: int
    end: int
    #: How many offsets from `old` on a share group has finished already.
    finished: Span
    #: The records between `old` and `new`, without and with those of aborted transactions. None if not counted.
    counted: Span | None = None

    @property
    def passed(self) -> range | None:
        """The offsets between the old position and the new one, if the move skips or repeats all their records."""
        if self.old is None or self.old > self.end or self.finished.most:
            return None
        return range(*sorted(min(max(each, self.start), self.end) for each in (self.old, self.new)))

    def effect(self) -> tuple[Span, Span]:
        """Return how many records are skipped, and how many are repeated."""
        new = min(max(self.new, self.start), self.end)
        if self.counted is not None and self.old is not None:
            return (self.counted, Span()) if new > self.old else (Span(), self.counted)
        if self.old is None or self.old > self.end:
            # The group's members decide where it starts, and it may have read records without a commit.
            return Span(0, new - self.start), Span(0, self.end - new)
        old = max(self.old, self.start)
        finished = Span(*(min(each, self.end - old) for each in self.finished))
        if new <= old:
            return Span(), Span(old - new + finished.least, old - new + finished.most)
        # Nothing tells on which side of the new offset the finished ones lie.
        passed, ahead = new - old, self.end - new
        skipped = Span(max(0, passed - finished.most), passed - max(0, finished.least - ahead))
        return skipped, Span(max(0, finished.least - passed), min(finished.most, ahead))


def total_effect(moves: Iterable[Move]) -> tuple[Span, Span]:
    """Return how many records the moves skip, and how many they repeat."""
    effects = [each.effect() for each in moves]
    return _sum([skipped for skipped, _ in effects]), _sum([repeated for _, repeated in effects])


def describe_effect(moves: Sequence[Move]) -> str:
    is_counted = all(each.counted is not None for each in moves)

    def amount(span: Span) -> str:
        records = count(span.most, "record")
        if span.least != span.most:
            return f"{span.least:,} to {records}"
        return records if is_counted else f"up to {records}"

    effects = zip(("skips", "repeats"), total_effect(moves), strict=True)
    parts = [f"{verb} {amount(span)}" for verb, span in effects if span.most]
    return f"the group {', and '.join(parts) or 'skips and repeats no records'}"


def _sum(spans: list[Span]) -> Span:
    return Span(sum(each.least for each in spans), sum(each.most for each in spans))
