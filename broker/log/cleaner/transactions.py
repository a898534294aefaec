"""Tracks transactions during compaction: which batches were aborted, and which markers are no longer needed.

No I/O. Source: KIP-98; KIP-534 (a marker is removed some time after the last batch of its transaction).
"""

from collections import deque
from collections.abc import Iterable

from broker.log.storage.txn_index import AbortedTxn
from cluster.records.batch import BatchHeader
from cluster.records.record import ControlType, EndTxnMarker


class TransactionTracker:
    """Must see every batch in log order. `aborted` holds the aborted transactions of that part of the log."""

    def __init__(self, aborted: Iterable[AbortedTxn]) -> None:
        self._upcoming = deque(sorted(aborted, key=lambda entry: entry.first_offset))
        #: For each producer id, its current aborted transaction and whether a batch of it was seen.
        self._aborted: dict[int, tuple[AbortedTxn, bool]] = {}
        #: Producers with a batch seen in a transaction that is committed or still open.
        self._committed: set[int] = set()

    def on_data(self, header: BatchHeader) -> bool:
        """Return whether the batch belongs to an aborted transaction."""
        self._begin_up_to(header.last_offset)
        if not header.is_transactional:
            return False
        current = self._aborted.get(header.producer_id)
        if current is None:
            self._committed.add(header.producer_id)
            return False
        self._aborted[header.producer_id] = (current[0], True)
        return True

    def on_marker(self, header: BatchHeader, marker: EndTxnMarker | None) -> tuple[bool, AbortedTxn | None]:
        """Return (whether the marker is obsolete, the aborted transaction that must stay in the index).

        A marker is obsolete if no batch of its transaction remains. `marker` is None for a control record that does not
        end a transaction; such a record is kept.
        """
        self._begin_up_to(header.last_offset)
        if marker is None:
            return False, None
        if marker.control_type is ControlType.COMMIT:
            is_needed = header.producer_id in self._committed
            self._committed.discard(header.producer_id)
            return not is_needed, None
        aborted, is_needed = self._aborted.pop(header.producer_id, (None, False))
        return not is_needed, aborted if is_needed else None

    def _begin_up_to(self, offset: int) -> None:
        while self._upcoming and self._upcoming[0].first_offset <= offset:
            aborted = self._upcoming.popleft()
            self._aborted.setdefault(aborted.producer_id, (aborted, False))
