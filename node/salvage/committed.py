"""Selects from a stray or deleted log what a read_committed consumer would get, as batches for another cluster.

The batches keep their offsets and lose their producers. That cluster may have given the same ids to other producers,
whose writes would be dropped as duplicates. Aborted batches and markers therefore become gaps.
"""

from bisect import bisect_left
from collections.abc import Collection, Iterator
from typing import Protocol

from broker.log.storage.steps import Batch
from cluster.records import batch
from cluster.records.record import ControlType, assemble, read_end_txn_marker, trim_batch
from node.salvage.stray_log import Unavailable


class SalvagedLog(Protocol):
    start_offset: int

    def read(self) -> Iterator[Batch | Unavailable]: ...

    def is_committed(self, producer_id: int, offset: int) -> bool | None:
        """Return the outcome of the transaction at `offset`, whose marker may be unavailable, if that is known."""
        ...

    def later_outcomes(self, producer_ids: Collection[int]) -> dict[int, bool]:
        """Return whether the transactions that are open at the end of `read` were committed, as far as is known."""
        ...


class CommittedBatches:
    """Call `survey` first."""

    def __init__(self, log: SalvagedLog) -> None:
        self._log = log
        #: By producer id, the offset of the last batch of each transaction, and whether it is known to be committed.
        self._outcomes: dict[int, list[tuple[int, bool]]] = {}
        #: By producer id, the offset of the last batch of its open transaction, and the number of its records.
        self._open: dict[int, tuple[int, int]] = {}
        self.unavailable: list[Unavailable] = []
        #: The number of records in transactions that are open, or whose outcome is lost.
        self.undecided = 0

    def survey(self) -> Iterator[None]:
        """Read the log once to learn how each transaction ended. Yields after each batch."""
        for item in self._log.read():
            if isinstance(item, Unavailable):
                self._add_unavailable(item)
            elif item.header.is_transactional and item.header.record_count:
                self._add_transactional(item)
            yield
        outcomes = self._log.later_outcomes(self._open.keys())
        for producer_id in list(self._open):
            self._end(producer_id, outcomes.get(producer_id))

    def read(self) -> Iterator[bytearray]:
        """Also renews `unavailable`, because a running broker may have removed files since the survey."""
        start_offset, self.unavailable = self._log.start_offset, []
        for item in self._log.read():
            if isinstance(item, Unavailable):
                self._add_unavailable(item)
            elif self._is_visible(item.header):
                header = item.header._replace(
                    attributes=item.header.attributes & ~batch.TRANSACTIONAL_BIT,
                    producer_id=batch.NO_PRODUCER_ID,
                    producer_epoch=batch.NO_PRODUCER_EPOCH,
                    base_sequence=batch.NO_SEQUENCE,
                )
                data = assemble(header, item.data[batch.HEADER_SIZE :])
                yield data if header.base_offset >= start_offset else trim_batch(data, header, 0, start_offset)

    def _add_unavailable(self, lost: Unavailable) -> None:
        # The lost offsets may have held the marker of any open transaction.
        for producer_id, (offset, _) in list(self._open.items()):
            self._end(producer_id, self._log.is_committed(producer_id, offset))
        if lost.first_offset == lost.next_offset:
            return
        if self.unavailable and self.unavailable[-1].next_offset == lost.first_offset:
            lost = self.unavailable.pop()._replace(next_offset=lost.next_offset)
        self.unavailable.append(lost)

    def _add_transactional(self, item: Batch) -> None:
        header, producer_id = item.header, item.header.producer_id
        if not header.is_control:
            self._open[producer_id] = header.base_offset, self._open.get(producer_id, (0, 0))[1] + header.record_count
        elif producer_id in self._open and (marker := read_end_txn_marker(item.data, header)):
            self._end(producer_id, marker.control_type is ControlType.COMMIT)

    def _end(self, producer_id: int, is_committed: bool | None) -> None:
        offset, records = self._open.pop(producer_id)
        self._outcomes.setdefault(producer_id, []).append((offset, bool(is_committed)))
        if is_committed is None:
            self.undecided += records

    def _is_visible(self, header: batch.BatchHeader) -> bool:
        if header.is_control or not header.record_count:
            return False
        if not header.is_transactional:
            return True
        outcomes = self._outcomes[header.producer_id]
        return outcomes[bisect_left(outcomes, (header.base_offset, False))][1]
