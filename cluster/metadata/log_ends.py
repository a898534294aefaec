"""Where the logs of a leaderless partition end, and which of them an unclean election takes. No I/O.

The log of a leaderless partition does not change, so a report stays true for the leader epoch in which it was made.
Each class here has a message with the same name and fields in `controller.proto`. Source: KIP-966.
"""

from collections.abc import Mapping
from typing import Final

from cluster.ids import Uuid
from cluster.value_class import value_class


@value_class(frozen=True, slots=True, kw_only=True)
class LogEnd:
    """The end of one replica's log."""

    #: The leader epoch of the last record; -1 if there is none.
    last_epoch: int
    #: The offset after the last record; -1 if the log cannot be opened.
    end_offset: int

    def __str__(self) -> str:
        if self.end_offset < 0:
            return "its log cannot be opened"
        if self.end_offset == 0:
            return "its log is empty"
        return f"its log ends at offset {self.end_offset} in leader epoch {self.last_epoch}"


OFFLINE_LOG: Final = LogEnd(last_epoch=-1, end_offset=-1)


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
