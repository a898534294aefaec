"""Track broker liveness with leases and probes, and decide when to propose fencing or unfencing.

Proof acts at once, and silence waits for the lease.

- A heartbeat renews a broker's lease. When the lease expires, the broker is fenced, unless it is the only broker.
- A broker without a session is probed. A closed port or a different incarnation proves its death.
- The address of a killed container is silent, but its kernel has closed its connections, which no live node does for
  silence within the lease. So a silent probe counts after the end of the broker's session, after the death of the
  active controller on its node, and once another process claims its id.
- A newly active controller grants every unfenced broker a whole lease.
- A failed broker is fenced once no other broker is in doubt, together with all that have failed by then. One at a time,
  each dead broker would be elected in turn, and only the last ones would stay eligible.
- Leases are paused while this process is stalled, because it may have missed heartbeats.
- A broker that sends heartbeats but gets no metadata is fenced, because it would not learn of its leaderships. That
  holds only while most brokers do get the metadata. Otherwise the fault is more likely this controller's.
- A fenced broker that sends heartbeats is unfenced once it has applied its own fencing or registration.

This is a state machine without I/O: it takes events and the monotonic `now_ms`, and returns effects. Effects are
idempotent and are repeated until the metadata reflects them. Differs from Kafka, which uses only leases: detecting the
broken stream is what makes failover take less than a second.
"""

from enum import Enum, auto

from cluster.config.further_brokers import ID_STEP
from cluster.ids import Endpoint, Uuid
from cluster.metadata.commands import FailedBroker
from cluster.metadata.image import BrokerImage, MetadataImage
from cluster.metadata.messages import Heartbeat, HeartbeatAnswer
from cluster.metadata.releases import V0_7
from cluster.structures.value_class import value_class
from cluster.timeouts import ATTEMPT_MS, Timeouts

_COMPETING_REGISTRATION = "another process tried to register with its id"
_STOPPED = "it completed its controlled shutdown"


@value_class(frozen=True, slots=True, kw_only=True)
class LivenessSettings:
    """Timing settings in ms. `tick_ms` is the interval at which the caller must call `on_tick`."""

    session_timeout_ms: int = 2000
    connect_grace_ms: int = 300
    probe_interval_ms: int = 300
    repeat_ms: int = 500
    tick_ms: int = 100


class NoResponse(Enum):
    """How a probe has failed."""

    PORT_CLOSED = auto()
    SILENCE = auto()


@value_class(frozen=True, slots=True, kw_only=True)
class Probe:
    """Effect: probe the broker at `endpoint` and pass the result to `on_probe`."""

    broker_id: int
    broker_epoch: int
    endpoint: Endpoint


@value_class(frozen=True, slots=True, kw_only=True)
class ProposeFence:
    broker_id: int
    broker_epoch: int
    reason: str
    others: tuple[FailedBroker, ...] = ()


@value_class(frozen=True, slots=True, kw_only=True)
class ProposeUnfence:
    broker_id: int
    broker_epoch: int


@value_class(frozen=True, slots=True, kw_only=True)
class ProposeShutdown:
    """Effect: start or continue a controlled shutdown and pass the result to `on_shutdown_progress`."""

    broker_id: int
    broker_epoch: int


Effect = Probe | ProposeFence | ProposeUnfence | ProposeShutdown


class _BrokerState:
    """The in-memory liveness state of one broker incarnation."""

    def __init__(self, broker: BrokerImage, lease_until_ms: int, catch_up_offset: int) -> None:
        self.broker = broker
        self.lease_until_ms = lease_until_ms
        #: The number of the broker's open session, if any.
        self.session: int | None = None
        self.applied_offset = -1
        #: Since when its heartbeats have shown the same offset although newer metadata exists.
        self.behind_since_ms: int | None = None
        #: A fenced broker is unfenced once it has applied this offset.
        self.catch_up_offset = catch_up_offset
        self.wants_shutdown = False
        #: The metadata offset at which the broker's controlled shutdown completed; None until then.
        self.shutdown_offset: int | None = None
        self.was_allowed_to_stop = False
        self.is_probe_in_flight = False
        self.probe_at_ms = 0
        #: Until then it may be connecting to this new controller, so a failed probe does not count.
        self.grace_until_ms = 0
        #: Why the broker is being probed. Becomes part of the reason if it is fenced.
        self.probe_reason = ""
        #: Whether a heartbeat or a probe has shown it to be alive since its last session ended.
        self.has_responded = False
        #: Whether more than silence suggests its death, so that a silent probe counts.
        self.is_suspected = False
        #: Why and since when it is to be fenced.
        self.failure: tuple[str, int] | None = None
        #: For each proposal type, the time before which it is not repeated.
        self.repeat_after_ms: dict[type, int] = {}


class Liveness:
    """The liveness state of all brokers. Events are ignored until `activate` is called."""

    def __init__(self, settings: LivenessSettings) -> None:
        self._settings = settings
        self._brokers: dict[int, _BrokerState] = {}
        self._active = False
        self._ticked_ms = 0
        #: Until then a live broker may have closed its session, because this controller was stalled.
        self._excused_until_ms = 0
        self._offset = -1
        self._fences_together = False

    def activate(self, image: MetadataImage, now_ms: int) -> None:
        """Start tracking the brokers in `image`. Called when this controller becomes active."""
        self._active = True
        self._brokers.clear()
        self._ticked_ms = now_ms
        self.on_image(image, now_ms)
        for state in self._brokers.values():
            state.probe_at_ms = state.grace_until_ms = now_ms + self._settings.connect_grace_ms
            state.probe_reason = "it did not connect to the new controller"

    def on_controller_replaced(self, node_id: int, now_ms: int, *, has_hung_up: bool) -> list[Effect]:
        """Probe the brokers on node `node_id`, whose controller this one has replaced. They often die together."""
        if node_id not in self._brokers:
            return []
        host = self._brokers[node_id].broker.node_endpoint.host
        for broker_id, state in self._brokers.items():
            if node_id in (broker_id, broker_id % ID_STEP) and state.broker.node_endpoint.host == host:
                state.grace_until_ms, state.is_suspected = now_ms, has_hung_up
        # The others are probed too, so that they are no longer in doubt when those brokers are to be fenced.
        probed = [each for each in self._brokers.values() if self._is_in_doubt(each, now_ms)]
        return [probe for each in probed for probe in self._probe(each, now_ms)]

    def deactivate(self) -> None:
        self._active = False
        self._brokers.clear()

    def on_image(self, image: MetadataImage, now_ms: int) -> None:
        """Update the tracked brokers from a new metadata image."""
        if not self._active:
            return
        self._offset = image.offset
        self._fences_together = image.supports(V0_7.level)
        for broker_id in [tracked for tracked in self._brokers if tracked not in image.brokers]:
            del self._brokers[broker_id]
        for broker_id, broker in image.brokers.items():
            state = self._brokers.get(broker_id)
            if state is None or state.broker.broker_epoch != broker.broker_epoch:
                lease_until_ms = now_ms + self._settings.session_timeout_ms
                self._brokers[broker_id] = _BrokerState(broker, lease_until_ms, image.offset)
                continue
            if state.broker.fenced != broker.fenced:
                state.repeat_after_ms.clear()
                state.failure = None
                if broker.fenced:
                    state.catch_up_offset = image.offset
            state.broker = broker

    def on_heartbeat(self, session: int, heartbeat: Heartbeat, now_ms: int) -> list[Effect]:
        """Handle a heartbeat received on `session`. `heartbeat_response` builds the response."""
        state = self._state_for(heartbeat)
        if state is None:
            return []
        state.session, state.has_responded, state.failure = session, True, None
        state.grace_until_ms, state.is_suspected = 0, False
        state.lease_until_ms = now_ms + self._settings.session_timeout_ms
        if heartbeat.applied_offset > state.applied_offset or heartbeat.applied_offset >= self._offset:
            state.behind_since_ms = None
        elif state.behind_since_ms is None:
            state.behind_since_ms = now_ms
        state.applied_offset = max(state.applied_offset, heartbeat.applied_offset)
        state.wants_shutdown = heartbeat.wants_shutdown
        broker = state.broker
        if state.wants_shutdown and state.shutdown_offset is None:
            shutdown = ProposeShutdown(broker_id=broker.broker_id, broker_epoch=broker.broker_epoch)
            return self._rate_limited(state, shutdown, now_ms)
        stopping = state.wants_shutdown or broker.in_controlled_shutdown
        if broker.fenced and not stopping and state.applied_offset >= state.catch_up_offset:
            unfence = ProposeUnfence(broker_id=broker.broker_id, broker_epoch=broker.broker_epoch)
            return self._rate_limited(state, unfence, now_ms)
        return self._due_fences(now_ms)

    def heartbeat_response(self, heartbeat: Heartbeat) -> HeartbeatAnswer:
        state = self._state_for(heartbeat)
        if state is None:
            return HeartbeatAnswer(registered=False, fenced=True, shutdown_allowed=False)
        allowed = state.shutdown_offset is not None and self._others_applied(heartbeat.broker_id, state.shutdown_offset)
        state.was_allowed_to_stop = state.was_allowed_to_stop or allowed
        return HeartbeatAnswer(registered=True, fenced=state.broker.fenced, shutdown_allowed=allowed)

    def on_session_broken(self, session: int, broker_id: int, now_ms: int) -> list[Effect]:
        """Handle the end of a session. It is ignored if the broker has opened a newer one."""
        state = self._brokers.get(broker_id)
        if state is None or state.session != session:
            return []
        state.session, state.has_responded = None, False
        if state.broker.fenced:
            return []
        if state.was_allowed_to_stop:
            return self._fence(state, _STOPPED, now_ms)
        state.is_suspected = now_ms >= self._excused_until_ms and not self._is_silent(state, now_ms)
        state.probe_reason = "its connection to the controller broke"
        return self._probe(state, now_ms)

    def on_competing_registration(self, broker_id: int, incarnation_id: Uuid, now_ms: int) -> list[Effect]:
        """Probe the registered incarnation of a broker, because another one is trying to register with its id."""
        state = self._brokers.get(broker_id)
        if state is None or state.broker.fenced or state.broker.incarnation_id == incarnation_id:
            return []
        if now_ms < state.probe_at_ms and state.probe_reason == _COMPETING_REGISTRATION:
            return []
        state.probe_reason, state.is_suspected = _COMPETING_REGISTRATION, True
        return self._probe(state, now_ms)

    def on_probe(self, broker_id: int, broker_epoch: int, responder: Uuid | NoResponse, now_ms: int) -> list[Effect]:
        """Handle a probe result. `responder` is the incarnation that responded, if any did."""
        state = self._brokers.get(broker_id)
        if state is None or state.broker.broker_epoch != broker_epoch:
            return []
        state.is_probe_in_flight = False
        state.probe_at_ms = now_ms + self._settings.probe_interval_ms
        if state.broker.fenced:
            return []
        if responder == state.broker.incarnation_id:
            state.has_responded, state.is_suspected = True, False
            return self._due_fences(now_ms)
        if not isinstance(responder, NoResponse):
            return self._fence(state, f"{state.probe_reason} and a new process responds at its address", now_ms)
        if state.session is not None or now_ms < state.grace_until_ms or self._was_stalled(now_ms):
            return []
        if responder is NoResponse.SILENCE and not state.is_suspected:
            return []
        return self._fence(state, f"{state.probe_reason} and it did not respond to a probe", now_ms)

    def on_shutdown_progress(self, broker_id: int, broker_epoch: int, remaining: int, offset: int) -> None:
        """Record that a broker that is shutting down has `remaining` leaderships left as of `offset`."""
        state = self._brokers.get(broker_id)
        if state is not None and state.broker.broker_epoch == broker_epoch and remaining == 0:
            state.shutdown_offset = offset

    def on_tick(self, now_ms: int) -> list[Effect]:
        """Expire leases and start the probes that are due. Called about every `tick_ms`."""
        if not self._active:
            return []
        timeout_ms = self._settings.session_timeout_ms
        late_ms, was_stalled = self._late_ms(now_ms), self._was_stalled(now_ms)
        self._ticked_ms = now_ms
        full_lease_until_ms = now_ms + timeout_ms
        if was_stalled:
            self._excused_until_ms = now_ms + ATTEMPT_MS
        effects: list[Effect] = []
        for _, state in sorted(self._brokers.items()):
            state.lease_until_ms = (
                full_lease_until_ms if was_stalled else min(state.lease_until_ms + late_ms, full_lease_until_ms)
            )
            if was_stalled:
                state.behind_since_ms, state.is_suspected = None, False
            if state.broker.fenced:
                continue
            if now_ms >= state.lease_until_ms and len(self._brokers) > 1:
                effects += self._fence(state, f"it sent no heartbeat for {timeout_ms / 1000:.1f} s", now_ms)
            elif state.session is None and state.was_allowed_to_stop:
                effects += self._fence(state, _STOPPED, now_ms)
            elif state.session is None and now_ms >= state.probe_at_ms:
                effects += self._probe(state, now_ms)
        return effects + self._fence_without_metadata(now_ms) + self._due_fences(now_ms)

    def _fence_without_metadata(self, now_ms: int) -> list[Effect]:
        timeout_ms = Timeouts(self._settings.session_timeout_ms).progress_ms
        unfenced = [state for state in self._brokers.values() if not state.broker.fenced]
        behind = {state: state.behind_since_ms for state in unfenced if state.behind_since_ms is not None}
        if 2 * len(behind) >= len(unfenced):
            return []
        reason = f"it applied no new metadata for {timeout_ms / 1000:.1f} s"
        overdue = [state for state, since_ms in behind.items() if now_ms - since_ms >= timeout_ms]
        return [effect for state in overdue for effect in self._fence(state, reason, now_ms)]

    def is_shutting_down(self, broker_id: int) -> bool:
        state = self._brokers[broker_id]
        return state.wants_shutdown or state.broker.in_controlled_shutdown

    def lowest_applied_offset(self) -> int | None:
        """Return the offset that all unfenced brokers have applied, or None if there is no unfenced broker."""
        offsets = [state.applied_offset for state in self._brokers.values() if not state.broker.fenced]
        return min(offsets, default=None)

    def _late_ms(self, now_ms: int) -> int:
        """Return by how much the current tick is overdue."""
        return max(0, now_ms - self._ticked_ms - self._settings.tick_ms)

    def _was_stalled(self, now_ms: int) -> bool:
        """Return whether this process was stalled for so long that it may have missed the brokers' responses."""
        return self._late_ms(now_ms) > self._settings.session_timeout_ms // 2

    def _state_for(self, heartbeat: Heartbeat) -> _BrokerState | None:
        state = self._brokers.get(heartbeat.broker_id)
        if state is None:
            return None
        broker = state.broker
        same = (broker.broker_epoch, broker.incarnation_id) == (heartbeat.broker_epoch, heartbeat.incarnation_id)
        return state if same else None

    def _others_applied(self, broker_id: int, offset: int) -> bool:
        return all(
            state.applied_offset >= offset
            for other, state in self._brokers.items()
            if other != broker_id and state.broker.active
        )

    def _fence(self, state: _BrokerState, reason: str, now_ms: int) -> list[Effect]:
        state.failure = state.failure or (reason, now_ms)
        return self._due_fences(now_ms)

    def _due_fences(self, now_ms: int) -> list[Effect]:
        failures = {state: state.failure for state in self._brokers.values() if state.failure is not None}
        if not failures:
            return []
        waited_ms = now_ms - min(since_ms for _, since_ms in failures.values())
        may_wait = self._fences_together and waited_ms < self._settings.session_timeout_ms
        if may_wait and any(self._is_in_doubt(state, now_ms) for state in self._brokers.values()):
            return []
        failed = [
            FailedBroker(broker_id=state.broker.broker_id, broker_epoch=state.broker.broker_epoch, reason=reason)
            for state, (reason, _) in failures.items()
        ]
        effects: list[Effect] = []
        # Each proposal names all failed brokers, so their order does not matter.
        for state, own in zip(failures, failed, strict=True):
            others = tuple(each for each in failed if each is not own)
            fence = ProposeFence(
                broker_id=own.broker_id, broker_epoch=own.broker_epoch, reason=own.reason, others=others
            )
            effects += self._rate_limited(state, fence, now_ms)
        return effects

    def _is_in_doubt(self, state: _BrokerState, now_ms: int) -> bool:
        """Return whether an unfenced broker is neither known to have failed, nor known to be alive."""
        is_alive = state.has_responded and not self._is_silent(state, now_ms)
        return not state.broker.fenced and state.failure is None and not is_alive

    def _is_silent(self, state: _BrokerState, now_ms: int) -> bool:
        return 2 * (state.lease_until_ms - now_ms) < self._settings.session_timeout_ms

    def _probe(self, state: _BrokerState, now_ms: int) -> list[Effect]:
        if state.is_probe_in_flight:
            return []
        state.is_probe_in_flight = True
        state.probe_at_ms = now_ms + self._settings.probe_interval_ms
        broker = state.broker
        return [Probe(broker_id=broker.broker_id, broker_epoch=broker.broker_epoch, endpoint=broker.node_endpoint)]

    def _rate_limited(self, state: _BrokerState, proposal: Effect, now_ms: int) -> list[Effect]:
        """Return the proposal, unless one of the same type was made recently and may still be in flight."""
        kind = type(proposal)
        if now_ms < state.repeat_after_ms.get(kind, now_ms):
            return []
        state.repeat_after_ms[kind] = now_ms + self._settings.repeat_ms
        return [proposal]
