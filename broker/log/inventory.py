"""Compares the files in a log's directory with the segments that the log is known to have had."""

from collections.abc import Mapping, Set
from typing import Final, NamedTuple

from broker.log import names
from broker.log.files import FileCache
from broker.log.manifest import ListedSegment
from broker.log.removal import parse_removed_log_file
from broker.log.scan import LogCorrupt
from broker.log.segment import Segment
from broker.log.segments import SegmentList
from cluster.storage import TEMPORARY_SUFFIX

_INDEX_SUFFIXES: Final = (names.INDEX_SUFFIX, names.TIME_INDEX_SUFFIX)


class Expected(NamedTuple):
    """What is known about a log from outside its directory."""

    #: The segments that exist unless a removal with a number above `removals` says otherwise.
    segments: Mapping[int, ListedSegment]
    removals: int
    start_offset: int
    recovery_point: int
    #: The highest offset that the log is known to have reached. A missing last segment is taken to end there.
    end_offset: int
    dense: bool
    index_interval_bytes: int


class Inventory(NamedTuple):
    #: All sealed. Those without a log file are marked as missing.
    segments: SegmentList
    #: The offsets of the producer snapshots, in ascending order.
    snapshots: list[int]
    #: The paths of removed files that are still to be unlinked.
    removed: list[str]
    #: The base offsets of the segments whose index of aborted transactions has lost entries.
    short_txn_indexes: list[int]


def take_inventory(files: FileCache, directory: str, file_names: list[str], expected: Expected) -> Inventory:
    """Find the segments among `file_names`. Temporary files, and files that belong to no segment, are unlinked.

    A missing segment below the log start offset is removed with all segments before it, as recovery cannot cross it.
    """
    found: dict[int, set[str]] = {}
    #: For each base offset, the number of its latest removal.
    removals: dict[int, int] = {}
    last_change = 0
    for name in file_names:
        if name.endswith(TEMPORARY_SUFFIX):
            files.disk.unlink(f"{directory}/{name}")
        elif (parsed := names.parse_segment_file(name)) is not None:
            found.setdefault(parsed[0], set()).add(parsed[1])
        elif (removal := parse_removed_log_file(name)) is not None:
            base_offset, number, is_replaced = removal
            last_change = max(last_change, number)
            if not is_replaced:
                removals[base_offset] = max(removals.get(base_offset, 0), number)
    files.removals = max(files.removals, last_change)
    sizes = expected.segments if last_change <= expected.removals else {}
    present = {base for base, suffixes in found.items() if names.LOG_SUFFIX in suffixes}
    listed = {base for base in expected.segments if removals.get(base, -1) <= expected.removals}
    # Indexes without their log file are the only sign of a segment that the manifest does not list.
    known_until = max((*present, expected.recovery_point))
    indexed = {
        base for base, suffixes in found.items() if base < known_until and suffixes.intersection(_INDEX_SUFFIXES)
    }
    base_offsets = sorted(present | listed | (indexed - removals.keys()))
    segments, short_txn_indexes = SegmentList(), []
    for base_offset, next_offset in zip(base_offsets, (*base_offsets[1:], None), strict=False):
        suffixes = found.get(base_offset, set())
        segment = unopened_segment(files, directory, base_offset, expected, suffixes)
        if names.LOG_SUFFIX in suffixes:
            segment.size = segment.written_back = files.disk.file_size(segment.path(names.LOG_SUFFIX))
            if next_offset is not None and _was_emptied(files, segment, next_offset, suffixes, expected):
                segment.mark_missing(next_offset)
        elif next_offset is None:
            segment.mark_missing(max(expected.end_offset, base_offset))
        else:
            segment.mark_missing(next_offset)
        segments.append(segment)
        listed_sizes = sizes.get(base_offset)
        if listed_sizes is not None and not segment.is_missing:
            if segment.txn_index.size < listed_sizes.txn_index_size:
                short_txn_indexes.append(base_offset)
            if next_offset is not None and segment.size < listed_sizes.size:
                _on_short_file(segments, next_offset, expected)
    removed = [f"{directory}/{name}" for name in file_names if name.endswith(names.DELETED_SUFFIX)]
    for _ in range(segments.count_through_missing_below(expected.start_offset)):
        segment = segments.pop_first()
        if segment.base_offset in present:
            removed += _remove_durably(files, directory, segment)
            del found[segment.base_offset]
    short_txn_indexes = [base_offset for base_offset in short_txn_indexes if base_offset >= segments.first.base_offset]
    return Inventory(segments, _unlink_leftovers(files, directory, found, segments), removed, short_txn_indexes)


def _remove_durably(files: FileCache, directory: str, segment: Segment) -> list[str]:
    """Return the paths to unlink. The segment must not reappear once the manifest has forgotten the one after it."""
    segment.release()
    removal = segment.removal()
    removal.run_now()
    files.disk.fsync_dir(directory)
    return removal.targets


def _on_short_file(segments: SegmentList, next_offset: int, expected: Expected) -> None:
    """Record what the last of `segments`, a sealed one, lacks at its end. In a compacted log nothing else shows it."""
    segment = segments.active
    try:
        last_batch = segment.last_batch
    except LogCorrupt:
        segment.is_shortened = True
        return
    end_offset = segment.base_offset if last_batch is None else last_batch.next_offset
    if end_offset == next_offset:
        # No offset is lost: the file was replaced or truncated after the manifest had been written.
        return
    if end_offset >= expected.recovery_point:
        segment.is_shortened = True
    elif last_batch is None:
        segment.mark_missing(next_offset)
    elif end_offset < next_offset:
        segments.append(segment.sibling(end_offset))
        segments.active.mark_missing(next_offset)


def _was_emptied(files: FileCache, segment: Segment, next_offset: int, suffixes: Set[str], expected: Expected) -> bool:
    """Return whether a sealed segment has lost all its synced batches. Compaction empties the time index, too."""
    if segment.size or next_offset > max(expected.recovery_point, expected.start_offset):
        return False
    time_index = segment.path(names.TIME_INDEX_SUFFIX)
    return expected.dense or (names.TIME_INDEX_SUFFIX in suffixes and files.disk.file_size(time_index) > 0)


def _unlink_leftovers(files: FileCache, directory: str, found: dict[int, set[str]], segments: SegmentList) -> list[int]:
    """Unlink the files that belong to no segment, except the newest snapshot. Return the snapshots that remain."""
    snapshots = sorted(offset for offset, suffixes in found.items() if names.SNAPSHOT_SUFFIX in suffixes)
    owned = {segment.base_offset for segment in segments}
    for base_offset in sorted(found.keys() - owned):
        for suffix in sorted(found[base_offset].intersection(names.COMPANION_SUFFIXES)):
            if suffix != names.SNAPSHOT_SUFFIX or base_offset != snapshots[-1]:
                files.disk.unlink(f"{directory}/{names.segment_file(base_offset, suffix)}")
    return [offset for offset in snapshots if offset in owned or offset == snapshots[-1]]


def unopened_segment(
    files: FileCache, directory: str, base_offset: int, expected: Expected, suffixes: Set[str] = frozenset()
) -> Segment:
    """Return a segment without opening its files. `suffixes` lists the files that it has. Raises OSError."""
    segment = Segment(
        files,
        directory,
        base_offset,
        size=0,
        has_txn_index=names.TXN_INDEX_SUFFIX in suffixes,
        has_indexes=not suffixes.isdisjoint(_INDEX_SUFFIXES),
        interval_bytes=expected.index_interval_bytes,
        dense=expected.dense,
    )
    if segment.txn_index.exists:
        segment.txn_index.size = files.disk.file_size(segment.txn_index.path)
    return segment
