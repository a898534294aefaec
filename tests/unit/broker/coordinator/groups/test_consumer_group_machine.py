"""Invariants of a consumer group under random member actions, topic changes, timeouts and failovers."""

from typing import Any

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from broker.coordinator.groups.consumer.assignments import Assignment, overlap, without
from broker.coordinator.groups.consumer.group import ConsumerGroup
from cluster.errors import ErrorCode
from tests.unit.broker.coordinator.groups.consumer_rig import GROUP, REBALANCE_MS, SESSION_MS, Client, Rig, topic_id

TOPICS = ("a", "b", "log-1", "log-2")
SUBSCRIPTIONS: tuple[dict[str, Any], ...] = (
    {"topics": ("a",)},
    {"topics": ("a", "b")},
    {"topics": ("b",)},
    {"pattern": "log-.*"},
    {"pattern": ".*"},
)
CLIENTS = ("m0", "m1", "m2", "m3", "m4")


class ConsumerGroupMachine(RuleBasedStateMachine):
    """Clients follow the protocol: they release partitions before they acknowledge a revocation. Some are slow or
    crash.
    """

    def __init__(self) -> None:
        super().__init__()
        self.rig = Rig({})
        self.clients: dict[str, Client] = {}
        self.topics: dict[str, int] = {}
        #: The highest group epoch seen so far.
        self.group_epoch = 0

    @initialize(partitions=st.integers(1, 6))
    def begin(self, partitions: int) -> None:
        self.topics = {"a": partitions, "b": 2}
        self.rig = Rig(self.topics, interval_ms=100)

    # Members.

    @rule(
        member_id=st.sampled_from(CLIENTS),
        wish=st.sampled_from(SUBSCRIPTIONS),
        is_static=st.booleans(),
        assignor=st.sampled_from([None, "range", "uniform"]),
    )
    def join(self, member_id: str, wish: dict[str, Any], is_static: bool, assignor: str | None) -> None:
        if member_id in self.clients:
            return
        more: dict[str, Any] = {"assignor": assignor}
        if is_static:
            more["instance_id"] = f"i-{member_id}"
        if "pattern" in wish:
            more["pattern"] = wish["pattern"]
        client = Client(self.rig, member_id, *wish.get("topics", ()), **more)
        code = client.beat()
        assert code in (ErrorCode.NONE, ErrorCode.UNRELEASED_INSTANCE_ID)
        if code is ErrorCode.NONE:
            self.clients[member_id] = client

    def client(self, data: st.DataObject) -> Client:
        return self.clients[data.draw(st.sampled_from(sorted(self.clients)))]

    @precondition(lambda self: self.clients)
    @rule(data=st.data(), settles=st.booleans())
    def beat(self, data: st.DataObject, settles: bool) -> None:
        client = self.client(data)
        before = client.epoch
        if client.beat() is ErrorCode.NONE:
            assert client.epoch >= before, "member epochs never fall"
            if settles:
                client.apply_heartbeat()

    @precondition(lambda self: self.clients)
    @rule(data=st.data())
    def apply_heartbeat(self, data: st.DataObject) -> None:
        self.client(data).apply_heartbeat()

    @precondition(lambda self: self.clients)
    @rule(data=st.data())
    def an_answer_is_lost(self, data: st.DataObject) -> None:
        """Lose the response to a heartbeat, so that the client retries with its old state."""
        client = self.client(data)
        epoch, owned, reported = client.epoch, client.owned, client.assigned_by_coordinator
        if epoch and client.beat() is ErrorCode.NONE:
            client.epoch, client.owned, client.assigned_by_coordinator = epoch, owned, reported
            assert client.beat(full=True) is ErrorCode.NONE

    @precondition(lambda self: self.clients)
    @rule(data=st.data())
    def leave(self, data: st.DataObject) -> None:
        client = self.client(data)
        del self.clients[client.member_id]
        if client.epoch:
            self.rig.beat(client.member_id, -1, instance_id=client.instance_id)

    @precondition(lambda self: any(client.instance_id for client in self.clients.values()))
    @rule(data=st.data(), returns=st.booleans())
    def restart(self, data: st.DataObject, returns: bool) -> None:
        static = sorted(member_id for member_id, client in self.clients.items() if client.instance_id)
        client = self.clients.pop(data.draw(st.sampled_from(static)))
        if client.epoch == 0:
            return
        self.rig.beat(client.member_id, -2, instance_id=client.instance_id)
        if returns:
            fresh = client.again()
            assert fresh.beat() is ErrorCode.NONE
            self.clients[client.member_id] = fresh

    @precondition(lambda self: self.clients)
    @rule(data=st.data())
    def die(self, data: st.DataObject) -> None:
        del self.clients[self.client(data).member_id]

    # The environment.

    @rule(name=st.sampled_from(TOPICS), partitions=st.integers(1, 8))
    def change_topics(self, name: str, partitions: int) -> None:
        if partitions > self.topics.get(name, 0):
            self.topics[name] = partitions
        elif name in self.topics:
            del self.topics[name]
        self.rig.set_topics(self.topics)

    @rule(duration_ms=st.sampled_from([1, 5000, REBALANCE_MS, SESSION_MS]))
    def pass_time(self, duration_ms: int) -> None:
        self.rig.pass_ms(duration_ms)
        for client in self.clients.values():
            # A client that missed its timeout must assume that its partitions were reassigned.
            if duration_ms >= REBALANCE_MS:
                client.epoch, client.owned, client.assigned_by_coordinator = 0, {}, {}

    @rule()
    def fail_over(self) -> None:
        self.rig.fail_over()

    @rule()
    def converge(self) -> None:
        """Check that with heartbeats and no other events, every member reaches its target assignment."""
        self.rig.pass_ms(SESSION_MS)
        for client in self.clients.values():
            client.epoch, client.owned, client.assigned_by_coordinator = 0, {}, {}
        for _ in range(6):
            self.rig.pass_ms(100)
            for client in self.clients.values():
                client.beat()
                client.apply_heartbeat()
        if not self.clients:
            return
        group = self.group()
        assert group is not None
        assert group.state == "Stable"
        state = group.rebalance.state
        for member_id, client in self.clients.items():
            assert client.owned == state.target(member_id)
        held = {(topic, n) for client in self.clients.values() for topic, ns in client.owned.items() for n in ns}
        wanted = {name for name in state.subscribed_topics() if name in self.topics}
        assert held == {(topic_id(name), number) for name in wanted for number in range(self.topics[name])}

    # Invariants.

    def group(self) -> ConsumerGroup | None:
        group = self.rig.shard._groups.get(GROUP)
        return group if isinstance(group, ConsumerGroup) else None

    @invariant()
    def no_partition_is_read_by_two(self) -> None:
        """Check that no two members own the same partition."""
        held: list[tuple[str, Assignment]] = [(client.member_id, client.owned) for client in self.clients.values()]
        for position, (one, assignment) in enumerate(held):
            for other, others in held[position + 1 :]:
                assert not overlap(assignment, others), f"{one} and {other}"

    @invariant()
    def the_coordinator_knows_of_everything_that_is_read(self) -> None:
        group = self.group()
        if group is None:
            return
        for member_id, client in self.clients.items():
            if client.epoch and member_id in group.rebalance.state.members:
                ownership = group.rebalance.state.ownership(member_id)
                unknown = without(without(client.owned, ownership.assigned), ownership.revoking)
                assert not unknown, f"{member_id} reads {unknown}"

    @invariant()
    def nothing_has_two_owners(self) -> None:
        group = self.group()
        if group is None:
            return
        seen: set[tuple[bytes, int]] = set()
        for ownership in group.rebalance.state.ownerships.values():
            for assignment in (ownership.assigned, ownership.revoking):
                for topic, numbers in assignment.items():
                    for number in numbers:
                        assert (topic, number) not in seen
                        seen.add((topic, number))

    @invariant()
    def group_epochs_never_fall(self) -> None:
        group = self.group()
        if group is None:
            # An empty group without offsets is deleted after a while.
            self.group_epoch = 0
        else:
            state = group.rebalance.state
            assert state.target_epoch <= state.epoch
            assert self.group_epoch <= state.epoch
            self.group_epoch = state.epoch

    @invariant()
    def a_replay_of_the_log_says_the_same(self) -> None:
        group = self.group()
        if group is not None:
            replayed = self.rig.consumer_group(self.rig.replayed()).rebalance.state
            assert vars(replayed) == vars(group.rebalance.state)


ConsumerGroupMachine.TestCase.settings = settings(max_examples=40, stateful_step_count=30, deadline=None)
TestConsumerGroupMachine = ConsumerGroupMachine.TestCase
