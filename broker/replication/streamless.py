"""Finds the live brokers that have no replication stream to this broker, as behind a wrong firewall rule. No I/O.

A follower without a stream is usually dead, and is about to be fenced. It counts as alive only once it has stayed
unfenced for longer than its lease, during which this broker's own heartbeats were answered.
"""

from collections.abc import Callable
from typing import Final

from broker.replication.isolation import OVERDUE_MS
from broker.replication.isr import Streamless
from cluster.metadata.image import MetadataImage

#: How long the fencing of a dead broker may take beyond its lease.
FENCING_MS: Final = 3000
_NEVER_MS: Final = -(1 << 62)


class StreamlessBrokers:
    def __init__(self, has_stream: Callable[[int], bool], lease_ms: int) -> None:
        self._has_stream = has_stream
        self._wait_ms = lease_ms + FENCING_MS
        #: When a heartbeat was last overdue, or this process was paused.
        self._in_doubt_ms: int | None = None
        self._called_ms = 0

    def find(self, image: MetadataImage, heartbeat_overdue_ms: int, now_ms: int) -> Streamless:
        """Call this several times a second."""
        if self._in_doubt_ms is None or max(heartbeat_overdue_ms, now_ms - self._called_ms) >= OVERDUE_MS:
            self._in_doubt_ms = now_ms
        self._called_ms, since_ms = now_ms, now_ms - self._wait_ms
        brokers = (each for each, broker in image.brokers.items() if broker.active and not self._has_stream(each))
        return Streamless(frozenset(brokers), since_ms if self._in_doubt_ms <= since_ms else _NEVER_MS)
