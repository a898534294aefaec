"""The broker's own view of its lease, which tells whether it may have been replaced as a leader unnoticed. No I/O.

The lease is in doubt after its end, and also after a stall within it: the controllers move the leaderships of unfenced
brokers too, and may have a shorter lease. A write with acks=1 is then acknowledged only once every possible successor
has it.

Differs from Kafka, whose leader wakes from a pause and acknowledges writes that its successor lacks.
"""

from cluster.timeouts import ATTEMPT_MS, DEFAULT_TIMEOUTS, ELECTION_MS, Timeouts


class Lease:
    def __init__(self, timeouts: Timeouts = DEFAULT_TIMEOUTS) -> None:
        self._lease_ms = timeouts.lease_ms
        #: None until the first renewal, before which the broker leads nothing.
        self._ends_ms: int | None = None
        self._tick_due_ms: int | None = None
        #: While the lease is in doubt: from when on a heartbeat that is sent can confirm it.
        self._doubted_until_ms: int | None = None
        #: The brokers that are known to be dead, and which therefore lead nothing.
        self.dead_brokers: frozenset[int] = frozenset()

    def is_in_doubt(self, now_ms: int) -> bool:
        return self._doubted_until_ms is not None or self._has_ended(now_ms) or self._has_stalled(now_ms)

    def on_tick(self, now_ms: int, next_due_ms: int) -> None:
        if self._has_stalled(now_ms):
            self._doubted_until_ms = now_ms + ELECTION_MS
        self._tick_due_ms = next_due_ms

    def renew(self, since_ms: int, now_ms: int) -> None:
        """`since_ms` is when the heartbeat was sent, because its response may have waited through a pause.

        A lease that had ended stays in doubt for a while. The controller may have proposed the fencing already, or may
        have paused too, and have been replaced itself.
        """
        if self._has_ended(now_ms):
            self._doubted_until_ms = now_ms + ELECTION_MS
        elif self._doubted_until_ms is not None and since_ms >= self._doubted_until_ms:
            self._doubted_until_ms = None
        self._ends_ms = since_ms + self._lease_ms

    def revoke(self, now_ms: int) -> None:
        """The controller says that this broker is fenced, and its metadata does not show that yet."""
        self._ends_ms = now_ms

    def _has_ended(self, now_ms: int) -> bool:
        return self._ends_ms is not None and now_ms >= self._ends_ms

    def _has_stalled(self, now_ms: int) -> bool:
        return self._tick_due_ms is not None and now_ms - self._tick_due_ms >= ATTEMPT_MS
