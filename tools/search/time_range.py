"""The records before a time, or between two times. No I/O.

Timestamps need not rise with offsets, and a broker can only find the first record that has reached a time. So a
command or a replay reads all that follows that record, and judges each record by its timestamp. A search in the console
must respond quickly, so it reads on only for a while, and says how much it has left.
"""

from collections.abc import Mapping
from typing import NamedTuple

from client.wording import count
from cluster.ids import TopicPartition
from tools.positions import Position, Since

Offsets = Mapping[TopicPartition, int]

#: How far a search that is not whole reads on: in all partitions together, and at least in each.
FURTHER_OFFSETS = 5000
FURTHER_OFFSETS_MIN = 50


class TimeRange(NamedTuple):
    #: None if the search does not start at a time.
    from_ms: int | None
    until_ms: int
    #: The offset of each partition's first record at or after `until_ms`.
    first_later: Offsets
    #: The offsets between the ends of the search and those of the logs.
    unread: int

    def has(self, timestamp_ms: int) -> bool:
        return timestamp_ms < self.until_ms and (self.from_ms is None or timestamp_ms >= self.from_ms)

    def notes(self) -> list[str]:
        if not self.unread:
            return []
        condition = f"@.timestamp < {self.until_ms}"
        condition += "" if self.from_ms is None else f" && @.timestamp >= {self.from_ms}"
        return [
            f"the search left out {count(self.unread, 'later offset')}, which may have matches if timestamps are out "
            f"of order -> to find those, list the records until the end, with the condition '{condition}'"
        ]


def with_time_range(
    start: Position | None, until: Position | None, ends: Offsets, log_ends: Offsets, *, is_whole: bool
) -> tuple[Offsets, TimeRange | None]:
    """Return the ends for a search, and its range if `until` is a time. `ends` are the offsets of `until`."""
    if not isinstance(until, Since) or not ends:
        return ends, None
    further = max(FURTHER_OFFSETS_MIN, FURTHER_OFFSETS // len(ends))
    later_ends = {key: log_ends[key] if is_whole else min(log_ends[key], end + further) for key, end in ends.items()}
    unread = sum(log_ends[partition] - end for partition, end in later_ends.items())
    from_ms = start.timestamp_ms if isinstance(start, Since) else None
    return later_ends, TimeRange(from_ms, until.timestamp_ms, ends, unread)
