"""The closed list of reasons for which records leave a log, each with its condition. No record changes here.

A reason carries the facts that its caller has learned from other nodes. `allows` compares them with the log, and `text`
completes the logged sentence "... are deleted, because".
"""

from collections.abc import Sequence
from dataclasses import dataclass

from broker.clocks import AgreedTime
from broker.log.catalog.entry import FinalStart, Purge, Span
from broker.log.epochs import UNDEFINED_EPOCH, EpochEnd, LeaderEpochs
from broker.log.partition_log import PartitionLog
from broker.log.read import lookup
from broker.log.storage.segment import Segment
from cluster.bucket.manifest import RemoteSegment
from cluster.ids import Uuid
from cluster.metadata.image import MetadataImage, PartitionImage
from cluster.metadata.remote_log import RemoteLog

# Reasons to raise the log start offset to `offset`.


class Requested:
    text = "a client has asked for that"

    def allows(self, log: PartitionLog, offset: int) -> bool:
        return offset <= log.high_watermark


@dataclass
class Expired:
    """Only the leader applies retention."""

    text = "they are past retention"
    time: AgreedTime
    state: PartitionImage
    broker_id: int
    #: If a replica's disk is full, retention also applies to a part of a segment.
    is_disk_full: bool = False

    def start_offset(self, log: PartitionLog, limit_offset: int) -> int:
        """Return where the log would start, without expiring a segment that ends beyond `limit_offset`."""
        offset = log.retention_start_offset(self.time, limit_offset)
        config, is_within = log.config, self.is_disk_full and log.config.deletes
        if is_within and config.retention_bytes >= 0:
            offset = max(offset, lookup.offset_of_last_bytes(log.segments, config.retention_bytes))
        if is_within and config.retention_ms >= 0:
            offset = lookup.end_of_older_batches(log.segments, self.time.earliest_ms - config.retention_ms, offset)
        return min(offset, log.high_watermark)

    def allows(self, log: PartitionLog, offset: int) -> bool:
        return self.state.leader == self.broker_id and offset <= self.start_offset(log, log.log_end_offset)


@dataclass
class DeletedByLeader:
    text = "the leader has deleted them"
    #: The epoch of the leader that has sent its log start offset.
    leader_epoch: int
    #: The leader of a tiered partition may only have evicted the records.
    is_tiered: bool = False

    def allows(self, log: PartitionLog, offset: int) -> bool:
        return log.latest_epoch <= self.leader_epoch and offset <= log.log_end_offset


@dataclass
class ConfirmedByFollower:
    text = "the files of two replicas have that log start offset"
    claimed_start_offset: int

    def allows(self, log: PartitionLog, offset: int) -> bool:
        return offset <= min(self.claimed_start_offset, log.unconfirmed_start_offset)


@dataclass
class FinalOnFollower:
    """This replica was away during a deletion, and leads now."""

    text = "a client or an earlier leader has deleted them"
    start: FinalStart

    def end_offset(self, log: PartitionLog) -> int:
        """After an unclean election, newer records can have the offsets of the deleted ones."""
        return min(self.start.offset, log.end_offset_for_epoch(self.start.leader_epoch).end_offset)

    def allows(self, log: PartitionLog, offset: int) -> bool:
        return offset <= self.end_offset(log)


@dataclass
class DeletedByReplica:
    """The offsets end in damage of which no replica has a copy."""

    text = "another replica has deleted them"
    start_offset: int

    def allows(self, log: PartitionLog, offset: int) -> bool:
        is_damaged = any(each.first_offset < offset <= each.next_offset for _, each in log.damage())
        return is_damaged and offset <= min(self.start_offset, log.high_watermark)


@dataclass
class DeletedFromBothTiers:
    text = "the controllers have moved the log start offset"
    remote: RemoteLog

    def allows(self, log: PartitionLog, offset: int) -> bool:
        return offset <= min(self.remote.start_offset, log.high_watermark)


@dataclass
class Evicted:
    text = "the object store has a verified copy"
    #: The segments of a committed manifest from the local start on, and those whose objects have just been verified.
    listed: Sequence[RemoteSegment]
    verified: Sequence[RemoteSegment]

    def allows(self, log: PartitionLog, offset: int) -> bool:
        is_verified = all(each in self.verified for each in self.listed if each.base_offset < offset)
        end_offset = max((each.next_offset for each in self.listed), default=0)
        return is_verified and offset <= min(end_offset, log.high_watermark)


class ImportedStart:
    text = "a checkpoint without a checksum says so, and there is no other replica to ask"

    def allows(self, log: PartitionLog, offset: int) -> bool:
        return offset == log.unconfirmed_start_offset


# Reasons to truncate the log to `offset`, or to delete all of it and start anew at `offset`.


@dataclass
class Diverged:
    text = "the log has diverged from the leader's"
    #: The leader's latest epoch that is not above this log's, and where that epoch ends in the leader's log.
    leader: EpochEnd

    def first_offset(self, log: PartitionLog) -> int:
        """Return the offset from which on the leader has other records or none (KIP-279)."""
        return min(self.leader.end_offset, log.end_offset_for_epoch(self.leader.epoch).end_offset)

    def allows(self, log: PartitionLog, offset: int) -> bool:
        # Compaction may have removed earlier values in favour of the diverged records.
        first_offset = self.first_offset(log)
        return first_offset <= offset or first_offset < log.compaction_bound()


@dataclass
class CorruptEpoch:
    text = "their unsynced batch has a leader epoch that has not begun"
    leader_epoch: int

    def allows(self, log: PartitionLog, offset: int) -> bool:
        return offset >= log.recovery_point and log.epochs.epoch_of(offset) > self.leader_epoch


@dataclass
class NotComparable:
    text = "the log has no leader epoch in common with the leader's"
    is_tiered: bool

    def allows(self, log: PartitionLog, offset: int) -> bool:
        return self.is_tiered or log.latest_epoch == UNDEFINED_EPOCH


@dataclass
class MissedPurge:
    text = "the leader has removed tombstones or markers that this log never got"
    purge: Purge

    def allows(self, log: PartitionLog, offset: int) -> bool:
        return log.log_end_offset < self.purge.offset and log.purge != self.purge


@dataclass
class ContradictsStore:
    text = "the log does not continue the uploaded records"
    remote: RemoteLog

    def first_offset(self, log: PartitionLog) -> int:
        """Return the offset from which on the store has other records or none."""
        uploaded = LeaderEpochs(self.remote.uploaded.epochs)
        start_offset = max(log.log_start_offset, self.remote.start_offset)
        for own in log.epochs.spans(start_offset, min(log.log_end_offset, self.remote.end_offset)):
            for span in uploaded.spans(own.first_offset, own.next_offset):
                if span.leader_epoch != own.leader_epoch:
                    return span.first_offset
        return log.log_end_offset

    def allows(self, log: PartitionLog, offset: int) -> bool:
        return self.first_offset(log) < offset == self.remote.end_offset


class BelowSourceStart:
    text = "the log that this one copies starts after them"

    def allows(self, log: PartitionLog, offset: int) -> bool:
        return log.log_end_offset <= offset


class Empty:
    text = "the log has no record"

    def allows(self, log: PartitionLog, offset: int) -> bool:
        return log.log_start_offset == log.log_end_offset


# Reasons to replace the segments `old` with `new`. Both end at the same offset.


@dataclass
class Compacted:
    text = "compaction has found them obsolete"
    #: The records below this offset count as the latest of their keys.
    end_offset: int

    def allows(self, log: PartitionLog, old: Sequence[Segment], new: Sequence[Segment]) -> bool:
        is_committed = self.end_offset <= max(log.high_watermark, log.clean_end_offset)
        return log.config.compacted and is_committed and new[0].base_offset == old[0].base_offset


@dataclass
class Repaired:
    text = "a repair has rewritten their segments"
    #: The offsets that `new` leaves out.
    given_up: Sequence[Span]

    def allows(self, log: PartitionLog, old: Sequence[Segment], new: Sequence[Segment]) -> bool:
        return new[0].base_offset == old[0].base_offset and all(
            any(
                each.leader_epoch == epoch and each.first_offset <= first_offset and next_offset <= each.next_offset
                for each in log.given_up
            )
            for epoch, first_offset, next_offset in self.given_up
        )


class AlreadyDeleted:
    text = "they are below the log start offset"

    def allows(self, log: PartitionLog, old: Sequence[Segment], new: Sequence[Segment]) -> bool:
        return new[0].base_offset <= log.log_start_offset


# The reason to cut files while their log is opened, and the reason to delete a log with its directory.


@dataclass
class UnsyncedTail:
    text = "they were not synced, and the first of them is corrupt or missing"
    recovery_point: int

    def allows(self, offset: int) -> bool:
        return offset >= self.recovery_point


@dataclass
class NoLongerReplica:
    """Metadata that knows less than the log may be new or from an old copy, and the log may be the only data left."""

    text = "its topic is deleted or its replicas are on other brokers"
    image: MetadataImage
    topic_id: Uuid
    broker_id: int
    #: The number of partitions that the topic had, or 0 if that is unknown.
    partition_count: int = 0
    #: The partition in the image before, and whether the broker's lease shows that image to be recent.
    last_state: PartitionImage | None = None
    has_lease: bool = False

    def allows(self, log: PartitionLog) -> bool:
        if self.topic_id in self.image.removed_topic_ids or not log.log_end_offset:
            return True
        topic, (name, number) = self.image.topics.get(self.topic_id), log.partition
        if topic is None or topic.name != name or number >= len(topic.partitions):
            return False
        state = topic.partitions[number]
        return self.broker_id not in state.replicas and state.leader_epoch >= log.latest_epoch


StartReason = (
    Requested
    | Expired
    | DeletedByLeader
    | ConfirmedByFollower
    | FinalOnFollower
    | DeletedByReplica
    | DeletedFromBothTiers
    | Evicted
    | ImportedStart
)
TruncationReason = Diverged | CorruptEpoch
RestartReason = Diverged | NotComparable | MissedPurge | ContradictsStore | BelowSourceStart | ImportedStart | Empty
ReplacementReason = Compacted | Repaired | AlreadyDeleted
