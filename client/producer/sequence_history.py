"""What a partition's leader may have written of one producer epoch, without the producer knowing. No I/O.

A leader recognizes a retry only by its first and last sequence number, and validates the batch before that. So if a
topic's limit is lowered, it refuses the retry of a written batch, and then takes that batch's parts for a sequence
error. Those parts must not get a new epoch, in which they would be written again.
"""

from typing import Final, NamedTuple

SEQUENCE_MODULUS: Final = 1 << 31


class ProducerId(NamedTuple):
    """A producer id and epoch. Sequence numbers restart at 0 in each new epoch."""

    producer_id: int
    epoch: int


class Sequences(NamedTuple):
    """The sequence numbers of a batch."""

    first: int
    record_count: int

    @property
    def end(self) -> int:
        return (self.first + self.record_count) % SEQUENCE_MODULUS

    def includes(self, sequence: int) -> bool:
        return (sequence - self.first) % SEQUENCE_MODULUS < self.record_count


class SequenceHistory:
    __slots__ = ("_acknowledged_end", "_unanswered")

    def __init__(self) -> None:
        #: The leader has written all that precedes this sequence number.
        self._acknowledged_end = 0
        #: The attempts that the leader may have written.
        self._unanswered: set[Sequences] = set()

    def on_unanswered(self, attempt: Sequences) -> None:
        self._unanswered.add(attempt)

    def on_acknowledged(self, batch: Sequences, *, filled_gap: bool) -> None:
        """No other batch is written at these numbers. If the batch has filled a gap, none is written after it."""
        if _precedes(self._acknowledged_end, batch.end):
            self._acknowledged_end = batch.end
        if self._unanswered:
            self._unanswered = {each for each in self._unanswered if not filled_gap and each.first != batch.first}

    def may_be_written(self, batch: Sequences) -> bool:
        return any(each.includes(batch.first) for each in self._unanswered)

    def may_be_written_in_another_batch(self, batch: Sequences) -> bool:
        return any(each.includes(batch.first) and each != batch for each in self._unanswered)

    def gap_before(self, batch: Sequences) -> int | None:
        """Return the first sequence number of the dropped batches before this one, if it may be sent with that.

        The leader accepts it there only if it has written nothing since. But it would acknowledge it without a write
        if it had the numbers of a written batch.
        """
        moved = Sequences(self._acknowledged_end, batch.record_count)
        return moved.first if _precedes(moved.first, batch.first) and moved not in self._unanswered else None


def _precedes(sequence: int, other: int) -> bool:
    return 0 < (other - sequence) % SEQUENCE_MODULUS < SEQUENCE_MODULUS // 2
