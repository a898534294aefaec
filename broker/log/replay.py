"""Rebuilds producer state from a snapshot and the batches after it, and manages the snapshot files.

Sequences are not checked here: whatever is in the log is applied.
"""

from collections.abc import Callable, Sequence
from functools import partial

from broker.log import names
from broker.log.files import FileCache
from broker.log.lookup import records_at
from broker.log.producer_snapshot import SNAPSHOT_SIZE_MAX, parse_snapshot, render_snapshot
from broker.log.producer_state import CompletedTxn, ProducerStates
from broker.log.segment import Segment
from broker.log.segments import SegmentList
from broker.log.txn_index import AbortedTxn
from cluster.records.batch import BatchHeader
from cluster.records.record import Record, parse_end_txn_marker
from cluster.seams import Disk
from cluster.storage import read_optional_file, replace_file


def apply_batch(
    states: ProducerStates, header: BatchHeader, base_offset: int, read_records: Callable[[], list[Record]]
) -> CompletedTxn | None:
    """Apply a batch that is in the log at `base_offset`. Return the transaction that it ended, if any.

    `read_records` is called for control batches only.
    """
    if header.producer_id < 0:
        return None
    if not header.is_control:
        states.update(header, base_offset)
        return None
    marker = parse_end_txn_marker(read_records())
    return states.end_transaction(header, marker, base_offset) if marker is not None else None


def index_completed(segment: Segment, states: ProducerStates, completed: CompletedTxn | None) -> None:
    """Add an aborted transaction to the index of `segment`, which holds its marker."""
    if completed is not None and completed.aborted:
        segment.txn_index.append(
            AbortedTxn(
                completed.producer_id,
                completed.first_offset,
                completed.last_offset,
                states.last_stable_offset_after(completed),
            )
        )


def snapshot_path(directory: str, offset: int) -> str:
    return f"{directory}/{names.segment_file(offset, names.SNAPSHOT_SUFFIX)}"


def write_snapshot(disk: Disk, directory: str, offset: int, states: ProducerStates) -> str:
    """Write the state of a log that ends at `offset`, without syncing. Return the path."""
    path = snapshot_path(directory, offset)
    replace_file(disk, path, render_snapshot(states), durable=False)
    return path


def snapshot_offsets(disk: Disk, directory: str) -> list[int]:
    """Return the offsets of the snapshots, in ascending order."""
    parsed = (names.parse_segment_file(name) for name in disk.listdir(directory))
    return [found[0] for found in parsed if found is not None and found[1] == names.SNAPSHOT_SUFFIX]


def restore_producers(
    files: FileCache,
    directory: str,
    segments: SegmentList,
    end_offset: int,
    *,
    snapshots: Sequence[int],
    index_from: int | None = None,
    skips_missing: bool = False,
) -> ProducerStates:
    """Return the producer state at `end_offset`, from the newest usable snapshot and the batches after it.

    `snapshots` holds the offsets of the trusted snapshots, in ascending order. Aborted transactions whose marker is at
    or above `index_from` are added to their segment's index again; those batches must be verified already.
    Raises FileMissing at a missing segment, unless `skips_missing` accepts that its batches are not applied.
    """
    states, offset = _newest_snapshot(files.disk, directory, segments.first.base_offset, snapshots)
    if offset >= end_offset:
        return states
    for segment in segments.from_offset(offset):
        if segment.base_offset >= end_offset:
            break
        if segment.is_missing and skips_missing:
            next_offset = segment.damage[0].next_offset
            after = load_snapshot(files.disk, directory, next_offset) if next_offset <= end_offset else None
            states = states if after is None else after
            continue
        found = segment.locate(offset)
        if found is None:
            continue
        is_verified = index_from is not None and segment.base_offset >= index_from
        for position, header in segment.walk(found[0], found[1].base_offset, verify=not is_verified):
            if header.base_offset >= end_offset:
                break
            completed = apply_batch(
                states,
                header,
                header.base_offset,
                partial(records_at, segment, position, header),
            )
            if index_from is not None and header.base_offset >= index_from:
                index_completed(segment, states, completed)
            if header.next_offset >= end_offset:
                break
    return states


def _newest_snapshot(
    disk: Disk, directory: str, log_first_offset: int, snapshots: Sequence[int]
) -> tuple[ProducerStates, int]:
    for offset in reversed(snapshots):
        if offset >= log_first_offset and (states := load_snapshot(disk, directory, offset)) is not None:
            return states, offset
    return ProducerStates(), log_first_offset


def load_snapshot(disk: Disk, directory: str, offset: int) -> ProducerStates | None:
    """Return the state at `offset`, or None without a valid snapshot. The caller can then replay from an older one."""
    path = snapshot_path(directory, offset)
    content = read_optional_file(disk, path, SNAPSHOT_SIZE_MAX)
    if content is None:
        return None
    try:
        return parse_snapshot(content)
    except ValueError:
        disk.unlink(path)
        return None
