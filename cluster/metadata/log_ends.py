"""Where the logs of a leaderless partition end, and which of them an election takes. No I/O.

The log of a leaderless partition does not change, so a report stays true for the leader epoch in which it was made.
Each class here has a message with the same name and fields in `controller.proto`. Source: KIP-966.
"""

from collections.abc import Mapping

from cluster.ids import Uuid
from cluster.structures.value_class import value_class


@value_class(frozen=True, slots=True, kw_only=True)
class LogEnd:
    """The end of one replica's log."""

    #: The leader epoch of the last record; -1 if there is none.
    last_epoch: int
    #: The offset after the last record; -1 if the log cannot be opened.
    end_offset: int
    #: The replica knows that all offsets below were committed. After a crash this may exceed `end_offset`.
    high_watermark: int = 0
    #: The leader epoch of the record before those of `last_epoch`, and the offset after it. Both are 0 if unknown.
    previous_epoch: int = 0
    previous_end_offset: int = 0

    def extends(self, other: "LogEnd") -> bool:
        """Return whether this log is known to have every record of `other`, which is not empty."""
        ends = {self.previous_epoch: self.previous_end_offset, self.last_epoch: self.end_offset}
        return ends.get(other.last_epoch, 0) >= other.end_offset

    @property
    def is_offline(self) -> bool:
        return self.end_offset < 0

    def __str__(self) -> str:
        if self.is_offline:
            return "its log cannot be opened"
        if self.end_offset == 0:
            return "its log is empty"
        return f"its log ends at offset {self.end_offset} in leader epoch {self.last_epoch}"


@value_class(frozen=True, slots=True, kw_only=True)
class LogReport:
    """The end of a replica's log in `leader_epoch`, in which the partition has no leader."""

    topic_id: Uuid
    partition: int
    leader_epoch: int
    end: LogEnd
    #: The latest leader epochs of the log, oldest first, and the offset at which each starts.
    epochs: tuple[int, ...] = ()
    epoch_start_offsets: tuple[int, ...] = ()
    #: Whether the last batches of the log are corrupt or missing.
    has_corrupt_end: bool = False
    #: Whether the replica has acknowledged only synced records, and is not known to have lost any.
    is_flushed: bool = False
    #: The replicas that had left the ISR before the log was synced.
    outdated_replicas: tuple[int, ...] = ()

    def continues(self, other: LogEnd) -> bool:
        """Return whether this log is longer than `other`, and its latest epochs do not show that the two diverge."""
        starts = zip(self.epochs, self.epoch_start_offsets, strict=False)
        epoch = max((epoch for epoch, start in starts if start < other.end_offset), default=other.last_epoch)
        return self.end.end_offset > other.end_offset and other.last_epoch in (epoch, -1)


@value_class(frozen=True, slots=True, kw_only=True)
class BrokerLogs:
    """The reports of one broker. They are void once it has restarted, because it may have lost records."""

    broker_id: int
    broker_epoch: int
    reports: tuple[LogReport, ...]


def most_complete(ends: Mapping[int, LogEnd]) -> int:
    """Return the broker with the highest last epoch, and then the longest log. A tie goes to the first broker.

    A longer log of an older epoch ends in records that the later leader had already given up.
    """
    return max(ends, key=lambda broker_id: (ends[broker_id].last_epoch, ends[broker_id].end_offset))


def without_deleted(ends: Mapping[int, LogEnd]) -> dict[int, LogEnd]:
    """Leave out the logs that have only deleted records.

    A replica that was added after all records had been deleted has no leader epoch, and starts where it ends.
    """
    start_offset = max((end.end_offset for end in ends.values() if end.last_epoch < 0), default=-1)
    return {broker_id: end for broker_id, end in ends.items() if end.end_offset >= start_offset}
