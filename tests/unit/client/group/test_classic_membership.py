"""Claims about a member of a classic group: what it says to the coordinator, and what its user hears."""

from collections.abc import Sequence
from typing import TypeVar

import pytest

from client.errors import failure
from client.group.classic import ClassicMembership
from client.group.membership import Assigned, Lost, MembershipSettings, Revoked
from client.group.protocol import decode_assignment, decode_subscription, encode_assignment, encode_subscription
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.wire.messages.groups import (
    HeartbeatRequest,
    HeartbeatResponse,
    JoinGroupRequest,
    JoinGroupResponse,
    JoinGroupResponseMember,
    LeaveGroupRequest,
    LeaveGroupResponse,
    SyncGroupRequest,
    SyncGroupResponse,
)

RequestT = TypeVar("RequestT")

A0, A1, A2, B0 = TopicPartition("a", 0), TopicPartition("a", 1), TopicPartition("a", 2), TopicPartition("b", 0)
HEARTBEAT_MS = 3000
MAX_POLL_MS = 60_000


class Member:
    """A membership, a clock, and a user that hears every callback at once."""

    def __init__(self, *assignors: str, instance: str | None = None, topics: Sequence[str] = ("a",)) -> None:
        self.now_ms = 1000
        self.heard: list[object] = []
        self.it = ClassicMembership(
            MembershipSettings(
                group_id="g",
                group_instance_id=instance,
                session_timeout_ms=10_000,
                heartbeat_interval_ms=HEARTBEAT_MS,
                max_poll_interval_ms=MAX_POLL_MS,
                assignors=assignors or ("range",),
                remote_assignor=None,
                rack="",
                retry_backoff_ms=100,
            )
        )
        self.it.subscribe(topics)
        self.it.on_poll_begin(self.now_ms)

    def hear(self) -> list[object]:
        """Take every callback that is due; what was heard."""
        before = len(self.heard)
        while (callback := self.it.next_callback()) is not None:
            self.heard.append(callback)
            self.it.on_callback_done(callback)
        return self.heard[before:]

    def says(self, kind: type[RequestT]) -> RequestT:
        request = self.it.next_request(self.now_ms)
        assert isinstance(request, kind), request
        return request

    def is_silent(self) -> bool:
        return self.it.next_request(self.now_ms) is None

    def pass_ms(self, milliseconds: int) -> None:
        self.now_ms += milliseconds

    def answer(self, response: object) -> bool:
        return self.it.on_answer(response, self.now_ms)  # type: ignore[arg-type]

    def join(self, *assigned: TopicPartition, generation: int = 1) -> None:
        """Join as a follower, up to the callbacks."""
        self.says(JoinGroupRequest)
        protocol = self.it._assignors[0].name
        self.answer(JoinGroupResponse(generation_id=generation, protocol_name=protocol, leader="boss", member_id="me"))
        assert self.says(SyncGroupRequest).assignments == []
        self.answer(SyncGroupResponse(assignment=encode_assignment(assigned)))

    def rebalance(self) -> None:
        """A heartbeat tells that the group rebalances."""
        self.pass_ms(HEARTBEAT_MS)
        self.says(HeartbeatRequest)
        self.answer(HeartbeatResponse(error_code=ErrorCode.REBALANCE_IN_PROGRESS))
        if not self.it.owned or self.it._is_cooperative:
            return
        assert self.is_silent()


def test_the_member_id_that_the_coordinator_asks_for_is_used_at_once() -> None:
    """KIP-394."""
    member = Member()
    assert member.says(JoinGroupRequest).member_id == ""
    member.answer(JoinGroupResponse(error_code=ErrorCode.MEMBER_ID_REQUIRED, member_id="me"))
    assert member.says(JoinGroupRequest).member_id == "me"


def test_nothing_is_sent_before_the_user_polls() -> None:
    member = Member()
    fresh = ClassicMembership(member.it._settings)
    fresh.subscribe(["a"])
    assert fresh.next_request(0) is None
    fresh.on_poll_begin(0)
    assert isinstance(fresh.next_request(0), JoinGroupRequest)


def test_a_follower_gets_what_the_leader_assigned() -> None:
    member = Member()
    member.join(A0, A2)
    assert member.hear() == [Assigned(frozenset({A0, A2}))]
    assert member.it.owned == {A0, A2}
    assert member.it.is_settled


def test_the_leader_divides_among_all_and_tells_all() -> None:
    member = Member()
    member.says(JoinGroupRequest)
    metadata = encode_subscription({"a"}, (), -1, "", None)
    members = [JoinGroupResponseMember(member_id=name, metadata=metadata) for name in ("me", "you")]
    member.answer(
        JoinGroupResponse(generation_id=1, protocol_name="range", leader="me", member_id="me", members=members)
    )
    task = member.it.leader_task
    assert task is not None
    assert (task.assignor, task.topics) == ("range", frozenset({"a"}))
    assert member.is_silent()
    member.it.on_divided({"me": [A0], "you": [A1]}, {"a": 2}, member.now_ms)
    sync = member.says(SyncGroupRequest)
    assert {each.member_id: decode_assignment(each.assignment) for each in sync.assignments} == {
        "me": {A0},
        "you": {A1},
    }


def test_the_leader_rebalances_when_a_topic_of_the_group_grows() -> None:
    member = Member()
    member.says(JoinGroupRequest)
    metadata = encode_subscription({"b"}, (), -1, "", None)
    members = [JoinGroupResponseMember(member_id="you", metadata=metadata)]
    member.answer(
        JoinGroupResponse(generation_id=1, protocol_name="range", leader="me", member_id="me", members=members)
    )
    member.it.on_divided({"me": [], "you": [B0]}, {"b": 1}, member.now_ms)
    member.says(SyncGroupRequest)
    member.answer(SyncGroupResponse())
    member.hear()
    member.it.on_metadata({"b": 1}, {}, member.now_ms)
    assert member.it.is_settled
    member.it.on_metadata({"b": 2}, {}, member.now_ms)
    assert "partitions" in (member.says(JoinGroupRequest).reason or "")


def test_a_static_leader_that_comes_back_leaves_the_assignment_as_it_is() -> None:
    """KIP-814."""
    member = Member(instance="i")
    member.says(JoinGroupRequest)
    metadata = encode_subscription({"a"}, (), -1, "", None)
    members = [JoinGroupResponseMember(member_id="me", group_instance_id="i", metadata=metadata)]
    member.answer(
        JoinGroupResponse(
            generation_id=4, protocol_name="range", leader="me", member_id="me", members=members, skip_assignment=True
        )
    )
    assert member.it.leader_task is None
    assert member.says(SyncGroupRequest).assignments == []


def test_an_eager_member_lets_go_of_everything_before_it_joins_again() -> None:
    member = Member("range")
    member.join(A0)
    member.hear()
    member.rebalance()
    assert member.is_silent()
    assert member.hear() == [Revoked(frozenset({A0}))]
    join = member.says(JoinGroupRequest)
    told = decode_subscription("me", None, join.protocols[0].metadata, "range")
    assert (join.member_id, join.reason, told.owned) == ("me", "the group rebalances", frozenset())


def test_a_member_goes_on_with_heartbeats_while_its_user_lets_go() -> None:
    member = Member("range")
    member.join(A0)
    member.hear()
    member.rebalance()
    assert member.is_silent()
    member.pass_ms(HEARTBEAT_MS)
    member.says(HeartbeatRequest)
    member.answer(HeartbeatResponse(error_code=ErrorCode.REBALANCE_IN_PROGRESS))
    assert member.hear() == [Revoked(frozenset({A0}))]


def test_a_cooperative_member_keeps_what_it_has_and_gives_up_what_it_is_told() -> None:
    """KIP-429: the one that gives up joins again, so that somebody gets it."""
    member = Member("cooperative-sticky")
    member.join(A0, A1)
    member.hear()
    member.rebalance()
    join = member.says(JoinGroupRequest)
    told = decode_subscription("me", None, join.protocols[0].metadata, "cooperative-sticky")
    assert told.owned == member.it.owned == {A0, A1}
    assert told.generation == 1
    member.answer(JoinGroupResponse(generation_id=2, protocol_name="cooperative-sticky", leader="boss", member_id="me"))
    member.says(SyncGroupRequest)
    member.answer(SyncGroupResponse(assignment=encode_assignment([A0, A2])))
    assert member.hear() == [Revoked(frozenset({A1})), Assigned(frozenset({A2}))]
    assert member.it.owned == {A0, A2}
    assert member.says(JoinGroupRequest).reason == "it gave up partitions that others wait for"


def test_assignors_are_cooperative_only_if_all_of_them_are() -> None:
    """KIP-429: the way from range to cooperative-sticky in two rounds of restarts."""
    member = Member("range", "cooperative-sticky")
    member.join(A0)
    member.hear()
    member.rebalance()
    assert member.hear() == [Revoked(frozenset({A0}))]


def test_the_sticky_assignor_remembers_what_was_revoked() -> None:
    member = Member("sticky")
    member.join(A1, generation=5)
    member.hear()
    member.rebalance()
    member.hear()
    join = member.says(JoinGroupRequest)
    told = decode_subscription("me", None, join.protocols[0].metadata, "sticky")
    assert told.owned == {A1}
    assert told.generation == 5


@pytest.mark.parametrize(
    ("code", "member_id"), [(ErrorCode.UNKNOWN_MEMBER_ID, ""), (ErrorCode.ILLEGAL_GENERATION, "me")]
)
def test_a_member_that_is_no_longer_known_has_lost_its_partitions_and_joins_again(
    code: ErrorCode, member_id: str
) -> None:
    member = Member()
    member.join(A0)
    member.hear()
    member.pass_ms(HEARTBEAT_MS)
    member.says(HeartbeatRequest)
    member.answer(HeartbeatResponse(error_code=code))
    assert member.is_silent()
    assert member.hear() == [Lost(frozenset({A0}))]
    assert member.says(JoinGroupRequest).member_id == member_id


def test_a_loss_overtakes_a_callback_that_the_user_is_hearing() -> None:
    member = Member("range")
    member.join(A0, A1)
    member.hear()
    member.rebalance()
    assert member.is_silent()
    hearing = member.it.next_callback()
    assert hearing == Revoked(frozenset({A0, A1}))
    member.it.on_commit_refused(ErrorCode.UNKNOWN_MEMBER_ID, member.now_ms)
    member.it.on_callback_done(hearing)
    assert member.hear() == []
    assert member.it.owned == frozenset()


def test_a_moved_coordinator_is_looked_up_and_hears_the_same_member() -> None:
    member = Member()
    member.join(A0)
    member.hear()
    member.pass_ms(HEARTBEAT_MS)
    member.says(HeartbeatRequest)
    assert member.answer(HeartbeatResponse(error_code=ErrorCode.NOT_COORDINATOR))
    assert member.is_silent()
    member.pass_ms(100)
    beat = member.says(HeartbeatRequest)
    assert (beat.member_id, beat.generation_id) == ("me", 1)
    assert member.hear() == []


def test_an_assignment_whose_coordinator_went_away_is_asked_for_anew() -> None:
    member = Member()
    member.says(JoinGroupRequest)
    member.answer(JoinGroupResponse(generation_id=1, protocol_name="range", leader="boss", member_id="me"))
    member.says(SyncGroupRequest)
    assert member.answer(failure(ErrorCode.NETWORK_EXCEPTION))
    member.pass_ms(100)
    assert member.says(JoinGroupRequest).member_id == "me"


def test_heartbeats_come_at_their_interval() -> None:
    member = Member()
    member.join(A0)
    member.hear()
    assert member.is_silent()
    assert member.it.wake_ms(member.now_ms) == member.now_ms + HEARTBEAT_MS
    member.pass_ms(HEARTBEAT_MS)
    member.says(HeartbeatRequest)
    assert member.it.wake_ms(member.now_ms) is None
    member.answer(HeartbeatResponse())
    assert member.is_silent()
    assert member.it.wake_ms(member.now_ms) == member.now_ms + HEARTBEAT_MS


def test_a_member_whose_user_does_not_come_back_leaves_and_returns_with_it() -> None:
    """KIP-62."""
    member = Member()
    member.join(A0)
    member.hear()
    member.it.on_poll_end(member.now_ms)
    member.pass_ms(MAX_POLL_MS + 1)
    leave = member.says(LeaveGroupRequest)
    assert "max.poll.interval.ms" in (leave.members[0].reason or "")
    member.answer(LeaveGroupResponse())
    assert member.is_silent()
    assert member.it.wake_ms(member.now_ms) is None
    member.it.on_poll_begin(member.now_ms)
    assert member.hear() == [Lost(frozenset({A0}))]
    assert member.says(JoinGroupRequest).member_id == ""


def test_a_poll_that_waits_for_records_is_no_absence() -> None:
    member = Member()
    member.join(A0)
    member.hear()
    member.pass_ms(MAX_POLL_MS * 2)
    member.says(HeartbeatRequest)


def test_a_changed_subscription_is_a_reason_to_join_again() -> None:
    member = Member("cooperative-sticky", topics=("a", "b"))
    member.join(A0, B0)
    member.hear()
    member.it.subscribe(["a"])
    assert member.is_silent()
    assert member.hear() == [Revoked(frozenset({B0}))]
    join = member.says(JoinGroupRequest)
    assert join.reason == "the subscription changed"
    assert decode_subscription("me", None, join.protocols[0].metadata, "").topics == {"a"}


@pytest.mark.parametrize(
    "code",
    [
        ErrorCode.FENCED_INSTANCE_ID,
        ErrorCode.GROUP_AUTHORIZATION_FAILED,
        ErrorCode.INCONSISTENT_GROUP_PROTOCOL,
        ErrorCode.GROUP_MAX_SIZE_REACHED,
        ErrorCode.INVALID_SESSION_TIMEOUT,
    ],
)
def test_what_another_attempt_cannot_cure_is_an_error_until_the_user_subscribes_again(code: ErrorCode) -> None:
    member = Member()
    member.says(JoinGroupRequest)
    member.answer(JoinGroupResponse(error_code=code, protocol_name=None))
    assert member.it.error is not None
    assert member.it.error.code is code
    assert member.is_silent()
    member.it.subscribe(["b"])
    member.says(JoinGroupRequest)


def test_a_dynamic_member_leaves_with_a_reason_and_a_static_one_without_a_word() -> None:
    """KIP-345, KIP-800."""
    dynamic, static = Member(), Member(instance="i")
    for member in (dynamic, static):
        member.join(A0)
    leave = dynamic.it.leave()
    assert isinstance(leave, LeaveGroupRequest)
    assert (leave.members[0].member_id, leave.members[0].reason) == ("me", "the consumer is being closed")
    assert static.it.leave() is None


def test_a_refused_commit_is_heard_of() -> None:
    member = Member("cooperative-sticky")
    member.join(A0)
    member.hear()
    member.it.on_commit_refused(ErrorCode.REBALANCE_IN_PROGRESS, member.now_ms)
    member.says(JoinGroupRequest)
    other = Member()
    other.join(A0)
    other.hear()
    other.it.on_commit_refused(ErrorCode.ILLEGAL_GENERATION, other.now_ms)
    assert other.hear() == [Lost(frozenset({A0}))]
