"""Opens a log from its entry in the catalog. A log always opens. All functions block.

The entry says what was synced. If such bytes are missing or corrupt, their offsets are unavailable until they are
repaired. What follows them is found by a scan, and ends at the first batch that is not intact. Files that the entry
does not list, and that do not continue the log, are the remains of a removal.
"""

import errno
from contextlib import suppress
from functools import partial

from broker.log import names
from broker.log.catalog.catalog import Catalog
from broker.log.catalog.entry import EMPTY, LogEntry, SegmentEntry
from broker.log.checkpoints import render_partition_metadata
from broker.log.config import LogConfig
from broker.log.deletion import delete, reasons
from broker.log.epochs import LeaderEpochs
from broker.log.files import FileCache, waiting
from broker.log.integrity import lacks_derived_state, restore_derived_state, size_if_present
from broker.log.partition_log import LogParts, PartitionLog
from broker.log.storage.damage import locate_damage, locate_lost_end
from broker.log.storage.scan import LogCorrupt
from broker.log.storage.segment import Segment
from broker.log.storage.segments import SegmentList
from broker.log.storage.steps import run_blocking
from cluster.ids import TopicPartition, Uuid
from cluster.records.batch import HEADER_SIZE
from cluster.seams import Disk
from cluster.storage import TEMPORARY_SUFFIX, remove_directory


def create_files(disk: Disk, partition: TopicPartition, topic_id: Uuid) -> None:
    """Create the directory of an empty log, which must not exist. After an OSError it still does not."""
    directory = names.partition_directory(partition)
    if disk.exists(directory):
        raise FileExistsError(errno.EEXIST, f"the directory {directory} already exists")
    try:
        create_directory(disk, directory, topic_id)
        disk.open(f"{directory}/{names.segment_file(0, names.LOG_SUFFIX)}", create=True).close()
    except OSError:
        remove_directory(disk, directory)
        raise


def create_directory(disk: Disk, directory: str, topic_id: Uuid) -> None:
    disk.mkdir(directory)
    # No rename, which may wait for the disk: a partial file counts as none.
    file = disk.open(f"{directory}/{names.PARTITION_METADATA}", create=True)
    try:
        file.pwrite((render_partition_metadata(topic_id),), 0)
    finally:
        file.close()


def empty_log(
    files: FileCache, catalog: Catalog, partition: TopicPartition, topic_id: Uuid, config: LogConfig
) -> PartitionLog:
    """Return the log whose files `create_files` has made. Its first flush makes the directory durable."""
    directory, entry = names.partition_directory(partition), LogEntry(topic_id, (SegmentEntry(0, 0, 0),))
    segments = SegmentList()
    segments.append(Segment(files, directory, entry.segments[0], config.index_interval_bytes))
    segments.active.activate_empty()
    parts = LogParts(entry=entry, segments=segments, epochs=LeaderEpochs(), recovery_point=0)
    return PartitionLog(partition, directory, files, catalog, config, parts)


def load_log(
    files: FileCache,
    catalog: Catalog,
    partition: TopicPartition,
    entry: LogEntry,
    config: LogConfig,
    *,
    is_clean: bool,
) -> PartitionLog:
    """Open a log, and put what it holds into the catalog. The caller must commit that before anything is appended."""
    directory = names.partition_directory(partition)
    recovery = _Recovery(files, partition, entry, config.index_interval_bytes, is_clean=is_clean)
    log = PartitionLog(partition, directory, files, catalog, config, recovery.run())
    for base_offset, suffixes in recovery.leftovers():
        delete.leftover_files(log, base_offset, suffixes)
    if log.log_end_offset < entry.start_offset:
        # The lost tail reached below the log start offset, so no remaining record may be read.
        waiting(partial(delete.all_records, log, entry.start_offset, reasons.Empty()))
        waiting(log.listing.await_restart)
    if lacks_derived_state(log):
        _restore_derived_state(log)
    if log.segments.active.is_lost:
        log.mark_lost(log.segments.active)
    if not log.is_recorded(with_high_watermark=False):
        log.record()
    return log


def _restore_derived_state(log: PartitionLog) -> None:
    checked: set[str] = set()
    while True:
        try:
            return run_blocking(restore_derived_state(log))
        except LogCorrupt as error:
            segment = log.segment_with(error.path)
            if segment is None or error.path in checked:
                raise
            checked.add(error.path)
            run_blocking(locate_damage(segment, log.epochs))


class _Recovery:
    def __init__(
        self, files: FileCache, partition: TopicPartition, entry: LogEntry, interval_bytes: int, *, is_clean: bool
    ):
        self._files = files
        self._disk = files.disk
        self._partition = partition
        self._directory = names.partition_directory(partition)
        self._entry = entry
        self._recovery_point = entry.recovery_point
        self._interval_bytes = interval_bytes
        self._is_clean = is_clean
        self._segments = SegmentList()
        self._epochs = LeaderEpochs(entry.epochs)
        #: The suffixes of the files in the directory, by their offset.
        self._found: dict[int, set[str]] = {}
        self._removed: list[str] = []
        #: The segments with batches beyond their entry.
        self._scanned: list[Segment] = []

    def run(self) -> LogParts:
        self._list_files()
        entry, segments, last = self._entry, self._segments, self._entry.segments[-1]
        rows = list(entry.segments) + [
            SegmentEntry(offset, offset, 0, txn_index=None, gap_index=None)
            for offset, suffixes in self._found.items()
            if names.LOG_SUFFIX in suffixes and last.base_offset < offset >= last.next_offset
        ]
        if self._recovery_point < entry.start_offset:
            # Deleted records that were never synced must not end the log.
            del rows[: sum(row.base_offset <= entry.start_offset for row in entry.segments) - 1]
        for row, following in zip(rows, [*(each.base_offset for each in rows[1:]), None], strict=True):
            segments.append(self._open(row, following))
            if segments.active.next_offset != following:
                break
            if segments.active.active:
                segments.active.seal()
        self._resume(segments.active)
        end_offset = segments.active.next_offset
        self._epochs.truncate_from_end(end_offset)
        if end_offset < entry.high_watermark:
            entry = entry._replace(lost_until=max(entry.lost_until, entry.high_watermark))
        return LogParts(
            entry=entry,
            segments=segments,
            epochs=self._epochs,
            recovery_point=self._scanned[0].entry().next_offset if self._scanned else end_offset,
            has_producers=entry.has_producers or end_offset != self._recovery_point,
            is_clean=self._is_clean and not self._scanned,
            unsynced=tuple(self._scanned),
            removed=tuple(self._removed),
            is_recorded=entry is self._entry
            and len(segments) == len(entry.segments)
            and not self._scanned
            and end_offset == self._recovery_point,
        )

    def leftovers(self) -> list[tuple[int, list[str]]]:
        """Return the offsets and suffixes of the files that are no part of the log."""
        leftovers = []
        for offset, suffixes in self._found.items():
            segment, kept = self._segments.floor(offset), set()
            if segment.base_offset == offset:
                kept = {names.LOG_SUFFIX, names.INDEX_SUFFIX, names.TIME_INDEX_SUFFIX}
                if segment.txn_index.checksum != EMPTY:
                    kept.add(names.TXN_INDEX_SUFFIX)
                if segment.gap_index.checksum != EMPTY:
                    kept.add(names.GAP_INDEX_SUFFIX)
            # A snapshot that the catalog does not vouch for may describe truncated batches.
            if offset == self._recovery_point or (kept and offset <= self._entry.segments[-1].base_offset):
                kept.add(names.SNAPSHOT_SUFFIX)
            if not suffixes <= kept:
                leftovers.append((offset, sorted((suffixes - kept).intersection(names.ALL_SUFFIXES))))
        return leftovers

    def _list_files(self) -> None:
        """Read the directory, complete the replacements that the catalog has, and delete all other staged files."""
        disk, directory = self._disk, self._directory
        try:
            file_names = disk.listdir(directory)
        except FileNotFoundError:
            create_directory(disk, directory, self._entry.topic_id)
            disk.fsync_dir(names.ROOT)
            return
        for name in filter(names.is_file_of_log, file_names):
            if (parsed := names.parse_segment_file(name)) is not None:
                self._found.setdefault(parsed[0], set()).add(parsed[1])
            elif name.endswith(names.DELETED_SUFFIX):
                self._removed.append(f"{directory}/{name}")
            elif name.endswith(TEMPORARY_SUFFIX):
                disk.unlink(f"{directory}/{name}")
            elif (staged := names.parse_staged_file(name)) is not None:
                offset, suffix, version = staged
                if any((row.base_offset, row.version) == (offset, version) for row in self._entry.segments):
                    disk.rename(f"{directory}/{name}", f"{directory}/{names.segment_file(offset, suffix)}")
                    self._found.setdefault(offset, set()).add(suffix)
                else:
                    disk.unlink(f"{directory}/{name}")

    def _open(self, row: SegmentEntry, following: int | None) -> Segment:
        """Return the segment of `row`. The next file, if there is one, begins at the offset `following`."""
        path = f"{self._directory}/{names.segment_file(row.base_offset, names.LOG_SUFFIX)}"
        size, is_complete = size_if_present(self._disk, path), row.next_offset == following
        is_short = size is None or size < row.size
        if is_short and not is_complete:
            row = self._with_lost_tail(row, following)
        segment = Segment(self._files, self._directory, row, self._interval_bytes)
        if row.gap_index is None:
            segment.gap_index.adopt_file()
        if (
            segment.txn_index.size
            and (size_if_present(self._disk, segment.txn_index.path) or 0) < segment.txn_index.size
        ):
            segment.txn_index.invalidate()
        if size is None and not row.size:
            self._disk.open(path, create=True).close()
        elif size is None or segment.is_earlier_version(size):
            segment.mark_lost()
        elif is_short:
            run_blocking(locate_lost_end(segment, self._epochs, size))
        elif (size > row.size and row.next_offset >= self._recovery_point) or not (is_complete or following is None):
            self._scan(segment, following)
        elif row.gap_index is None:
            segment.gap_index.truncate(row.size + is_complete)
        return segment

    def _with_lost_tail(self, row: SegmentEntry, following: int | None) -> SegmentEntry:
        """Add the committed offsets that followed the synced ones in a lost file, so that they are repaired too."""
        committed = self._entry.high_watermark
        end_offset = committed if following is None else min(committed, following)
        if end_offset <= row.next_offset:
            return row
        return row._replace(next_offset=end_offset, size=row.size + HEADER_SIZE, txn_index=None, timestamps=None)

    def _resume(self, segment: Segment) -> None:
        may_be_truncated = not self._is_clean or bool(self._scanned)
        try:
            segment.resume(may_be_truncated=may_be_truncated)
        except LogCorrupt:
            run_blocking(locate_damage(segment, self._epochs))
            segment.resume(may_be_truncated=may_be_truncated)

    def _scan(self, segment: Segment, following: int | None) -> None:
        """Add the intact batches after the synced ones, and cut off the rest of the file."""
        epochs, known_end_offset = self._epochs, self._entry.known_end_offset
        self._scanned.append(segment)
        if not segment.gap_index.is_intact():
            run_blocking(locate_damage(segment, epochs, 0))
        segment.gap_index.adopt_file()
        self._resume(segment)
        with suppress(LogCorrupt):
            for _, header in segment.scan_unsynced(epochs.epoch_of(segment.next_offset - 1)):
                # The entry has no epochs for deleted records.
                is_known = self._entry.start_offset < header.next_offset and header.base_offset < known_end_offset
                if (is_known and not epochs.wrote(header)) or (
                    following is not None and header.next_offset > following
                ):
                    break
                if header.leader_epoch > epochs.latest:
                    epochs.assign(header.leader_epoch, header.base_offset)
                if header.is_control:
                    segment.txn_index.invalidate()
                segment.index_batch(header, header.last_offset)
        delete.unsynced_tail(self._files, self._partition, segment, reasons.UnsyncedTail(self._recovery_point))
        segment.end_scan(following)
