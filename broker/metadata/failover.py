"""Shapes Metadata responses during a failover, so that clients switch to the new leader at once.

- A client requests metadata as soon as its connection to the leader breaks, possibly before the new leader is elected.
  Given the dead leader, it would keep trying that one for a second or more. So the response waits for the election.
- The request may even arrive before this broker has noticed the failure. So the response first waits a moment if the
  client has just connected, or repeats its request although nothing has changed. That wait ends as soon as all other
  brokers have responded to a call, unless one of them has newer metadata.
- librdkafka forgets a broker that the metadata omits, together with the partitions that it is moving away from it. So a
  fenced broker stays in its list for a while.
"""

from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple

from broker.metadata.cluster_view import Images
from cluster.metadata.image import MetadataImage
from cluster.seams import Clock

#: The longest wait for the controllers to fence a dead broker. They usually need a tenth of this, unless the active
#: controller died too.
DECISION_MS: Final = 500
#: How often a waiting response checks whether the suspected broker is alive after all.
RECHECK_MS: Final = 50
#: The longest time until the death of a process is visible on all its connections.
DETECTION_MS: Final = 20
#: `DETECTION_MS` for a client that has just connected, and so has already spent part of that time.
NEW_CLIENT_DETECTION_MS: Final = 5
#: A client that repeats its request is delayed at most once per interval, so polling loops are not slowed down.
DELAY_INTERVAL_MS: Final = 1000
#: How long a fenced broker stays in the list of brokers.
LISTED_MS: Final = 10_000


class _ClientState(NamedTuple):
    """The state kept for one client."""

    #: The hash of its last response.
    checksum: int
    #: When the client was last delayed for a repeated request.
    waited_ms: int


class FailoverTracker:
    """Tracks the brokers that may have died, and those that were fenced recently.

    `next_change(timeout_ms)` waits for a new metadata image, or for the timeout. `expected_change` does the same, but
    may return sooner if no broker has failed.
    """

    def __init__(
        self,
        clock: Clock,
        metadata: Images,
        next_change: Callable[[int], Awaitable[object]],
        expected_change: Callable[[int], Awaitable[object]] | None = None,
    ) -> None:
        self._clock = clock
        self._metadata = metadata
        self._next_change = next_change
        self._expected_change = expected_change or next_change
        #: The brokers whose stream broke, each with the time and its broker epoch.
        self._suspected: dict[int, tuple[int, int]] = {}
        self._last_image = metadata.image
        #: The open connections that have requested metadata, by the client's address.
        self._clients: dict[str, _ClientState] = {}
        #: When each recently fenced broker was first seen as fenced.
        self._fenced_ms: dict[int, int] = {}

    def on_stream_broken(self, broker_id: int) -> None:
        """Note that a replication stream from or to the broker broke."""
        broker = self._metadata.image.brokers.get(broker_id)
        if broker is not None and not broker.fenced:
            self._suspected[broker_id] = (self._clock.now_ms(), broker.broker_epoch)

    def on_stream_opened(self, broker_id: int) -> None:
        """Note that the broker is alive."""
        self._suspected.pop(broker_id, None)

    @property
    def is_failover_pending(self) -> bool:
        """Whether a broker is suspected to be dead and the controllers have not decided yet."""
        if not self._suspected:
            return False
        image, now_ms = self._metadata.image, self._clock.now_ms()
        for broker_id, (lost_ms, broker_epoch) in tuple(self._suspected.items()):
            broker = image.brokers.get(broker_id)
            if (
                broker is None
                or broker.fenced
                or broker.broker_epoch != broker_epoch
                or now_ms - lost_ms >= DECISION_MS
            ):
                del self._suspected[broker_id]
        return bool(self._suspected)

    def may_have_switched(self, client: str) -> bool:
        """Return whether the client is new here, and so may have come because another broker died."""
        return client not in self._clients and len(self._metadata.image.brokers) > 1

    def should_wait(self, client: str, response: bytes) -> bool:
        """Return whether to delay `response`, because it repeats the client's last one. Delays are rate-limited."""
        checksum, now_ms = hash(response), self._clock.now_ms()
        last_checksum, waited_ms = self._clients.get(client, (None, 0))
        is_same = last_checksum == checksum
        if is_same and now_ms - waited_ms < DELAY_INTERVAL_MS:
            return False
        self._clients[client] = _ClientState(checksum, now_ms if is_same else now_ms - DELAY_INTERVAL_MS)
        return is_same

    def forget(self, client: str) -> None:
        """Note that the client's connection has closed. The next client with this address is a new one."""
        self._clients.pop(client, None)

    def wait_for_failure(self, timeout_ms: int = DETECTION_MS) -> Awaitable[object]:
        """Wait until a failure that a client has noticed would be visible here, or is ruled out."""
        return self._expected_change(timeout_ms)

    def wait_for_recheck(self) -> Awaitable[object]:
        """Wait until `is_failover_pending` is worth checking again."""
        return self._next_change(RECHECK_MS)

    def on_image(self, image: MetadataImage) -> None:
        """Record which brokers were just fenced. Call it for every image: a broker may come and go between requests."""
        before, self._last_image = self._last_image, image
        if image.brokers is not before.brokers:
            for broker_id, broker in image.brokers.items():
                previous = before.brokers.get(broker_id)
                if not broker.fenced:
                    self._fenced_ms.pop(broker_id, None)
                elif previous is not None and not previous.fenced:
                    self._fenced_ms[broker_id] = self._clock.now_ms()

    def recently_fenced(self) -> tuple[int, ...]:
        """Return the recently fenced brokers that Metadata responses should still list."""
        image = self._metadata.image
        self.on_image(image)
        if not self._fenced_ms:
            return ()
        now_ms = self._clock.now_ms()
        for broker_id, fenced_ms in tuple(self._fenced_ms.items()):
            if now_ms - fenced_ms >= LISTED_MS or broker_id not in image.brokers:
                del self._fenced_ms[broker_id]
        return tuple(sorted(self._fenced_ms))
