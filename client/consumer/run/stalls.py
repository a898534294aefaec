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
    #: When the last backoff ends. The attempts that run after that time may only be slow.
    retry_ms: int


class _Waiting(NamedTuple):
    """For how long records had waited since a success, at the last check."""

    handled_records: int
    waited_ms: int
    #: The time of that check, or None if the time since then does not count.
    since_ms: int | None


class Stalls:
    """The event loop reports the events, and any thread may call `trouble`. A success shows in `totals`.

    All runs of a consumer share it, because a program may start `run` again after each failure.
    """

    def __init__(self, totals: RunTotals) -> None:
        self.totals = totals
        self._failing: _Failing | None = None
        self._waiting = _Waiting(0, 0, None)
        #: None between runs.
        self._checked_ms: int | None = None

    def on_checked(self, now_ms: int, *, is_waiting: bool | None) -> None:
        """None means unknown, as in a rebalance. That time neither counts as a stall nor ends one."""
        waited_ms = 0 if is_waiting is False else self._waited_ms(now_ms)
        self._waiting = _Waiting(self.totals.handled_records, waited_ms, now_ms if is_waiting else None)
        self._checked_ms = now_ms

    def on_run_ended(self, now_ms: int) -> None:
        self.on_checked(now_ms, is_waiting=None)
        self._checked_ms = None

    def on_failure(self, now_ms: int, retry_ms: int, error: str, *, is_given_up: bool) -> None:
        handled_records = self.totals.handled_records
        if (earlier := self._failing) is None or earlier.handled_records != handled_records:
            earlier = _Failing(handled_records, 0, 0, now_ms, now_ms, error, now_ms)
        attempts, given_up_records = earlier.attempts + 1, earlier.given_up_records + is_given_up
        retry_ms = max(now_ms, retry_ms, earlier.retry_ms)
        self._failing = _Failing(handled_records, attempts, given_up_records, earlier.first_ms, now_ms, error, retry_ms)

    def trouble(self, now_ms: int, stall_ms: int, *, is_retrying: bool, advice: str) -> KafkaError | None:
        """Repeated failures shorten the time to five seconds, because the handler is then not merely slow."""
        failing, totals = self._failing, self.totals
        if failing is not None and failing.attempts > 1 and failing.handled_records == totals.handled_records:
            # One bad record on a quiet topic is no trouble.
            is_recent = failing.given_up_records > 1 and now_ms - failing.last_ms < _AFTER_GIVING_UP_MS
            failed_ms = (min(now_ms, failing.retry_ms) if is_retrying else failing.last_ms) - failing.first_ms
            if failed_ms >= GRACE_MS and (is_retrying or is_recent):
                reason = f"every attempt has failed for {failed_ms // 1000} s, the last one for {failing.last_error}"
                return timed_out("", reason, advice)
        if (waited_ms := self._waited_ms(now_ms)) >= stall_ms:
            reason = f"records are waiting, and none has succeeded for {waited_ms // 1000} s"
            return timed_out("", reason, "look for a call that hangs; if handlers need more time, raise stall_ms")
        if (checked_ms := self._checked_ms) is not None and now_ms - checked_ms >= CHECK_MS + stall_ms:
            reason = f"the event loop has been blocked for {(now_ms - checked_ms) // 1000} s"
            return timed_out("", reason, "look for a blocking call in a coroutine, or use blumfeld.sync.Consumer")
        return None

    def _waited_ms(self, now_ms: int) -> int:
        handled_records, waited_ms, since_ms = self._waiting
        if handled_records != self.totals.handled_records:
            return 0
        return waited_ms if since_ms is None else waited_ms + now_ms - since_ms
