"""What this broker knows of the clocks, files and metadata of other nodes, and what it may do by that. No I/O.

A broker has a witness once it has read the file of another node and the clock of another machine. Both go on counting
while that node is down. Until then, the broker removes no replicated record, unless its disk is short of space.

Differs from Kafka, where each replica applies retention, compacts and expires producers by its own clock and file.
"""

from collections.abc import Callable, Collection, Iterator
from typing import Final, NamedTuple

from broker.agreement.settings import AgreedSettings
from broker.clocks import AgreedClock, AgreedTime
from cluster.metadata.image import BrokerImage, MetadataImage, PartitionImage
from cluster.metadata.releases import V0_7

#: For how long a response counts as recent.
RECENT_MS: Final = 5000


class _Reading(NamedTuple):
    #: The other node's wall time minus this broker's monotonic time.
    origin_ms: int
    machine: str
    read_ms: int


class Witnesses:
    """`image` returns the metadata that the replicas have applied. `own_node` has the brokers that share this file."""

    def __init__(
        self,
        *,
        broker_id: int,
        own_node: Collection[int],
        clock: AgreedClock,
        settings: AgreedSettings,
        image: Callable[[], MetadataImage],
        is_short_of_space: Callable[[], bool],
    ) -> None:
        self.broker_id = broker_id
        self.own_node = own_node
        self.clock = clock
        self.settings = settings
        self.image = image
        self._is_short_of_space = is_short_of_space
        #: By node id. A controller's reading replaces that of its node's broker.
        self._readings: dict[int, _Reading] = {}
        #: The metadata offset of each broker that has responded since the start, and when it did.
        self._offsets: dict[int, tuple[int, int]] = {}
        self._has_asked = False
        self._has_another_clock = False
        self._began_ms = clock.now_ms()

    # Removing records.

    def time_for(self, state: PartitionImage | None) -> AgreedTime | None:
        """Return the time by which a replica may remove records, or None while it must remove none."""
        return self.clock.bounds() if state is not None and self._may_remove(len(state.replicas)) else None

    def expiry_wall_ms(self, wall_ms: int) -> int:
        """Return the wall time by which a coordinator may expire its state, or 0 while it must expire nothing."""
        return min(self.clock.bounds().earliest_ms, wall_ms) if self._may_remove(len(self.image().brokers)) else 0

    def _may_remove(self, replica_count: int) -> bool:
        image, since_ms = self.image(), self.clock.now_ms() - RECENT_MS
        if not self._has_asked and len(image.brokers) > 1:
            return False
        if any(offset > image.offset and read_ms >= since_ms for offset, read_ms in self._offsets.values()):
            return False
        return replica_count == 1 or not self.awaits_witness()

    def awaits_witness(self) -> bool:
        others = [each for each in self.image().brokers if each not in self.own_node]
        has_witness = self._has_another_clock and any(map(self.settings.knows_file_of, others))
        return bool(others) and not has_witness and not self._is_short_of_space()

    # Refusing records.

    def can_refuse_alone(self, state: PartitionImage | None) -> bool:
        """Return whether a refusal by this broker's clock or settings may be final."""
        others = () if state is None else [each for each in self.askable() if each.broker_id in state.replicas]
        return bool(self._offsets) or not others

    # For the operator.

    def differences(self) -> Iterator[str]:
        """Describe each agreed key whose value differs between brokers."""
        return self.settings.differences(self.image())

    def uptime_ms(self) -> int:
        return self.clock.now_ms() - self._began_ms

    # Responses.

    def askable(self) -> list[BrokerImage]:
        """Return the other brokers that serve at least their clock."""
        brokers = self.image().brokers.values()
        return [each for each in brokers if each.broker_id != self.broker_id and each.feature_level_max >= V0_7.level]

    def needs_controllers(self) -> bool:
        """Return whether too few brokers respond, so that the clocks of the controllers must be read as well."""
        since_ms = self.clock.now_ms() - RECENT_MS
        recent = [each for each, (_, read_ms) in self._offsets.items() if read_ms >= since_ms]
        return len(recent) < len(self.askable()) and len(self._origins(recent)) < 2

    def on_broker(self, broker: BrokerImage, wall_ms: int, metadata_offset: int) -> None:
        self._offsets[broker.broker_id] = metadata_offset, self.clock.now_ms()
        self._on_clock(broker.broker_id, broker.machine, wall_ms)

    def on_controller(self, node_id: int, host: str, wall_ms: int) -> None:
        brokers = self.image().brokers
        beside = brokers.get(node_id) or next((b for b in brokers.values() if b.node_endpoint.host == host), None)
        self._on_clock(node_id, host if beside is None else beside.machine, wall_ms)

    def _on_clock(self, node_id: int, machine: str, wall_ms: int) -> None:
        now_ms = self.clock.now_ms()
        self._readings[node_id] = _Reading(wall_ms - now_ms, machine, now_ms)
        self._agree_on_clock()

    def on_round(self, controller_ids: Collection[int]) -> None:
        """All askable brokers and these controllers have responded or timed out. Forget all other nodes."""
        brokers = self.image().brokers
        self._offsets = {each: value for each, value in self._offsets.items() if each in brokers}
        self._readings = {n: each for n, each in self._readings.items() if n in brokers or n in controller_ids}
        self._has_asked = True
        self._agree_on_clock()

    def _agree_on_clock(self) -> None:
        since_ms = self.clock.now_ms() - RECENT_MS
        origins = self._origins([node_id for node_id, each in self._readings.items() if each.read_ms >= since_ms])
        # The clock of a node that is down goes on by this broker's monotonic time, and still decides a tie.
        origins = origins if len(origins) > 1 else self._origins(self._readings)
        self._has_another_clock = bool(origins)
        self.clock.set_origins(origins)

    def _origins(self, node_ids: Collection[int]) -> list[int]:
        """Return the newest origin of each other machine. In a cluster on one machine, each node counts as one."""
        brokers = self.image().brokers
        readings = sorted((self._readings[each] for each in node_ids), key=lambda each: each.read_ms)
        if self.broker_id not in brokers or len({each.machine for each in brokers.values()}) == 1:
            return [each.origin_ms for each in readings]
        own_machine = brokers[self.broker_id].machine
        return list({each.machine: each.origin_ms for each in readings if each.machine != own_machine}.values())
