"""Scenario tests for classic groups."""

from collections.abc import Callable
from typing import Any

import pytest

from broker.coordinator.effects import Caller
from broker.coordinator.groups.classic.group import ClassicGroup
from broker.coordinator.groups.classic.lifecycle import NEW_MEMBER_JOIN_TIMEOUT_MS
from broker.coordinator.groups.classic.members import Member, Members, SupportedProtocol
from broker.coordinator.groups.rebalance_history import LOADED
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.codec import decode_versioned, encode_versioned
from cluster.wire.messages.consumer_protocol import ConsumerProtocolSubscription
from cluster.wire.messages.groups import LeaveGroupRequest, MemberIdentity
from cluster.wire.messages.internal_records import GroupMetadataKey, GroupMetadataValue
from cluster.wire.schema import Request
from tests.unit.broker.coordinator.groups.classic_rig import WALL_MS, Box, ShardTalk, context
from tests.unit.broker.coordinator.groups.classic_table import (
    INSTANCE,
    REBALANCE_TIMEOUT_MS,
    SESSION_TIMEOUT_MS,
    Scene,
    code_of,
    commit,
    completing,
    generation_of,
    heartbeat,
    join,
    joined,
    leave,
    preparing,
    stable,
    state_of,
    sync,
)
from tests.unit.cluster.wire.group_keys import decode_group_key

GROUP = "group"


def history(talk: ShardTalk) -> list[str]:
    """Return the texts of the group's rebalance history."""
    group: Any = talk.shard._groups.get(GROUP)
    assert isinstance(group, ClassicGroup)
    return [happening.text for happening in group.history]


def group_values(talk: ShardTalk) -> list[GroupMetadataValue]:
    """Return the group's metadata records in log order."""
    return [
        decode_versioned(GroupMetadataValue, value)
        for key, value in talk.records
        if value is not None and isinstance(decode_group_key(key), GroupMetadataKey)
    ]


def beat(talk: ShardTalk, scene: Scene, *members: str) -> None:
    for member_id in members:
        assert code_of(talk.send(heartbeat(GROUP, member_id, scene.generation), 4).answer()) == ErrorCode.NONE


# Ids and sessions.


def test_an_unused_member_id_expires_after_the_session_timeout() -> None:
    """KIP-394."""
    talk = ShardTalk()
    member_id = talk.send(join(GROUP), 4).answer().member_id
    talk.pass_time(SESSION_TIMEOUT_MS + 1)
    assert code_of(talk.send(join(GROUP, member_id), 4).answer()) == ErrorCode.UNKNOWN_MEMBER_ID


def test_a_rebalance_waits_for_pending_members() -> None:
    """KIP-394: during the join phase, a client that was given an id counts as a member."""
    talk = ShardTalk()
    scene = preparing(talk, GROUP)
    expected = talk.send(join(GROUP), 9).answer().member_id
    for member_id, instance_id in ((scene.follower, None), (scene.static, INSTANCE)):
        assert talk.send(join(GROUP, member_id, instance_id=instance_id), 9).waits()
    newest = talk.send(join(GROUP, expected), 9)
    assert generation_of(newest).generation_id == scene.generation + 1


def test_a_rebalance_continues_when_a_pending_member_times_out() -> None:
    talk = ShardTalk()
    scene = preparing(talk, GROUP)
    talk.send(join(GROUP), 9)
    waiting = talk.send(join(GROUP, scene.follower), 9)
    talk.send(join(GROUP, scene.static, instance_id=INSTANCE), 9)
    assert waiting.waits()
    talk.pass_time(SESSION_TIMEOUT_MS)
    assert generation_of(waiting).generation_id == scene.generation + 1


def test_a_member_id_is_the_client_or_instance_id_plus_a_unique_suffix() -> None:
    talk = ShardTalk()
    first, second = (talk.send(join(GROUP), 9).answer().member_id for _ in range(2))
    assert first.startswith("client-")
    assert len(first) == len("client-") + 36
    assert first != second
    static = generation_of(talk.send(join(GROUP, instance_id=INSTANCE), 9)).member_id
    assert static.startswith(f"{INSTANCE}-")


def test_a_member_without_heartbeats_is_removed_and_the_history_says_why() -> None:
    talk = ShardTalk()
    scene = stable(talk, GROUP)
    talk.pass_time(SESSION_TIMEOUT_MS // 2)
    beat(talk, scene, scene.leader, scene.static)
    talk.pass_time(SESSION_TIMEOUT_MS // 2 + 1)
    assert state_of(talk, GROUP) == "PreparingRebalance"
    assert history(talk)[-1] == f"member {scene.follower} did not heartbeat for 20 s"
    assert code_of(talk.send(heartbeat(GROUP, scene.follower, scene.generation), 4).answer()) == (
        ErrorCode.UNKNOWN_MEMBER_ID
    )


@pytest.mark.parametrize(("request_of", "version"), [(commit, 8), (sync, 5)])
def test_whatever_a_member_says_is_a_sign_of_life(request_of: Callable[..., Request[Any]], version: int) -> None:
    """A member that sends SyncGroup may have spent most of its session waiting for the JoinGroup response."""
    talk = ShardTalk()
    scene = stable(talk, GROUP)
    talk.pass_time(SESSION_TIMEOUT_MS - 1)
    beat(talk, scene, scene.leader, scene.static)
    response = talk.send(request_of(GROUP, scene.follower, scene.generation), version).answer()
    assert code_of(response) == ErrorCode.NONE
    talk.pass_time(SESSION_TIMEOUT_MS - 1)
    assert state_of(talk, GROUP) == "Stable"


def test_a_member_with_a_pending_join_need_not_heartbeat() -> None:
    """KIP-62: the session of a member that waits for the others does not end."""
    talk = ShardTalk()
    scene = preparing(talk, GROUP)
    talk.pass_time(SESSION_TIMEOUT_MS - 1)
    for member_id in (scene.follower, scene.static):
        code = code_of(talk.send(heartbeat(GROUP, member_id, scene.generation), 4).answer())
        assert code == ErrorCode.REBALANCE_IN_PROGRESS
    talk.pass_time(SESSION_TIMEOUT_MS - 1)
    assert state_of(talk, GROUP) == "PreparingRebalance"
    assert scene.leader in {member.member_id for member in talk.shard._groups.get(GROUP).describe().members}


def test_the_first_join_of_a_member_times_out_after_five_minutes() -> None:
    """The coordinator cannot tell whether the client is still alive. The client gets UNKNOWN_MEMBER_ID and may
    rejoin.
    """
    talk = ShardTalk()
    leader, _ = joined(talk, GROUP, rebalance_timeout_ms=2 * NEW_MEMBER_JOIN_TIMEOUT_MS)
    talk.send(sync(GROUP, leader, 1), 5)
    newcomer, pending = joined(talk, GROUP)
    for _ in range(NEW_MEMBER_JOIN_TIMEOUT_MS // 10_000):
        talk.send(heartbeat(GROUP, leader, 1), 4)
        talk.pass_time(10_000)
    assert code_of(pending.answer()) == ErrorCode.UNKNOWN_MEMBER_ID
    assert history(talk)[-1] == f"member {newcomer} timed out after waiting 300 s for the other members to join"


# Rebalances.


def test_the_initial_rebalance_delay_is_extended_while_members_join() -> None:
    """KIP-134: the delay is repeated if a member joined during it, up to the rebalance timeout."""
    talk = ShardTalk(context(initial_rebalance_delay_ms=3000))
    first = talk.send(join(GROUP, rebalance_timeout_ms=10_000), 3)
    talk.pass_time(2900)
    second = talk.send(join(GROUP, rebalance_timeout_ms=10_000), 3)
    talk.pass_time(200)
    assert first.waits()
    talk.pass_time(2900)
    assert generation_of(first).generation_id == generation_of(second).generation_id == 1


def test_an_initial_rebalance_ends_with_the_rebalance_timeout() -> None:
    talk = ShardTalk(context(initial_rebalance_delay_ms=3000))
    waiting = [talk.send(join(GROUP, rebalance_timeout_ms=10_000), 3)]
    for _ in range(9):
        talk.pass_time(1000)
        waiting.append(talk.send(join(GROUP, rebalance_timeout_ms=10_000), 3))
    assert waiting[0].waits()
    talk.pass_time(1000)
    assert {generation_of(pending).generation_id for pending in waiting} == {1}


def test_a_member_that_does_not_rejoin_in_time_is_removed_unless_static() -> None:
    """KIP-345: a static member stays in the group until its session expires."""
    talk = ShardTalk()
    scene = stable(talk, GROUP)
    waiting = talk.send(join(GROUP, scene.leader), 9)
    for _ in range(3):
        talk.pass_time(REBALANCE_TIMEOUT_MS // 3 - 1)
        for member_id in (scene.follower, scene.static):
            talk.send(heartbeat(GROUP, member_id, scene.generation), 4)
    talk.pass_time(4)
    members = [member.member_id for member in generation_of(waiting).members]
    assert sorted(members) == sorted((scene.leader, scene.static))
    assert history(talk)[-1] == f"member {scene.follower} did not rejoin within 40 s"


def test_a_new_generation_needs_at_least_one_rejoined_member() -> None:
    """A group of absent static members waits until a member rejoins or their sessions expire."""
    talk = ShardTalk()
    member_id = generation_of(talk.send(join(GROUP, instance_id=INSTANCE, rebalance_timeout_ms=5000), 9)).member_id
    talk.send(sync(GROUP, member_id, 1), 5)
    newcomer, pending = joined(talk, GROUP, rebalance_timeout_ms=5000)
    assert code_of(talk.send(leave(GROUP, newcomer), 5).answer()) == ErrorCode.NONE
    assert code_of(pending.answer()) == ErrorCode.UNKNOWN_MEMBER_ID
    talk.pass_time(15_000)
    assert state_of(talk, GROUP) == "PreparingRebalance"
    talk.pass_time(10_000)
    assert state_of(talk, GROUP) == "Empty"


def test_a_member_that_does_not_sync_in_time_is_removed() -> None:
    talk = ShardTalk()
    scene = completing(talk, GROUP)
    for member_id in (scene.leader, scene.static):
        talk.send(sync(GROUP, member_id, scene.generation), 5)
    for _ in range(4):
        beat(talk, scene, scene.leader, scene.follower, scene.static)
        talk.pass_time(REBALANCE_TIMEOUT_MS // 4)
    assert state_of(talk, GROUP) == "PreparingRebalance"
    assert history(talk)[-1] == f"member {scene.follower} did not send SyncGroup in time"


def test_a_rebalance_fails_pending_syncs_with_rebalance_in_progress() -> None:
    talk = ShardTalk()
    scene = completing(talk, GROUP)
    waiting = talk.send(sync(GROUP, scene.follower, scene.generation), 5)
    talk.send(join(GROUP, scene.static, instance_id=INSTANCE, metadata=b"reads more"), 9)
    assert code_of(waiting.answer()) == ErrorCode.REBALANCE_IN_PROGRESS


def test_a_second_join_of_a_member_replaces_the_first() -> None:
    """The client timed out and retried, so it no longer waits for the first response."""
    talk = ShardTalk()
    scene = preparing(talk, GROUP)
    first = talk.send(join(GROUP, scene.follower), 9)
    second = talk.send(join(GROUP, scene.follower), 9)
    assert code_of(first.answer()) == ErrorCode.REBALANCE_IN_PROGRESS
    assert second.waits()


def test_client_reasons_are_recorded_in_the_history() -> None:
    """KIP-800. The length of a reason is limited."""
    talk = ShardTalk()
    scene = stable(talk, GROUP)
    talk.send(leave(GROUP, scene.follower, reason="the consumer is being closed" + "!" * 1000), 5)
    text = history(talk)[-1]
    assert text.startswith(f"member {scene.follower} left: the consumer is being closed!")
    assert len(text) < 400
    talk.send(join(GROUP, scene.leader, reason="a topic has more partitions"), 9)
    assert history(talk)[-1] == f"member {scene.leader} rejoined: a topic has more partitions"


def test_the_history_is_bounded() -> None:
    talk = ShardTalk()
    for _ in range(40):
        member_id, _ = joined(talk, GROUP)
        talk.send(leave(GROUP, member_id), 5)
    assert len(history(talk)) == 16


def test_the_history_of_a_loaded_group_starts_with_the_load() -> None:
    """The history of the previous coordinator is lost."""
    talk = ShardTalk()
    stable(talk, GROUP)
    talk.fail_over()
    assert history(talk) == [LOADED]


def test_rejoins_during_a_rebalance_are_not_recorded_in_the_history() -> None:
    """Otherwise the rejoins of a large group would push the cause of the rebalance out of the history."""
    talk = ShardTalk()
    scene = preparing(talk, GROUP)
    before = history(talk)
    talk.send(join(GROUP, scene.follower), 9)
    assert history(talk) == before


# Protocols.


def member(member_id: str, *names: str) -> Member:
    return Member(
        member_id=member_id,
        instance_id=None,
        client_id="client",
        client_host="/127.0.0.1",
        rebalance_timeout_ms=1000,
        session_timeout_ms=1000,
        protocols=tuple(SupportedProtocol(name, name.encode()) for name in names),
    )


@pytest.mark.parametrize(
    ("preferences", "expected"),
    [
        ([("a", "b")], "a"),
        ([("a", "b"), ("b", "a"), ("b", "a")], "b"),
        ([("a", "b"), ("b",)], "b"),
        ([("c", "a", "b"), ("b", "a"), ("a", "b"), ("a", "b")], "a"),
        # The leader's preference breaks a tie.
        ([("b", "a"), ("a", "b")], "b"),
    ],
)
def test_members_vote_for_a_protocol_that_all_support(preferences: list[tuple[str, ...]], expected: str) -> None:
    members = Members()
    for index, names in enumerate(preferences):
        members.add(member(f"member-{index}", *names))
    assert members.vote() == expected


def test_a_common_protocol_is_chosen_and_only_the_leader_gets_its_metadata() -> None:
    talk = ShardTalk()
    leader, _ = joined(talk, GROUP, names=("range", "roundrobin"))
    follower, second = joined(talk, GROUP, names=("roundrobin",), metadata=b"second")
    response = generation_of(talk.send(join(GROUP, leader, metadata=b"first"), 9))
    assert response.protocol_name == generation_of(second).protocol_name == "roundrobin"
    reported = {item.member_id: item.metadata for item in response.members}
    assert reported == {leader: b"first", follower: b"second"}
    assert generation_of(second).members == ()


# Static members.


@pytest.mark.parametrize("version", [8, 9])
def test_a_static_leader_rejoins_without_a_rebalance_and_skips_assignment(version: int) -> None:
    """KIP-814: from version 9 the member learns that it is the leader. Older versions are given another leader id."""
    talk = ShardTalk()
    old = generation_of(talk.send(join(GROUP, instance_id=INSTANCE), 9)).member_id
    request = sync(GROUP, old, 1, instance_id=INSTANCE, assignments={old: b"all"})
    assert code_of(talk.send(request, 5).answer()) == ErrorCode.NONE
    back = generation_of(talk.send(join(GROUP, instance_id=INSTANCE), version))
    assert back.generation_id == 1
    assert back.skip_assignment == (version == 9)
    assert (back.leader == back.member_id) == (version == 9)
    assert [item.member_id for item in back.members] == ([back.member_id] if version == 9 else [])
    assert talk.send(sync(GROUP, back.member_id, 1, instance_id=INSTANCE), 5).answer().assignment == b"all"
    assert group_values(talk)[-1].members[0].member_id == back.member_id


def test_the_old_id_of_a_static_member_is_fenced() -> None:
    """KIP-345: this also applies to a pending request."""
    talk = ShardTalk()
    scene = completing(talk, GROUP)
    waiting = talk.send(sync(GROUP, scene.static, scene.generation, instance_id=INSTANCE), 5)
    assert talk.send(join(GROUP, instance_id=INSTANCE), 9).waits()
    assert code_of(waiting.answer()) == ErrorCode.FENCED_INSTANCE_ID
    again = talk.send(heartbeat(GROUP, scene.static, scene.generation, instance_id=INSTANCE), 4)
    assert code_of(again.answer()) == ErrorCode.FENCED_INSTANCE_ID


def test_a_static_member_that_changes_the_protocol_of_the_group_makes_it_rebalance() -> None:
    talk = ShardTalk()
    talk.send(sync(GROUP, generation_of(talk.send(join(GROUP, instance_id=INSTANCE), 9)).member_id, 1), 5)
    back = generation_of(talk.send(join(GROUP, instance_id=INSTANCE, names=("roundrobin", "range")), 9))
    assert back.generation_id == 2
    assert back.protocol_name == "roundrobin"


def test_a_batch_leave_has_a_result_per_member() -> None:
    """KIP-345: administrators specify only instance ids."""
    talk = ShardTalk()
    scene = stable(talk, GROUP)
    pending_id = talk.send(join(GROUP), 9).answer().member_id
    leaving = [
        MemberIdentity(member_id="", group_instance_id=INSTANCE, reason="by hand"),
        MemberIdentity(member_id="stranger"),
        MemberIdentity(member_id=scene.follower),
        MemberIdentity(member_id=pending_id),
    ]
    response = talk.send(LeaveGroupRequest(group_id=GROUP, members=leaving), 5).answer()
    assert [item.error_code for item in response.members] == [0, ErrorCode.UNKNOWN_MEMBER_ID, 0, 0]
    assert [item.group_instance_id for item in response.members] == [INSTANCE, None, None, None]
    assert history(talk)[-2:] == [
        f"member {scene.static} ({INSTANCE}) was removed: by hand",
        f"member {scene.follower} left",
    ]


# Limits.


def test_a_full_group_rejects_new_members() -> None:
    """KIP-389."""
    talk = ShardTalk(context(size_max=3))
    scene = stable(talk, GROUP)
    assert code_of(talk.send(join(GROUP), 9).answer()) == ErrorCode.GROUP_MAX_SIZE_REACHED
    assert generation_of(talk.send(join(GROUP, scene.follower), 9)).generation_id == scene.generation


def test_an_oversized_loaded_group_keeps_the_members_that_rejoin_first() -> None:
    talk = ShardTalk()
    scene = stable(talk, GROUP)
    talk.context.config = context(size_max=2).config
    talk.fail_over()
    assert state_of(talk, GROUP) == "PreparingRebalance"
    for member_id in (scene.follower, scene.leader):
        assert talk.send(join(GROUP, member_id), 9).waits()
    late = talk.send(join(GROUP, scene.static, instance_id=INSTANCE), 9)
    assert code_of(late.answer()) == ErrorCode.GROUP_MAX_SIZE_REACHED
    assert state_of(talk, GROUP) == "CompletingRebalance"


def test_an_assignment_too_large_for_a_record_fails_all_syncs_and_is_in_the_history() -> None:
    talk = ShardTalk(context(batch_bytes_max=2000))
    scene = completing(talk, GROUP)
    waiting = talk.send(sync(GROUP, scene.follower, scene.generation), 5)
    huge = talk.send(sync(GROUP, scene.leader, scene.generation, assignments={scene.leader: bytes(3000)}), 5)
    assert code_of(huge.answer()) == code_of(waiting.answer()) == ErrorCode.UNKNOWN_SERVER_ERROR
    assert state_of(talk, GROUP) == "PreparingRebalance"
    assert history(talk)[-1] == f"the assignment of leader {scene.leader} needs a record of more than 2000 bytes"


def test_an_instance_id_too_long_for_a_record_is_rejected() -> None:
    talk = ShardTalk()
    assert code_of(talk.send(join(GROUP, instance_id="i" * 40_000), 9).answer()) == ErrorCode.INVALID_REQUEST


# The log.


def test_a_group_is_written_when_created_assigned_and_emptied() -> None:
    talk = ShardTalk()
    scene = stable(talk, GROUP)
    for member_id in (scene.leader, scene.follower, scene.static):
        talk.send(leave(GROUP, member_id), 5)
    values = group_values(talk)
    assert [(value.generation, len(value.members)) for value in values] == [(0, 0), (1, 1), (2, 3), (3, 0)]
    assert [value.protocol for value in values] == [None, "range", "range", None]
    assert [value.leader for value in values] == [None, scene.leader, scene.leader, None]
    assert {item.member_id: item.assignment for item in values[2].members} == {
        scene.leader: b"one",
        scene.follower: b"two",
        scene.static: b"three",
    }


def test_members_continue_after_a_failover_without_a_rebalance() -> None:
    """Members can heartbeat, commit and sync again, and their session timeouts restart."""
    talk = ShardTalk()
    scene = stable(talk, GROUP)
    talk.pass_time(SESSION_TIMEOUT_MS - 1)
    talk.fail_over()
    talk.pass_time(SESSION_TIMEOUT_MS - 1)
    beat(talk, scene, scene.leader, scene.follower, scene.static)
    assert code_of(talk.send(commit(GROUP, scene.follower, scene.generation), 8).answer()) == ErrorCode.NONE
    assert talk.send(sync(GROUP, scene.follower, scene.generation), 5).answer().assignment == b"two"
    assert state_of(talk, GROUP) == "Stable"


def test_pending_requests_fail_with_not_coordinator_on_unload() -> None:
    talk = ShardTalk()
    scene = preparing(talk, GROUP)
    waiting = talk.send(join(GROUP, scene.follower), 9)
    talk.fail_over()
    assert code_of(waiting.answer()) == ErrorCode.NOT_COORDINATOR


def test_an_unloaded_group_rejects_requests() -> None:
    group = ClassicGroup(GROUP, context())
    group.unload(ErrorCode.NOT_COORDINATOR)
    talk, request = ShardTalk(), join(GROUP)
    with pytest.raises(KafkaError) as caught:
        group.join_group(talk.now, Caller("c", "/h", 9), request, Box(request))
    assert caught.value.code == ErrorCode.COORDINATOR_NOT_AVAILABLE


def test_offsets_of_a_group_expire_from_when_it_became_empty() -> None:
    """KIP-211. While the group is stable, offsets of unsubscribed topics expire relative to their commit time."""
    talk = ShardTalk()
    subscription = encode_versioned(ConsumerProtocolSubscription(topics=["read"]), 1)
    member_id, _ = joined(talk, GROUP, protocol_type="consumer", metadata=subscription)
    talk.send(sync(GROUP, member_id, 1, protocol_type="consumer"), 5)
    group = talk.shard._groups.get(GROUP)
    assert group.is_subscribed("read")
    assert group.retention_start_ms("read", 7) is None
    assert group.retention_start_ms("unread", 7) == 7
    talk.pass_time(5000)
    talk.send(leave(GROUP, member_id), 5)
    assert group.retention_start_ms("read", 7) == WALL_MS + 5000
    assert not group.is_subscribed("read")


def test_an_unparsable_subscription_counts_as_subscribed_to_all_topics() -> None:
    """The offsets of such consumers must not be deleted and do not expire."""
    talk = ShardTalk()
    member_id, _ = joined(talk, GROUP, protocol_type="consumer", metadata=b"\xff")
    talk.send(sync(GROUP, member_id, 1, protocol_type="consumer"), 5)
    group = talk.shard._groups.get(GROUP)
    assert group.is_subscribed("anything")
    assert group.retention_start_ms("anything", 7) is None
    talk.send(leave(GROUP, member_id), 5)
    assert not group.is_subscribed("anything")


def test_offsets_of_an_active_non_consumer_group_do_not_expire() -> None:
    """The coordinator cannot interpret a connector's subscription, so no offset expires while the group has members."""
    talk = ShardTalk()
    stable(talk, GROUP)
    assert talk.shard._groups.get(GROUP).retention_start_ms("anything", 7) is None


def test_describe_shows_assignments_and_shows_the_protocol_only_while_it_is_agreed() -> None:
    """As in Kafka: between generations members keep their previous assignments, but no protocol is selected."""
    talk = ShardTalk()
    scene = stable(talk, GROUP)
    described = talk.shard._groups.get(GROUP).describe()
    assert described.protocol_data == "range"
    assert {item.client_host for item in described.members} == {"/127.0.0.1"}
    assert {item.member_metadata for item in described.members} == {b"reads"}
    talk.send(join(GROUP, scene.leader), 9)
    described = talk.shard._groups.get(GROUP).describe()
    assert described.protocol_data == ""
    assert {item.member_metadata for item in described.members} == {b""}
    assert {item.member_id: item.member_assignment for item in described.members} == {
        scene.leader: b"one",
        scene.follower: b"two",
        scene.static: b"three",
    }


def test_a_pending_member_that_leaves_does_not_affect_a_stable_group() -> None:
    talk = ShardTalk()
    scene = stable(talk, GROUP)
    member_id = talk.send(join(GROUP), 9).answer().member_id
    assert code_of(talk.send(leave(GROUP, member_id), 5).answer()) == ErrorCode.NONE
    beat(talk, scene, scene.leader, scene.follower, scene.static)
    assert code_of(talk.send(join(GROUP, member_id), 9).answer()) == ErrorCode.UNKNOWN_MEMBER_ID
