"""Tests for a member of a classic group: its requests to the coordinator and its rebalance callbacks."""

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
    """A membership with a manual clock and an application that completes each callback immediately."""

    def __init__(self, *assignors: str, instance: str | None = None, topics: Sequence[str] = ("a",)) -> None:
        self.now_ms = 1000
        self.callbacks: list[object] = []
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
        """Run all pending callbacks and return them."""
        before = len(self.callbacks)
        while (callback := self.it.next_callback()) is not None:
            self.callbacks.append(callback)
            self.it.on_callback_done(callback)
        return self.callbacks[before:]

    def says(self, kind: type[RequestT]) -> RequestT:
        request = self.it.next_request(self.now_ms)
        assert isinstance(request, kind), request
        return request

    def is_silent(self) -> bool:
        return self.it.next_request(self.now_ms) is None

    def pass_ms(self, milliseconds: int) -> None:
        self.now_ms += milliseconds

    def answer(self, response: object) -> bool:
        return self.it.on_response(response, self.now_ms)  # type: ignore[arg-type]

    def join(self, *assigned: TopicPartition, generation: int = 1) -> None:
        """Join as a follower, stopping before the callbacks run."""
        self.says(JoinGroupRequest)
        protocol = self.it._assignors[0].name
        self.answer(JoinGroupResponse(generation_id=generation, protocol_name=protocol, leader="boss", member_id="me"))
        assert self.says(SyncGroupRequest).assignments == []
        self.answer(SyncGroupResponse(assignment=encode_assignment(assigned)))

    def rebalance(self) -> None:
        """Answer the next heartbeat with REBALANCE_IN_PROGRESS."""
        self.pass_ms(HEARTBEAT_MS)
        self.says(HeartbeatRequest)
        self.answer(HeartbeatResponse(error_code=ErrorCode.REBALANCE_IN_PROGRESS))
        if not self.it.owned or self.it._is_cooperative:
            return
        assert self.is_silent()


def test_the_member_rejoins_immediately_with_the_required_member_id() -> None:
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


def test_a_follower_gets_its_assignment_from_the_leader() -> None:
    member = Member()
    member.join(A0, A2)
    assert member.hear() == [Assigned(frozenset({A0, A2}))]
    assert member.it.owned == {A0, A2}
    assert member.it.is_stable


def test_the_leader_assigns_partitions_to_all_members() -> None:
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
    member.it.on_assignment_computed({"me": [A0], "you": [A1]}, {"a": 2}, member.now_ms)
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
    member.it.on_assignment_computed({"me": [], "you": [B0]}, {"b": 1}, member.now_ms)
    member.says(SyncGroupRequest)
    member.answer(SyncGroupResponse())
    member.hear()
    member.it.on_metadata({"b": 1}, {}, member.now_ms)
    assert member.it.is_stable
    member.it.on_metadata({"b": 2}, {}, member.now_ms)
    assert "partitions" in (member.says(JoinGroupRequest).reason or "")


def test_a_returning_static_leader_skips_the_assignment() -> None:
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


def test_an_eager_member_revokes_everything_before_rejoining() -> None:
    member = Member("range")
    member.join(A0)
    member.hear()
    member.rebalance()
    assert member.is_silent()
    assert member.hear() == [Revoked(frozenset({A0}))]
    join = member.says(JoinGroupRequest)
    reported = decode_subscription("me", None, join.protocols[0].metadata, "range")
    assert (join.member_id, join.reason, reported.owned) == ("me", "the group is rebalancing", frozenset())


def test_heartbeats_continue_during_the_revoke_callback() -> None:
    member = Member("range")
    member.join(A0)
    member.hear()
    member.rebalance()
    assert member.is_silent()
    member.pass_ms(HEARTBEAT_MS)
    member.says(HeartbeatRequest)
    member.answer(HeartbeatResponse(error_code=ErrorCode.REBALANCE_IN_PROGRESS))
    assert member.hear() == [Revoked(frozenset({A0}))]


def test_a_cooperative_member_revokes_only_reassigned_partitions() -> None:
    """KIP-429: the member rejoins after revoking, so that the partitions can be assigned to another member."""
    member = Member("cooperative-sticky")
    member.join(A0, A1)
    member.hear()
    member.rebalance()
    join = member.says(JoinGroupRequest)
    reported = decode_subscription("me", None, join.protocols[0].metadata, "cooperative-sticky")
    assert reported.owned == member.it.owned == {A0, A1}
    assert reported.generation == 1
    member.answer(JoinGroupResponse(generation_id=2, protocol_name="cooperative-sticky", leader="boss", member_id="me"))
    member.says(SyncGroupRequest)
    member.answer(SyncGroupResponse(assignment=encode_assignment([A0, A2])))
    assert member.hear() == [Revoked(frozenset({A1})), Assigned(frozenset({A2}))]
    assert member.it.owned == {A0, A2}
    assert member.says(JoinGroupRequest).reason == "the member revoked partitions that are moving to other members"


def test_assignors_are_cooperative_only_if_all_of_them_are() -> None:
    """KIP-429: this allows upgrading from range to cooperative-sticky in two rolling restarts."""
    member = Member("range", "cooperative-sticky")
    member.join(A0)
    member.hear()
    member.rebalance()
    assert member.hear() == [Revoked(frozenset({A0}))]


def test_the_sticky_assignor_remembers_revoked_partitions() -> None:
    member = Member("sticky")
    member.join(A1, generation=5)
    member.hear()
    member.rebalance()
    member.hear()
    join = member.says(JoinGroupRequest)
    reported = decode_subscription("me", None, join.protocols[0].metadata, "sticky")
    assert reported.owned == {A1}
    assert reported.generation == 5


@pytest.mark.parametrize(
    ("code", "member_id"), [(ErrorCode.UNKNOWN_MEMBER_ID, ""), (ErrorCode.ILLEGAL_GENERATION, "me")]
)
def test_an_unknown_member_loses_its_partitions_and_rejoins(code: ErrorCode, member_id: str) -> None:
    member = Member()
    member.join(A0)
    member.hear()
    member.pass_ms(HEARTBEAT_MS)
    member.says(HeartbeatRequest)
    member.answer(HeartbeatResponse(error_code=code))
    assert member.is_silent()
    assert member.hear() == [Lost(frozenset({A0}))]
    assert member.says(JoinGroupRequest).member_id == member_id


def test_a_loss_supersedes_a_callback_in_progress() -> None:
    member = Member("range")
    member.join(A0, A1)
    member.hear()
    member.rebalance()
    assert member.is_silent()
    hearing = member.it.next_callback()
    assert hearing == Revoked(frozenset({A0, A1}))
    member.it.on_commit_rejected(ErrorCode.UNKNOWN_MEMBER_ID, member.now_ms)
    member.it.on_callback_done(hearing)
    assert member.hear() == []
    assert member.it.owned == frozenset()


def test_a_moved_coordinator_is_looked_up_and_the_member_id_is_kept() -> None:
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


def test_the_member_rejoins_if_the_coordinator_is_lost_during_sync() -> None:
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


def test_a_member_leaves_after_max_poll_interval_and_rejoins_on_the_next_poll() -> None:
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


def test_a_blocked_poll_does_not_count_toward_max_poll_interval() -> None:
    member = Member()
    member.join(A0)
    member.hear()
    member.pass_ms(MAX_POLL_MS * 2)
    member.says(HeartbeatRequest)


def test_a_subscription_change_triggers_a_rejoin() -> None:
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
def test_a_fatal_error_persists_until_the_user_subscribes_again(code: ErrorCode) -> None:
    member = Member()
    member.says(JoinGroupRequest)
    member.answer(JoinGroupResponse(error_code=code, protocol_name=None))
    assert member.it.error is not None
    assert member.it.error.code is code
    assert member.is_silent()
    member.it.subscribe(["b"])
    member.says(JoinGroupRequest)


def test_a_dynamic_member_leaves_with_a_reason_and_a_static_member_sends_no_leave() -> None:
    """KIP-345, KIP-800."""
    dynamic, static = Member(), Member(instance="i")
    for member in (dynamic, static):
        member.join(A0)
    leave = dynamic.it.leave()
    assert isinstance(leave, LeaveGroupRequest)
    assert (leave.members[0].member_id, leave.members[0].reason) == ("me", "the consumer is being closed")
    assert static.it.leave() is None


def test_a_rejected_commit_triggers_a_rejoin_or_the_lost_callback() -> None:
    member = Member("cooperative-sticky")
    member.join(A0)
    member.hear()
    member.it.on_commit_rejected(ErrorCode.REBALANCE_IN_PROGRESS, member.now_ms)
    member.says(JoinGroupRequest)
    other = Member()
    other.join(A0)
    other.hear()
    other.it.on_commit_rejected(ErrorCode.ILLEGAL_GENERATION, other.now_ms)
    assert other.hear() == [Lost(frozenset({A0}))]
