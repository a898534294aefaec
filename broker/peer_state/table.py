"""What this broker knows of each other node, and what follows from that. No I/O.

`polling.py` fills the table. docs/internals.md lists each cause with its evidence, its delay and its action.
Time during which this process was stalled is no evidence against another node.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Final, NamedTuple

from broker.clocks import AgreedClock
from broker.peer_state.disk_speed import DiskReport, DiskSpeed
from broker.peer_state.lease import Lease
from cluster.metadata.image import BrokerImage, MetadataImage
from cluster.timeouts import ATTEMPT_MS, Timeouts

#: For how long a response counts as recent.
RECENT_MS: Final = 5000
#: The interval of `on_tick` while a heartbeat response is overdue. The other brokers are then asked at each tick.
TICK_MS: Final = 250
#: How long the metadata may take to arrive once the controllers respond again.
CATCH_UP_MS: Final = 1000
_NEVER_MS: Final = -(1 << 62)


@dataclass(slots=True)
class _Broker:
    #: When the newest call with an outcome began.
    asked_ms: int = _NEVER_MS
    #: The time of the last prompt response. Only such a response gives a reading of the broker's clock.
    heard_ms: int = _NEVER_MS
    #: The offset of the last response.
    metadata_offset: int | None = None
    #: Whether the newest call has found a closed port. None if that call has not failed.
    is_down: bool | None = None
    #: When the first of the calls began that have all failed while the broker was unfenced.
    failing_since_ms: int | None = None
    #: When the broker closed its stream, unless it has opened another since, or responded to a later call.
    hung_up_ms: int | None = None

    @property
    def is_dead(self) -> bool:
        """Whether its port is closed, or it has hung up and is silent since, like a killed container."""
        is_silent_since = self.is_down is False and self.hung_up_ms is not None and self.asked_ms >= self.hung_up_ms
        return self.is_down or is_silent_since


class _Reading(NamedTuple):
    #: The other node's wall time minus this broker's monotonic time.
    origin_ms: int
    machine: str
    read_ms: int


class PeerTable:
    """`image` returns the metadata that the replicas have applied. Each `asked_ms` is when a call began."""

    def __init__(
        self, *, broker_id: int, clock: AgreedClock, image: Callable[[], MetadataImage], timeouts: Timeouts
    ) -> None:
        self.broker_id = broker_id
        self.clock = clock
        self.image = image
        self.timeouts = timeouts
        self.lease = Lease(timeouts)
        self.own_disk = DiskSpeed()
        #: The last report of each other broker.
        self.disks: dict[int, DiskReport] = {}
        self._brokers: dict[int, _Broker] = {}
        #: By node id. A controller's reading replaces that of its node's broker.
        self._readings: dict[int, _Reading] = {}
        #: Whether all other nodes have been asked for their clocks since the start.
        self.has_asked = False
        self.has_another_clock = False
        #: For how long a heartbeat response has been overdue while this process ran.
        self.controller_silence_ms = 0
        self._stalled_ms = 0
        self._tick_due_ms = clock.now_ms()
        #: When the controllers were last silent, and when that or a stall as long was last so.
        self._silent_ms = _NEVER_MS
        self._uninformed_ms = clock.now_ms()

    # The controllers.

    def on_tick(self, heartbeat_overdue_ms: int) -> int:
        """Return the pause until the next tick."""
        now_ms = self.clock.now_ms()
        late_ms = max(0, now_ms - self._tick_due_ms)
        self._stalled_ms = max(0, min(self._stalled_ms + late_ms, heartbeat_overdue_ms))
        self.controller_silence_ms = heartbeat_overdue_ms - self._stalled_ms
        if late_ms >= ATTEMPT_MS:
            for row in self._brokers.values():
                # The broker may have started during the stall.
                row.is_down = row.is_down and row.asked_ms > self._tick_due_ms
                row.hung_up_ms = None if row.hung_up_ms is None else now_ms
        self.lease.dead_brokers = frozenset(each for each, row in self._brokers.items() if row.is_dead)
        if self.are_controllers_silent:
            self._silent_ms = now_ms
            # From now on the followers show whether this broker still leads: see `broker.replication.isolation`.
            self.lease.renew(now_ms, now_ms)
        if max(heartbeat_overdue_ms, late_ms) >= self.timeouts.overdue_ms:
            self._uninformed_ms = now_ms
        pause_ms = TICK_MS if self.may_lack_metadata() else TICK_MS + max(0, -heartbeat_overdue_ms)
        self._tick_due_ms = now_ms + pause_ms
        self.lease.on_tick(now_ms, self._tick_due_ms)
        return pause_ms

    @property
    def are_controllers_silent(self) -> bool:
        return self.controller_silence_ms >= self.timeouts.overdue_ms

    def may_lack_metadata(self) -> bool:
        """Return whether the controllers are silent, or have been until a moment ago."""
        return self.clock.now_ms() < self._silent_ms + CATCH_UP_MS

    def alive_since_ms(self) -> int:
        """Return a time such that this broker would know of the fencing of each broker that was dead by then."""
        now_ms = self.clock.now_ms()
        since_ms = now_ms - self.timeouts.fencing_ms
        return (
            since_ms
            if self._uninformed_ms <= since_ms and now_ms - self._tick_due_ms < self.timeouts.overdue_ms
            else _NEVER_MS
        )

    # The other brokers.

    def unfenced(self) -> list[BrokerImage]:
        return [each for each in self.others() if not each.fenced]

    def others(self) -> list[BrokerImage]:
        return [each for each in self.image().brokers.values() if each.broker_id != self.broker_id]

    def _row(self, broker: BrokerImage) -> _Broker:
        return self._brokers.setdefault(broker.broker_id, _Broker())

    def on_response(self, broker: BrokerImage, asked_ms: int, wall_ms: int, metadata_offset: int) -> None:
        row, is_prompt = self._row(broker), self.is_prompt(asked_ms)
        row.failing_since_ms = None
        if asked_ms >= row.asked_ms:
            heard_ms = self.clock.now_ms() if is_prompt else row.heard_ms
            # The last response of a killed broker can arrive after the end of its stream.
            hung_up_ms = row.hung_up_ms if row.hung_up_ms is not None and asked_ms < row.hung_up_ms else None
            self._brokers[broker.broker_id] = _Broker(asked_ms, heard_ms, metadata_offset, hung_up_ms=hung_up_ms)
        if is_prompt:
            self._on_clock(broker.broker_id, broker.machine, wall_ms)

    def on_failure(self, broker: BrokerImage, asked_ms: int, *, is_port_closed: bool) -> None:
        row = self._row(broker)
        if asked_ms >= row.asked_ms and self.is_prompt(asked_ms):
            row.asked_ms, row.is_down = asked_ms, is_port_closed
            if broker.fenced:
                row.failing_since_ms = None
            elif row.failing_since_ms is None:
                row.failing_since_ms = asked_ms

    def on_stream_opened(self, broker_id: int) -> None:
        if (row := self._brokers.get(broker_id)) is not None:
            row.hung_up_ms = None

    def on_stream_broken(self, broker_id: int) -> None:
        """A follower's stream has ended. After a silence that is no evidence, as either side may have timed out."""
        row, now_ms = self._brokers.get(broker_id), self.clock.now_ms()
        if row is not None and now_ms - row.heard_ms < self.timeouts.silence_ms - ATTEMPT_MS:
            row.hung_up_ms = now_ms

    def is_prompt(self, asked_ms: int) -> bool:
        """Return False if this process was stalled during a call, which may have failed or aged for that reason."""
        return self.clock.now_ms() - asked_ms <= ATTEMPT_MS + TICK_MS

    def silent(self) -> list[BrokerImage]:
        """Return the unfenced brokers whose last call has failed without finding a closed port."""
        return [each for each in self.unfenced() if self._row(each).is_down is False]

    def unreachable(self) -> tuple[int, ...]:
        """Return the unfenced brokers to which all calls have failed for a while."""
        rows = {each.broker_id: self._row(each) for each in self.unfenced()}
        return tuple(
            broker_id
            for broker_id, row in sorted(rows.items())
            if row.failing_since_ms is not None
            and row.asked_ms + ATTEMPT_MS - row.failing_since_ms > self.timeouts.fencing_ms
        )

    def is_current(self, *, unless_down: bool) -> bool:
        """Return whether each unfenced broker's last call showed no newer metadata, or else its death."""
        offset = self.image().offset
        return all(
            row.metadata_offset is not None and row.metadata_offset <= offset
            if row.is_down is None
            else row.is_dead and unless_down
            for row in map(self._row, self.unfenced())
        )

    def is_behind(self) -> bool:
        """Return whether a broker that was heard recently has newer metadata."""
        offset = self.image().offset
        return any((self._brokers[each].metadata_offset or 0) > offset for each in self._heard_recently())

    def has_heard_a_broker(self) -> bool:
        return any(row.heard_ms != _NEVER_MS for row in self._brokers.values())

    def _heard_recently(self) -> list[int]:
        since_ms = self.clock.now_ms() - RECENT_MS
        return [broker_id for broker_id, row in self._brokers.items() if row.heard_ms >= since_ms]

    # The disks.

    def faster_brokers(self) -> dict[int, frozenset[int]]:
        """Return the brokers with far faster disks, for each broker that has any, including this one."""
        faster = {each: report.faster_brokers for each, report in self.disks.items() if report.faster_brokers}
        if self.own_disk.faster_brokers:
            faster[self.broker_id] = self.own_disk.faster_brokers
        return faster

    def slowest_sync_ms(self) -> float:
        """Return the longest time that a sync is known to take on an unfenced broker."""
        others = (self.disks[each.broker_id].sync_ms for each in self.unfenced() if each.broker_id in self.disks)
        return max(each or 0 for each in (self.own_disk.sync_ms, *others))

    # The clocks.

    def needs_controllers(self) -> bool:
        """Return whether too few brokers respond, so that the clocks of the controllers must be read as well."""
        recent = self._heard_recently()
        return len(recent) < len(self.others()) and len(self._origins(recent)) < 2

    def on_controller_clock(self, node_id: int, host: str, wall_ms: int) -> None:
        brokers = self.image().brokers
        beside = brokers.get(node_id) or next((b for b in brokers.values() if b.node_endpoint.host == host), None)
        self._on_clock(node_id, host if beside is None else beside.machine, wall_ms)

    def _on_clock(self, node_id: int, machine: str, wall_ms: int) -> None:
        now_ms = self.clock.now_ms()
        self._readings[node_id] = _Reading(wall_ms - now_ms, machine, now_ms)
        self._agree_on_clock()

    def on_round(self, controller_ids: Collection[int]) -> None:
        """All brokers and these controllers have sent their clocks or timed out. Forget all other nodes."""
        brokers = self.image().brokers
        self._brokers = {each: row for each, row in self._brokers.items() if each in brokers}
        self.disks = {each: report for each, report in self.disks.items() if each in brokers}
        self._readings = {n: each for n, each in self._readings.items() if n in brokers or n in controller_ids}
        self.has_asked = True
        self._agree_on_clock()

    def _agree_on_clock(self) -> None:
        since_ms = self.clock.now_ms() - RECENT_MS
        origins = self._origins([node_id for node_id, each in self._readings.items() if each.read_ms >= since_ms])
        # The clock of a node that is down goes on by this broker's monotonic time, and still decides a tie.
        origins = origins if len(origins) > 1 else self._origins(self._readings)
        self.has_another_clock = bool(origins)
        self.clock.set_origins(origins)

    def _origins(self, node_ids: Collection[int]) -> list[int]:
        """Return the newest origin of each other machine. In a cluster on one machine, each node counts as one."""
        brokers = self.image().brokers
        readings = sorted((self._readings[each] for each in node_ids), key=lambda each: each.read_ms)
        if self.broker_id not in brokers or len({each.machine for each in brokers.values()}) == 1:
            return [each.origin_ms for each in readings]
        own_machine = brokers[self.broker_id].machine
        return list({each.machine: each.origin_ms for each in readings if each.machine != own_machine}.values())
