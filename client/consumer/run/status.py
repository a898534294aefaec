"""What all runs of one consumer have done, and whether they are healthy. No I/O.

Health has one rule: a partition is stuck if records are waiting, and its position has not moved for `stall_ms`. The
cause does not matter, and is only text. Neither a rebalance nor a new run starts that time again, unless
the partition is then away from this member for `stall_ms`.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from client.errors import disconnected, timed_out
from client.wording import describe_exception
from cluster.errors import KafkaError
from cluster.ids import TopicPartition

#: The time between two calls of `on_checked` during a run.
CHECK_MS: Final = 500


@dataclass(slots=True)
class RunTotals:
    """`ConsumerHealth` explains the first three."""

    handled_records: int = 0
    retried_records: int = 0
    dead_records: int = 0
    #: The dead letters since the last success, without those of `BadRecord`.
    dead_letters_in_a_row: int = 0


class Standing(NamedTuple):
    #: A number that changes with progress, such as a group's committed offset. None if unknown.
    position: int | None
    #: Also true if nobody knows, as while no broker responds.
    is_waiting: bool


#: The key None stands for the partitions that the member does not know yet.
Standings = Mapping[TopicPartition | None, Standing]


class RunStatus:
    """The event loop reports the events, and any thread may ask."""

    def __init__(self) -> None:
        self.totals = RunTotals()
        #: The last known position of each recent partition, and since when records have been waiting there.
        self._history: dict[TopicPartition | None, tuple[int | None, int | None]] = {}
        #: When a check has first missed each of those partitions that the member no longer has.
        self._away_ms: dict[TopicPartition | None, int] = {}
        #: The times of waiting for the partitions of the last check. It is replaced, and never changed.
        self._since_ms: dict[TopicPartition | None, int] = {}
        #: The partition that was stuck longest at the last check, if any.
        self.stall: KafkaError | None = None
        #: The time by which the next check is `stall_ms` late. None unless a run is in progress.
        self._blocked_ms: int | None = None
        #: Why no run is in progress. None before the first, and once the program reads in another way.
        self.end: KafkaError | None = None
        self.has_failed = False

    @property
    def is_running(self) -> bool:
        return self._blocked_ms is not None

    def on_checked(
        self, now_ms: int, stall_ms: int, standings: Standings, explain: Callable[[TopicPartition | None], str]
    ) -> None:
        self._forget_former(now_ms, stall_ms, standings)
        waiting = {}
        for partition, (position, is_waiting) in standings.items():
            before, since_ms = self._history.get(partition, (None, None))
            if since_ms is None or (None not in (position, before) and position != before):
                since_ms = now_ms
            if is_waiting:
                waiting[partition] = since_ms
            self._history[partition] = before if position is None else position, waiting.get(partition)
        oldest = min(waiting, key=waiting.__getitem__, default=None)
        stuck_ms, stall = now_ms - waiting.get(oldest, now_ms), None
        if stuck_ms >= stall_ms:
            subject = "" if oldest is None else f"{oldest.topic}/{oldest.partition}"
            stall = timed_out(subject, f"no progress for {stuck_ms // 1000} s: {explain(oldest)}", "")
        self._since_ms, self.stall, self._blocked_ms, self.end = waiting, stall, now_ms + CHECK_MS + stall_ms, None

    def _forget_former(self, now_ms: int, stall_ms: int, standings: Standings) -> None:
        self._away_ms = {each: self._away_ms.get(each, now_ms) for each in self._history if each not in standings}
        for partition, away_ms in self._away_ms.items():
            if now_ms - away_ms >= stall_ms:
                del self._history[partition]

    def on_ended(self, failure: BaseException | None) -> None:
        """A `run` in a background task or thread may end without the program's knowledge."""
        reason = "run() has ended" if failure is None else f"run() has failed: {describe_exception(failure)}"
        ended = disconnected("", reason, "call run() again, or close the consumer")
        self.has_failed = failure is not None
        self.end, self._blocked_ms = failure if isinstance(failure, KafkaError) else ended, None

    def stuck_ms(self, partition: TopicPartition, now_ms: int) -> int | None:
        return now_ms - self._since_ms.get(partition, now_ms) if self.is_running else None

    def need_for_restart(self, now_ms: int) -> KafkaError | None:
        """Return the trouble that a restart of the process can end."""
        if (blocked_ms := self._blocked_ms) is not None and now_ms >= blocked_ms:
            reason = "the event loop has been blocked for stall_ms"
            return timed_out("", reason, "look for a blocking call in a coroutine, or use blumfeld.sync")
        return self.end

    def trouble(self, now_ms: int) -> KafkaError | None:
        return self.need_for_restart(now_ms) or self.stall
