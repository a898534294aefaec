"""Up to which time a table has all records of its topic, and what follows from that. No I/O.

A busy topic's end moves all the time. So the table notes the ends of all partitions as its goal, and takes the next
goal once it has read that far.
"""

from collections.abc import Mapping
from typing import Final

from client.consumer.fetcher import FetchStatus
from client.errors import timed_out
from client.network.outage import GRACE_MS
from client.table.contents import Contents
from cluster.errors import KafkaError
from cluster.ids import TopicPartition

OPEN_TRANSACTION_ADVICE: Final = "look for an open transaction: blumfeld transaction list"
#: Compaction removes a tombstone after delete.retention.ms, a day by default. Reading that config needs a permission.
_BEHIND_MS_MAX: Final = 300_000


class Freshness:
    """For contents that have just been loaded. A new partition is assigned within `metadata_max_age_ms`."""

    def __init__(self, topic: str, contents: Contents, metadata_max_age_ms: int, now_ms: int, wall_ms: int) -> None:
        self._topic, self._contents, self._metadata_max_age_ms = topic, contents, metadata_max_age_ms
        self._wall_ms = wall_ms
        #: The contents have every record that was acknowledged before this time.
        self._complete_ms = now_ms
        self._goal: Mapping[TopicPartition, FetchStatus] = {}
        self._goal_taken_ms = self._tombstones_aged_ms = self._troubled_ms = now_ms
        #: When the table has last got its topic's partitions: so far, and before it took the goal.
        self._assigned_ms = self._goal_assigned_ms = now_ms
        #: The last reason for falling behind, until the table has caught up. Any thread may read it.
        self.trouble: KafkaError | None = None

    def on_wall_clock(self, wall_ms: int) -> None:
        """The monotonic clock stops while the machine is suspended. Raises as `on_applied` does."""
        self._check_gap(wall_ms - self._wall_ms)
        self._wall_ms = wall_ms

    def on_assigned(self, now_ms: int) -> None:
        self._assigned_ms = now_ms

    def on_trouble(self, error: KafkaError, now_ms: int) -> None:
        """The error outlasts its cause, because records and partitions may have been added meanwhile."""
        self.trouble, self._troubled_ms = error, now_ms

    def on_applied(self, statuses: Mapping[TopicPartition, FetchStatus], now_ms: int) -> None:
        """The contents have all records before these positions. Raises KafkaError if they must be loaded again."""
        if not self._goal:
            if any(status.fetched_ms is None for status in statuses.values()):
                return
            self._goal, self._goal_taken_ms, self._goal_assigned_ms = statuses, now_ms, self._assigned_ms
        behind = [partition for partition, goal in self._goal.items() if _is_behind(statuses[partition], goal)]
        if not behind:
            self._on_goal_reached(now_ms)
        elif (waited_ms := now_ms - self._goal_taken_ms) >= GRACE_MS:
            reason = f"the table lacks records that were written at least {waited_ms // 1000} s ago"
            subject = f"{behind[0].topic}/{behind[0].partition}"
            self.on_trouble(timed_out(subject, reason, OPEN_TRANSACTION_ADVICE), now_ms)

    def _on_goal_reached(self, now_ms: int) -> None:
        goal, self._goal = self._goal, {}
        complete_ms = min((status.fetched_ms or 0 for status in goal.values()), default=0)
        if complete_ms <= self._complete_ms:
            return
        self._check_gap(now_ms - self._complete_ms)
        self._complete_ms = complete_ms
        # Compaction moves a log's start too, so a key would be missing until its newer record is read.
        self._contents.remove_before({each.partition: status.log_start_offset for each, status in goal.items()})
        if min(complete_ms, self._goal_assigned_ms) > self._troubled_ms:
            self.trouble = None
        if complete_ms - self._tombstones_aged_ms > self._metadata_max_age_ms + GRACE_MS:
            self._contents.age_tombstones()
            self._tombstones_aged_ms = now_ms

    def _check_gap(self, behind_ms: int) -> None:
        if behind_ms > _BEHIND_MS_MAX:
            reason = f"it was {behind_ms // 1000} s behind, so compaction may have removed tombstones that it lacks"
            raise timed_out(self._topic, reason, "")


def _is_behind(status: FetchStatus, goal: FetchStatus) -> bool:
    """After an unclean election, the log may end before the goal."""
    return (status.position or 0) < min(goal.high_watermark or 0, status.high_watermark or 0)
