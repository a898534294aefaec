"""Shapes Metadata responses during a failover, so that clients switch to the new leader at once.

- A client requests metadata as soon as its connection to the leader breaks, possibly before the new leader is elected.
  Given the dead leader, it would keep trying that one for a second or more. So the response waits for the election.
- The request may even arrive before this broker has noticed the failure. So the response first waits a moment if the
  client has just connected, or repeats its request although nothing has changed.
- librdkafka forgets a broker that the metadata omits, together with the partitions that it is moving away from it. So a
  fenced broker stays in the list for a while.
"""

from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple, Protocol

from cluster.metadata.image import MetadataImage
from cluster.seams import Clock

#: The longest wait for the controllers' decision. It takes a tenth of this unless the active controller died too.
DECISION_MS: Final = 500
#: How often a waiting response checks whether the suspected broker is alive after all.
RECHECK_MS: Final = 50
#: The longest time until the death of a process is visible on all its connections.
DETECTION_MS: Final = 20
#: The same for a client that has just connected, which has spent part of that time connecting.
NEW_CLIENT_DETECTION_MS: Final = 5
#: A client that repeats its request is delayed at most once in this time, so polling loops are not slowed down.
WAITS_EVERY_MS: Final = 1000
#: The most clients whose last response is remembered.
CLIENTS_MAX: Final = 10_000
#: How long a fenced broker stays in the list of brokers.
LISTED_MS: Final = 10_000


class Images(Protocol):
    """Provides the newest metadata image."""

    @property
    def image(self) -> MetadataImage: ...


class _ClientState(NamedTuple):
    """The state kept for one client."""

    #: The hash of its last response.
    checksum: int
    #: When it was last delayed, and when it sent its first request.
    waited_ms: int
    first_ms: int


class FailoverTracker:
    """Tracks the brokers that may have died, and those that were fenced recently.

    `next_change(timeout_ms)` waits for a new metadata image, or for the timeout.
    """

    def __init__(self, clock: Clock, metadata: Images, next_change: Callable[[int], Awaitable[object]]) -> None:
        self._clock = clock
        self._metadata = metadata
        self._next_change = next_change
        #: The brokers whose stream broke, each with the time and its broker epoch.
        self._suspected: dict[int, tuple[int, int]] = {}
        self._seen = metadata.image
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
    def is_undecided(self) -> bool:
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
        state = self._clients.get(client)
        is_new = state is None or self._clock.now_ms() - state.first_ms < NEW_CLIENT_DETECTION_MS
        return is_new and len(self._metadata.image.brokers) > 1

    def should_wait(self, client: str, answer: bytes) -> bool:
        """Return whether to delay `answer`: it equals the client's last response, and the client was not just
        delayed.
        """
        checksum, now_ms = hash(answer), self._clock.now_ms()
        state, waited_ms, first_ms = self._clients.get(client, (None, 0, now_ms))
        is_same = state == checksum
        if is_same and now_ms - waited_ms < WAITS_EVERY_MS:
            # Delay a second concurrent request too, or it could name the dead leader after the new one.
            return now_ms - waited_ms < DETECTION_MS
        if len(self._clients) >= CLIENTS_MAX and client not in self._clients:
            del self._clients[next(iter(self._clients))]
        self._clients[client] = _ClientState(checksum, now_ms if is_same else now_ms - WAITS_EVERY_MS, first_ms)
        return is_same

    def wait_for_failure(self, timeout_ms: int = DETECTION_MS) -> Awaitable[object]:
        """Wait long enough for a failure that a client has noticed to become visible here."""
        return self._next_change(timeout_ms)

    def wait_for_recheck(self) -> Awaitable[object]:
        """Wait until `is_undecided` is worth checking again."""
        return self._next_change(RECHECK_MS)

    def on_image(self, image: MetadataImage) -> None:
        """Record which brokers were just fenced. Call it for every image: a broker may come and go between requests."""
        before, self._seen = self._seen, image
        if image.brokers is not before.brokers:
            for broker_id, broker in image.brokers.items():
                known = before.brokers.get(broker_id)
                if not broker.fenced:
                    self._fenced_ms.pop(broker_id, None)
                elif known is not None and not known.fenced:
                    self._fenced_ms[broker_id] = self._clock.now_ms()

    def still_listed(self) -> tuple[int, ...]:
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
