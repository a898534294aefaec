"""Deletes records. No other module may call the methods of a log that do so; `tests/test_tidy.py` checks that.

Each function checks the condition of its reason, rescues the records that nobody has asked to delete and that may
have no other copy, changes the log, and reports that to the `DeletionPolicy`. The segments that retention or the
deletion of a topic removes are set aside (`deleted_segments.py`). All functions raise OSError. Unless a function
says that it blocks, it raises WouldBlock instead of waiting, and no record has changed then.
"""

from collections.abc import Sequence
from functools import partial
from typing import Final, Protocol

from broker.log import names
from broker.log.catalog.entry import Purge
from broker.log.deletion import reasons
from broker.log.deletion.notes import Note
from broker.log.deletion.pieces import holding, left_out_by_repair
from broker.log.deletion.rescue import Piece
from broker.log.files import FileCache, waiting
from broker.log.integrity import size_if_present
from broker.log.partition_log import PartitionLog
from broker.log.producers.state import ProducerStates
from broker.log.storage.removal import Renames, removal_of
from broker.log.storage.segment import Segment
from cluster.ids import TopicIdPartition, TopicPartition
from cluster.seams import Job
from cluster.storage import free_files

#: A replica cannot tell whether a former leader has acknowledged the records above the high watermark.
_NORMAL_DIVERGENCE: Final = (
    ". This is normal after a change of leader: the offsets are above this replica's high watermark, and producers "
    "send unacknowledged records again. But the offsets may hold acknowledged records if producers use acks=1, after "
    "an unclean election, or if the new leader has lost data"
)


class _LogDirectory(Protocol):
    def delete_partition(self, partition: TopicPartition, kept: Renames) -> str: ...


def before(log: PartitionLog, offset: int, reason: reasons.StartReason) -> bool:
    """Raise the log start offset to `offset`, and return whether it has moved. The segments below it stay for now.

    Only `ImportedStart` blocks.
    """
    offsets = range(log.log_start_offset, offset)
    if not offsets:
        return False
    _require(reason.allows(log, offset), f"{log} must not start at {offset}: {reason.text}")
    copy = waiting(partial(_rescue, log, offsets)) if isinstance(reason, reasons.ImportedStart) else ""
    match reason:
        case reasons.Expired():
            log.files.deleted_segments.add_note(_note(log, offsets.start, was_in_sync=True))
        case reasons.DeletedByLeader(is_tiered=False) | reasons.FinalOnFollower():
            # Only the erasures of the other brokers tell whether retention or a client has deleted the records.
            log.files.policy.ask_others()
            log.files.deleted_segments.add_note(_note(log, offsets.start, was_in_sync=True))
        case _:
            log.undo_start_offset = offset
    log.increment_log_start_offset(offset)
    _report(log, offsets, reason.text, copy)
    return True


def for_good(log: PartitionLog, offset: int) -> None:
    """Have all brokers remove what they have set aside below `offset`, where a client has deleted the records."""
    log.files.deleted_segments.add_erasure(TopicIdPartition(log.topic_id, log.partition.partition), offset)


def from_offset(log: PartitionLog, offset: int, reason: reasons.TruncationReason) -> None:
    """Truncate the log. Raises LogCorrupt, and deletes nothing, if batches below `offset` must be repaired first."""
    _require(reason.allows(log, offset), f"{log} must not end at {offset}: {reason.text}")
    offsets = range(max(offset, log.log_start_offset), log.log_end_offset)
    copy, cause = _rescue(log, offsets), reason.text
    if isinstance(reason, reasons.Diverged) and offset >= log.high_watermark:
        cause += _NORMAL_DIVERGENCE
    log.truncate_to(offset)
    _report(log, offsets, cause, copy)


def all_records(
    log: PartitionLog,
    offset: int,
    reason: reasons.RestartReason,
    *,
    purge: Purge | None = None,
    producers: ProducerStates | None = None,
) -> None:
    """Start the log anew at `offset`. `purge` and `producers` are those of the log that is going to be fetched."""
    _require(reason.allows(log, offset), f"{log} must not restart at {offset}: {reason.text}")
    offsets = range(log.log_start_offset, log.log_end_offset)
    match reason:
        case reasons.Diverged() | reasons.ContradictsStore():
            unique_offset = reason.first_offset(log)
        case reasons.NotComparable():
            unique_offset = offset
        case reasons.ImportedStart():
            unique_offset = offsets.start
        case _:
            unique_offset = offsets.stop
    copy = _rescue(log, range(max(unique_offset, offsets.start), offsets.stop))
    log.truncate_fully_and_start_at(offset, purge=purge, producers=producers)
    if offset > offsets.start:
        log.files.deleted_segments.add_note(_note(log, offsets.start, was_in_sync=False))
    _report(log, offsets, reason.text, copy)


def by_replacement(
    log: PartitionLog,
    old: Sequence[Segment],
    new: Sequence[Segment],
    reason: reasons.ReplacementReason,
    purge: Purge | None = None,
) -> Job[None]:
    """See `PartitionLog.replace_segments`. For a repair, this blocks unless `prepare_repair` has returned."""
    _require(reason.allows(log, old, new), f"{new} must not replace {old} of {log}: {reason.text}")
    copy = waiting(partial(prepare_repair, log, old, reason)) if isinstance(reason, reasons.Repaired) else ""
    replaced = log.replace_segments(old, new, purge)
    if isinstance(reason, reasons.Repaired):
        subject = "the corrupt or given-up bytes" if copy else ""
    else:
        size = sum(each.size for each in old) - sum(each.size for each in new)
        subject = f"{size} bytes" if size > 0 else ""
    if subject:
        subject += f" of offsets {old[0].base_offset} to {old[-1].next_offset - 1}"
        _report_subject(log.files, log.partition, subject, reason.text, copy)
    return replaced


def free_replaced(log: PartitionLog, old: Sequence[Segment]) -> Job[None]:
    """Free the space of segments now, once the job of `by_replacement` is done."""
    disk, paths = log.files.disk, [each.path(names.LOG_SUFFIX) + names.DELETED_SUFFIX for each in old]
    return disk.start(partial(free_files, disk, log.directory, paths))


def prepare_repair(log: PartitionLog, old: Sequence[Segment], reason: reasons.Repaired) -> str:
    """Rescue the bytes that a repair leaves out. Return a sentence about the copy, or nothing without any."""
    log.files.require_settled(log.directory)
    pieces = left_out_by_repair(log, old, reason.given_up)
    return _copy(log, pieces, sync=True) if pieces else ""


def unsynced_tail(files: FileCache, partition: TopicPartition, segment: Segment, reason: reasons.UnsyncedTail) -> None:
    """Cut off what follows the intact batches in the file of a segment that is being opened. Blocks."""
    if (size := segment.file.size() - segment.size) > 0:
        _require(reason.allows(segment.next_offset), f"{segment} must not end at {segment.next_offset}: {reason.text}")
        piece = Piece(segment.path(names.LOG_SUFFIX), segment.size, size, segment.next_offset)
        copy = waiting(partial(files.rescue.copy, partition, None, [piece], sync=True))
        segment.file.truncate(segment.size)
        _report_subject(files, partition, f"the batches from offset {segment.next_offset} on", reason.text, copy)


def leftover_files(log: PartitionLog, base_offset: int, suffixes: Sequence[str]) -> None:
    """Remove files that are no part of a log that was just opened. Blocks.

    Below the log end offset, the catalog has replaced or removed their segment before the last process ended.
    """
    if names.LOG_SUFFIX in suffixes:
        _require(log.segments.floor(base_offset).base_offset != base_offset, f"{log} has a segment at {base_offset}")
        path = f"{log.directory}/{names.segment_file(base_offset, names.LOG_SUFFIX)}"
        if base_offset >= log.log_end_offset and (size := size_if_present(log.files.disk, path)):
            pieces, subject = [Piece(path, 0, size, base_offset)], f"the batches from offset {base_offset} on"
            copy = waiting(partial(log.files.rescue.copy, log.partition, None, pieces, sync=True))
            _report_subject(log.files, log.partition, subject, "they do not continue the log", copy)
    log.remove_files(removal_of(log.directory, base_offset, suffixes))


def prepare_removal(log: PartitionLog) -> None:
    """Rescue the records above the high watermark of a moved log, which its leader lacks. Raises WouldBlock."""
    offsets = range(log.high_watermark, log.log_end_offset)
    cause = "its partition has moved to a leader without them"
    _report(log, offsets, cause, _rescue(log, offsets))


def whole_log(logs: _LogDirectory, log: PartitionLog, reason: reasons.NoLongerReplica) -> None:
    _require(reason.allows(log), f"{log} must not be deleted")
    is_topic_deleted = reason.topic_id in reason.image.removed_topic_ids
    if is_topic_deleted:
        log.files.deleted_segments.add_note(_last_note(log, reason))
    kept = log.renames_to_keep(log.segments, "deletion", reason.partition_count) if is_topic_deleted else []
    logs.delete_partition(log.partition, kept)
    _report_subject(log.files, log.partition, "the log and its directory", reason.text, "")


def _note(log: PartitionLog, first_offset: int, *, was_in_sync: bool) -> Note:
    key = TopicIdPartition(log.topic_id, log.partition.partition)
    has_gaps = log.config.compacted or any(each.gap_index.checksum.size for each in log.segments)
    return Note(key, log.files.deleted_segments.running_ms, first_offset, was_in_sync, has_gaps)


def _last_note(log: PartitionLog, reason: reasons.NoLongerReplica) -> Note:
    if (state := reason.last_state) is None:
        # Only the metadata has told whether the object store had earlier records.
        first_offset = 0
    else:
        first_offset = log.log_start_offset if state.remote is None else state.remote.start_offset
    was_in_sync = state is not None and reason.has_lease and reason.broker_id in state.isr
    return _note(log, first_offset, was_in_sync=was_in_sync)._replace(
        high_watermark=log.high_watermark,
        log_end_offset=log.log_end_offset,
        partition_count=reason.partition_count,
        replication_factor=0 if state is None else len(state.replicas),
    )


def _require(is_allowed: bool, refusal: str) -> None:
    """Like `assert`, but also under `python -O`."""
    if not is_allowed:
        raise AssertionError(refusal)


def _rescue(log: PartitionLog, offsets: range) -> str:
    """Return a sentence about the copy of these offsets, or nothing if there are none."""
    if not offsets:
        return ""
    log.files.require_settled(log.directory)
    # An ordinary failover cuts only records above the high watermark, and must not wait for a sync.
    return _copy(log, list(holding(log, offsets)), sync=offsets.start < log.high_watermark)


def _copy(log: PartitionLog, pieces: Sequence[Piece], *, sync: bool) -> str:
    version = log.topic_id, log.generation
    return log.files.rescue.copy(log.partition, version, pieces, sync=sync)


def _report(log: PartitionLog, offsets: range, cause: str, copy: str) -> None:
    if offsets:
        _report_subject(log.files, log.partition, f"offsets {offsets.start} to {offsets.stop - 1}", cause, copy)


def _report_subject(files: FileCache, partition: TopicPartition, subject: str, cause: str, copy: str) -> None:
    if copy:
        files.rescue.on_deleted(partition)
    files.policy.on_deletion(f"{partition}: {subject} are deleted from this replica, because {cause}", copy)
