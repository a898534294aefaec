"""Where the logs of a leaderless partition end, and which of them an election takes. No I/O.

The log of a leaderless partition does not change, so a report stays true for the leader epoch in which it was made.
Each class here has a message with the same name and fields in `controller.proto`. Source: KIP-966.
"""

from collections.abc import Mapping

from cluster.ids import Uuid
from cluster.value_class import value_class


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


def leader_after_crash(last_leader: int, ends: Mapping[int, LogEnd], *, has_all_replicas: bool) -> tuple[int, bool]:
    """Choose a leader after all replicas that had every committed record have crashed. `ends` includes `last_leader`.

    Also return whether to wait instead: the chosen log lacks committed records that an absent replica, or one under
    repair, may have.

    The last leader had every committed record, so another log is better only if it extends the last leader's, or if the
    last leader has evidently lost records. A later epoch alone is no reason: a leader can commit the records of an
    earlier epoch that a replica with a later one never got.
    """
    own = ends[last_leader]
    if own.is_offline:
        # Its end is known once it is repaired, and no follower truncates before that.
        return last_leader, False
    candidates = {last_leader: own, **ends}
    committed = max(end.high_watermark for end in ends.values())
    if own.end_offset >= max(committed, 1):
        return most_complete({each: end for each, end in candidates.items() if end.extends(own)}), False
    best = most_complete(candidates)
    best_end_offset = ends[best].end_offset
    is_under_repair = any(end.is_offline and end.high_watermark > best_end_offset for end in ends.values())
    return best, is_under_repair or (best_end_offset < committed and not has_all_replicas)
