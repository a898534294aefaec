"""Reads the clock, the settings and the metadata offset of every other broker, and serves this broker's own.

A witness is a broker on another machine that has responded in the last seconds. Replicated records are removed only
while there is a witness, and by two clocks and two files. A broker of 0.7.0 sends only its clock. Until one of the
other brokers has responded, the clocks of the controllers are read as well, for the timestamps of new records.

Differs from Kafka, where each replica applies retention, compacts and expires producers by its own clock and file.
"""

import asyncio
import logging
import struct
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from google.protobuf.message import DecodeError

from broker.agreement.clock import SKEW_MS_MAX, AgreedClock
from broker.agreement.settings import AgreedSettings
from broker.log.retention import AgreedTime
from cluster.ids import Endpoint
from cluster.metadata.controller_status import request_status
from cluster.metadata.image import BrokerImage, MetadataImage, PartitionImage
from cluster.metadata.releases import V0_7, V0_8
from cluster.rpc.replication_pb2 import BrokerView
from cluster.seams import Net, Unavailable
from cluster.tasks.wakeup import Wakeup

log = logging.getLogger(__name__)

READ_VIEW: Final = "broker.Broker/ReadView"
#: The call of 0.7.0, whose response is only the wall time.
READ_CLOCK: Final = "broker.Broker/ReadClock"
TIMEOUT_MS: Final = 1000
#: How often the other brokers are asked, and the shortest pause between two rounds.
INTERVAL_MS: Final = 2000
PAUSE_MS: Final = 200
#: How long a response makes its broker a witness.
WITNESS_MS: Final = 5000
SAME_VALUE_CURE: Final = "give all brokers the same value, and restart each broker whose file has changed"
_WALL_TIME: Final = struct.Struct("!q")


class _Reading(NamedTuple):
    #: The other broker's wall time minus this broker's monotonic time.
    origin_ms: int
    metadata_offset: int
    read_ms: int


class Witnesses:
    """`image` returns the metadata that the replicas have applied. `on_settings` must apply that image again."""

    def __init__(
        self,
        *,
        broker_id: int,
        net: Net,
        clock: AgreedClock,
        settings: AgreedSettings,
        image: Callable[[], MetadataImage],
        controllers: Callable[[], Mapping[int, Endpoint]],
        on_settings: Callable[[], None],
    ) -> None:
        self._broker_id = broker_id
        self._net = net
        self._clock = clock
        self._settings = settings
        self._image = image
        self._controllers = controllers
        self._on_settings = on_settings
        self._readings: dict[int, _Reading] = {}
        #: Like `_Reading.origin_ms`, for the controllers of other nodes.
        self._controller_origins: dict[int, int] = {}
        #: The brokers of the last round. None until a round has ended.
        self._asked: object = None
        #: For each unfenced broker that has not responded in the last round, since when that is so.
        self._silent_since_ms: dict[int, int] = {}
        #: Those among them that have been silent for longer than a witness counts.
        self.unreachable: tuple[int, ...] = ()
        self._witnessed_ms = clock.now_ms()
        self._skewed: set[int] = set()
        self._differences: list[str] = []
        self._wakeup = Wakeup()
        clock.on_outvoted = self._wakeup.set
        net.serve_call(READ_VIEW, self._serve_view)
        net.serve_call(READ_CLOCK, self._serve_clock)

    # Removing records.

    def time_for(self, state: PartitionImage | None) -> AgreedTime | None:
        """Return the time by which a replica may remove records, or None while it must remove none."""
        time = self._agreed_time()
        return time if state is not None and time is not None and time.suffices_for(state.replicas) else None

    def expiry_wall_ms(self, wall_ms: int) -> int:
        """Return the wall time by which a coordinator may expire its state, or 0 while it must expire nothing."""
        time = self._agreed_time()
        return min(time.earliest_ms, wall_ms) if time is not None and time.suffices_for(self._image().brokers) else 0

    def _agreed_time(self) -> AgreedTime | None:
        """Return None while this broker has asked no other broker yet, or a witness has newer metadata."""
        recent, image = self._recent(), self._image()
        if self._asked is None and len(image.brokers) > 1:
            return None
        if any(reading.metadata_offset > image.offset for reading in recent.values()):
            return None
        origins, now_ms = self._origins(recent), self._clock.now_ms()
        times = sorted([self._clock.host.wall_ms(), *(each + now_ms for each in origins)])
        has_witness = bool(origins) and self._settings.knows_another_file(image)
        # With two clocks, either may be wrong. With three, the median is right.
        return AgreedTime(times[(len(times) - 1) // 2], times[len(times) // 2], has_witness)

    def _recent(self) -> dict[int, _Reading]:
        since_ms = self._clock.now_ms() - WITNESS_MS
        return {broker_id: each for broker_id, each in self._readings.items() if each.read_ms >= since_ms}

    def _origins(self, readings: dict[int, _Reading]) -> list[int]:
        """Return one origin for each other machine. In a cluster on one machine, each broker counts as a machine."""
        brokers = self._image().brokers
        origins = {each: readings[each].origin_ms for each in readings if each in brokers}
        if self._broker_id not in brokers or len({each.machine for each in brokers.values()}) == 1:
            return list(origins.values())
        by_machine = {brokers[broker_id].machine: origin_ms for broker_id, origin_ms in origins.items()}
        by_machine.pop(brokers[self._broker_id].machine, None)
        return list(by_machine.values())

    # Refusing records.

    def can_refuse_alone(self, state: PartitionImage | None) -> bool:
        """Return whether a refusal by this broker's clock or settings may be final."""
        others = () if state is None else [each for each in self._askable() if each.broker_id in state.replicas]
        return bool(self._readings) or not others

    def disputed_times(self) -> list[int]:
        """Return the wall times besides the clock's that may be right. There are none while most clocks agree."""
        own_ms, wall_ms, now_ms = self._clock.host.wall_ms(), self._clock.wall_ms(), self._clock.now_ms()
        others = [each + now_ms for each in self._origins(self._readings)]
        is_confirmed = own_ms == wall_ms and any(abs(each - own_ms) <= SKEW_MS_MAX for each in others)
        return [] if is_confirmed else [each for each in (own_ms, *others) if abs(each - wall_ms) > SKEW_MS_MAX]

    # For the operator.

    def differences(self) -> Iterator[str]:
        """Describe each agreed key whose value differs between brokers."""
        return self._settings.differences(self._image())

    def absent_ms(self) -> int:
        """Return how long ago the last round with a witness ended."""
        return self._clock.now_ms() - self._witnessed_ms

    # Asking.

    def on_image(self, image: MetadataImage) -> None:
        if image.brokers is not self._asked:
            self._wakeup.set()

    async def run(self) -> None:
        while True:
            await self._wakeup.wait_at_most(self._clock, INTERVAL_MS)
            brokers = self._image().brokers
            if self._broker_id in brokers:
                began_ms = self._clock.now_ms()
                await asyncio.gather(*map(self._ask, self._askable()), self._ask_controllers_while_alone())
                self._asked = brokers
                self._on_round()
                self._find_unreachable(began_ms)
                await self._clock.sleep_ms(PAUSE_MS)

    def _askable(self) -> list[BrokerImage]:
        brokers: Iterable[BrokerImage] = self._image().brokers.values()
        return [each for each in brokers if each.broker_id != self._broker_id and each.feature_level_max >= V0_7.level]

    async def _ask(self, broker: BrokerImage) -> None:
        began_ms = self._clock.now_ms()
        try:
            view = await self._read_view(broker)
        except (Unavailable, DecodeError, struct.error):
            return
        now_ms = self._clock.now_ms()
        # The address may have passed to another broker, and this process may have been paused during the call.
        if view.broker_id != broker.broker_id or now_ms - began_ms > 2 * TIMEOUT_MS:
            return
        self._readings[broker.broker_id] = _Reading(view.wall_ms - now_ms, view.metadata_offset, now_ms)
        self._log_skew(broker.broker_id, view.wall_ms - self._clock.host.wall_ms())
        if self._settings.on_file(broker.broker_id, dict(view.settings)):
            self._on_settings()

    async def _read_view(self, broker: BrokerImage) -> BrokerView:
        if broker.feature_level_max >= V0_8.level:
            return BrokerView.FromString(await self._net.call(broker.node_endpoint, READ_VIEW, b"", TIMEOUT_MS))
        (wall_ms,) = _WALL_TIME.unpack(await self._net.call(broker.node_endpoint, READ_CLOCK, b"", TIMEOUT_MS))
        return BrokerView(broker_id=broker.broker_id, wall_ms=wall_ms)

    async def _ask_controllers_while_alone(self) -> None:
        if self._askable() and not self._readings:
            others = [address for node_id, address in self._controllers().items() if node_id != self._broker_id]
            await asyncio.gather(*map(self._ask_controller, others))
        else:
            self._controller_origins.clear()

    async def _ask_controller(self, address: Endpoint) -> None:
        began_ms = self._clock.now_ms()
        try:
            status = await request_status(self._net, address, TIMEOUT_MS)
        except (Unavailable, ValueError):
            return
        now_ms = self._clock.now_ms()
        if status.wall_ms is not None and now_ms - began_ms <= 2 * TIMEOUT_MS:
            self._controller_origins[status.node_id] = status.wall_ms - now_ms
            # The round may go on until its timeout, and this broker may lead before that.
            self._agree_on_clock()

    def _agree_on_clock(self) -> None:
        recent = self._origins(self._recent())
        if len(recent) > 1:
            self._clock.set_origins(recent)
        elif self._readings:
            # The clock of a broker that is down goes on by this broker's monotonic time, and still decides a tie.
            self._clock.set_origins(self._origins(self._readings))
        else:
            self._clock.set_origins(list(self._controller_origins.values()))

    def _on_round(self) -> None:
        brokers = self._image().brokers
        self._readings = {broker_id: each for broker_id, each in self._readings.items() if broker_id in brokers}
        self._agree_on_clock()
        if (time := self._agreed_time()) is not None and time.has_witness:
            self._witnessed_ms = self._clock.now_ms()
        logged, self._differences = self._differences, list(self.differences())
        for text in self._differences:
            if text not in logged:
                log.warning("%s -> %s", text, SAME_VALUE_CURE)

    def _find_unreachable(self, round_ms: int) -> None:
        heard = {broker_id for broker_id, each in self._readings.items() if each.read_ms >= round_ms}
        silent = [each.broker_id for each in self._askable() if not each.fenced and each.broker_id not in heard]
        self._silent_since_ms = {each: self._silent_since_ms.get(each, round_ms) for each in silent}
        since_ms = self._clock.now_ms() - WITNESS_MS
        self.unreachable = tuple(sorted(each for each, ms in self._silent_since_ms.items() if ms < since_ms))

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

    # Serving.

    async def _serve_view(self, caller: str, request: bytes) -> bytes:
        view = BrokerView(
            broker_id=self._broker_id,
            wall_ms=self._clock.host.wall_ms(),
            metadata_offset=self._image().offset,
            settings=self._settings.own_file,
        )
        return view.SerializeToString(deterministic=True)

    async def _serve_clock(self, caller: str, request: bytes) -> bytes:
        return _WALL_TIME.pack(self._clock.host.wall_ms())
