"""Which batches of a log belong to aborted transactions, and which markers nobody needs any more.

Owns what is known of the transactions that are open at one place of the log, as compaction walks over it. Pure.
Source: KIP-98; KIP-534 (a marker goes some time after the last batch of its transaction).
"""

from collections import deque
from collections.abc import Iterable

from broker.log.txn_index import AbortedTxn
from cluster.records.batch import BatchHeader
from cluster.records.record import ControlType, EndTxnMarker


class TransactionTracker:
    """Told of every batch in the order of the log. `aborted` are the transactions of that part of the log."""

    def __init__(self, aborted: Iterable[AbortedTxn]) -> None:
        self._coming = deque(sorted(aborted, key=lambda entry: entry.first_offset))
        #: By producer id: the aborted transaction that it is in, and whether one of its batches was met.
        self._aborted: dict[int, tuple[AbortedTxn, bool]] = {}
        #: Producers in a transaction that was committed, or is not decided, with batches that were met.
        self._committed: set[int] = set()

    def on_data(self, header: BatchHeader) -> bool:
        """Whether the records of this batch were aborted: nobody who may see them is left."""
        self._begin_up_to(header.last_offset)
        if not header.is_transactional:
            return False
        known = self._aborted.get(header.producer_id)
        if known is None:
            self._committed.add(header.producer_id)
            return False
        self._aborted[header.producer_id] = (known[0], True)
        return True

    def on_marker(self, header: BatchHeader, marker: EndTxnMarker | None) -> tuple[bool, AbortedTxn | None]:
        """Whether this control batch has outlived its transaction, and what it aborted where it has not.

        `marker` is None for a control record that ends no transaction; it stays.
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
        while self._coming and self._coming[0].first_offset <= offset:
            aborted = self._coming.popleft()
            self._aborted.setdefault(aborted.producer_id, (aborted, False))
