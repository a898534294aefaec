"""Collects what must be known of a log's batches to complete its copy. No I/O."""

from dataclasses import dataclass, field
from typing import Final

from cluster.bucket.manifest import UnmarkedTxn
from cluster.metadata.remote_log import EpochStart
from cluster.records.batch import NO_TIMESTAMP, BatchHeader, parse_header, stamp
from cluster.records.record import ControlType, EndTxnMarker, assemble, build_empty_batch, build_end_txn_marker

#: The cluster never hands out producer ids this high, so a client made them up and they cannot collide.
PRODUCER_ID_MAX: Final = 2**62


@dataclass(slots=True)
class LogSurvey:
    """What the batches of one log, from its start offset on, amount to."""

    #: The offset after the last batch, or 0 without one.
    end_offset: int = 0
    max_timestamp: int = NO_TIMESTAMP
    max_producer_id: int = -1
    #: The producer epoch of each open transaction, by producer id.
    open_transactions: dict[int, int] = field(default_factory=dict)
    #: The transactions that have ended, but whose markers the object store or the backup lacks.
    unmarked: tuple[UnmarkedTxn, ...] = ()
    #: The leader epochs of the original log. A restore gives the batches others.
    epochs: list[EpochStart] = field(default_factory=list)

    @property
    def missing_markers(self) -> list[UnmarkedTxn]:
        return [*self.unmarked, *(UnmarkedTxn(*each, is_aborted=True) for each in self.open_transactions.items())]

    def add(self, header: BatchHeader) -> None:
        self.end_offset = header.next_offset
        if not self.epochs or self.epochs[-1].leader_epoch != header.leader_epoch:
            self.epochs.append(EpochStart(header.leader_epoch, header.base_offset))
        self.max_timestamp = max(self.max_timestamp, header.latest_timestamp)
        if self.max_producer_id < header.producer_id < PRODUCER_ID_MAX:
            self.max_producer_id = header.producer_id
        if header.is_control:
            if header.record_count:
                self.open_transactions.pop(header.producer_id, None)
        elif header.is_transactional and header.producer_id >= 0:
            self.open_transactions[header.producer_id] = header.producer_epoch

    def closing_batches(self, end_offset: int, taken_ms: int) -> bytes:
        """Return the batches that complete the log: an empty one up to `end_offset`, then the missing markers."""
        batches = []
        if self.end_offset < end_offset:
            # A segment that begins without a timestamp would never be rolled by time.
            timestamp = taken_ms if self.max_timestamp == NO_TIMESTAMP else self.max_timestamp
            header = parse_header(build_empty_batch(end_offset - 1, end_offset, 0))
            batches.append(assemble(header._replace(base_timestamp=timestamp, max_timestamp=timestamp), b""))
        for offset, (producer_id, epoch, is_aborted) in enumerate(self.missing_markers, end_offset):
            outcome = EndTxnMarker(ControlType.ABORT if is_aborted else ControlType.COMMIT, 0)
            marker = build_end_txn_marker(outcome, producer_id=producer_id, producer_epoch=epoch, timestamp=taken_ms)
            stamp(marker, offset, 0)
            batches.append(marker)
        return b"".join(batches)
