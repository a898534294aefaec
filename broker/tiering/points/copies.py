"""Brings the snapshot of a partition up to a restore point. Only the batches since the previous point are uploaded.

The whole log is uploaded anew if it does not continue the snapshot, or if compaction has made it less than half as
large.
"""

from collections.abc import Callable
from contextlib import suppress

from broker.log.partition_log import PartitionLog
from broker.log.read.reader import LogSlice
from broker.maintenance.pacing import Pacer
from broker.maintenance.step_runner import LogChanged
from broker.replication.cached_reads import when_cached
from broker.tiering import upload
from broker.tiering.leader import TieringServices
from cluster.bucket import names
from cluster.bucket.documents import ObjectCorrupt
from cluster.bucket.points import Piece, PointLog
from cluster.records.batch import parse_header
from cluster.seams import ObjectMissing


class LogCopy:
    """The upload that brings one partition's part of a topic snapshot up to a restore point.

    No compaction may have begun since the cut. `check` raises if the log must no longer be read.
    """

    def __init__(
        self, log: PartitionLog, directory: str, number: int, check: Callable[[], None], services: TieringServices
    ) -> None:
        self._log = log
        self._directory = directory
        self._number = number
        self._check = check
        self._services = services

    async def update(self, earlier: PointLog | None, cut: PointLog) -> PointLog:
        """Raises LogChanged, StoreError and the errors of the log."""
        if earlier is not None and await self._continues(earlier, cut):
            start_offset = max(earlier.start_offset, cut.start_offset)
            pieces = [each for each in earlier.pieces if each.next_offset > start_offset]
            if sum(each.size for each in pieces) <= 2 * self._log.size_bytes:
                with suppress(ObjectMissing, ObjectCorrupt):
                    return await self._extend(pieces, earlier.end_offset, cut._replace(start_offset=start_offset))
        return await self._extend([], cut.start_offset, cut)

    async def _continues(self, earlier: PointLog, cut: PointLog) -> bool:
        log = self._log
        end_offset = earlier.end_offset
        if not (earlier.is_copy and cut.start_offset < end_offset <= cut.end_offset):
            return False
        epoch, crc = await self._last_batch(end_offset)
        is_same = epoch == earlier.last_epoch and (crc == earlier.last_crc or end_offset <= log.clean_end_offset)
        # A tombstone or a marker that is gone from the log would never reach the topic snapshot.
        return is_same and log.purge.offset <= end_offset

    async def _extend(self, pieces: list[Piece], first_offset: int, cut: PointLog) -> PointLog:
        purge = self._log.purge
        pacer = Pacer(self._services.clock)
        offset = first_offset
        content = bytearray()
        while offset < cut.end_offset:
            found = await self._read(offset, upload.READ_BYTES, cut.end_offset)
            offset = found.next_offset if found.data else cut.end_offset
            content += found.data
            if content and (offset >= cut.end_offset or len(content) >= upload.PART_BYTES // 2):
                await self._add_piece(pieces, content, offset)
                content = bytearray()
            await pacer.step()
        if self._log.purge != purge and self._log.purge.offset > first_offset:
            raise LogChanged
        epoch, crc = await self._last_batch(cut.end_offset) if pieces else (-1, 0)
        return cut._replace(last_epoch=epoch, last_crc=crc, pieces=tuple(pieces))

    async def _add_piece(self, pieces: list[Piece], content: bytearray, next_offset: int) -> None:
        """Small pieces of a similar size are joined, so that their number does not grow with time."""
        while pieces and pieces[-1].size < min(2 * len(content), upload.PART_BYTES // 4):
            content[:0] = await self._services.bucket.read(pieces.pop().name)
        name = self._directory + names.new_stem(self._number, self._services.rng.uuid()) + names.PART_SUFFIX
        await self._services.uploader.write(name, bytes(content))
        pieces.append(Piece(name, next_offset, len(content)))

    async def _last_batch(self, end_offset: int) -> tuple[int, int]:
        data = (await self._read(end_offset - 1, 1, end_offset)).data
        return self._log.epochs.epoch_of(end_offset - 1), parse_header(data).crc if data else 0

    async def _read(self, offset: int, max_bytes: int, end_offset: int) -> LogSlice:
        def read() -> LogSlice:
            self._check()
            if offset < self._log.segments.first.base_offset:
                raise LogChanged
            # Kafka Streams deletes the records of a repartition topic as soon as it has committed their offsets.
            return self._log.read_with_deleted(offset, max_bytes, end_offset)

        return await when_cached(self._log.files, read)
