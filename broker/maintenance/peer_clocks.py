"""Compares this broker's wall clock with another replica's, so that one wrong clock deletes nothing.

Differs from Kafka, where each replica applies retention and removes tombstones by its own clock.
"""

import logging
import struct
from collections.abc import Callable
from contextlib import suppress
from typing import Final, NamedTuple

from broker.log.retention import AgreedTime
from broker.replication.partition import Partition
from cluster.metadata.image import MetadataImage
from cluster.metadata.releases import V0_7
from cluster.seams import Clock, Net, Unavailable

log = logging.getLogger(__name__)

METHOD: Final = "broker.Broker/ReadClock"
TIMEOUT_MS: Final = 1000
#: How long one reading of a clock is used.
READING_MS: Final = 1000
#: A larger difference between two clocks is logged.
SKEW_MS_MAX: Final = 60_000
_RESPONSE: Final = struct.Struct("!q")


class _Reading(NamedTuple):
    #: The other broker's wall time minus this broker's monotonic time. None if there was no response.
    origin_ms: int | None
    valid_until_ms: int


class PeerClocks:
    """Both sides of the call."""

    def __init__(self, *, broker_id: int, net: Net, clock: Clock, image: Callable[[], MetadataImage]) -> None:
        self._broker_id = broker_id
        self._net = net
        self._clock = clock
        self._image = image
        self._readings: dict[int, _Reading] = {}
        self._skewed: set[int] = set()
        net.serve_call(METHOD, self._serve)

    async def agreed_time(self, partition: Partition) -> AgreedTime | None:
        """Return the time by which a replica may delete records, or None if it has to wait for a second clock.

        A follower asks its leader. A leader takes the closest clock in the ISR, and its own if nobody could be asked.
        """
        state, brokers = partition.image, self._image().brokers
        if state is None:
            return None
        leads = state.leader == self._broker_id
        peers = [
            each
            for each in (state.isr if leads else (state.leader,))
            if each != self._broker_id and each in brokers and brokers[each].feature_level_max >= V0_7.level
        ]
        origins = [await self._origin_ms(each) for each in peers]
        own_ms, now_ms = self._clock.wall_ms(), self._clock.now_ms()
        times = [own_ms] if leads and not peers else [each + now_ms for each in origins if each is not None]
        if not times:
            return None
        other_ms = min(times, key=lambda each: abs(each - own_ms))
        return AgreedTime(min(own_ms, other_ms), max(own_ms, other_ms))

    async def _origin_ms(self, broker_id: int) -> int | None:
        reading = self._readings.get(broker_id)
        if reading is None or reading.valid_until_ms <= self._clock.now_ms():
            reading = self._readings[broker_id] = await self._read(broker_id)
        return reading.origin_ms

    async def _read(self, broker_id: int) -> _Reading:
        broker, began_ms, response = self._image().brokers.get(broker_id), self._clock.now_ms(), b""
        if broker is not None:
            with suppress(Unavailable):
                response = await self._net.call(broker.node_endpoint, METHOD, b"", TIMEOUT_MS)
        now_ms = self._clock.now_ms()
        # A broker that is slow to respond takes at most a tenth of the time of a pass over all partitions.
        valid_until_ms = now_ms + max(READING_MS, 10 * min(now_ms - began_ms, TIMEOUT_MS))
        if len(response) != _RESPONSE.size:
            return _Reading(None, valid_until_ms)
        (wall_ms,) = _RESPONSE.unpack(response)
        self._log_skew(broker_id, wall_ms - self._clock.wall_ms())
        return _Reading(wall_ms - now_ms, valid_until_ms)

    def _log_skew(self, broker_id: int, skew_ms: int) -> None:
        if abs(skew_ms) <= SKEW_MS_MAX:
            self._skewed.discard(broker_id)
        elif broker_id not in self._skewed:
            self._skewed.add(broker_id)
            log.warning(
                "the clock of broker %d is %d s %s this broker's: records are deleted only when two clocks find them "
                "old enough. Synchronize the clocks",
                broker_id,
                abs(skew_ms) // 1000,
                "ahead of" if skew_ms > 0 else "behind",
            )

    async def _serve(self, caller: str, request: bytes) -> bytes:
        return _RESPONSE.pack(self._clock.wall_ms())
