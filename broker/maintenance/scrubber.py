"""Reads all logs in the background at a bounded rate, so that damage is found while sound copies still exist.

It reads the device and not the page cache, which it leaves as it is. Damaged batches are reported for repair, or
written again if the cache still has them. Indexes are rebuilt from the batches, and small files from memory.
"""

import logging
from collections.abc import Callable, Mapping
from functools import partial

from broker.log import names
from broker.log.damage import STEP_BYTES, Checked, check_bytes
from broker.log.index import IndexCheck
from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from broker.log.scan import Damage
from broker.log.segment import INDEX_SIZE_MAX, Segment
from broker.log.txn_check import TxnIndexCheck
from broker.maintenance.segment_access import SegmentAccess
from broker.replication.cached_reads import when_cached
from cluster.config.properties import BrokerProperties
from cluster.errors import KafkaError
from cluster.records.batch import HEADER, HEADER_SIZE, BatchHeader
from cluster.records.record import EndTxnMarker, decode_records, parse_end_txn_marker
from cluster.seams import Clock, Disk, Unreadable
from cluster.storage import read_optional_file

log = logging.getLogger(__name__)

#: The least that a batch and a segment count towards the rate. This bounds the CPU time for many small ones.
BATCH_BYTES_MIN = 2048
SEGMENT_BYTES_MIN = 64 * 1024
#: A batch that is larger than one step is read whole up to this size, and through the page cache above it.
BATCH_BYTES_MAX = 16 * 2**20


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
        await self._restore(self._logs.small_files(), self._logs.restore_small_files)
        for name, partition_log in tuple(self._logs.logs.items()):
            if not partition_log.closed:
                partition_log.small_files.replace_unreadable_epochs(partition_log.log_end_offset)
                contents = partition_log.small_files.contents()
                await self._restore(contents, partial(_restore_small_files, partition_log))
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

    async def _restore(self, contents: Mapping[str, bytes], restore: Callable[[], list[str]]) -> None:
        """Call `restore`, which may block, if a file does not hold its `contents`."""
        disk = self._logs.disk
        try:
            if not await disk.start(partial(_all_hold, disk, contents)).wait():
                for path in restore():
                    self.rewritten_files += 1
                    log.warning("%s was corrupt and is rewritten from memory", disk.full_path(path))
        except OSError as error:
            self._on_storage_error(error)

    async def _scrub(self, access: SegmentAccess, transactions: TxnIndexCheck | None) -> bool:
        """Verify the batches that the segment has now, and its indexes.

        Return False if some batches were not seen, so that the transactions of later segments cannot be checked.
        """
        segment, stored = access.segment, access.current()
        if stored is None or stored.end_of(segment) <= stored.start_offset:
            return stored is not None
        if segment.is_missing:
            return False
        await when_cached(self._logs.files, lambda: segment.txn_index.entries() if access.current() else [])
        index_contents = await self._read_indexes(segment)
        stored = access.current()
        if stored is None:
            return False
        if transactions is not None:
            transactions.begin_segment(segment.base_offset, stored.end_of(segment), segment.txn_index.entries())
        indexes = IndexCheck(segment.base_offset, *index_contents)
        position, offset, end, is_sound = 0, segment.base_offset, segment.size, True
        while stored is not None:
            checked, data = await self._check(access, position, offset)
            if checked is None:
                return False
            for batch_position, header in checked.batches:
                indexes.on_batch(batch_position, header)
                if transactions is not None:
                    transactions.on_batch(header, _marker_at(data, batch_position - position, header))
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
            log.warning("%s: an index of segment %d was corrupt and is rebuilt", access.name, segment.base_offset)
            segment.remove_indexes()
            segment.rebuild_indexes()
        entries = segment.txn_index.entries()
        if transactions is not None and stored.is_loaded and (corrected := transactions.corrected(entries)) != entries:
            self.rewritten_files += 1
            log.warning("%s was corrupt and is rebuilt from the log", self._logs.disk.full_path(segment.txn_index.path))
            segment.txn_index.rewrite(corrected)
        return True

    async def _read_indexes(self, segment: Segment) -> tuple[bytes, bytes]:
        if segment.active:
            return segment.index_contents()
        disk, paths = self._logs.disk, segment.index_paths()
        for job in self._logs.files.deferred(paths[0].rpartition("/")[0]):
            await job.wait()
        return await disk.start(lambda: (_read_index(disk, paths[0]), _read_index(disk, paths[1]))).wait()

    async def _check(self, access: SegmentAccess, position: int, offset: int) -> tuple[Checked | None, bytes]:
        """Check the batches at `position` and return their bytes. The result is None if the segment has changed."""
        segment = access.segment
        on_device = await self._read_device(access, position, STEP_BYTES)
        if len(on_device) >= HEADER_SIZE:
            # The following batch is needed to confirm a gap.
            needed = BatchHeader._make(HEADER.unpack_from(on_device)).size + STEP_BYTES // 2
            if STEP_BYTES < needed <= BATCH_BYTES_MAX:
                on_device = await self._read_device(access, position, 2 * needed)
        stored = access.current()
        checked = None if stored is None else check_bytes(stored, segment, on_device, position, offset)
        if checked is not None:
            return checked, on_device
        checked = await when_cached(self._logs.files, partial(access.check, position, offset))
        if checked is None or not checked.batches:
            return checked, b""
        last_position, last = checked.batches[-1]
        cached = segment.file.pread(last_position + last.size - position, position)
        if not cached.startswith(on_device[: len(cached)]):
            self.rewritten_files += 1
            path = self._logs.disk.full_path(segment.path(names.LOG_SUFFIX))
            log.warning("%s was corrupt on the disk at byte %d, and is rewritten from the page cache", path, position)
            segment.file.pwrite((cached,), position)
            await segment.file.sync_async()
        return (checked, cached) if access.current() else (None, b"")

    async def _read_device(self, access: SegmentAccess, position: int, length: int) -> bytes:
        """Return up to `length` bytes of the segment's log file. Those that the device cannot read are zeros."""
        disk, segment = self._logs.disk, access.segment
        length = min(length, segment.size - position)
        if length <= 0:
            return b""
        try:
            return await disk.start(
                partial(disk.read_uncached, segment.path(names.LOG_SUFFIX), length, position)
            ).wait()
        except Unreadable:
            return bytes(length)
        except FileNotFoundError:
            # The file is being renamed, or has vanished. Reading it through the cache finds out which.
            return b""

    async def _throttle(self, size: int) -> None:
        rate = self._bytes_per_second
        await self._clock.sleep_ms(1000 * size / rate if rate else 0)


def _restore_small_files(partition_log: PartitionLog) -> list[str]:
    return [] if partition_log.closed else partition_log.small_files.restore()


def _all_hold(disk: Disk, contents: Mapping[str, bytes]) -> bool:
    return all(read_optional_file(disk, path, len(content)) == content for path, content in contents.items())


def _read_index(disk: Disk, path: str) -> bytes:
    """Return an index file from the device. A missing one is empty, and is rebuilt when it is needed."""
    try:
        return disk.read_uncached(path, min(disk.file_size(path), INDEX_SIZE_MAX), 0)
    except FileNotFoundError:
        return b""


def _marker_at(data: bytes, position: int, header: BatchHeader) -> EndTxnMarker | None:
    try:
        return parse_end_txn_marker(decode_records(data, header, position)) if header.is_control else None
    except KafkaError:
        return None
