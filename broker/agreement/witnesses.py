"""What a broker may do by what it knows of the clocks, files and metadata of other nodes. No I/O.

A broker has a witness once it has read the file of another node and the clock of another machine. Both go on counting
while that node is down. Until then, the broker removes no replicated record, unless its disk is short of space.

Differs from Kafka, where each replica applies retention, compacts and expires producers by its own clock and file.
"""

from collections.abc import Callable, Collection, Iterator

from broker.agreement.settings import SAME_VALUE_CURE, AgreedSettings
from broker.clocks import AgreedTime
from broker.peer_state.table import PeerTable
from cluster.metadata.image import PartitionImage


class Witnesses:
    """The other nodes whose clocks and files confirm a removal. `own_node` has the brokers that share this file."""

    def __init__(
        self,
        *,
        peers: PeerTable,
        own_node: Collection[int],
        settings: AgreedSettings,
        is_short_of_space: Callable[[], bool],
    ) -> None:
        self._peers = peers
        self._own_node = own_node
        self.clock = peers.clock
        self._settings = settings
        self._is_short_of_space = is_short_of_space
        self._began_ms = peers.clock.now_ms()

    # Removing records.

    def time_for(self, state: PartitionImage | None) -> AgreedTime | None:
        """Return the time by which a replica may remove records, or None while it must remove none."""
        return self.clock.bounds() if state is not None and self._may_remove(len(state.replicas)) else None

    def expiry_wall_ms(self, wall_ms: int) -> int:
        """Return the wall time by which a coordinator may expire its state, or 0 while it must expire nothing."""
        may_expire = self._may_remove(len(self._peers.image().brokers))
        return min(self.clock.bounds().earliest_ms, wall_ms) if may_expire else 0

    def _may_remove(self, replica_count: int) -> bool:
        peers = self._peers
        if (not peers.has_asked and len(peers.image().brokers) > 1) or peers.is_behind():
            return False
        return replica_count == 1 or not self.awaits_witness()

    def awaits_witness(self) -> bool:
        others = [each for each in self._peers.image().brokers if each not in self._own_node]
        has_witness = self._peers.has_another_clock and any(map(self._settings.knows_file_of, others))
        return bool(others) and not has_witness and not self._is_short_of_space()

    # Refusing records.

    def can_refuse_alone(self, state: PartitionImage | None) -> bool:
        """Return whether a refusal by this broker's clock or settings may be final."""
        if state is None or self._peers.has_heard_a_broker():
            return True
        return not any(each.broker_id in state.replicas for each in self._peers.others())

    # For the operator.

    def differences(self) -> Iterator[str]:
        """Describe each agreed key whose value differs between brokers."""
        return self._settings.differences(self._peers.image())

    def warnings(self) -> list[str]:
        return [f"{text} -> {SAME_VALUE_CURE}" for text in self.differences()]

    def uptime_ms(self) -> int:
        return self.clock.now_ms() - self._began_ms
