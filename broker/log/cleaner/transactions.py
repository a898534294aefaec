"""Tracks transactions during compaction: which batches were aborted, and which markers are no longer needed.

No I/O. Source: KIP-98; KIP-534 (a marker is removed some time after the last batch of its transaction).
"""

from collections import deque
from collections.abc import Iterable

from broker.log.storage.txn_index import AbortedTxn
from cluster.records.batch import BatchHeader


class TransactionTracker:
    """Must see the batches in log order. `aborted` holds the aborted transactions of that part of the log.

    Differs from Kafka: an aborted transaction ends at the offset in its index entry, whether or not its marker is seen.
    A corrupt marker below the log start offset is never repaired, and its producer's later batches are not aborted.
    """

    def __init__(self, aborted: Iterable[AbortedTxn]) -> None:
        #: For each producer id, the aborted transactions that end at or after the latest batch, in log order.
        self._aborted: dict[int, deque[AbortedTxn]] = {}
        for each in sorted(aborted, key=lambda entry: entry.last_offset):
            self._aborted.setdefault(each.producer_id, deque()).append(each)
        #: The producers that have a transactional batch after their latest marker.
        self._with_batches: set[int] = set()

    def on_data(self, header: BatchHeader) -> bool:
        """Return whether the batch belongs to an aborted transaction."""
        if not header.is_transactional:
            return False
        self._with_batches.add(header.producer_id)
        return self._aborted_with(header) is not None

    def on_marker(self, header: BatchHeader) -> tuple[bool, AbortedTxn | None]:
        """Return (whether the marker is obsolete, the aborted transaction that must stay in the index).

        A marker is obsolete if no batch of its transaction remains.
        """
        if header.producer_id not in self._with_batches:
            return True, None
        self._with_batches.remove(header.producer_id)
        return False, self._aborted_with(header)

    def _aborted_with(self, header: BatchHeader) -> AbortedTxn | None:
        """Return the aborted transaction that a batch or a marker belongs to."""
        aborted = self._aborted.get(header.producer_id)
        while aborted and aborted[0].last_offset < header.base_offset:
            aborted.popleft()
        return aborted[0] if aborted and aborted[0].first_offset <= header.last_offset else None
