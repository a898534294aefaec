"""One member of a simulated group, built on the client library's membership and coordinator lookup.

The member resumes from the committed offsets, increments its positions instead of reading records, and commits them.
All its requests and responses are reported to the group's model.
"""

import asyncio
from collections.abc import Callable, Collection, Mapping
from typing import Any, Final

from client.config import consumer_config
from client.group.classic import ClassicMembership
from client.group.membership import COORDINATOR_LOST, Assigned, GroupRequest, Identity, Membership, MembershipSettings
from client.group.protocol import decode_assignment
from client.group.reconciled import ConsumerProtocolMembership
from client.group.session import GroupSession
from client.network.client import Cluster
from client.offsets import OffsetAndMetadata
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, format_uuid
from cluster.wire.messages.consumer_groups import ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse
from cluster.wire.messages.groups import (
    HeartbeatRequest,
    HeartbeatResponse,
    JoinGroupRequest,
    JoinGroupResponse,
    LeaveGroupRequest,
    SyncGroupRequest,
    SyncGroupResponse,
)
from cluster.wire.schema import Response
from tests.sim.coordinators.coordinators import STALE_ANSWERS, WatchedCoordinator
from tests.sim.coordinators.group_model import GroupModel
from tests.sim.scenario import GroupPlan
from tests.sim.simulator.host import SimClock, SimRng
from tests.sim.simulator.loop import Process, Violation
from tests.sim.simulator.world import World, bootstrap

SESSION_MS: Final = 4000
REBALANCE_MS: Final = 5000
HEARTBEAT_MS: Final = 600
REQUEST_MS: Final = 1500
_PAUSE_S: Final = (0.02, 0.4)
_READ_MAX: Final = 5
#: The probabilities that a round commits offsets, and that it fetches them.
_COMMIT_SHARE: Final = 0.5
_FETCH_SHARE: Final = 0.1
#: The probability of a delayed commit for revoked partitions, and the range of its delay.
_LATE_SHARE: Final = 0.4
_LATE_S: Final = (0.05, 2.0)

#: Errors that mean the commit was not applied, and that must be passed on to the membership.
_REFUSED: Final = (
    ErrorCode.UNKNOWN_MEMBER_ID,
    ErrorCode.ILLEGAL_GENERATION,
    ErrorCode.REBALANCE_IN_PROGRESS,
    ErrorCode.FENCED_INSTANCE_ID,
    ErrorCode.STALE_MEMBER_EPOCH,
    ErrorCode.FENCED_MEMBER_EPOCH,
)
_FENCED: Final = (
    ErrorCode.UNKNOWN_MEMBER_ID,
    ErrorCode.ILLEGAL_GENERATION,
    ErrorCode.FENCED_INSTANCE_ID,
    ErrorCode.FENCED_MEMBER_EPOCH,
)
#: Errors after which a member restarts: a static member returned before its previous incarnation was gone, or the
#: member expired and the group was downgraded to the classic protocol.
_RESTART_ERRORS: Final = (
    ErrorCode.UNRELEASED_INSTANCE_ID,
    ErrorCode.FENCED_INSTANCE_ID,
    ErrorCode.GROUP_ID_NOT_FOUND,
)

_STEPS: Final = {
    JoinGroupRequest: "join",
    SyncGroupRequest: "sync",
    HeartbeatRequest: "heartbeat",
    LeaveGroupRequest: "leave",
    ConsumerGroupHeartbeatRequest: "reconciliation",
}


class ProtocolObserver:
    """Observes one member's requests and its coordinators' responses. `on_step` is called for each request."""

    def __init__(
        self,
        world: World,
        model: GroupModel,
        name: str,
        owner: str,
        coordinator: WatchedCoordinator,
        on_step: Callable[[str], None],
    ) -> None:
        self._world = world
        self._model = model
        self._on_step = on_step
        self.holder = model.enter(name, owner)
        self._coordinator = coordinator
        self._request: GroupRequest | None = None
        self._asked_s = 0.0
        #: The assignment in the last response.
        self._last_assignment: frozenset[TopicPartition] = frozenset()
        #: The coordinator and the generation of the last successful response.
        self._known_at: tuple[int | None, int] = (None, -1)

    def on_request(self, request: GroupRequest | None, kept: Collection[TopicPartition]) -> None:
        """Record a request. `kept` holds the member's partitions while it is in flight."""
        if request is None:
            return
        self._request, self._asked_s = request, self._world.loop.time()
        if isinstance(request, JoinGroupRequest):
            self._model.on_release(self.holder, kept if request.member_id else ())
        elif isinstance(request, LeaveGroupRequest):
            self._model.on_release(self.holder)
        elif isinstance(request, ConsumerGroupHeartbeatRequest):
            if request.member_epoch <= 0:
                self._model.on_release(self.holder)
            elif request.topic_partitions is not None:
                self._model.on_release(self.holder, kept)
        self._on_step(_STEPS[type(request)])

    def on_response(self, response: Response | KafkaError) -> None:
        """Raises Violation."""
        request, self._request = self._request, None
        assert request is not None
        step = _STEPS[type(request)]
        code = response.code if isinstance(response, KafkaError) else ErrorCode(getattr(response, "error_code", 0))
        holder, now_s = self.holder, self._world.loop.time()
        if code is not ErrorCode.NONE:
            self._world.observer.count(f"groups {step} {code.name}")
            if code in COORDINATOR_LOST:
                self._world.observer.count(f"groups coordinator gone during {step}")
            elif code in _FENCED:
                self._world.observer.count("groups member fenced")
                self._model.on_release(holder)
            return
        if not self._coordinator.was_true:
            # The response is stale: its partitions may have been assigned to others by now.
            return
        match response:
            case SyncGroupResponse():
                assert isinstance(request, SyncGroupRequest)
                self._told(request.generation_id, decode_assignment(bytes(response.assignment)))
            case HeartbeatResponse():
                assert isinstance(request, HeartbeatRequest)
                if request.generation_id == holder.generation:
                    self._model.on_heartbeat_ok(holder, self._asked_s)
                    self._answered(holder.generation)
            case ConsumerGroupHeartbeatResponse() if response.member_epoch > 0:
                if response.assignment is None:
                    self._model.on_confirmation(holder, self._last_assignment, self._asked_s)
                    holder.generation = response.member_epoch
                else:
                    self._told(response.member_epoch, self._named(response))
                self._answered(response.member_epoch)
            case JoinGroupResponse():
                self._world.observer.count("groups joined")
            case _:
                self._world.loop.note(holder.name, step, now_s)

    def _told(self, generation: int, reported: frozenset[TopicPartition]) -> None:
        self._last_assignment = reported
        now_s = self._world.loop.time()
        self._world.loop.note(self.holder.name, generation, sorted(reported))
        self._model.on_assignment(self.holder, generation, reported, self._asked_s, now_s)
        self._world.observer.count("groups assignments")

    def _answered(self, generation: int) -> None:
        """Record a successful response, and count it if a new coordinator kept the member's generation."""
        at = (self._coordinator.node_id, generation)
        if self._known_at[0] not in (None, at[0]) and self._known_at[1] == generation:
            self._world.observer.count("groups loaded with members")
        self._known_at = at

    def _named(self, response: ConsumerGroupHeartbeatResponse) -> frozenset[TopicPartition]:
        assert response.assignment is not None
        topics = self._world.observer.image.topics
        return frozenset(
            TopicPartition(topics[each.topic_id].name, number)
            for each in response.assignment.topic_partitions
            for number in each.partitions
        )


class _Observed:
    """Shows a membership's requests and responses to an observer, which is the constructor's last argument."""

    def __init__(self, *arguments) -> None:
        *own, self._protocol_observer = arguments
        super().__init__(*own)

    def next_request(self, now_ms: int) -> GroupRequest | None:
        request = super().next_request(now_ms)
        self._protocol_observer.on_request(request, self.owned)
        return request

    def on_response(self, response: Response | KafkaError, now_ms: int) -> bool:
        self._protocol_observer.on_response(response)
        return super().on_response(response, now_ms)

    def leave(self) -> GroupRequest | None:
        request = super().leave()
        self._protocol_observer.on_request(request, ())
        return request


class _ObservedClassic(_Observed, ClassicMembership):
    pass


class _ObservedReconciled(_Observed, ConsumerProtocolMembership):
    pass


class Member:
    """One incarnation of a member, in its own process. `watch` runs a coroutine in that process."""

    def __init__(
        self,
        world: World,
        process: Process,
        plan: GroupPlan,
        model: GroupModel,
        seed: int,
        *,
        protocol: str,
        instance_id: str,
        on_step: Callable[[str], None],
        watch: Callable[[Process, Any], object],
    ) -> None:
        self._world = world
        self._watch = watch
        self._plan = plan
        self._model = model
        self._on_step = on_step
        self.process = process
        self._rng = SimRng(seed)
        config = consumer_config(
            {
                "bootstrap.servers": ",".join(map(str, bootstrap())),
                "client.id": process.name,
                "group.id": plan.group_id,
                "request.timeout.ms": REQUEST_MS,
                "default.api.timeout.ms": 2 * REQUEST_MS,
                "socket.connection.setup.timeout.ms": 1000,
                "metadata.max.age.ms": 3000,
                "max.poll.interval.ms": REBALANCE_MS,
            }
        )
        self._cluster = Cluster(config, clock=SimClock(world.loop), rng=self._rng)
        self._coordinator = WatchedCoordinator(self._cluster, plan.group_id, world.observer)
        self._protocol_observer = ProtocolObserver(
            world, model, process.name, instance_id or process.name, self._coordinator, on_step
        )
        settings = MembershipSettings(
            group_id=plan.group_id,
            group_instance_id=instance_id or None,
            session_timeout_ms=SESSION_MS,
            heartbeat_interval_ms=HEARTBEAT_MS,
            max_poll_interval_ms=REBALANCE_MS,
            assignors=plan.assignors,
            remote_assignor=None,
            rack="",
            retry_backoff_ms=100,
        )
        self.membership: Membership
        if protocol == "consumer":
            self.membership = _ObservedReconciled(settings, format_uuid(self._rng.uuid()), self._protocol_observer)
        else:
            self.membership = _ObservedClassic(settings, self._protocol_observer)
        self._session = GroupSession(
            self._cluster,
            self._coordinator,
            self.membership,
            rebalance_timeout_ms=REBALANCE_MS,
            exclude_internal=True,
            notify=lambda: None,
        )
        #: The next offset of each partition whose committed offset has been fetched.
        self._positions: dict[TopicPartition, int] = {}
        self.committed_s = -1.0

    async def run(self) -> None:
        """Run until cancelled. Raises Violation."""
        self._session.subscribe(self._plan.topics)
        while True:
            self._session.begin_poll()
            await self._attend()
            self._session.end_poll()
            await asyncio.sleep(self._uniform(*_PAUSE_S))
            self._count_upwards()
            rng = self._rng.random()
            if rng < _COMMIT_SHARE:
                await self._commit(self._positions, self.membership.identity)
            elif rng < _COMMIT_SHARE + _FETCH_SHARE:
                await self._read_committed(self.membership.owned)

    async def depart(self) -> None:
        """Leave the group gracefully."""
        await self._session.stop()
        await self._commit(self._positions, self.membership.identity)
        await self._session.leave(self._cluster.deadline(REQUEST_MS))
        self.is_gone()

    def is_gone(self) -> None:
        """Record that the member's process is about to exit."""
        self._model.exit(self._protocol_observer.holder)

    def _uniform(self, low: float, high: float) -> float:
        return low + (high - low) * self._rng.random()

    async def _attend(self) -> None:
        if self._cluster.background.failure is not None:
            raise self._cluster.background.failure
        error = self.membership.error
        if error is not None:
            if error.code not in _RESTART_ERRORS:
                raise Violation(f"L5: {self.process.name} cannot be a member: {error}")
            self._world.observer.count(f"groups member {error.code.name}")
            self._session.subscribe(self._plan.topics)
        while (callback := self.membership.next_callback()) is not None:
            if not isinstance(callback, Assigned):
                given_up = {
                    partition: position
                    for partition, position in self._positions.items()
                    if partition in callback.partitions
                }
                # Commit lost partitions too. Such a commit must be rejected or harmless.
                await self._commit(given_up, self.membership.identity)
                if self._rng.random() < _LATE_SHARE:
                    self._commit_late(given_up)
                for partition in callback.partitions:
                    self._positions.pop(partition, None)
            self._session.on_callback_done(callback)
        unknown = self.membership.owned - self._positions.keys()
        for partition, found in (await self._read_committed(unknown)).items():
            self._positions[partition] = found

    def _count_upwards(self) -> None:
        for partition in sorted(self._positions):
            self._positions[partition] += self._rng.randint(0, _READ_MAX)

    async def _read_committed(self, partitions: Collection[TopicPartition]) -> dict[TopicPartition, int]:
        """Fetch the committed offsets, or return none if the coordinator is unreachable. Raises Violation."""
        if not partitions:
            return {}
        begun_s = self._world.loop.time()
        try:
            found = await self._coordinator.committed(
                sorted(partitions), self._cluster.deadline(REQUEST_MS), identity=self._fetch_identity()
            )
        except KafkaError as error:
            self._world.observer.count(f"groups offset fetch {error.code.name}")
            return {}
        now_s, of_deposed = self._world.loop.time(), not self._coordinator.was_true
        positions = {}
        for partition in sorted(partitions):
            committed = found.get(partition, OffsetAndMetadata(-1))
            if not self._model.check_read(
                partition, committed.offset, committed.metadata, begun_s, now_s, of_deposed=of_deposed
            ):
                self._world.observer.count(STALE_ANSWERS)
            positions[partition] = max(committed.offset, 0)
        return positions

    def _fetch_identity(self) -> Identity | None:
        return self.membership.identity if isinstance(self.membership, ConsumerProtocolMembership) else None

    def _commit_late(self, offsets: Mapping[TopicPartition, int]) -> None:
        """Send a delayed commit, which may arrive after a rebalance."""
        identity = self.membership.identity

        async def commit() -> None:
            await asyncio.sleep(self._uniform(*_LATE_S))
            await self._commit(offsets, identity)

        self._watch(self.process, commit())

    async def _commit(self, offsets: Mapping[TopicPartition, int], identity: Identity) -> None:
        """Try to commit once as `identity`. Raises Violation."""
        if not offsets or identity.generation < 0:
            return
        owner, now_s = self._protocol_observer.holder.owner, self._world.loop.time()
        commits = self._model.begin_commits(dict(sorted(offsets.items())), now_s)
        floors = {partition: self._model.floor(partition, owner) for partition in offsets}
        self._on_step("commit")
        count = self._world.observer.count
        try:
            results = await self._coordinator.commit_once(
                identity,
                {partition: OffsetAndMetadata(commit.offset, commit.token) for partition, commit in commits.items()},
                self._cluster.deadline(REQUEST_MS),
            )
        except KafkaError as error:
            count(f"groups commit {error.code.name}")
            count("groups coordinator gone during commit")
            return
        now_s = self._world.loop.time()
        for partition, result in results.items():
            if result is None:
                self._model.on_commit_acknowledged(commits[partition], identity.generation, floors[partition], now_s)
                self.committed_s = now_s
            elif result.code in _REFUSED:
                self._model.refused(commits[partition])
        codes = sorted({result.code for result in results.values() if result is not None})
        self._world.loop.note(self.process.name, "commit", identity.generation, codes)
        for code in codes:
            count(f"groups commit {code.name}")
            if code in COORDINATOR_LOST:
                count("groups coordinator gone during commit")
            if code in _REFUSED and identity == self.membership.identity:
                self._session.on_commit_rejected(code)
        if not codes:
            count("groups commit NONE")
