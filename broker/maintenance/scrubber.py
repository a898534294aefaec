"""Reads all logs in the background at a bounded rate, so that damage is found while sound copies still exist.

Damaged batches are reported for repair. Indexes are rebuilt from the batches, and small files from memory.
"""

import logging
from collections.abc import Callable

from broker.log.damage import check_batches
from broker.log.index import IndexCheck
from broker.log.log_dir import LogDir
from broker.log.lookup import records_at
from broker.log.scan import Damage
from broker.log.segment import Segment
from broker.log.txn_check import TxnIndexCheck
from broker.maintenance.segment_access import SegmentAccess
from cluster.config.properties import BrokerProperties
from cluster.errors import KafkaError
from cluster.records.batch import BatchHeader
from cluster.records.record import EndTxnMarker, parse_end_txn_marker
from cluster.seams import Clock

log = logging.getLogger(__name__)

#: The least that a batch and a segment count towards the rate. This bounds the CPU time for many small ones.
BATCH_BYTES_MIN = 2048
SEGMENT_BYTES_MIN = 64 * 1024


class Scrubber:
    def __init__(
        self,
        *,
        logs: LogDir,
        clock: Clock,
        properties: BrokerProperties,
        on_damage: Callable[[SegmentAccess, Damage], None],
        on_storage_error: Callable[[OSError], None],
    ) -> None:
        self._logs = logs
        self._clock = clock
        self._properties = properties
        self._on_damage = on_damage
        self._on_storage_error = on_storage_error
        #: Totals since the process started.
        self.verified_bytes = 0
        self.rewritten_files = 0

    @property
    def _bytes_per_second(self) -> int:
        return self._properties.integer("blumfeld.log.scrub.bytes.per.second")

    async def run(self) -> None:
        while True:
            await self._clock.sleep_ms(self._properties.integer("blumfeld.log.scrub.backoff.ms"))
            if self._bytes_per_second:
                await self._scrub_all()

    async def _scrub_all(self) -> None:
        self._restore(self._logs.restore_small_files)
        for name, partition_log in tuple(self._logs.logs.items()):
            if not partition_log.closed:
                self._restore(partition_log.restore_small_files)
            transactions: TxnIndexCheck | None = TxnIndexCheck()
            for segment in tuple(partition_log.stored().segments):
                if not self._bytes_per_second:
                    return
                try:
                    if not await self._scrub(SegmentAccess(self._logs, name, segment), transactions):
                        transactions = None
                except OSError as error:
                    transactions = None
                    self._on_storage_error(error)
                await self._throttle(SEGMENT_BYTES_MIN)

    def _restore(self, restore_small_files: Callable[[], list[str]]) -> None:
        try:
            for path in restore_small_files():
                self.rewritten_files += 1
                log.warning("%s was damaged and is rewritten from memory", self._logs.disk.full_path(path))
        except OSError as error:
            self._on_storage_error(error)

    async def _scrub(self, access: SegmentAccess, transactions: TxnIndexCheck | None) -> bool:
        """Verify the batches that the segment has now, and its indexes.

        Return False if some batches were not seen, so that the transactions of later segments cannot be checked.
        """
        segment, stored = access.segment, access.current()
        if stored is None or stored.end_of(segment) <= stored.start_offset:
            return stored is not None
        if transactions is not None:
            transactions.begin_segment(segment.base_offset, stored.end_of(segment), segment.txn_index.entries())
        indexes = IndexCheck(segment.base_offset, *segment.index_contents())
        position, offset, end, is_sound = 0, segment.base_offset, segment.size, True
        while stored is not None:
            checked = check_batches(stored, segment, position, offset)
            for batch_position, header in checked.batches:
                indexes.on_batch(batch_position, header)
                if transactions is not None:
                    transactions.on_batch(header, _marker_at(segment, batch_position, header))
            if checked.damage is not None:
                is_sound = False
                self._on_damage(access, checked.damage)
            size = checked.position - position
            self.verified_bytes += size
            position, offset = checked.position, checked.offset
            await self._throttle(max(size, BATCH_BYTES_MIN * len(checked.batches)))
            stored = access.current()
            if checked.is_at_end or (position >= end and segment.size > end):
                break
        if stored is None or not is_sound:
            return False
        if not indexes.all_matched:
            self.rewritten_files += 1
            log.warning("%s: an index of segment %d was damaged and is rebuilt", access.name, segment.base_offset)
            segment.remove_indexes()
            segment.rebuild_indexes()
        entries = segment.txn_index.entries()
        if transactions is not None and stored.is_loaded and (corrected := transactions.corrected(entries)) != entries:
            self.rewritten_files += 1
            log.warning("%s was damaged and is rebuilt from the log", self._logs.disk.full_path(segment.txn_index.path))
            segment.txn_index.rewrite(corrected)
        return True

    async def _throttle(self, size: int) -> None:
        rate = self._bytes_per_second
        await self._clock.sleep_ms(1000 * size / rate if rate else 0)


def _marker_at(segment: Segment, position: int, header: BatchHeader) -> EndTxnMarker | None:
    try:
        return parse_end_txn_marker(records_at(segment, position, header)) if header.is_control else None
    except KafkaError:
        return None
