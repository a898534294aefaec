"""Reads all logs in the background at a bounded rate, so that damage is found while intact copies still exist.

It reads the device and not the page cache, which it leaves as it is. Damaged batches are reported for repair, or
written again if the cache still has them. Indexes are rebuilt from the batches, and small files from memory.
"""

import logging
from collections.abc import Awaitable, Callable, Mapping
from functools import partial

from broker.log import names
from broker.log.catalog.entry import EMPTY, Checksum
from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from broker.log.storage.damage import STEP_BYTES, Checked, check_batches, check_bytes
from broker.log.storage.index import IndexCheck
from broker.log.storage.scan import FileMissing, LogCorrupt
from broker.log.storage.segment import Segment
from broker.log.storage.segment_indexes import INDEX_SIZE_MAX
from broker.maintenance.pacing import Pacer
from broker.maintenance.repair.scrub_schedule import ScrubWindow, next_window
from broker.maintenance.step_runner import LogChanged, StepRunner
from broker.replication.cached_reads import when_cached
from broker.replication.flusher import Flusher
from cluster.config.properties import BrokerProperties
from cluster.records.batch import HEADER_SIZE, unpack_header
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
        flusher: Flusher,
        on_storage_error: Callable[[OSError], None],
    ) -> None:
        self._logs = logs
        self._clock = clock
        self._properties = properties
        self._flusher = flusher
        self._on_storage_error = on_storage_error
        #: Totals since the process started.
        self.verified_bytes = 0
        self.rewritten_files = 0

    @property
    def _bytes_per_second(self) -> int:
        return self._properties.integer("blumfeld.log.scrub.bytes.per.second")

    async def run(self) -> None:
        catalog = self._logs.catalog
        while True:
            period_ms = self._properties.integer("blumfeld.log.scrub.backoff.ms")
            running_ms = catalog.running_ms()
            window = next_window(catalog.scrubbed_until_ms, running_ms, period_ms)
            await self._clock.sleep_ms(max(window.end_ms - running_ms, 0))
            if self._bytes_per_second:
                await self._scrub_due(window)
            catalog.scrubbed_until_ms = window.end_ms

    async def _scrub_due(self, window: ScrubWindow) -> None:
        pacer = Pacer(self._clock)
        if window.includes("catalog"):
            await self._reporting_errors(self._scrub_catalog())
        for name, partition_log in tuple(self._logs.logs.items()):
            if window.includes(str(name)):
                await self._reporting_errors(self._scrub_small_files(partition_log))
            for segment in tuple(partition_log.segments):
                if not self._bytes_per_second:
                    return
                if not window.includes(f"{name}/{segment.base_offset}"):
                    await pacer.step()
                    continue
                if segment.next_offset > partition_log.log_start_offset and not segment.is_lost:
                    await self._reporting_errors(self._scrub(partition_log, segment))
                await self._throttle(SEGMENT_BYTES_MIN)

    async def _reporting_errors(self, work: Awaitable[None]) -> None:
        try:
            await work
        except LogChanged:
            return
        except OSError as error:
            self._on_storage_error(error)

    def _on_corrupt(self, path: str) -> None:
        self.rewritten_files += 1
        log.warning("%s was corrupt and is written again", self._logs.disk.full_path(path))

    async def _scrub_catalog(self) -> None:
        for name in await self._logs.catalog.scrub():
            self._on_corrupt(name)
            await self._logs.catalog.commit().wait()

    async def _scrub_small_files(self, partition_log: PartitionLog) -> None:
        disk, small_files = self._logs.disk, partition_log.small_files
        runner = StepRunner(partition_log, (), self._flusher, self._clock)
        await runner.settle()
        if not await disk.start(partial(_all_hold, disk, small_files.contents())).wait():
            runner.check()
            for path in small_files.restore():
                self._on_corrupt(path)

    async def _scrub(self, partition_log: PartitionLog, segment: Segment) -> None:
        """Verify the batches that the segment has now, and its indexes."""
        disk, runner = self._logs.disk, StepRunner(partition_log, [segment], self._flusher, self._clock)
        await runner.settle()
        for path, checksum in segment.checksums().items():
            is_intact = await disk.start(partial(_has_checksum, disk, path, checksum)).wait()
            runner.check()
            if not is_intact:
                self._on_corrupt(path)
                self._on_storage_error(FileMissing(path))
        if segment.txn_index.checksum is None:
            # An append or a truncation that finds the index corrupt does not fail, and so reports nothing.
            self._on_storage_error(FileMissing(segment.txn_index.path))
        indexes = IndexCheck(segment.base_offset, *await self._read_indexes(segment))
        position, offset, end, awaits_repair = 0, segment.base_offset, segment.size, False
        while True:
            runner.check()
            checked = await self._check(runner, partition_log, segment, position, offset)
            for batch_position, header in checked.batches:
                indexes.on_batch(batch_position, header)
            if (damage := checked.damage) is not None:
                # Damage below the log start offset is never repaired. Once it is known, a rebuild passes over it.
                awaits_repair |= damage.next_offset > partition_log.log_start_offset or damage not in segment.damage
                path = segment.path(names.LOG_SUFFIX)
                self._on_storage_error(LogCorrupt(path, damage.start, damage.first_offset, "the batch is corrupt"))
            size = checked.position - position
            self.verified_bytes += size
            position, offset = checked.position, checked.offset
            await self._throttle(max(size, BATCH_BYTES_MIN * len(checked.batches)))
            if checked.is_at_end or (position >= end and segment.size > end):
                break
        runner.check()
        if not awaits_repair and not indexes.all_matched:
            self.rewritten_files += 1
            log.warning(
                "%s: an index of segment %d was corrupt and is rebuilt", partition_log.partition, segment.base_offset
            )
            segment.indexes.discard_files()
            segment.rebuild_indexes()

    async def _read_indexes(self, segment: Segment) -> tuple[bytes, bytes]:
        if segment.active:
            return segment.indexes.contents()
        disk, paths = self._logs.disk, segment.index_paths()
        for job in self._logs.files.deferred(paths[0].rpartition("/")[0]):
            await job.wait()
        return await disk.start(lambda: (_read_index(disk, paths[0]), _read_index(disk, paths[1]))).wait()

    async def _check(
        self, runner: StepRunner, partition_log: PartitionLog, segment: Segment, position: int, offset: int
    ) -> Checked:
        """Check some batches from `position` on."""
        on_device = await self._read_device(segment, position, STEP_BYTES)
        if len(on_device) >= HEADER_SIZE:
            needed = unpack_header(on_device, 0).size
            if STEP_BYTES < needed <= BATCH_BYTES_MAX:
                on_device = await self._read_device(segment, position, needed)

        def check() -> tuple[Checked, bool]:
            runner.check()
            intact = check_bytes(segment, partition_log.epochs, on_device, position, offset)
            return intact or check_batches(segment, partition_log.epochs, position, offset), intact is not None

        checked, is_on_device = await when_cached(self._logs.files, check)
        if is_on_device or not checked.batches:
            return checked
        last_position, last = checked.batches[-1]
        cached = segment.file.pread(last_position + last.size - position, position)
        if not cached.startswith(on_device[: len(cached)]):
            self.rewritten_files += 1
            path = self._logs.disk.full_path(segment.path(names.LOG_SUFFIX))
            log.warning("%s was corrupt on the disk at byte %d, and is rewritten from the page cache", path, position)
            segment.file.pwrite((cached,), position)
            await segment.file.sync_async()
        return checked

    async def _read_device(self, segment: Segment, position: int, length: int) -> bytes:
        """Return up to `length` bytes of the segment's log file. Those that the device cannot read are zeros."""
        disk = self._logs.disk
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


def _all_hold(disk: Disk, contents: Mapping[str, bytes]) -> bool:
    return all(read_optional_file(disk, path, len(content)) == content for path, content in contents.items())


def _read_index(disk: Disk, path: str) -> bytes:
    """Return an index file from the device. A missing one is empty, and is rebuilt when it is needed."""
    try:
        return disk.read_uncached(path, min(disk.file_size(path), INDEX_SIZE_MAX), 0)
    except FileNotFoundError:
        return b""


def _has_checksum(disk: Disk, path: str, checksum: Checksum) -> bool:
    try:
        return EMPTY.extended(disk.read_uncached(path, checksum.size, 0)) == checksum
    except (FileNotFoundError, Unreadable):
        return False
