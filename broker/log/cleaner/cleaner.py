"""Compacts one log: keeps the latest record of each key at its offset, and removes the others.

This module decides which segments are read, in which order, and when the compacted segments replace them. It works in
short steps and never waits for the disk: it yields a `SyncDue` instead. Compaction stops if the log is truncated,
deleted or loses segments meanwhile. Source: KIP-58 (compaction lag), KIP-354 (maximum lag), KIP-534 (tombstones).
"""

from collections.abc import Iterator, Sequence
from functools import partial

from broker.log import names
from broker.log.cleaner.offset_map import STEP_RECORDS, OffsetMap
from broker.log.cleaner.policy import DirtyPart, SealedSegment, find_dirty_part, group_segments
from broker.log.cleaner.rewrite import Rewriter, is_last_of_producer
from broker.log.cleaner.swap import SegmentSwap, remove_unfinished
from broker.log.cleaner.transactions import TransactionTracker
from broker.log.config import LONG_MAX
from broker.log.partition_log import PartitionLog
from broker.log.scan import LogCorrupt, batch_error
from broker.log.segment import Segment
from broker.log.steps import CHUNK_BYTES, SYNC_BYTES, Step, SyncDue, load
from cluster.errors import KafkaError
from cluster.records.batch import HEADER, HEADER_SIZE, NO_TIMESTAMP, BatchHeader, checksum_matches
from cluster.records.record import decode_records, parse_end_txn_marker, records_payload
from cluster.seams import Buffer


def dirty_part_of(log: PartitionLog, *, now_ms: int, high_watermark: int) -> DirtyPart | None:
    """Return the part of `log` that may be compacted now, or None. `now_ms` is wall time."""
    start_offset = log.clean_end_offset
    return find_dirty_part(
        [info for _, info in _sealed_segments(log)],
        log.config,
        now_ms=now_ms,
        start_offset=start_offset if log.log_start_offset <= start_offset <= log.log_end_offset else 0,
        stable_offset=log.last_stable_offset(high_watermark),
    )


def _sealed_segments(log: PartitionLog) -> list[tuple[Segment, SealedSegment]]:
    config = log.config
    with_first = config.max_compaction_lag_ms != LONG_MAX
    with_max = config.min_compaction_lag_ms > 0
    return [
        (
            segment,
            SealedSegment(
                segment.base_offset,
                next_offset,
                segment.size,
                first_timestamp=segment.load_first_timestamp() if with_first else NO_TIMESTAMP,
                max_timestamp=segment.max_timestamp if with_max else NO_TIMESTAMP,
                ends_in_empty_batch=next_offset <= log.clean_end_offset and _ends_in_empty_batch(log, segment),
            ),
        )
        for segment, next_offset in log.sealed_segments()
    ]


def _ends_in_empty_batch(log: PartitionLog, segment: Segment) -> bool:
    last = segment.last_batch
    return (
        last is not None
        and last.record_count == 0
        and segment is not log.last_segment_with_batches
        and not is_last_of_producer(log.producers.entries, last)
    )


class CompactionPass:
    """One compaction pass over `dirty`. `latest` is an empty offset map, whose capacity limits how far the pass
    gets.
    """

    def __init__(self, log: PartitionLog, dirty: DirtyPart, latest: OffsetMap, now_ms: int) -> None:
        self._log = log
        self._dirty = dirty
        self._latest = latest
        self._now_ms = now_ms
        self._layout_version = log.layout_version
        self._new: Segment | None = None
        #: The sizes of the replaced segments and of their replacements.
        self.bytes_before = 0
        self.bytes_written = 0
        #: Whether all of `dirty`, or as much as fit the map, has been compacted.
        self.completed = False

    def steps(self) -> Iterator[Step]:
        """Compact in steps. The caller may do anything between two steps.

        Call `abandon` after an OSError, or if the iterator is not exhausted.
        """
        for step in self._run():
            yield step
            if self._log.layout_version != self._layout_version:
                self.abandon()
                return
        self.completed = True

    def abandon(self) -> None:
        """Remove the files that were written but not swapped in. Idempotent."""
        log, new, self._new = self._log, self._new, None
        if new is not None:
            new.release()
        if not log.closed:
            paths = () if new is None else new.companion_paths()
            log.files.defer(log.directory, paths, partial(remove_unfinished, log.files.disk, log.directory))

    def _run(self) -> Iterator[Step]:
        log = self._log
        self.abandon()
        yield SyncDue(jobs=log.files.deferred(log.directory))
        sealed = [entry for entry in _sealed_segments(log) if entry[1].base_offset < self._dirty.end_offset]
        yield from self._build_map(sealed)
        end_offset = self._latest.end_offset
        selected = [entry for entry in sealed if entry[1].base_offset < end_offset]
        log.allow_gaps()
        rewriter = Rewriter(
            latest=self._latest,
            transactions=TransactionTracker(log.aborted_transactions(0, selected[-1][1].next_offset)),
            producers=log.producers.entries,
            now_ms=self._now_ms,
            delete_retention_ms=log.config.delete_retention_ms,
        )
        info = [each._replace(index_bytes=segment.index_file_bytes) for segment, each in selected]
        at = 0
        for count in group_segments(info, log.config):
            old = selected[at : at + count]
            yield from self._replace([segment for segment, _ in old], old[-1][1].next_offset, rewriter)
            at += count
        log.clean_end_offset = end_offset

    # --- Building the offset map

    def _build_map(self, sealed: Sequence[tuple[Segment, SealedSegment]]) -> Iterator[Step]:
        latest, start_offset = self._latest, self._dirty.start_offset
        latest.end_offset = start_offset
        transactions = TransactionTracker(self._log.aborted_transactions(start_offset, self._dirty.end_offset))
        for segment, info in [entry for entry in sealed if entry[1].next_offset > start_offset]:
            for item in self._read_batches(segment):
                if not isinstance(item, tuple):
                    yield item
                    continue
                header, data, _ = item
                if header.last_offset < start_offset:
                    continue
                if latest.full:
                    return
                if header.is_control:
                    _track_marker(transactions, header, data)
                elif not transactions.on_data(header):
                    yield from self._map_keys(header, data)
                latest.end_offset = header.next_offset
            # A segment that was copied from a compacted replica may end in a gap, and would stay dirty for ever.
            latest.end_offset = info.next_offset

    def _map_keys(self, header: BatchHeader, data: Buffer) -> Iterator[Step]:
        try:
            payload = records_payload(data, header)
        except KafkaError:
            # A batch that cannot be decompressed is kept, and does not supersede any key.
            return
        yield from self._latest.put_batch(header, payload, self._dirty.start_offset)

    # --- Writing the new segments

    def _replace(self, old: Sequence[Segment], end_offset: int, rewriter: Rewriter) -> Iterator[Step]:
        """Merge the segments `old`, which end at `end_offset`, into one, and swap it in."""
        log = self._log
        self._new = new = log.cleaned_segment(old[0].base_offset)
        new.create()
        self.bytes_before += sum(segment.size for segment in old)
        last = log.last_segment_with_batches
        out = bytearray()
        headers: list[BatchHeader] = []
        synced_size = 0
        for segment in old:
            for item in self._read_batches(segment):
                if not isinstance(item, tuple):
                    yield item
                    continue
                header, data, ends_segment = item
                kept = yield from rewriter.rewrite(data, header, is_last=ends_segment and segment is last)
                for aborted in rewriter.take_aborted():
                    new.txn_index.append(aborted)
                if kept is not None and len(kept) >= CHUNK_BYTES:
                    # Write a large batch directly, because copying it would make this step too long.
                    self._write(new, out, headers)
                    new.append(kept)
                    self._index(new, BatchHeader._make(HEADER.unpack_from(kept)))
                elif kept is not None:
                    out += kept
                    headers.append(BatchHeader._make(HEADER.unpack_from(kept)))
                if len(out) >= CHUNK_BYTES:
                    self._write(new, out, headers)
                if new.size - synced_size >= SYNC_BYTES:
                    synced_size = new.size
                    yield SyncDue(files=(new.file,))
        self._write(new, out, headers)
        indexes = log.files.defer(log.directory, new.index_paths(), new.seal_in_memory())
        yield SyncDue(jobs=(indexes,), files=(new.file,), paths=new.companion_paths())
        new.release()
        log.begin_swap(SegmentSwap(log.files, log.directory, new, old, end_offset))
        self._new = None
        yield SyncDue(jobs=log.files.deferred(log.directory), directories=(log.directory,))
        log.complete_swap()

    def _write(self, new: Segment, out: bytearray, headers: list[BatchHeader]) -> None:
        if headers:
            new.append(out)
            for header in headers:
                self._index(new, header)
        out.clear()
        headers.clear()

    def _index(self, new: Segment, header: BatchHeader) -> None:
        new.index_batch(header, header.last_offset)
        self.bytes_written += header.size

    def _read_batches(self, segment: Segment) -> Iterator[tuple[BatchHeader, Buffer, bool] | Step]:
        """Yield (header, bytes, is last) for each verified batch of a sealed segment, and the steps between them.

        The bytes are valid until the next step.
        """
        position, expected_offset, records = 0, segment.base_offset, 0
        end_offset = self._log.stored().end_of(segment)
        chunk, at = memoryview(b""), 0
        while position < segment.size:
            size = HEADER_SIZE
            if at + HEADER_SIZE <= len(chunk):
                header = BatchHeader._make(HEADER.unpack_from(chunk, at))
                fault = batch_error(header, segment.size - position, expected_offset, segment.dense, -1)
                if not fault and header.next_offset > end_offset:
                    fault = f"last offset {header.last_offset} in a segment that ends before {end_offset}"
                if fault:
                    raise LogCorrupt(segment.path(names.LOG_SUFFIX), position, expected_offset, fault)
                size = header.size
            if at + size > len(chunk):
                length = min(max(size, CHUNK_BYTES), segment.size - position)
                yield from load(segment, length, position)
                chunk, at = memoryview(segment.file.pread(length, position)), 0
                if len(chunk) < max(length, HEADER_SIZE):
                    raise LogCorrupt(segment.path(names.LOG_SUFFIX), position, expected_offset, "the file is too short")
                yield None
                continue
            data = chunk[at : at + size]
            if not checksum_matches(data, header):
                reason = "the checksum does not match"
                raise LogCorrupt(segment.path(names.LOG_SUFFIX), position, expected_offset, reason)
            expected_offset = header.next_offset
            position += size
            at += size
            yield header, data, position == segment.size
            records += 1 + min(header.record_count, STEP_RECORDS)
            if records >= STEP_RECORDS:
                records = 0
                yield None


def _track_marker(transactions: TransactionTracker, header: BatchHeader, data: Buffer) -> None:
    if header.record_count:
        try:
            marker = parse_end_txn_marker(decode_records(data, header))
        except KafkaError:
            return
        transactions.on_marker(header, marker)
