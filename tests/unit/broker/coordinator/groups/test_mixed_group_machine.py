"""Invariants of a group with members of both protocols, which migrates as members join and leave."""

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule

from broker.coordinator.groups.consumer.assignments import Assignment, overlap, without
from broker.coordinator.groups.consumer.group import ConsumerGroup
from cluster.errors import ErrorCode
from tests.unit.broker.coordinator.groups.consumer_rig import (
    GROUP,
    REBALANCE_MS,
    SESSION_MS,
    Box,
    Client,
    Rig,
    topic_id,
)

TOPICS = {"a": 5, "b": 2}
NEW = ("new-0", "new-1")
OLD = ("old-0", "old-1", "old-2")
CLASSIC_SESSION_MS = 10_000


class ClassicClient:
    """A classic-protocol member with eager rebalancing: it revokes all partitions before it joins."""

    def __init__(self, rig: Rig) -> None:
        self._rig = rig
        self.member_id = ""
        self.generation = -1
        self.owned: Assignment = {}
        self._join: Box | None = None
        self._sync: Box | None = None

    def step(self) -> None:
        """Take the client's next step, if its last request has a response."""
        if self._join is not None:
            self._on_joined(self._join)
        elif self._sync is not None:
            self._on_synced(self._sync)
        elif self.generation < 0:
            self.owned = {}
            request = self._rig.classic_join_request(self.member_id, *TOPICS)
            self._join = self._rig.send(self._rig.shard.classic.join_group, request, 9)
        else:
            self._on_code(self._rig.beat_classic(self.member_id, self.generation))

    def _on_joined(self, waiter: Box) -> None:
        if waiter.response is None:
            return
        self._join = None
        if isinstance(waiter.response, ErrorCode) or waiter.response.error_code:
            code = waiter.response if isinstance(waiter.response, ErrorCode) else ErrorCode(waiter.response.error_code)
            if code is ErrorCode.MEMBER_ID_REQUIRED:
                self.member_id = waiter.response.member_id
            else:
                self._on_code(code)
            return
        self.member_id, self.generation = waiter.response.member_id, waiter.response.generation_id
        reported: dict[str, Assignment] = {}
        if waiter.response.leader == self.member_id:
            reported = deal([member.member_id for member in waiter.response.members])
        request = self._rig.classic_sync_request(self.member_id, self.generation, reported)
        self._sync = self._rig.send(self._rig.shard.classic.sync_group, request, 5)

    def _on_synced(self, waiter: Box) -> None:
        if waiter.response is None:
            return
        self._sync = None
        if isinstance(waiter.response, ErrorCode):
            self._on_code(waiter.response)
        elif waiter.response.error_code:
            self._on_code(ErrorCode(waiter.response.error_code))
        else:
            self.owned = self._rig.read(waiter.response.assignment)

    def _on_code(self, code: ErrorCode) -> None:
        if code is ErrorCode.NONE:
            return
        assert code in (
            ErrorCode.REBALANCE_IN_PROGRESS,
            ErrorCode.ILLEGAL_GENERATION,
            ErrorCode.UNKNOWN_MEMBER_ID,
            ErrorCode.NOT_COORDINATOR,
        )
        self.reset(forget=code is ErrorCode.UNKNOWN_MEMBER_ID)

    def reset(self, *, forget: bool = False) -> None:
        """Drop the assignment, so that the next step rejoins."""
        self.owned, self.generation = {}, -1
        self._join = self._sync = None
        if forget:
            self.member_id = ""

    def leave(self) -> None:
        if self.member_id:
            self._rig.leave_classic(self.member_id)


def deal(members: list[str]) -> dict[str, Assignment]:
    """Return the assignment that a group leader computes for `members`."""
    hands: dict[str, dict[bytes, list[int]]] = {member: {} for member in members}
    partitions = [(topic_id(name), number) for name, count in TOPICS.items() for number in range(count)]
    for position, (topic, number) in enumerate(partitions):
        hands[members[position % len(members)]].setdefault(topic, []).append(number)
    return {
        member: {topic: tuple(numbers) for topic, numbers in hand.items()}  # type: ignore[misc]
        for member, hand in hands.items()
    }


class MixedGroupMachine(RuleBasedStateMachine):
    def __init__(self) -> None:
        super().__init__()
        self.rig = Rig(TOPICS, interval_ms=100)
        self.new: dict[str, Client] = {}
        self.old: dict[str, ClassicClient] = {}

    @rule(member_id=st.sampled_from(NEW))
    def start_new(self, member_id: str) -> None:
        self.new.setdefault(member_id, Client(self.rig, member_id, *TOPICS))

    @rule(name=st.sampled_from(OLD))
    def start_old(self, name: str) -> None:
        self.old.setdefault(name, ClassicClient(self.rig))

    @precondition(lambda self: self.new)
    @rule(data=st.data(), settles=st.booleans())
    def beat(self, data: st.DataObject, settles: bool) -> None:
        client = self.new[data.draw(st.sampled_from(sorted(self.new)))]
        if client.beat() is ErrorCode.NONE and settles:
            client.apply_heartbeat()

    @precondition(lambda self: self.old)
    @rule(data=st.data(), count=st.integers(1, 6))
    def step(self, data: st.DataObject, count: int) -> None:
        client = self.old[data.draw(st.sampled_from(sorted(self.old)))]
        for _ in range(count):
            client.step()

    @precondition(lambda self: self.new)
    @rule(data=st.data(), says_so=st.booleans())
    def stop_new(self, data: st.DataObject, says_so: bool) -> None:
        client = self.new.pop(data.draw(st.sampled_from(sorted(self.new))))
        if client.epoch and says_so:
            self.rig.beat(client.member_id, -1)

    @precondition(lambda self: self.old)
    @rule(data=st.data(), says_so=st.booleans())
    def stop_old(self, data: st.DataObject, says_so: bool) -> None:
        client = self.old.pop(data.draw(st.sampled_from(sorted(self.old))))
        if says_so:
            client.leave()

    @rule(rounds=st.integers(1, 8))
    def go_on(self, rounds: int) -> None:
        """Let every client run for `rounds` rounds."""
        for _ in range(rounds):
            for client in self.new.values():
                client.beat()
                client.apply_heartbeat()
            for old in self.old.values():
                old.step()
            self.rig.pass_ms(100)

    @rule(duration_ms=st.sampled_from([1, 1000, 3000, CLASSIC_SESSION_MS, REBALANCE_MS, SESSION_MS]))
    def pass_time(self, duration_ms: int) -> None:
        """Advance the time. A client that missed its timeout must assume that its partitions were reassigned."""
        self.rig.pass_ms(duration_ms)
        if duration_ms >= CLASSIC_SESSION_MS:
            for client in self.old.values():
                client.reset()
        if duration_ms >= REBALANCE_MS:
            for member in self.new.values():
                member.epoch, member.owned, member.assigned_by_coordinator = 0, {}, {}

    @rule()
    def fail_over(self) -> None:
        self.rig.shard.unload(ErrorCode.NOT_COORDINATOR)
        self.rig.fail_over()

    @rule()
    def converge(self) -> None:
        """Check that every partition gets an owner if the members keep running and nothing else happens."""
        self.pass_time(SESSION_MS)
        self.go_on(20)
        if not self.new and not self.old:
            return
        clients: list[Client | ClassicClient] = [*self.new.values(), *self.old.values()]
        held = {(topic, number) for client in clients for topic, numbers in client.owned.items() for number in numbers}
        assert held == {(topic_id(name), number) for name, count in TOPICS.items() for number in range(count)}
        assert self.rig.group().state == "Stable"
        assert (self.consumer_group() is not None) == bool(self.new)

    def consumer_group(self) -> ConsumerGroup | None:
        group = self.rig.shard._groups.get(GROUP)
        return group if isinstance(group, ConsumerGroup) else None

    @invariant()
    def no_partition_is_read_by_two(self) -> None:
        held = [*((name, c.owned) for name, c in self.new.items()), *((name, c.owned) for name, c in self.old.items())]
        for position, (one, assignment) in enumerate(held):
            for other, others in held[position + 1 :]:
                assert not overlap(assignment, others), f"{one} and {other}"

    @invariant()
    def the_coordinator_knows_of_everything_that_is_read(self) -> None:
        group = self.consumer_group()
        if group is None:
            return
        clients: list[Client | ClassicClient] = [*self.new.values(), *self.old.values()]
        for client in clients:
            if client.owned and client.member_id in group.rebalance.state.members:
                ownership = group.rebalance.state.ownership(client.member_id)
                unknown = without(without(client.owned, ownership.assigned), ownership.revoking)
                assert not unknown, f"{client.member_id} reads {unknown}"

    @invariant()
    def a_replay_of_the_log_says_the_same(self) -> None:
        group = self.rig.shard._groups.get(GROUP)
        replayed = self.rig.replayed()._groups.get(GROUP)
        if isinstance(group, ConsumerGroup):
            assert isinstance(replayed, ConsumerGroup)
            assert vars(replayed.rebalance.state) == vars(group.rebalance.state)
        else:
            assert not isinstance(replayed, ConsumerGroup)


MixedGroupMachine.TestCase.settings = settings(max_examples=40, stateful_step_count=40, deadline=None)
TestMixedGroupMachine = MixedGroupMachine.TestCase
