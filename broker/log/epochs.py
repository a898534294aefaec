"""Records which leader epoch wrote which part of a log, to find where two logs diverge.

No I/O. Source: KIP-101, KIP-279.
"""

from bisect import bisect_right
from collections.abc import Iterable
from typing import Final, NamedTuple

from broker.log.catalog.entry import Span
from cluster.records.batch import BatchHeader

#: Kafka's "unknown" for an epoch and for an offset.
UNDEFINED_EPOCH: Final = -1
UNDEFINED_OFFSET: Final = -1


class EpochEnd(NamedTuple):
    """An epoch and the offset after its last record. Both are -1 if unknown."""

    epoch: int
    end_offset: int


class LeaderEpochs:
    """The epochs of one log. Epochs and start offsets both increase strictly."""

    def __init__(self, entries: Iterable[tuple[int, int]] = ()) -> None:
        self._epochs: list[int] = []
        self._starts: list[int] = []
        #: Incremented on every change, so that the log can tell when to write the checkpoint.
        self.version = 0
        #: The last epoch, or -1. It is a plain attribute because every append reads it.
        self.latest = UNDEFINED_EPOCH
        for epoch, start_offset in entries:
            self.assign(epoch, start_offset)

    @property
    def entries(self) -> list[tuple[int, int]]:
        return list(zip(self._epochs, self._starts, strict=True))

    @property
    def earliest(self) -> int:
        """The first epoch, or -1."""
        return self._epochs[0] if self._epochs else UNDEFINED_EPOCH

    @property
    def latest_start(self) -> int:
        """The start offset of the latest epoch, or -1."""
        return self._starts[-1] if self._starts else UNDEFINED_OFFSET

    def assign(self, epoch: int, start_offset: int) -> None:
        """Assign the records from `start_offset` on to `epoch`, replacing any conflicting entries."""
        assert epoch >= 0
        assert start_offset >= 0
        if self._epochs and epoch == self._epochs[-1] and start_offset >= self._starts[-1]:
            return
        while self._epochs and (self._epochs[-1] >= epoch or self._starts[-1] >= start_offset):
            self._epochs.pop()
            self._starts.pop()
        self._epochs.append(epoch)
        self._starts.append(start_offset)
        self.latest = epoch
        self.version += 1

    def epoch_of(self, offset: int) -> int:
        """The epoch that wrote `offset`, or -1."""
        at = bisect_right(self._starts, offset) - 1
        return self._epochs[at] if at >= 0 else UNDEFINED_EPOCH

    def wrote(self, header: BatchHeader) -> bool:
        """Return whether a batch's leader epoch, which its checksum does not cover, can be right."""
        return self.epoch_of(header.last_offset) in (header.leader_epoch, UNDEFINED_EPOCH)

    def spans(self, first_offset: int, next_offset: int) -> list[Span]:
        """Split the offsets from `first_offset` to `next_offset` (exclusive) by their epochs."""
        spans = []
        while first_offset < next_offset:
            end_offset = min(self.next_start_after(first_offset, next_offset), next_offset)
            spans.append(Span(self.epoch_of(first_offset), first_offset, end_offset))
            first_offset = end_offset
        return spans

    def next_start_after(self, offset: int, default: int) -> int:
        """The start offset of the first epoch that starts above `offset`, or `default` if there is none."""
        at = bisect_right(self._starts, offset)
        return self._starts[at] if at < len(self._starts) else default

    def end_offset_for(self, epoch: int, log_end_offset: int) -> EpochEnd:
        """Return the largest known epoch that is at most `epoch`, and its end offset.

        The latest epoch ends at `log_end_offset`. An epoch beyond the latest is unknown (-1, -1). An epoch before the
        first known one ends where that one starts, as all its records are deleted.
        """
        if epoch < 0 or not self._epochs or epoch > self._epochs[-1]:
            return EpochEnd(UNDEFINED_EPOCH, UNDEFINED_OFFSET)
        if epoch == self._epochs[-1]:
            return EpochEnd(epoch, log_end_offset)
        higher = bisect_right(self._epochs, epoch)
        floor = self._epochs[higher - 1] if higher else epoch
        return EpochEnd(floor, self._starts[higher])

    def truncate_from_end(self, end_offset: int) -> None:
        """Forget every epoch that starts at or above `end_offset`."""
        while self._starts and self._starts[-1] >= end_offset:
            self._epochs.pop()
            self._starts.pop()
            self.latest = self._epochs[-1] if self._epochs else UNDEFINED_EPOCH
            self.version += 1

    def truncate_from_start(self, start_offset: int) -> None:
        """Drop the entries below `start_offset`. The epoch that spans it then starts there."""
        last_below = bisect_right(self._starts, start_offset) - 1
        if last_below < 0 or (last_below == 0 and self._starts[0] == start_offset):
            return
        del self._epochs[:last_below]
        del self._starts[:last_below]
        self._starts[0] = start_offset
        self.version += 1

    def prepend(self, spans: Iterable[Span]) -> None:
        """Add the epochs of offsets that lie before all known ones."""
        known = self.entries
        self.clear()
        for epoch, start_offset in (*((each.leader_epoch, each.first_offset) for each in spans), *known):
            if epoch >= 0:
                self.assign(epoch, start_offset)

    def clear(self) -> None:
        if self._epochs:
            self._epochs.clear()
            self._starts.clear()
            self.latest = UNDEFINED_EPOCH
            self.version += 1
