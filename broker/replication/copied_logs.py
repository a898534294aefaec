"""What a leader does for a restore or a mirror, which copy another log with its offsets. Both may block to start it."""

from functools import partial

from broker.log.deletion import delete, reasons
from broker.log.files import waiting
from broker.log.restored_batches import check_log_start, check_restored, count_stored
from broker.replication.partition import Partition
from cluster.records.batch import stamp


def append_restored(partition: Partition, batches: bytearray, previous_end_offset: int, log_start_offset: int) -> int:
    """Append batches of a backup at their original offsets, and return the offset after the last one.

    `previous_end_offset` is the result of the previous call, or 0. `log_start_offset` is that of the original log.
    Batches that the log already has are skipped. Raises KafkaError before anything is written.
    """
    leadership, log = partition.leading(), partition.log
    role = leadership.role
    leadership.mark_active()
    role.check_in_sync(leadership.min_isr)
    checked = check_restored(batches, previous_end_offset, log_start_offset)
    first_offset = min(log_start_offset, checked[0][1].base_offset)
    if previous_end_offset == 0 and log.log_start_offset == log.log_end_offset <= first_offset:
        previous_end_offset = first_offset
        if log.log_end_offset < first_offset:
            # The followers are then below the log start offset, and restart their logs there.
            waiting(partial(delete.all_records, log, first_offset, reasons.Empty()))
            log.start_epoch(role.leader_epoch)
    new = checked[count_stored(log, checked, previous_end_offset) :]
    if new:
        for position, header in new:
            stamp(batches, header.base_offset, role.leader_epoch, position)
        waiting(partial(log.append_as_follower, memoryview(batches)[new[0][0] :]))
        leadership.on_copied()
    return checked[-1][1].next_offset


def follow_log_start(partition: Partition, offset: int) -> None:
    """Adopt the log start offset of a mirror's source. If it lies beyond this log, the log restarts there."""
    leadership = partition.leading()
    check_log_start(offset)
    if offset <= partition.log.log_end_offset:
        partition.delete_records(min(offset, partition.high_watermark))
        return
    # The producers' state goes too, because the markers of open transactions may be among the missed records.
    leadership.mark_active()
    waiting(partial(delete.all_records, partition.log, offset, reasons.BelowSourceStart()))
    partition.log.start_epoch(leadership.role.leader_epoch)
    partition.notify_high_watermark()
