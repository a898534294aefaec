"""Compares the files of a loaded log with what the log has recorded, and makes again what derives from the batches.

The generators work in steps. The caller must stop them if the log is truncated or loses segments meanwhile.
"""

from collections.abc import Iterator
from contextlib import suppress

from broker.log import names
from broker.log.partition_log import PartitionLog
from broker.log.producers.replay import Replay
from broker.log.storage.damage import locate_damage, locate_lost_end
from broker.log.storage.segment import Segment, SegmentState
from broker.log.storage.steps import Step
from broker.log.storage.txn_index import AbortedTxn
from cluster.seams import Disk


def size_if_present(disk: Disk, path: str) -> int | None:
    with suppress(FileNotFoundError):
        return disk.file_size(path)
    return None


def check_files(log: PartitionLog, segment: Segment) -> Iterator[Step]:
    """Record what a segment has lost through files that are missing, short or exchanged."""
    files, path = log.files, segment.path(names.LOG_SUFFIX)
    segment.txn_index.check_file()
    if segment.is_lost or segment.state is SegmentState.UNLINKED:
        return
    size = size_if_present(files.disk, path)
    if size is None and not segment.size:
        log.recreate_empty_file(segment)
    elif (segment.is_open or files.is_open(path)) and segment.file.size() != size:
        log.seal(segment)
        segment.mark_unlinked()
    elif size is None or segment.is_earlier_version(size):
        log.mark_lost(segment)
    elif size < segment.size:
        yield from locate_lost_end(segment, log.epochs, size)
    if not segment.gap_index.is_intact():
        yield from locate_damage(segment, log.epochs, 0)


def lacks_derived_state(log: PartitionLog) -> bool:
    return not log.knows_producers or any(segment.txn_index.checksum is None for segment in log.segments)


def restore_derived_state(log: PartitionLog) -> Iterator[Step]:
    """Replay batches for the unknown indexes of aborted transactions, and for an unknown producer state.

    What depends on unavailable offsets stays unknown. Raises LogCorrupt at damage that is not recorded yet.
    """
    replay: Replay | None = None
    found: list[tuple[Segment, list[AbortedTxn]]] = []
    for segment in [each for each in log.segments if each.txn_index.checksum is None]:
        replay = log.replay_towards(segment.base_offset, replay)
        yield from replay.run(segment.base_offset)
        replay.aborted = []
        while replay.offset < segment.next_offset:
            yield from replay.run(segment.next_offset)
        if replay.is_complete:
            found.append((segment, replay.aborted))
    # All at once: a later snapshot does not know a transaction that a repair has brought back.
    for segment, aborted in found:
        log.rewrite_txn_index(segment, aborted)
    if not log.knows_producers:
        replay = log.replay_towards(log.log_end_offset, replay)
        while replay.offset < log.log_end_offset:
            yield from replay.run(log.log_end_offset)
        log.adopt_producers(replay)
