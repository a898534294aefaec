"""Classic groups under random histories: members join, sync, heartbeat, leave and time out, and brokers fail."""

from dataclasses import replace

from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from broker.coordinator.effects import Caller, Effects, Now, Record
from broker.coordinator.groups.classic.group import ClassicGroup
from broker.coordinator.groups.classic.lifecycle import NEW_MEMBER_JOIN_TIMEOUT_MS
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.codec import decode_versioned
from cluster.wire.messages.groups import JoinGroupResponse, LeaveGroupRequest, MemberIdentity, SyncGroupResponse
from cluster.wire.messages.internal_records import GroupMetadataValue
from tests.unit.broker.coordinator.groups import classic_table
from tests.unit.broker.coordinator.groups.classic_rig import WALL_MS, StoringWaiter, context

GROUP = "group"
SESSION_TIMEOUT_MS = 10_000
REBALANCE_TIMEOUTS_MS = (5000, 20_000)
#: The upper bound on how long a member's request may wait.
WAIT_MAX_MS = max(NEW_MEMBER_JOIN_TIMEOUT_MS, *REBALANCE_TIMEOUTS_MS)

some_member = st.integers(0, 30)
join_versions = st.sampled_from([3, 4, 8, 9])
metadata = st.sampled_from([b"reads", b"reads more"])
names = st.sampled_from([("range",), ("range", "sticky"), ("sticky", "range"), ("sticky",)])


class ClassicGroups(RuleBasedStateMachine):
    """One group and its clients. The coordinator's timers fire exactly on time."""

    def __init__(self) -> None:
        super().__init__()
        self.context = context(initial_rebalance_delay_ms=1000, size_max=5)
        self.group = ClassicGroup(GROUP, self.context)
        self.now = Now(0, WALL_MS)
        self.log: list[Record] = []
        self.boxes: list[StoringWaiter] = []
        self.ids: list[str] = []
        self.replaced_by: dict[str, str] = {}
        #: Counts failovers. `assigned` is keyed by (life, generation).
        self.life = 0
        self.leaders: dict[tuple[int, int], set[str]] = {}
        self.assigned: dict[tuple[int, int], dict[str, bytes]] = {}

    # Rules.

    @initialize(delay_ms=st.sampled_from([0, 0, 1000]), members=st.integers(0, 4), has_static=st.booleans())
    def the_group_has_members(self, delay_ms: int, members: int, has_static: bool) -> None:
        self.context.config = replace(self.context.config, initial_rebalance_delay_ms=delay_ms)
        if has_static:
            self.a_static_member_starts("i", 9, b"reads")
            self.time_passes(delay_ms)
            self.the_leader_assigns()
        for _ in range(members):
            self.somebody_joins(3, ("range", "sticky"), b"reads", REBALANCE_TIMEOUTS_MS[1])
        self.time_passes(delay_ms)

    @rule(version=join_versions, names=names, metadata=metadata, timeout_ms=st.sampled_from(REBALANCE_TIMEOUTS_MS))
    def somebody_joins(self, version: int, names: tuple[str, ...], metadata: bytes, timeout_ms: int) -> None:
        request = classic_table.join(GROUP, names=names, metadata=metadata, rebalance_timeout_ms=timeout_ms)
        request.session_timeout_ms = SESSION_TIMEOUT_MS
        self.join(request, version)

    @rule(instance=st.sampled_from(["i", "j"]), version=st.sampled_from([5, 9]), metadata=metadata)
    def a_static_member_starts(self, instance: str, version: int, metadata: bytes) -> None:
        old = self.group.members.static_member(instance) or self.replayed().members.static_member(instance)
        request = classic_table.join(GROUP, instance_id=instance, names=("range", "sticky"), metadata=metadata)
        request.session_timeout_ms = SESSION_TIMEOUT_MS
        request.rebalance_timeout_ms = REBALANCE_TIMEOUTS_MS[0]
        self.join(request, version)
        new = self.group.members.static_member(instance)
        if old is not None and new is not None and old is not new:
            self.replaced_by[new.member_id] = old.member_id

    @rule(which=some_member, version=join_versions, names=names, metadata=metadata)
    def a_member_joins_again(self, which: int, version: int, names: tuple[str, ...], metadata: bytes) -> None:
        member_id = self.pick(which)
        member = self.group.members.get(member_id)
        request = classic_table.join(GROUP, member_id, names=names, metadata=metadata)
        request.group_instance_id = None if member is None else member.instance_id
        request.session_timeout_ms = SESSION_TIMEOUT_MS
        request.rebalance_timeout_ms = REBALANCE_TIMEOUTS_MS[0]
        self.join(request, version)

    @precondition(lambda self: self.group.state == "PreparingRebalance")
    @rule()
    def everybody_joins_again(self) -> None:
        for member in list(self.group.members):
            if member.join_waiter is None:
                request = classic_table.join(GROUP, member.member_id, instance_id=member.instance_id)
                request.protocols = classic_table.protocols(*(item.name for item in member.protocols))
                request.session_timeout_ms = SESSION_TIMEOUT_MS
                self.join(request, 9)

    @precondition(lambda self: self.group.state == "CompletingRebalance")
    @rule()
    def the_leader_assigns(self) -> None:
        assert self.group.members.leader_id is not None
        self.sync(self.group.members.leader_id)
        assert self.group.state == "Stable"

    @precondition(lambda self: self.group.state == "Stable")
    @rule()
    def everybody_heartbeats(self) -> None:
        for member in list(self.group.members):
            self.heartbeat(member.member_id)

    @rule(which=some_member)
    def a_member_syncs(self, which: int) -> None:
        self.sync(self.pick(which))

    def sync(self, member_id: str) -> None:
        generation = self.group.generation
        leads = self.group.members.leader_id == member_id
        completing = self.group.state == "CompletingRebalance"
        parts = {name: f"{generation} {name} {len(self.boxes)}".encode() for name in self.ids}
        request = classic_table.sync(GROUP, member_id, generation, protocol_name=None, assignments=parts)
        waiter = self.box(request)
        try:
            effects = self.group.sync_group(self.now, Caller("c", "/h", 4), request, waiter)
        except KafkaError as error:
            waiter.fail(error.code)
            return
        if leads and completing:
            self.assigned[self.life, generation] = parts
        self.run(effects)

    @rule(which=some_member)
    def a_member_heartbeats(self, which: int) -> None:
        self.heartbeat(self.pick(which))

    def heartbeat(self, member_id: str) -> None:
        request = classic_table.heartbeat(GROUP, member_id, self.group.generation)
        waiter = self.box(request)
        try:
            self.run(self.group.heartbeat(self.now, Caller("c", "/h", 4), request, waiter))
        except KafkaError as error:
            waiter.fail(error.code)
        assert not waiter.waits(), "heartbeats never wait"

    @precondition(lambda self: len(self.group.members) > 2)
    @rule(which=st.lists(some_member, max_size=2))
    def members_leave(self, which: list[int]) -> None:
        request = LeaveGroupRequest(group_id=GROUP, members=[MemberIdentity(member_id=self.pick(n)) for n in which])
        waiter = self.box(request)
        self.run(self.group.leave_group(self.now, Caller("c", "/h", 5), request, waiter))
        assert not waiter.waits(), "nobody waits in order to leave"

    @precondition(lambda self: self.group.state == "Stable")
    @rule(duration_ms=st.sampled_from([9999, 20_000, 400_000]))
    def much_time_passes(self, duration_ms: int) -> None:
        self.time_passes(duration_ms)

    @rule(duration_ms=st.sampled_from([1, 500, 1000, 3000, 6000]))
    def time_passes(self, duration_ms: int) -> None:
        end_ms = self.now.monotonic_ms + duration_ms
        for _ in range(10_000):
            deadline_ms = self.group.next_deadline_ms
            if deadline_ms is None or deadline_ms > end_ms:
                break
            self.set_time(max(deadline_ms, self.now.monotonic_ms))
            self.run(self.group.on_time(self.now))
        else:
            raise AssertionError("time stands still")
        self.set_time(end_ms)

    @precondition(lambda self: self.log)
    @rule()
    def another_broker_takes_over(self) -> None:
        self.group.unload(ErrorCode.NOT_COORDINATOR)
        assert not any(waiter.waits() for waiter in self.boxes), "a broker that goes answers everybody"
        self.group = self.replayed()
        self.life += 1
        self.run(self.group.on_loaded(self.now))

    # Helpers.

    def pick(self, which: int) -> str:
        return self.ids[which % len(self.ids)] if self.ids else "stranger"

    def box(self, request: object) -> StoringWaiter:
        box = StoringWaiter(request)  # type: ignore[arg-type]
        self.boxes = [waiting for waiting in self.boxes if waiting.waits()] + [box]
        return box

    def join(self, request: object, version: int) -> None:
        waiter = self.box(request)
        try:
            effects = self.group.join_group(self.now, Caller("c", "/h", version), request, waiter)  # type: ignore[arg-type]
        except KafkaError as error:
            waiter.fail(error.code)
            return
        self.run(effects)
        if not waiter.waits() and waiter.response.error_code == ErrorCode.MEMBER_ID_REQUIRED:
            self.ids.append(waiter.response.member_id)
        self.ids.extend(member.member_id for member in self.group.members if member.member_id not in self.ids)

    def set_time(self, monotonic_ms: int) -> None:
        self.now = Now(monotonic_ms, WALL_MS + monotonic_ms)

    def run(self, effects: Effects) -> None:
        self.log.extend(effects.records)
        for waiter, response in effects.replies:
            waiter.respond(response)
            if isinstance(response, JoinGroupResponse) and not response.error_code:
                self.on_joined(response)
            elif isinstance(response, SyncGroupResponse) and not response.error_code:
                assert isinstance(waiter, StoringWaiter)
                self.on_assigned(waiter.request.member_id, response)  # type: ignore[attr-defined]

    def on_joined(self, response: JoinGroupResponse) -> None:
        assert response.generation_id == self.group.generation, "a member is told the generation of its group"
        member = self.group.members.get(response.member_id)
        stored = member and self.replayed().members.static_member(member.instance_id)
        assert not stored or stored.member_id == response.member_id, "the next coordinator would fence this member"
        if response.leader == response.member_id and not response.skip_assignment:
            leaders = self.leaders.setdefault((self.life, response.generation_id), set())
            leaders.add(response.member_id)
            assert len(leaders) == 1, "a generation has one leader"
        else:
            assert response.skip_assignment or not response.members, "only leaders see the members"

    def on_assigned(self, member_id: str, response: SyncGroupResponse) -> None:
        """Check that the assignment came from the leader of this generation, possibly before a failover."""
        sent = [parts for (_, generation), parts in self.assigned.items() if generation == self.group.generation]
        names = [member_id]
        while names[-1] in self.replaced_by:
            names.append(self.replaced_by[names[-1]])
        assert response.assignment in [parts.get(name, b"") for parts in sent for name in names]

    def replayed(self) -> ClassicGroup:
        group = ClassicGroup(GROUP, self.context)
        for record in self.log:
            assert record.value is not None
            group.replay(decode_versioned(GroupMetadataValue, record.value))
        return group

    # Invariants.

    @invariant()
    def nobody_waits_for_ever(self) -> None:
        deadline_ms = self.group.next_deadline_ms
        assert deadline_ms is None or deadline_ms > self.now.monotonic_ms - 1
        if any(waiter.waits() for waiter in self.boxes):
            assert deadline_ms is not None
            assert deadline_ms <= self.now.monotonic_ms + WAIT_MAX_MS

    @invariant()
    def a_member_that_says_nothing_goes(self) -> None:
        if self.group.members or self.group._lifecycle.pending:
            assert self.group.next_deadline_ms is not None

    @invariant()
    def the_group_is_no_larger_than_it_may_be(self) -> None:
        assert self.group.members.joining <= len(self.group.members)
        if self.group.state in ("CompletingRebalance", "Stable"):
            # Static members that have not joined again keep their places.
            static = sum(member.instance_id is not None for member in self.group.members)
            assert len(self.group.members) <= 5 + static

    @invariant()
    def those_that_wait_are_those_of_the_boxes(self) -> None:
        waiting = {id(box) for box in self.boxes if box.waits()}
        parked = {
            id(waiter)
            for member in self.group.members
            for waiter in (member.join_waiter, member.sync_waiter)
            if waiter is not None
        }
        assert waiting == parked

    @invariant()
    def a_stable_group_is_what_its_log_says(self) -> None:
        if self.group.state not in ("Stable", "Empty") or not self.log:
            return
        replayed = self.replayed()
        assert replayed.state == self.group.state
        assert replayed.generation == self.group.generation
        assert replayed.protocol_type == self.group.protocol_type or self.group.generation == 0
        assert replayed.protocol_name == self.group.protocol_name
        assert replayed.members.leader_id == self.group.members.leader_id
        assert facts(replayed) == facts(self.group)
        assert replayed.retention_start_ms("t", 0) == self.group.retention_start_ms("t", 0)

    def teardown(self) -> None:
        self.group.unload(ErrorCode.NOT_COORDINATOR)
        assert not any(waiter.waits() for waiter in self.boxes), "everybody gets an answer"


def facts(group: ClassicGroup) -> list[tuple[object, ...]]:
    """Return the member fields that are stored in the log."""
    return [
        (
            member.member_id,
            member.instance_id,
            member.session_timeout_ms,
            member.rebalance_timeout_ms,
            member.assignment,
            member.metadata(group.protocol_name),
        )
        for member in group.members
    ]


TestClassicGroups = ClassicGroups.TestCase
TestClassicGroups.settings = settings(
    max_examples=60, stateful_step_count=40, deadline=None, suppress_health_check=list(HealthCheck)
)
