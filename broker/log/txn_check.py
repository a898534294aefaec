"""Checks a log's indexes of aborted transactions against its batches, because their format has no checksum. No I/O.

Retention, compaction and offsets that were given up remove batches that an entry was computed from. So an entry counts
as wrong only if the remaining batches contradict it, and one whose marker is no longer in the log is kept.
"""

from collections import deque

from broker.log.txn_index import AbortedTxn
from cluster.records.batch import BatchHeader
from cluster.records.record import ControlType, EndTxnMarker


class TxnIndexCheck:
    """Must see every batch of one log in order, with `begin_segment` before those of each segment."""

    def __init__(self) -> None:
        #: Producer id -> the first offset of its open transaction, lowest first.
        self._open: dict[int, int] = {}
        #: Producer id -> the offset of its last marker.
        self._last_markers: dict[int, int] = {}
        self._next_offset = 0
        #: The offset after the last missing batch. A transaction that began below it may have ended unseen.
        self._gap_end = 0
        self._unchecked: deque[AbortedTxn] = deque()
        self._kept: list[AbortedTxn] = []
        self._entry_count = 0
        self._end_offset = 0

    def begin_segment(self, base_offset: int, end_offset: int, entries: list[AbortedTxn]) -> None:
        """Start on the `entries` of a segment that now ends at `end_offset`."""
        inside = (entry for entry in entries if base_offset <= entry.last_offset < end_offset)
        self._unchecked = deque(sorted(inside, key=lambda entry: entry.last_offset))
        self._kept, self._entry_count, self._end_offset = [], len(entries), end_offset

    def on_batch(self, header: BatchHeader, marker: EndTxnMarker | None) -> None:
        offset, producer_id = header.base_offset, header.producer_id
        if not header.record_count:
            return
        if offset > self._next_offset:
            self._gap_end = offset
        self._next_offset = header.next_offset
        claims: list[AbortedTxn] = []
        while self._unchecked and self._unchecked[0].last_offset < header.next_offset:
            entry = self._unchecked.popleft()
            (self._kept if entry.last_offset < offset else claims).append(entry)
        if marker is None:
            if header.is_transactional and not header.is_control:
                self._open.setdefault(producer_id, offset)
            return
        first_offset = self._open.pop(producer_id, None)
        if marker.control_type is ControlType.ABORT and offset < self._end_offset:
            possible = [entry for entry in claims if self._is_possible(entry, producer_id, first_offset)]
            if possible:
                self._kept.append(possible[0])
            elif first_offset is not None:
                stable_offset = next(iter(self._open.values()), offset + 1)
                self._kept.append(AbortedTxn(producer_id, first_offset, offset, stable_offset))
        self._last_markers[producer_id] = offset

    def corrected(self, entries: list[AbortedTxn]) -> list[AbortedTxn]:
        """Return what the segment's index must hold. `entries` may have grown since `begin_segment`."""
        return [*self._kept, *self._unchecked, *entries[self._entry_count :]]

    def _is_possible(self, entry: AbortedTxn, producer_id: int, first_offset: int | None) -> bool:
        first_max = entry.last_offset if first_offset is None or first_offset < self._gap_end else first_offset
        stable_max = next((first for first in self._open.values() if first >= self._gap_end), entry.last_offset + 1)
        return (
            entry.producer_id == producer_id
            and self._last_markers.get(producer_id, -1) < entry.first_offset <= first_max
            and entry.last_stable_offset <= stable_max
        )
