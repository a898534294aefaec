"""A broker's wall time, as bounds, and the age of records and producers by those bounds. No I/O.

Any clock may be wrong, also on all machines at once, and may be set in either direction. Three rules make sure that
nothing expires earlier than on Apache Kafka with the same clocks, or with the true time:

1. The bounds contain this machine's clock and the median of the other machines. What expires is judged by the earliest
   bound, and a new timestamp is the latest bound. So other clocks can only make this broker keep more.
2. No wall time is stored unless Kafka stores it too. So a clock that is set back, or put right, leaves nothing behind.
3. How long a replica has had a record is measured in running time, which no clock can change (see `log/arrivals.py`).
   That duration narrows the bounds, replaces a timestamp that is missing, and limits one that is too far ahead.

The clock of a node that is down advances by the monotonic time. While fewer than two other machines respond, a broker
also reads the controllers' clocks.
"""

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from cluster.records.batch import NO_TIMESTAMP
from cluster.seams import Clock

#: Two clocks that differ by more than this disagree.
SKEW_MS_MAX: Final = 60_000


class AgreedTime(NamedTuple):
    """The bounds of the wall time. Compare the results of its methods with `earliest_ms`.

    `stored_ms` is the running time for which a replica has had the record at least, or None if that is unknown.
    """

    earliest_ms: int
    latest_ms: int

    def age_counts_from(self, timestamp: int, stored_ms: int | None) -> int:
        """Return the time from which the age of a record counts, or NO_TIMESTAMP if that is unknown."""
        if stored_ms is None:
            return timestamp
        arrival_ms = self.earliest_ms - stored_ms
        if timestamp == NO_TIMESTAMP:
            return arrival_ms
        return min(timestamp, max(arrival_ms, timestamp - (self.latest_ms - self.earliest_ms)))

    def retained_since(self, timestamp: int, stored_ms: int | None, after_max_ms: int) -> int:
        """Like `age_counts_from`, but at most `message.timestamp.after.max.ms` after the record's arrival.

        A broker whose clock is ahead writes later timestamps than that, which would hold all newer records too.
        """
        since_ms = self.age_counts_from(timestamp, stored_ms)
        return since_ms if stored_ms is None else min(since_ms, self.earliest_ms - stored_ms + after_max_ms)

    def is_future(self, timestamp: int) -> bool:
        return timestamp > self.latest_ms + SKEW_MS_MAX

    def waits_since(self, timestamp: int, stored_ms: int | None) -> int:
        """Like `age_counts_from`, for work that a timestamp in the future must not delay. Not for retention."""
        return self.age_counts_from(NO_TIMESTAMP if self.is_future(timestamp) else timestamp, stored_ms)

    def idle_since(self, timestamp: int, stored_ms: int | None) -> int:
        """Return the time since which both the record's age and its stay on this replica count.

        Differs from Kafka, which goes by the timestamp alone, and so forgets a producer in the middle of a backfill.
        """
        return max(self.waits_since(timestamp, stored_ms), self.earliest_ms - (stored_ms or 0))


class AgreedClock:
    """Implements `Clock`. The timestamps that a broker writes and checks come from here."""

    def __init__(self, host: Clock, on_outvoted: Callable[[], None]) -> None:
        self.host = host
        self.now_ms = host.now_ms
        self.sleep_ms = host.sleep_ms
        self.call_later_ms = host.call_later_ms
        #: Called whenever another machine's time is used. All clocks may have been set since they were read.
        self.on_outvoted = on_outvoted
        self._origins: Sequence[int] = ()

    def set_origins(self, origins: Sequence[int]) -> None:
        """Take the origin of each other machine: its wall time minus this process's monotonic time."""
        self._origins = sorted(origins)

    def bounds(self) -> AgreedTime:
        own_ms, origins = self.host.wall_ms(), self._origins
        if not origins:
            return AgreedTime(own_ms, own_ms)
        # With an even number of other clocks, the median of all clocks is the middle clock nearer to the own clock.
        lower, upper, now_ms = origins[(len(origins) - 1) // 2], origins[len(origins) // 2], self.now_ms()
        return AgreedTime(min(own_ms, now_ms + upper), max(own_ms, now_ms + lower))

    def wall_ms(self) -> int:
        """Return the latest bound, or this machine's time if the two agree."""
        own_ms, origins = self.host.wall_ms(), self._origins
        if not origins or (other_ms := self.now_ms() + origins[(len(origins) - 1) // 2]) <= own_ms + SKEW_MS_MAX:
            return own_ms
        self.on_outvoted()
        return other_ms

    def disputed_times(self) -> list[int]:
        """Return the times that disagree with `wall_ms`, by which a timestamp may be valid too."""
        wall_ms, now_ms = self.wall_ms(), self.now_ms()
        times = (self.host.wall_ms(), *(now_ms + each for each in self._origins))
        return [each for each in times if abs(each - wall_ms) > SKEW_MS_MAX]
