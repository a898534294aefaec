"""Reports where this broker's logs of leaderless partitions end, so that an election can compare them.

The reports go to the active controller in heartbeats, each once per session. No I/O.
"""

from collections.abc import Callable
from itertools import islice
from typing import Final

from broker.log.partition_log import PartitionLog
from broker.replication.partition import Partition
from cluster.ids import TopicIdPartition
from cluster.metadata.image import PartitionImage
from cluster.metadata.log_ends import LogEnd, LogReport
from cluster.metadata.records import NO_LEADER

REPORTS_PER_HEARTBEAT_MAX: Final = 1000
#: How many of the latest leader epochs a report has.
EPOCHS_MAX: Final = 8


class LeaderlessLogs:
    """`find` returns a replica, or None if its log cannot be opened."""

    def __init__(self, find: Callable[[TopicIdPartition], Partition | None]) -> None:
        self._find = find
        self._leader_epochs: dict[TopicIdPartition, int] = {}
        self._unreported: dict[TopicIdPartition, int] = {}

    def on_change(self, key: TopicIdPartition, state: PartitionImage | None) -> None:
        """Handle a change of a partition or of its log. `state` is None if this broker is no longer a replica."""
        if state is not None and state.leader == NO_LEADER:
            self._leader_epochs[key] = self._unreported[key] = state.leader_epoch
        elif self._leader_epochs.pop(key, None) is not None:
            self._unreported.pop(key, None)

    def ends(self) -> dict[TopicIdPartition, LogEnd]:
        return {key: _log_end(self._find(key)) for key in tuple(self._leader_epochs)}

    def on_new_session(self) -> None:
        self._unreported = dict(self._leader_epochs)

    @property
    def has_reports(self) -> bool:
        return bool(self._unreported)

    def take_reports(self) -> tuple[LogReport, ...]:
        reports = []
        for key, leader_epoch in tuple(islice(self._unreported.items(), REPORTS_PER_HEARTBEAT_MAX)):
            reports.append(_report(key, leader_epoch, self._find(key)))
            del self._unreported[key]
        return tuple(reports)


def _report(key: TopicIdPartition, leader_epoch: int, partition: Partition | None) -> LogReport:
    end = _log_end(partition)
    if partition is None:
        return LogReport(topic_id=key.topic_id, partition=key.partition, leader_epoch=leader_epoch, end=end)
    log = partition.log
    epochs = log.epochs.entries[-EPOCHS_MAX:]
    has_synced_end = _intact_end_offset(log) == log.log_end_offset
    return LogReport(
        topic_id=key.topic_id,
        partition=key.partition,
        leader_epoch=leader_epoch,
        end=end,
        epochs=tuple(epoch for epoch, _ in epochs),
        epoch_start_offsets=tuple(start for _, start in epochs),
        has_corrupt_end=not has_synced_end,
        is_flushed=log.sync_state.is_flushed and has_synced_end and end.high_watermark <= end.end_offset,
        outdated_replicas=log.sync_state.outdated_replicas if has_synced_end else (),
    )


def _log_end(partition: Partition | None) -> LogEnd:
    if partition is None:
        return LogEnd(last_epoch=-1, end_offset=-1)
    log = partition.log
    # A stored `lost_until` may be a mere log end offset.
    high_watermark = log.lost_until if log.lost_until > log.log_end_offset else partition.high_watermark
    # A corrupt end is no reason to lead, unless it is known to be committed: it may have no other copy.
    end_offset = min(log.log_end_offset, max(_intact_end_offset(log), high_watermark))
    # Not the latest epoch: a leader that wrote nothing has an epoch of its own, but no more records.
    last_epoch = log.epochs.epoch_of(max(end_offset - 1, log.log_start_offset)) if end_offset else -1
    previous_end_offset = next((start for epoch, start in reversed(log.epochs.entries) if epoch == last_epoch), 0)
    has_previous = previous_end_offset > log.log_start_offset
    return LogEnd(
        last_epoch=last_epoch,
        end_offset=end_offset,
        high_watermark=high_watermark,
        previous_epoch=log.epochs.epoch_of(previous_end_offset - 1) if has_previous else 0,
        previous_end_offset=previous_end_offset if has_previous else 0,
    )


def _intact_end_offset(log: PartitionLog) -> int:
    """Return the log end offset without the damage at the end."""
    end_offset = log.log_end_offset
    for _, damage in reversed(log.damage()):
        if damage.next_offset >= end_offset:
            end_offset = damage.first_offset
    return end_offset
