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

    def __init__(self, contents: Contents, metadata_max_age_ms: int, now_ms: int) -> None:
        self._contents, self._metadata_max_age_ms = contents, metadata_max_age_ms
        #: The contents have every record that was acknowledged before this time.
        self._complete_ms = now_ms
        self._goal: Mapping[TopicPartition, FetchStatus] = {}
        self._goal_taken_ms = self._tombstones_aged_ms = now_ms
        #: Why the goal is overdue. Any thread may read it.
        self.trouble: KafkaError | None = None

    def on_applied(self, statuses: Mapping[TopicPartition, FetchStatus], now_ms: int) -> None:
        """The contents have all records before these positions. Raises KafkaError if they must be loaded again."""
        if not self._goal:
            if any(status.fetched_ms is None for status in statuses.values()):
                return
            self._goal, self._goal_taken_ms = statuses, now_ms
        behind = [
            partition
            for partition, goal in self._goal.items()
            if (statuses[partition].position or 0) < (goal.high_watermark or 0)
        ]
        if not behind:
            self._on_goal_reached(now_ms)
        elif (waited_ms := now_ms - self._goal_taken_ms) >= GRACE_MS:
            reason = f"the table lacks records that were written at least {waited_ms // 1000} s ago"
            self.trouble = timed_out(f"{behind[0].topic}/{behind[0].partition}", reason, OPEN_TRANSACTION_ADVICE)

    def _on_goal_reached(self, now_ms: int) -> None:
        goal, self._goal, self.trouble = self._goal, {}, None
        complete_ms = min((status.fetched_ms or 0 for status in goal.values()), default=0)
        if complete_ms <= self._complete_ms:
            return
        if (behind_ms := now_ms - self._complete_ms) > _BEHIND_MS_MAX:
            reason = f"it was {behind_ms // 1000} s behind, so compaction may have removed tombstones that it lacks"
            raise timed_out(next(iter(goal)).topic, reason, "")
        self._complete_ms = complete_ms
        # Compaction moves a log's start too, so a key would be missing until its newer record is read.
        self._contents.remove_before({each.partition: status.log_start_offset for each, status in goal.items()})
        if complete_ms - self._tombstones_aged_ms > self._metadata_max_age_ms + GRACE_MS:
            self._contents.age_tombstones()
            self._tombstones_aged_ms = now_ms
