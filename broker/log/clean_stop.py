"""Prepares a log for a clean shutdown, so that the next start reads as little of it as possible."""

from broker.log import replay
from broker.log.partition_log import PartitionLog
from broker.log.summaries import LogSummary, SegmentSummary
from cluster.ids import ZERO_UUID


def finish(log: PartitionLog) -> bool:
    """Write the files that a clean start needs. Nothing may be appended afterwards. Raises OSError.

    Returns whether a final flush is needed. Usually few logs have changed since their last flush.
    """
    log.files.settle(log.directory)
    disk, segments, unsynced, end_offset = log.files.disk, log.segments, log.unsynced, log.log_end_offset
    active = segments.active
    if active.txn_index.exists:
        segments.is_listed = False
    if active.size and active.write_indexes():
        unsynced.add_indexes(active)
    # A snapshot saves nothing if there are no producers and startup reads all batches anyway.
    is_short = active is segments.first and active.size <= log.config.index_interval_bytes
    if (log.producers.entries or not is_short) and not disk.exists(replay.snapshot_path(log.directory, end_offset)):
        # The snapshot needs no sync: it has a checksum, and can be rebuilt from the log.
        replay.write_snapshot(disk, log.directory, end_offset, log.producers)
    log.small_files.write_epochs(end_offset)
    # A log that never had a record does not need its directory to be durable.
    has_unsynced_paths = end_offset > 0 and bool(unsynced.paths)
    return bool(log.unflushed_records or unsynced.sealed or unsynced.has_truncation or has_unsynced_paths)


def summarize(log: PartitionLog) -> LogSummary | None:
    """Return a summary for the next start, or None if that must scan the directory. Call after the final flush.

    A scan is needed after truncation or removal, even by a killed process, because those files may still exist or
    may reappear after a power loss.
    """
    if log.generation or log.has_removed_segments or (log.log_end_offset > 0 and log.unsynced.directories):
        return None
    epochs = log.small_files.epochs_on_disk
    if epochs is None or log.topic_id == ZERO_UUID or log.segments.missing():
        return None
    active = log.segments.active.summarize()
    if active is None:
        return None
    segments = tuple(SegmentSummary(each.base_offset, each.size, each.txn_index.exists) for each in log.segments)
    return LogSummary(log.topic_id, log.log_end_offset, epochs, segments, active, bool(log.producers.entries))
