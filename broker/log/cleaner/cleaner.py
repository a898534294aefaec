"""Compacts one log: keeps the latest record of each key at its offset, and removes the others.

This module decides which segments are read, in which order, and when the compacted segments replace them. It works in
short steps and never waits for the disk: it yields a `SyncDue` instead. Compaction stops if the log is truncated,
deleted, loses segments or gets another cleanup policy meanwhile.
Source: KIP-58 (compaction lag), KIP-354 (maximum lag), KIP-534 (tombstones).
"""

from collections.abc import Iterator, Sequence

from broker.clocks import AgreedTime
from broker.log import names
from broker.log.catalog.entry import Damage, Purge
from broker.log.cleaner.offset_map import OffsetMap
from broker.log.cleaner.policy import DirtyPart, SealedSegment, find_dirty_part, group_segments
from broker.log.cleaner.rewrite import Rewriter, is_last_of_producer
from broker.log.cleaner.transactions import TransactionTracker
from broker.log.config import LONG_MAX
from broker.log.deletion import delete, reasons
from broker.log.partition_log import PartitionLog
from broker.log.storage.scan import LogCorrupt
from broker.log.storage.segment import Segment
from broker.log.storage.steps import Batch, Step, SyncDue, read_batches
from broker.log.storage.writer import SegmentWriter
from cluster.errors import KafkaError
from cluster.records.batch import NO_TIMESTAMP, BatchHeader
from cluster.records.record import records_payload
from cluster.seams import Buffer


def dirty_part_of(
    log: PartitionLog, *, time: AgreedTime, high_watermark: int, within_segments: bool = False
) -> DirtyPart | None:
    """Return the part of `log` that may be compacted now, or None."""
    return _find_part(log, time, log.last_stable_offset(high_watermark), within_segments=within_segments)


def clean_part_of(log: PartitionLog) -> DirtyPart | None:
    """Return an empty dirty part, whose pass removes only the expired tombstones and markers."""
    end_offset = log.clean_end_offset
    clean_bytes = sum(each.size for each in log.segments if not each.active and each.base_offset < end_offset)
    is_valid = clean_bytes and log.log_start_offset < end_offset <= log.last_stable_offset(log.high_watermark)
    return DirtyPart(end_offset, end_offset, clean_bytes, 0, overdue=True) if is_valid else None


def part_with_open_transactions(log: PartitionLog, time: AgreedTime) -> DirtyPart | None:
    """Return the dirty part up to the high watermark, or None unless a transaction is open in it.

    Differs from Kafka, which compacts nothing above the last stable offset. On a full disk the marker would wait for
    space, and the space for the marker. The first offsets of the open transactions divide the part into sections. The
    last stable offset never stops inside a section, so no reader notices if each is compacted as a log of its own.
    """
    part = _find_part(log, time, log.high_watermark, within_segments=True)
    if part is None:
        return None
    unstable = tuple([each for each in log.producers.unstable_transactions() if each[0] < part.end_offset])
    return part._replace(open_transactions=unstable) if unstable else None


def _find_part(log: PartitionLog, time: AgreedTime, stable_offset: int, *, within_segments: bool) -> DirtyPart | None:
    if stable_offset <= log.log_start_offset:
        return None
    start_offset = log.clean_end_offset
    return find_dirty_part(
        [info for _, info in _sealed_segments(log, time)],
        log.config,
        now_ms=time.earliest_ms,
        start_offset=start_offset if log.log_start_offset <= start_offset <= log.log_end_offset else 0,
        stable_offset=stable_offset,
        within_segments=within_segments,
    )


def _sealed_segments(log: PartitionLog, time: AgreedTime) -> list[tuple[Segment, SealedSegment]]:
    config = log.config
    with_first = config.max_compaction_lag_ms != LONG_MAX
    with_max = config.min_compaction_lag_ms > 0
    return [
        (
            segment,
            SealedSegment(
                segment.base_offset,
                segment.next_offset,
                segment.size,
                first_timestamp=_oldest_time_of(log, segment, time) if with_first else NO_TIMESTAMP,
                max_timestamp=log.newest_time_of(segment, time) if with_max else NO_TIMESTAMP,
                ends_in_empty_batch=segment.next_offset <= log.clean_end_offset and _ends_in_empty_batch(log, segment),
            ),
        )
        for segment in log.segments
        if not segment.active
    ]


def _oldest_time_of(log: PartitionLog, segment: Segment, time: AgreedTime) -> int:
    if not segment.size:
        return NO_TIMESTAMP
    return time.waits_since(segment.load_first_timestamp(), log.stored_ms(segment.base_offset))


def _ends_in_empty_batch(log: PartitionLog, segment: Segment) -> bool:
    last = segment.last_batch
    return (
        last is not None
        and last.record_count == 0
        and segment is not log.last_segment_with_batches
        and last.next_offset != log.producers.first_unstable_offset
        and not is_last_of_producer(log.producers.entries, last)
    )


class CompactionPass:
    """One compaction pass over `dirty`. `latest` is an empty offset map, whose capacity limits how far the pass
    gets. Tombstones and markers from `purge_limit` on are kept, because a follower still has to fetch them.

    The pass takes at most `space_bytes` of the disk at any time. A segment of which more would remain is left as it is.
    """

    def __init__(
        self,
        log: PartitionLog,
        dirty: DirtyPart,
        latest: OffsetMap,
        time: AgreedTime,
        purge_limit: int = LONG_MAX,
        space_bytes: int = LONG_MAX,
    ) -> None:
        self._space_bytes = space_bytes
        self._purge_limit = purge_limit
        self._log = log
        self._dirty = dirty
        #: A map for each section of `dirty` that was read.
        self._latest = [latest]
        self._time = time
        self._layout_version = log.layout_version
        self._writer: SegmentWriter | None = None
        #: The sizes of the compacted segments, before and after.
        self.bytes_before = 0
        self.bytes_after = 0
        #: Whether all of `dirty`, or as much as fit the map, has been compacted.
        self.completed = False
        #: The segments that were left for lack of space, each with the size of its batches that have garbage or new
        #: tombstones. The log then stays dirty.
        self.too_large: dict[Segment, int] = {}
        #: The earliest delete horizon of the tombstones and markers that remain.
        self.next_purge_ms = LONG_MAX
        #: Whether the replaced files are emptied at once, and do not stay for file.delete.delay.ms.
        self.frees_at_once = False

    @property
    def end_offset(self) -> int:
        """The offset up to which keys were read."""
        return self._latest[-1].end_offset

    @property
    def key_count(self) -> int:
        return sum(map(len, self._latest))

    def steps(self) -> Iterator[Step]:
        """Compact in steps. The caller may do anything between two steps.

        Call `abandon` after an OSError, or if the iterator is not exhausted.
        """
        for step in self._run():
            yield step
            if self._log.layout_version != self._layout_version or not self._log.config.compacted:
                self.abandon()
                return
        self.completed = True

    def abandon(self) -> None:
        """Remove the files that were written but not swapped in. Idempotent."""
        writer, self._writer = self._writer, None
        if writer is not None:
            writer.close()

    def _run(self) -> Iterator[Step]:
        log = self._log
        yield SyncDue(jobs=log.files.deferred(log.directory))
        sealed = [entry for entry in _sealed_segments(log, self._time) if entry[1].base_offset < self._dirty.end_offset]
        yield from self._build_map(sealed)
        selected = [entry for entry in sealed if entry[1].base_offset < self.end_offset]
        rewriter = Rewriter(
            latest=self._latest,
            transactions=TransactionTracker(log.aborted_transactions(0, selected[-1][1].next_offset)),
            producers=log.producers.entries,
            time=self._time,
            delete_retention_ms=log.config.delete_retention_ms,
            keeps_keyless=log.config.keeps_keyless,
            # A log that is being fetched anew must keep the purge of its leader.
            purge_limit=self._purge_limit if log.log_end_offset >= log.purge.offset else 0,
            part=self._dirty,
            unstable_offset=log.producers.first_unstable_offset,
        )
        self.frees_at_once = sum(each.size for _, each in selected) > self._space_bytes
        info = [each._replace(index_bytes=segment.index_file_bytes) for segment, each in selected]
        at = 0
        # Batches grow by a delete horizon, and no split helps a group of small segments that outgrows the space.
        for count in group_segments(info, log.config, self._space_bytes // 2):
            old = selected[at : at + count]
            yield from self._replace([segment for segment, _ in old], old[-1][1].next_offset, rewriter)
            at += count
        self.next_purge_ms = rewriter.next_purge_ms
        if not self.too_large:
            log.set_clean_end(self._latest[0].end_offset)

    # --- Building the offset map

    def _build_map(self, sealed: Sequence[tuple[Segment, SealedSegment]]) -> Iterator[Step]:
        latest, start_offset = self._latest[0], self._dirty.start_offset
        latest.end_offset = start_offset
        transactions = TransactionTracker(self._log.aborted_transactions(start_offset, self._dirty.end_offset))
        for segment, info in [entry for entry in sealed if entry[1].next_offset > start_offset]:
            for item in self._read_batches(segment):
                if not isinstance(item, Batch):
                    yield None if isinstance(item, Damage) else item
                    continue
                header, data, _ = item
                if header.last_offset < start_offset:
                    continue
                if latest.full or header.next_offset > self._dirty.end_offset:
                    # A gap before this batch would otherwise stay dirty.
                    latest.end_offset = max(latest.end_offset, min(header.base_offset, self._dirty.end_offset))
                    return
                while len(self._latest) <= self._dirty.section_of(header.base_offset):
                    self._latest.append(latest := latest.following())
                if not (header.is_control or transactions.on_data(header) or self._dirty.is_undecided(header)):
                    yield from self._map_keys(header, data)
                latest.end_offset = header.next_offset
            # A segment that was copied from a compacted replica may end in a gap, and would stay dirty for ever.
            latest.end_offset = min(info.next_offset, self._dirty.end_offset)

    def _map_keys(self, header: BatchHeader, data: Buffer) -> Iterator[Step]:
        try:
            payload = records_payload(data, header)
        except KafkaError:
            # A batch that cannot be decompressed is kept, and does not supersede any key.
            return
        yield from self._latest[-1].put_batch(header, payload, self._dirty.start_offset)

    # --- Writing the new segments

    def _replace(self, old: Sequence[Segment], end_offset: int, rewriter: Rewriter) -> Iterator[Step]:
        """Merge the segments `old`, which end at `end_offset`, into one, and swap it in."""
        log = self._log
        self._writer = writer = log.stage_segment(old[0].base_offset)
        last, kept_bytes, changed_bytes, fits = log.last_segment_with_batches, 0, 0, True
        for segment in old:
            for item in self._read_batches(segment):
                if isinstance(item, Damage):
                    writer.add_hole(item.first_offset, item.next_offset)
                elif isinstance(item, Batch):
                    is_last = segment is last and item.position + item.header.size == segment.size
                    kept = yield from rewriter.rewrite(item.data, item.header, is_last=is_last)
                    if kept is not None:
                        kept_bytes += len(kept)
                        fits = fits and writer.size_with_indexes + len(kept) <= self._space_bytes
                    changed_bytes += 0 if kept is item.data else len(item.data)
                    # The rewriter must see the remaining batches even if they are not written.
                    for aborted in rewriter.take_aborted():
                        if fits:
                            writer.segment.txn_index.append(aborted)
                    if fits and kept is not None and (due := writer.add(kept)) is not None:
                        yield due
                else:
                    yield item
        if not fits:
            if changed_bytes:
                self.too_large[old[0]] = changed_bytes
                rewriter.stop_purging()
            else:
                self.bytes_before += kept_bytes
                self.bytes_after += kept_bytes
            self.abandon()
            # The next segment needs the space of the abandoned files.
            yield SyncDue(jobs=log.files.deferred(log.directory))
            return
        self.bytes_before += sum(segment.size for segment in old)
        yield from writer.finish(end_offset)
        self.bytes_after += writer.size
        purge = log.purge
        if rewriter.purged_until > old[0].base_offset:
            purge = Purge(max(purge.offset, rewriter.purged_until), max(purge.stamp + 1, self._time.latest_ms))
        replaced = delete.by_replacement(log, old, [writer.segment], reasons.Compacted(self.end_offset), purge)
        self._layout_version = log.layout_version
        yield SyncDue(jobs=(replaced,))
        if self.frees_at_once:
            yield SyncDue(jobs=(delete.free_replaced(log, old),))

    def _read_batches(self, segment: Segment) -> Iterator[Batch | Damage | Step]:
        """Like `read_batches`, but raise LogCorrupt at any damage above the log start offset."""
        for item in read_batches(segment, self._log.epochs):
            if isinstance(item, Damage) and item.next_offset > self._log.log_start_offset:
                raise LogCorrupt(segment.path(names.LOG_SUFFIX), item.start, item.first_offset, "the batch is corrupt")
            yield item
