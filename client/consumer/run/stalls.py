"""Judges a run by its effect, whatever the cause: records are waiting, and none has succeeded for some time. No I/O."""

from typing import Final, NamedTuple

from client.consumer.run.totals import RunTotals
from client.errors import timed_out
from client.network.outage import GRACE_MS
from cluster.errors import KafkaError

#: The time between two calls of `on_checked` during a run.
CHECK_MS: Final = 500
#: Given-up records without a success stay trouble for so long, to show an outage between the records of a slow topic.
_AFTER_GIVING_UP_MS: Final = 15_000


class _Failing(NamedTuple):
    """The failures since a success."""

    handled_records: int
    attempts: int
    given_up_records: int
    first_ms: int
    last_ms: int
    last_error: str


class Stalls:
    """The event loop reports the events, and any thread may call `trouble`. A success shows in `totals`.

    All runs of a consumer share it, because a program may start `run` again after each failure.
    """

    def __init__(self, totals: RunTotals) -> None:
        self.totals = totals
        self._failing: _Failing | None = None
        #: Since when records have been waiting, and the number of handled records at that time.
        self._waiting: tuple[int, int] | None = None
        #: None between runs.
        self._checked_ms: int | None = None

    def on_checked(self, now_ms: int, *, is_waiting: bool) -> None:
        self._checked_ms = now_ms
        if not is_waiting:
            self._waiting = None
        elif self._waiting is None or self._waiting[1] != self.totals.handled_records:
            self._waiting = now_ms, self.totals.handled_records

    def on_run_ended(self) -> None:
        self._waiting = self._checked_ms = None

    def on_failure(self, now_ms: int, error: str, *, is_given_up: bool) -> None:
        handled_records = self.totals.handled_records
        if (earlier := self._failing) is None or earlier.handled_records != handled_records:
            earlier = _Failing(handled_records, 0, 0, now_ms, now_ms, error)
        attempts, given_up_records = earlier.attempts + 1, earlier.given_up_records + is_given_up
        self._failing = _Failing(handled_records, attempts, given_up_records, earlier.first_ms, now_ms, error)

    def trouble(self, now_ms: int, stall_ms: int, *, is_retrying: bool, advice: str) -> KafkaError | None:
        """Repeated failures shorten the time to five seconds, because the handler is then not merely slow."""
        failing, waiting, totals = self._failing, self._waiting, self.totals
        if failing is not None and failing.attempts > 1 and failing.handled_records == totals.handled_records:
            # One bad record on a quiet topic is no trouble.
            is_recent = failing.given_up_records > 1 and now_ms - failing.last_ms < _AFTER_GIVING_UP_MS
            failed_ms = (now_ms if is_retrying else failing.last_ms) - failing.first_ms
            if failed_ms >= GRACE_MS and (is_retrying or is_recent):
                reason = f"every attempt has failed for {failed_ms // 1000} s, the last one for {failing.last_error}"
                return timed_out("", reason, advice)
        if waiting is not None and waiting[1] == totals.handled_records and now_ms - waiting[0] >= stall_ms:
            reason = f"records are waiting, and none has succeeded for {(now_ms - waiting[0]) // 1000} s"
            return timed_out("", reason, "look for a call that hangs; if handlers need more time, raise stall_ms")
        if (checked_ms := self._checked_ms) is not None and now_ms - checked_ms >= CHECK_MS + stall_ms:
            reason = f"the event loop has been blocked for {(now_ms - checked_ms) // 1000} s"
            return timed_out("", reason, "look for a blocking call in a coroutine, or use blumfeld.sync.Consumer")
        return None
