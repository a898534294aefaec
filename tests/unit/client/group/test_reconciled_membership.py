"""Tests for a member of a group with server-side assignment (KIP-848)."""

from collections.abc import Mapping

import pytest

from client.errors import failure
from client.group.membership import Assigned, Lost, MembershipSettings, Revoked
from client.group.reconciled import ConsumerProtocolMembership
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition, Uuid
from cluster.wire.messages.consumer_groups import (
    Assignment,
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
    TopicPartitions,
)

ID_A, ID_B = Uuid(bytes(15) + b"a"), Uuid(bytes(15) + b"b")
A0, A1, B0 = TopicPartition("a", 0), TopicPartition("a", 1), TopicPartition("b", 0)
INTERVAL_MS = 2000
MAX_POLL_MS = 60_000


class Member:
    """A membership with a manual clock and metadata that contains topic `a`."""

    def __init__(self, *, instance: str | None = None, regex: str | None = None, own_session_ms: int = 0) -> None:
        self.now_ms = 1000
        self.it = ConsumerProtocolMembership(
            MembershipSettings(
                group_id="g",
                group_instance_id=instance,
                session_timeout_ms=10_000,
                heartbeat_interval_ms=3000,
                max_poll_interval_ms=MAX_POLL_MS,
                assignors=("range",),
                remote_assignor="uniform",
                rack="r1",
                retry_backoff_ms=100,
                own_session_timeout_ms=own_session_ms,
            ),
            "me",
        )
        self.it.subscribe(() if regex else ["a"], regex)
        self.it.on_metadata({"a": 2}, {ID_A: "a"}, 0)
        self.it.on_poll_begin(self.now_ms)

    def says(self) -> ConsumerGroupHeartbeatRequest:
        request = self.it.next_request(self.now_ms)
        assert isinstance(request, ConsumerGroupHeartbeatRequest), request
        return request

    def is_silent(self) -> bool:
        return self.it.next_request(self.now_ms) is None

    def hear(self) -> list[object]:
        received: list[object] = []
        while (callback := self.it.next_callback()) is not None:
            received.append(callback)
            self.it.on_callback_done(callback)
        return received

    def respond_with(self, epoch: int, target: Mapping[Uuid, list[int]] | None = None) -> None:
        assignment = None
        if target is not None:
            topics = [TopicPartitions(topic_id=topic_id, partitions=numbers) for topic_id, numbers in target.items()]
            assignment = Assignment(topic_partitions=topics)
        self.it.on_response(
            ConsumerGroupHeartbeatResponse(
                member_id="me", member_epoch=epoch, heartbeat_interval_ms=INTERVAL_MS, assignment=assignment
            ),
            self.now_ms,
        )

    def refused(self, code: ErrorCode) -> bool:
        return self.it.on_response(ConsumerGroupHeartbeatResponse(error_code=code), self.now_ms)

    def join(self, target: Mapping[Uuid, list[int]]) -> None:
        """Join the group and acknowledge the first assignment."""
        self.says()
        self.respond_with(1, target)
        self.hear()
        assert owned(self.says()) == {topic_id: numbers for topic_id, numbers in target.items() if numbers}
        self.respond_with(1)


def owned(request: ConsumerGroupHeartbeatRequest) -> dict[Uuid, list[int]] | None:
    if request.topic_partitions is None:
        return None
    return {topic.topic_id: list(topic.partitions) for topic in request.topic_partitions}


def test_the_first_heartbeat_has_all_fields_and_later_ones_only_changes() -> None:
    member = Member()
    first = member.says()
    assert (first.member_id, first.member_epoch, first.rack_id) == ("me", 0, "r1")
    assert (first.subscribed_topic_names, first.server_assignor) == (["a"], "uniform")
    assert (first.rebalance_timeout_ms, owned(first)) == (MAX_POLL_MS, {})
    member.respond_with(1)
    assert member.is_silent()
    assert member.it.wake_ms(member.now_ms) == member.now_ms + INTERVAL_MS
    member.now_ms += INTERVAL_MS
    second = member.says()
    assert (second.member_epoch, second.subscribed_topic_names, second.topic_partitions) == (1, None, None)


def test_an_assignment_is_taken_and_acknowledged() -> None:
    member = Member()
    member.says()
    member.respond_with(3, {ID_A: [0, 1]})
    assert member.hear() == [Assigned(frozenset({A0, A1}))]
    assert owned(member.says()) == {ID_A: [0, 1]}
    assert member.it.identity.generation == 3
    assert member.it.is_stable


def test_revocation_completes_before_it_is_acknowledged() -> None:
    member = Member()
    member.join({ID_A: [0]})
    member.now_ms += INTERVAL_MS
    member.says()
    member.respond_with(2, {ID_A: [1]})
    first = member.it.next_callback()
    assert first == Revoked(frozenset({A0}))
    assert member.is_silent()
    assert member.hear() == [Revoked(frozenset({A0})), Assigned(frozenset({A1}))]
    assert owned(member.says()) == {ID_A: [1]}


def test_heartbeats_continue_during_the_revoke_callback() -> None:
    member = Member()
    member.join({ID_A: [0]})
    member.now_ms += INTERVAL_MS
    member.says()
    member.respond_with(2, {ID_A: []})
    member.now_ms += INTERVAL_MS
    assert owned(member.says()) is None


def test_a_target_that_changes_during_reconciliation_is_applied_afterwards() -> None:
    member = Member()
    member.says()
    member.respond_with(1, {ID_A: [0]})
    hearing = member.it.next_callback()
    assert hearing is not None
    member.now_ms += INTERVAL_MS
    member.says()
    member.respond_with(2, {ID_A: [1]})
    member.it.on_callback_done(hearing)
    assert member.hear() == [Revoked(frozenset({A0})), Assigned(frozenset({A1}))]


def test_unknown_topic_ids_are_resolved_and_then_assigned() -> None:
    member = Member()
    member.says()
    member.respond_with(1, {ID_B: [0]})
    assert member.it.unresolved_topic_ids == {ID_B}
    assert member.hear() == []
    member.it.on_metadata({"b": 1}, {ID_B: "b"}, member.now_ms)
    assert member.hear() == [Assigned(frozenset({B0}))]


def test_a_topic_briefly_missing_from_metadata_is_kept() -> None:
    member = Member()
    member.join({ID_A: [0]})
    member.it.on_metadata({}, {}, member.now_ms)
    assert member.hear() == []


@pytest.mark.parametrize("code", [ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.UNKNOWN_MEMBER_ID])
def test_a_fenced_member_loses_its_partitions_and_rejoins_with_the_same_id(code: ErrorCode) -> None:
    member = Member()
    member.join({ID_A: [0]})
    member.now_ms += INTERVAL_MS
    member.says()
    assert not member.refused(code)
    member.now_ms += 100
    assert member.is_silent()
    assert member.it.wake_ms(member.now_ms) is None, "it is the user's turn"
    assert member.hear() == [Lost(frozenset({A0}))]
    again = member.says()
    assert (again.member_id, again.member_epoch, owned(again), again.subscribed_topic_names) == ("me", 0, {}, ["a"])


@pytest.mark.parametrize("is_told_by_commit", [False, True])
def test_a_member_whose_short_session_has_expired_rejoins_with_that_of_the_broker(is_told_by_commit: bool) -> None:
    """A handler that blocks the event loop would otherwise lose each session, and never commit."""
    member = Member(own_session_ms=9000)
    member.join({ID_A: [0]})
    member.now_ms += 10_000
    assert member.says().session_timeout_ms == 9000
    if is_told_by_commit:
        member.respond_with(1)
        member.it.on_commit_rejected(ErrorCode.UNKNOWN_MEMBER_ID, member.now_ms)
    else:
        member.refused(ErrorCode.UNKNOWN_MEMBER_ID)
    member.now_ms += 100
    member.hear()
    assert member.says().session_timeout_ms == 0


def test_a_lost_response_triggers_a_coordinator_lookup_and_a_full_heartbeat() -> None:
    member = Member()
    member.join({ID_A: [0]})
    member.now_ms += INTERVAL_MS
    member.says()
    assert member.it.on_response(failure(ErrorCode.NETWORK_EXCEPTION), member.now_ms)
    member.now_ms += 100
    again = member.says()
    assert (again.member_epoch, again.subscribed_topic_names, owned(again)) == (1, ["a"], {ID_A: [0]})
    assert member.it.owned == {A0}


@pytest.mark.parametrize(
    "code",
    [
        ErrorCode.UNSUPPORTED_ASSIGNOR,
        ErrorCode.UNRELEASED_INSTANCE_ID,
        ErrorCode.INVALID_REGULAR_EXPRESSION,
        ErrorCode.GROUP_MAX_SIZE_REACHED,
    ],
)
def test_a_non_retriable_error_is_fatal(code: ErrorCode) -> None:
    member = Member()
    member.says()
    member.refused(code)
    assert member.it.error is not None
    assert member.it.error.code is code
    assert member.is_silent()


def test_a_regex_subscription_is_sent_to_the_coordinator() -> None:
    member = Member(regex="a.*")
    assert member.says().subscribed_topic_regex == "a.*"
    member.respond_with(1)
    member.it.subscribe(["a"])
    changed = member.says()
    assert (changed.subscribed_topic_regex, changed.subscribed_topic_names) == ("", ["a"])


@pytest.mark.parametrize(("instance", "epoch"), [(None, -1), ("i", -2)])
def test_leaving_is_signalled_by_a_negative_epoch(instance: str | None, epoch: int) -> None:
    member = Member(instance=instance)
    member.join({ID_A: [0]})
    leave = member.it.leave()
    assert isinstance(leave, ConsumerGroupHeartbeatRequest)
    assert (leave.member_epoch, leave.instance_id) == (epoch, instance)


def test_a_member_leaves_after_max_poll_interval_and_rejoins_on_the_next_poll() -> None:
    member = Member()
    member.join({ID_A: [0]})
    member.it.on_poll_end(member.now_ms)
    member.now_ms += MAX_POLL_MS + 1
    assert member.says().member_epoch == -1
    member.respond_with(-1)
    assert member.is_silent()
    member.it.on_poll_begin(member.now_ms)
    assert member.hear() == [Lost(frozenset({A0}))]
    assert member.says().member_epoch == 0


def test_a_fenced_member_rejoins_after_a_short_backoff() -> None:
    member = Member()
    member.says()
    member.refused(ErrorCode.UNKNOWN_MEMBER_ID)
    assert member.is_silent()
    assert member.it.wake_ms(member.now_ms) == member.now_ms + 100
    member.now_ms += 100
    assert member.says().member_epoch == 0


def test_a_stale_epoch_on_commit_triggers_an_early_heartbeat() -> None:
    member = Member()
    member.join({ID_A: [0]})
    assert member.is_silent()
    member.it.on_commit_rejected(ErrorCode.STALE_MEMBER_EPOCH, member.now_ms)
    member.says()
