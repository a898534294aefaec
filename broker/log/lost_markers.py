"""Ends the transactions whose markers are among offsets that the operator gives up.

Without a marker, such a transaction would stay open, or share the outcome of its producer's next one. The indexes of
aborted transactions say how it ended. If they are lost too, it is aborted, so that no aborted record is ever served.
"""

from collections.abc import Iterator

from broker.log.catalog.entry import Damage
from broker.log.partition_log import PartitionLog
from broker.log.producers.state import NO_TXN, ProducerEntry, ProducerStates
from broker.log.storage.steps import Batch, Step, read_batches
from cluster.records.batch import stamp
from cluster.records.record import ControlType, EndTxnMarker, build_end_txn_marker, read_end_txn_marker


class LostMarkers:
    """The markers for the offsets from `first_offset` to `next_offset`. `states` is the producer state before them."""

    def __init__(self, log: PartitionLog, states: ProducerStates, first_offset: int, next_offset: int) -> None:
        self._log = log
        self._open = {producer: entry for producer, entry in states.entries.items() if entry.txn_first_offset != NO_TXN}
        self._offsets = range(first_offset, next_offset)
        #: The type of each open producer's next marker after the lost offsets.
        self._next_markers: dict[int, ControlType] = {}
        #: The result of `steps`: the batches to put in, and the producers whose transactions have an unknown outcome.
        self.batches: list[bytearray] = []
        self.unknown: list[int] = []

    def steps(self) -> Iterator[Step]:
        yield from self._find_next_markers()
        kinds = {producer: self._missing_marker(producer, entry) for producer, entry in self._open.items()}
        due = [(producer, kind) for producer, kind in kinds.items() if kind is not None]
        # If there are more unknown outcomes than offsets, a later abort must serve for some.
        due.sort(key=lambda each: self._next_markers.get(each[0]) is each[1])
        for offset, (producer, kind) in zip(self._offsets, due, strict=False):
            entry = self._open[producer]
            marker = EndTxnMarker(kind, max(entry.coordinator_epoch, 0))
            batch = build_end_txn_marker(
                marker, producer_id=producer, producer_epoch=entry.epoch, timestamp=entry.last_timestamp
            )
            stamp(batch, offset, max(self._log.epochs.epoch_of(offset), 0))
            self.batches.append(batch)

    def _find_next_markers(self) -> Iterator[Step]:
        if not self._open:
            return
        log, offset = self._log, self._offsets.stop
        for segment in log.segments.from_offset(offset):
            for item in read_batches(segment, log.epochs, offset):
                if not isinstance(item, Batch):
                    yield None if isinstance(item, Damage) else item
                elif item.header.is_control and item.header.base_offset >= offset:
                    marker = read_end_txn_marker(item.data, item.header)
                    if marker is not None and item.header.producer_id in self._open:
                        self._next_markers.setdefault(item.header.producer_id, marker.control_type)
                if len(self._next_markers) == len(self._open):
                    return

    def _missing_marker(self, producer: int, entry: ProducerEntry) -> ControlType | None:
        """Return the marker that a transaction needs, or None if a later one ends it rightly."""
        log, following = self._log, self._next_markers.get(producer)
        # An earlier transaction may have ended in unavailable offsets, so only the last batch is surely of this one.
        last_offset = entry.batches[-1].last_offset if entry.batches else entry.txn_first_offset
        now = log.producers.entries.get(producer)
        if log.knows_producers and now is not None and 0 <= now.txn_first_offset <= last_offset:
            return None
        for segment in log.segments.from_offset(self._offsets.start):
            aborts = segment.txn_index.entries()
            if aborts is None and (segment.base_offset < self._offsets.stop or following is not ControlType.COMMIT):
                self.unknown.append(producer)
                return ControlType.ABORT
            for aborted in aborts or ():
                if aborted.producer_id == producer and aborted.first_offset <= last_offset <= aborted.last_offset:
                    return ControlType.ABORT if aborted.last_offset < self._offsets.stop else None
        if following is None and not log.knows_producers:
            self.unknown.append(producer)
            return ControlType.ABORT
        return None if following is ControlType.COMMIT else ControlType.COMMIT
