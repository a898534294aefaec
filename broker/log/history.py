"""Finds out what the missing segments of a log held, from the leader epochs of the other replicas. No I/O.

Batches with equal offsets and leader epochs came from the same append, and so did all batches before them. A log whose
epoch checkpoint does not cover a missing segment, or whose last segment is missing, therefore needs other replicas
whose logs continue its own. Source: KIP-101.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import pairwise
from typing import NamedTuple

from broker.log.damage import StoredLog
from broker.log.epochs import UNDEFINED_EPOCH, LeaderEpochs


class Span(NamedTuple):
    """Offsets that one leader wrote. `next_offset` is exclusive."""

    leader_epoch: int
    first_offset: int
    next_offset: int


class History(NamedTuple):
    """A replica's log start offset, and the offsets in the segments that it has, in ascending order."""

    start_offset: int
    spans: tuple[Span, ...]

    @property
    def last(self) -> Span:
        return self.spans[-1] if self.spans else Span(UNDEFINED_EPOCH, 0, 0)

    def epoch_of(self, offset: int) -> int:
        return next((epoch for epoch, first, end in self.spans if first <= offset < end), UNDEFINED_EPOCH)


class Witness(NamedTuple):
    """Another replica, as the metadata and its own response describe it."""

    history: History
    is_leader: bool
    #: Whether it is in the ISR or an eligible leader replica, and so should have all committed records.
    is_in_sync: bool


class _Hole(NamedTuple):
    """Adjacent missing segments, and the leader epochs of the batches around them or -1."""

    first_offset: int
    next_offset: int
    epoch_before: int
    epoch_after: int
    is_last: bool


def history_of(stored: StoredLog) -> History:
    entries = [entry for entry in stored.epochs.entries if entry[1] < stored.end_offset]
    spans = [Span(epoch, first, end) for (epoch, first), (_, end) in pairwise((*entries, (0, stored.end_offset)))]
    for segment in stored.segments.missing():
        spans = _without(spans, segment.base_offset, stored.end_of(segment))
    return History(stored.start_offset, tuple(spans))


def with_history(stored: StoredLog, witnesses: Sequence[Witness], *, has_all_witnesses: bool) -> StoredLog | None:
    """Return `stored` with the epochs of its missing segments and its true end offset.

    Return None if that depends on a replica that is not among the witnesses.
    """
    known_until, own = stored.epochs_known_until, history_of(stored)
    if known_until is None:
        return stored
    end_offset = stored.end_offset
    spans = [*own.spans, *(Span(epoch, at, at + 1) for epoch, at in stored.epochs.entries if at < known_until)]
    for hole in _holes(stored, own):
        if hole.next_offset <= known_until and not hole.is_last:
            continue
        fitting = [witness for witness in witnesses if _continues(witness.history, hole)]
        fitting.sort(key=lambda witness: _rank(witness, hole), reverse=True)
        if not (has_all_witnesses or (fitting and _is_enough(fitting[0], hole))):
            return None
        if hole.is_last:
            ends = (each.history.last.next_offset for each in fitting if _extends(each.history, fitting[0].history))
            end_offset = max(end_offset, *ends, 0)
            hole = hole._replace(next_offset=end_offset)
        spans += _spans_in(hole._replace(first_offset=max(hole.first_offset, known_until)), fitting)
    epochs = LeaderEpochs()
    for epoch, first_offset, _ in sorted(spans, key=lambda span: span.first_offset):
        if epoch > epochs.latest:
            epochs.assign(epoch, first_offset)
    return replace(stored, epochs=epochs, end_offset=end_offset, epochs_known_until=None)


def _holes(stored: StoredLog, own: History) -> Iterator[_Hole]:
    first_offset: int | None = None
    for segment in (*stored.segments, None):
        if segment is not None and segment.is_missing:
            first_offset = segment.base_offset if first_offset is None else first_offset
        elif first_offset is not None:
            next_offset = stored.end_offset if segment is None else segment.base_offset
            before = [span.leader_epoch for span in own.spans if span.next_offset == first_offset]
            after = [span.leader_epoch for span in own.spans if span.first_offset >= next_offset]
            epochs = (*before, UNDEFINED_EPOCH)[0], (*after, UNDEFINED_EPOCH)[0]
            yield _Hole(first_offset, next_offset, *epochs, is_last=segment is None)
            first_offset = None


def _continues(history: History, hole: _Hole) -> bool:
    """Return whether a log reaches into the hole, and has not diverged before it as far as anybody can tell."""
    before = history.epoch_of(hole.first_offset - 1)
    is_alike = before == hole.epoch_before or UNDEFINED_EPOCH in (before, hole.epoch_before)
    return is_alike and history.last.next_offset > hole.first_offset


def _extends(history: History, best: History) -> bool:
    """Return whether a log has, or may have had, the last batch of the best witness, which may lack its end too."""
    return history.epoch_of(best.last.next_offset - 1) in (best.last.leader_epoch, UNDEFINED_EPOCH)


def _has_epoch_after(history: History, hole: _Hole) -> bool:
    """Return whether a log has records from the leader that wrote the batch after the hole, and so its prefix."""
    return any(span.leader_epoch == hole.epoch_after for span in history.spans)


def _rank(witness: Witness, hole: _Hole) -> tuple[bool, bool, bool, int, int]:
    last = witness.history.last
    has_epoch_after = _has_epoch_after(witness.history, hole)
    return has_epoch_after, witness.is_leader, witness.is_in_sync, last.leader_epoch, last.next_offset


def _is_enough(witness: Witness, hole: _Hole) -> bool:
    """Return whether no other replica could know better than `witness` what the hole held."""
    history = witness.history
    unknown = [Span(UNDEFINED_EPOCH, hole.first_offset, hole.next_offset)]
    for _, first_offset, next_offset in history.spans:
        unknown = _without(unknown, first_offset, next_offset)
    return (witness.is_leader or _has_epoch_after(history, hole)) and not unknown


def _spans_in(hole: _Hole, witnesses: Sequence[Witness]) -> list[Span]:
    """Return, for each offset of the hole, the epoch that the first witness with that offset has."""
    found: list[Span] = []
    for witness in witnesses:
        spans = [
            Span(epoch, max(first_offset, hole.first_offset), min(next_offset, hole.next_offset))
            for epoch, first_offset, next_offset in witness.history.spans
            if first_offset < hole.next_offset and next_offset > hole.first_offset and not 0 <= hole.epoch_after < epoch
        ]
        for _, first_offset, next_offset in found:
            spans = _without(spans, first_offset, next_offset)
        found += spans
    return found


def _without(spans: Sequence[Span], first_offset: int, next_offset: int) -> list[Span]:
    """Return `spans` without the offsets from `first_offset` up to `next_offset`."""
    parts = (
        part
        for epoch, first, end in spans
        for part in (Span(epoch, first, min(end, first_offset)), Span(epoch, max(first, next_offset), end))
    )
    return [part for part in parts if part.first_offset < part.next_offset]
