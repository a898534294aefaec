"""Brings the copy of one partition up to the end offset of a cut.

The copier fetches with the leader epoch of its last batch, so the leader reports a truncation. A gap among the new
offsets means that compaction may have replaced a record by one after the cut, so the run takes another cut.
"""

import asyncio
from dataclasses import replace
from typing import Final

from client.offsets import EARLIEST, OffsetAndTimestamp
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, Uuid
from cluster.records.batch import iterate_batches
from cluster.seams import Buffer
from tools.backup.compaction_configs import delete_retention_ms_of, read_compaction_configs
from tools.backup.folder import BatchWriter, Folder
from tools.backup.manifest import PartitionCopy
from tools.copying.calls import BackupAdmin, ServingLeader
from tools.copying.fetched_batches import checked_batches, has_diverged, whole_batches
from tools.copying.progress import Progress

#: A file is closed once it has this size. Deleted records leave the backup with their file.
FILE_BYTES: Final = 128 * 2**20
TOPIC_GONE: Final = (ErrorCode.UNKNOWN_TOPIC_ID, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)


class _LogChanged(Exception):
    """The log is no longer the one that the cut was taken of."""


class PartitionCopier:
    """Extends `copy` to each cut of one backup. After `run`, `copy` is complete unless `outdated` is set.

    `delete_retention_ms` is the topic's config at the first cut.
    """

    def __init__(
        self,
        admin: BackupAdmin,
        folder: Folder,
        progress: Progress,
        key: TopicPartition,
        topic_id: Uuid,
        copy: PartitionCopy,
        *,
        delete_retention_ms: int = 0,
    ) -> None:
        self._admin = admin
        self._folder = folder
        self._progress = progress
        self._key = key
        self._topic_id = topic_id
        self._writer: BatchWriter | None = None
        #: The offset after the last copied batch, and the leader epoch of that batch or -1.
        self._position, self._epoch = copy.start_offset, -1
        #: The offset up to which this run extends the copy.
        self._end_offset = 0
        self._clock = admin.cluster.clock
        self._delete_retention_ms = delete_retention_ms
        #: When the copy's first batch was fetched, and from which leader.
        self._began_ms = 0
        self._first_leader: ServingLeader | None = None
        #: The copied records below this offset may have lost a tombstone or a marker in a later gap.
        self._doubted_end_offset = 0
        #: For how long the copy had run when it came to that gap.
        self._gap_after_ms = 0
        self.copy = copy
        #: Why the copy does not show the partition as it was at the cut, or "" if it does.
        self.outdated = ""

    async def run(self, start_offset: int, end: OffsetAndTimestamp) -> None:
        """Raises KafkaError and OSError."""
        self.outdated, self._doubted_end_offset = "", 0
        if end.offset < self.copy.end_offset or start_offset < self.copy.start_offset:
            self._discard()
        self._start_at(min(start_offset, end.offset))
        self._end_offset = end.offset
        try:
            # An equal epoch proves that a log without new records has not been truncated either.
            if self._position < end.offset or self._epoch not in (-1, end.leader_epoch):
                while await self._copy_chunk(end):
                    pass
            self.copy = replace(self.copy, end_offset=self._end_offset)
            await self._finish_file()
            if self._doubted_end_offset > self.copy.start_offset and await self._was_slow():
                await self._compare_with_log(self._doubted_end_offset)
        except _LogChanged:
            self.outdated = self.outdated or "its log was truncated"
            self._discard()
        except KafkaError as error:
            if error.code not in TOPIC_GONE:
                raise
            self.outdated = "its topic was deleted"
            self._discard()
        finally:
            self._close_file()

    @property
    def _is_empty(self) -> bool:
        return self._writer is None and not self.copy.files

    def _start_at(self, offset: int) -> None:
        """Drop the files below the log start offset, and continue after the last remaining one."""
        files = tuple(file for file in self.copy.files if file.end_offset > offset)
        self.copy = replace(self.copy, start_offset=offset, end_offset=max(offset, self.copy.end_offset), files=files)
        self._position, self._epoch = (files[-1].end_offset, files[-1].leader_epoch) if files else (offset, -1)

    def _discard(self) -> None:
        self._close_file()
        self.copy = PartitionCopy(is_compacted=self.copy.is_compacted)

    async def _copy_chunk(self, end: OffsetAndTimestamp) -> bool:
        """Fetch once, and return whether more remains. The position has then advanced."""
        position, asked_ms = self._position, self._clock.wall_ms()
        try:
            data, leader = await self._admin.fetch_with_leader(self._key, self._topic_id, position, self._epoch)
        except KafkaError as error:
            if error.code is not ErrorCode.OFFSET_OUT_OF_RANGE:
                raise
            start_offset = await self._log_start_above(position)
            # Retention has overtaken the copy.
            self._discard()
            self._start_at(min(start_offset, end.offset))
            return self._position < end.offset
        if self._is_empty:
            self._began_ms, self._first_leader = asked_ms, leader
        if has_diverged(data):
            raise _LogChanged
        if not data.records and max(position, data.high_watermark) < end.offset:
            # The log was truncated, or the high watermark of a new leader lags. The next cut waits for that.
            self.outdated, self._end_offset = "its leader changed", max(position, self.copy.end_offset)
            return False
        assert isinstance(data.records, bytes | bytearray | memoryview | None), "decoded records are one buffer"
        # A broker always sends the first batch whole, so a partial one is left to be reported as damage.
        has_more = self._write(whole_batches(self._key, data) or data.records or b"", end, leader)
        if self._writer is not None and self._writer.size_bytes >= FILE_BYTES:
            await self._finish_file()
        return has_more

    async def _log_start_above(self, offset: int) -> int:
        """Return the log start offset after `offset` was out of range. Raise _LogChanged if that is not the cause."""
        start_offset = (await self._admin.offsets_at([self._key], EARLIEST))[self._key].offset
        if start_offset <= offset:
            raise _LogChanged
        return start_offset

    def _write(self, records: Buffer, end: OffsetAndTimestamp, leader: ServingLeader) -> bool:
        """Write the batches below the end offset, and return whether more may follow."""
        began_at, size_bytes, last = self._position, 0, None
        for header, has_gap in checked_batches(
            self._key, records, began_at, end.offset, may_begin_earlier=self._epoch < 0
        ):
            if header.next_offset > end.offset or header.leader_epoch > end.leader_epoch >= 0:
                raise _LogChanged
            if header.next_offset <= self.copy.end_offset:
                # The copy ends in a gap, in which a new leader still has records. Their tombstones may be gone soon.
                self.outdated = "its leader changed"
                raise _LogChanged
            if has_gap:
                self._on_gap(began_at, header.next_offset, leader)
            self._position, self._epoch = header.next_offset, header.leader_epoch
            size_bytes, last = size_bytes + header.size, header
        is_past_end = not records or size_bytes < len(records)
        if last is not None:
            self._writer = self._writer or self._folder.new_file()
            self._writer.append(memoryview(records)[:size_bytes], last)
            self._progress.advance(self._position - began_at, size_bytes)
        if is_past_end and self._position < end.offset:
            self._on_gap(began_at, end.offset, leader)
        return not is_past_end and self._position < end.offset

    def _on_gap(self, fetch_offset: int, end_offset: int, leader: ServingLeader) -> None:
        """Records below `end_offset` are missing. Compaction may have replaced them with records after the cut."""
        if end_offset > self.copy.end_offset:
            self.outdated = "compaction removed new records before they were copied"
            if self.copy.first_size_bytes:
                # The gap may have held a tombstone or a marker for the records of an earlier run. The age of that run
                # cannot rule this out, because the topic's config may have been another meanwhile.
                raise _LogChanged
            if not self._is_empty:
                self._check_leader(leader)
                self._doubted_end_offset, self._gap_after_ms = fetch_offset, self._clock.wall_ms() - self._began_ms

    def _check_leader(self, leader: ServingLeader) -> None:
        """Each replica compacts by itself. One may have removed a tombstone while another still has the key's value."""
        if leader != self._first_leader:
            self.outdated = "its leader changed"
            raise _LogChanged

    async def _was_slow(self) -> bool:
        """Return whether a tombstone may have expired before the last gap. The config may have changed meanwhile."""
        topic = self._key.topic
        retention_ms = delete_retention_ms_of(await read_compaction_configs(self._admin, [topic]), topic)
        return not 0 <= self._gap_after_ms < min(self._delete_retention_ms, retention_ms) // 2

    async def _compare_with_log(self, end_offset: int) -> None:
        """Raise _LogChanged unless the log still has all copied records below `end_offset`.

        Compaction removes a tombstone or a marker only after the records that it applies to.
        """
        offset, in_log = self.copy.start_offset, 0
        self._progress.total += end_offset - offset
        while offset < end_offset:
            try:
                data, leader = await self._admin.fetch_with_leader(self._key, self._topic_id, offset, -1)
            except KafkaError as error:
                if error.code is not ErrorCode.OFFSET_OUT_OF_RANGE:
                    raise
                # The copy drops what retention has deleted.
                self._start_at(min(await self._log_start_above(offset), self.copy.end_offset))
                offset, in_log = self.copy.start_offset, 0
                continue
            self._check_leader(leader)
            headers = [header for _, header in iterate_batches(whole_batches(self._key, data))]
            in_log += sum(each.record_count for each in headers if each.last_offset < end_offset)
            next_offset = min(headers[-1].next_offset, end_offset) if headers else end_offset
            self._progress.advance(next_offset - offset, 0)
            offset = next_offset
        compared, in_copy = range(self.copy.start_offset, end_offset), 0
        for chunk in self._folder.read(self.copy, self._key):
            in_copy += sum(each.record_count for _, each in chunk.batches if each.last_offset in compared)
            await asyncio.sleep(0)
        if in_copy != in_log:
            self.outdated = "compaction went on during a copy that took more than half of delete.retention.ms"
            raise _LogChanged

    async def _finish_file(self) -> None:
        if self._writer is not None:
            file = await self._writer.finish()
            self.copy, self._writer = replace(self.copy, files=(*self.copy.files, file)), None

    def _close_file(self) -> None:
        if self._writer is not None:
            self._writer.close()
            self._writer = None
