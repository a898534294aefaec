"""Brokers that left a moment ago, and what clients that ask for metadata just then are told of them.

Owns three measures that let clients follow a failover at once:

- A client asks for metadata as soon as the connection to its leader breaks, which may be before the controllers have
  decided who leads now. If told of the dead leader, it would keep trying that one for a second or more. So the answer
  waits for the decision.
- The client may even ask before the death shows here. So an answer first waits a moment for that if the client has
  just connected, or asks again although nothing is new.
- librdkafka forgets a broker that metadata does not list, together with the partitions that it is just moving away
  from there. So a broker that was fenced stays in the list for a while.
"""

from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple, Protocol

from cluster.metadata.image import MetadataImage
from cluster.seams import Clock

#: How long an answer waits at most: controllers decide within a tenth of this, unless theirs died, too.
DECISION_MS: Final = 500
#: How soon is noticed that a broker lives after all.
LOOK_MS: Final = 50
#: How long it takes at most until the death of a process shows on all of its connections.
SHOWS_MS: Final = 20
#: The same for a client that has just connected: it has spent part of that time on connecting.
SHOWS_TO_NEW_MS: Final = 5
#: A client that asks again waits once in so long: programs that ask in a loop are not slowed down.
WAITS_EVERY_MS: Final = 1000
#: Of so many clients it is known what they were told.
TOLD_MAX: Final = 10_000
#: How long a broker that was fenced stays in the list.
LISTED_MS: Final = 10_000


class Images(Protocol):
    """Where the newest metadata is found."""

    @property
    def image(self) -> MetadataImage: ...


class _Told(NamedTuple):
    """What is remembered of one client."""

    #: Of its last answer.
    checksum: int
    #: When it last began to wait, and when it first asked.
    waited_ms: int
    first_ms: int


class Departures:
    """What is known here of brokers that may be dead, or were alive until a moment ago.

    `next_change(timeout_ms)` waits for other metadata, at most for so long.
    """

    def __init__(self, clock: Clock, metadata: Images, next_change: Callable[[int], Awaitable[object]]) -> None:
        self._clock = clock
        self._metadata = metadata
        self._next_change = next_change
        #: Brokers to which a stream broke, with the time and the broker epoch that they had.
        self._lost: dict[int, tuple[int, int]] = {}
        self._seen = metadata.image
        self._told: dict[str, _Told] = {}
        #: When brokers that were alive turned out to be fenced.
        self._fenced_ms: dict[int, int] = {}

    def on_stream_broken(self, broker_id: int) -> None:
        """A stream from or to that broker ended, and nobody here wanted it to."""
        broker = self._metadata.image.brokers.get(broker_id)
        if broker is not None and not broker.fenced:
            self._lost[broker_id] = (self._clock.now_ms(), broker.broker_epoch)

    def on_stream_opened(self, broker_id: int) -> None:
        """It lives."""
        self._lost.pop(broker_id, None)

    @property
    def is_undecided(self) -> bool:
        """Whether it is being found out if a broker is dead."""
        if not self._lost:
            return False
        image, now_ms = self._metadata.image, self._clock.now_ms()
        for broker_id, (lost_ms, broker_epoch) in tuple(self._lost.items()):
            broker = image.brokers.get(broker_id)
            if (
                broker is None
                or broker.fenced
                or broker.broker_epoch != broker_epoch
                or now_ms - lost_ms >= DECISION_MS
            ):
                del self._lost[broker_id]
        return bool(self._lost)

    def may_have_switched(self, client: str) -> bool:
        """Whether that client has only just begun to ask, and so may have come here because another broker died."""
        told = self._told.get(client)
        is_new = told is None or self._clock.now_ms() - told.first_ms < SHOWS_TO_NEW_MS
        return is_new and len(self._metadata.image.brokers) > 1

    def should_wait(self, client: str, answer: bytes) -> bool:
        """Whether that client would be told the same as the last time, and did not wait for signs a moment ago."""
        checksum, now_ms = hash(answer), self._clock.now_ms()
        told, waited_ms, first_ms = self._told.get(client, (None, 0, now_ms))
        is_same = told == checksum
        if is_same and now_ms - waited_ms < WAITS_EVERY_MS:
            # Who asks twice at once must not be told of the dead leader after the new one.
            return now_ms - waited_ms < SHOWS_MS
        if len(self._told) >= TOLD_MAX and client not in self._told:
            del self._told[next(iter(self._told))]
        self._told[client] = _Told(checksum, now_ms if is_same else now_ms - WAITS_EVERY_MS, first_ms)
        return is_same

    def wait_for_signs(self, timeout_ms: int = SHOWS_MS) -> Awaitable[object]:
        """Wait until a death that a client has noticed shows here, too."""
        return self._next_change(timeout_ms)

    def news(self) -> Awaitable[object]:
        """Wait until it is worth while to ask again whether something is undecided."""
        return self._next_change(LOOK_MS)

    def on_image(self, image: MetadataImage) -> None:
        """Note who was fenced just now. Needs every image: a broker may come and go between two questions."""
        before, self._seen = self._seen, image
        if image.brokers is not before.brokers:
            for broker_id, broker in image.brokers.items():
                known = before.brokers.get(broker_id)
                if not broker.fenced:
                    self._fenced_ms.pop(broker_id, None)
                elif known is not None and not known.fenced:
                    self._fenced_ms[broker_id] = self._clock.now_ms()

    def still_listed(self) -> tuple[int, ...]:
        """Brokers that are fenced, and were not a moment ago."""
        image = self._metadata.image
        self.on_image(image)
        if not self._fenced_ms:
            return ()
        now_ms = self._clock.now_ms()
        for broker_id, fenced_ms in tuple(self._fenced_ms.items()):
            if now_ms - fenced_ms >= LISTED_MS or broker_id not in image.brokers:
                del self._fenced_ms[broker_id]
        return tuple(sorted(self._fenced_ms))
