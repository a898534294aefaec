"""Scenario tests for classic groups."""

from collections.abc import Callable
from dataclasses import replace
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
from cluster.wire.messages.groups import JoinGroupRequestProtocol, LeaveGroupRequest, MemberIdentity
from cluster.wire.messages.internal_records import GroupMetadataKey, GroupMetadataValue
from cluster.wire.schema import Request
from tests.unit.broker.coordinator.groups.classic_rig import WALL_MS, ShardClient, StoringWaiter, context
from tests.unit.broker.coordinator.groups.classic_table import (
    INSTANCE,
    REBALANCE_TIMEOUT_MS,
    SESSION_TIMEOUT_MS,
    PreparedGroup,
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
from tests.unit.broker.coordinator.groups.consumer_rig import image_of
from tests.unit.cluster.wire.group_keys import decode_group_key

GROUP = "group"


def history(client: ShardClient) -> list[str]:
    """Return the texts of the group's rebalance history."""
    group: Any = client.shard._groups.get(GROUP)
    assert isinstance(group, ClassicGroup)
    return [happening.text for happening in group.history]


def group_values(client: ShardClient) -> list[GroupMetadataValue]:
    """Return the group's metadata records in log order."""
    return [
        decode_versioned(GroupMetadataValue, value)
        for key, value in client.records
        if value is not None and isinstance(decode_group_key(key), GroupMetadataKey)
    ]


def beat(client: ShardClient, prepared: PreparedGroup, *members: str) -> None:
    for member_id in members:
        assert code_of(client.send(heartbeat(GROUP, member_id, prepared.generation), 4).answer()) == ErrorCode.NONE


# Ids and sessions.


def test_an_unused_member_id_expires_after_the_session_timeout() -> None:
    """KIP-394."""
    client = ShardClient()
    member_id = client.send(join(GROUP), 4).answer().member_id
    client.pass_time(SESSION_TIMEOUT_MS + 1)
    assert code_of(client.send(join(GROUP, member_id), 4).answer()) == ErrorCode.UNKNOWN_MEMBER_ID


def test_a_rebalance_waits_for_pending_members() -> None:
    """KIP-394: during the join phase, a client that was given an id counts as a member."""
    client = ShardClient()
    prepared = preparing(client, GROUP)
    expected = client.send(join(GROUP), 9).answer().member_id
    for member_id, instance_id in ((prepared.follower, None), (prepared.static, INSTANCE)):
        assert client.send(join(GROUP, member_id, instance_id=instance_id), 9).waits()
    newest = client.send(join(GROUP, expected), 9)
    assert generation_of(newest).generation_id == prepared.generation + 1


def test_a_rebalance_continues_when_a_pending_member_times_out() -> None:
    client = ShardClient()
    prepared = preparing(client, GROUP)
    client.send(join(GROUP), 9)
    waiting = client.send(join(GROUP, prepared.follower), 9)
    client.send(join(GROUP, prepared.static, instance_id=INSTANCE), 9)
    assert waiting.waits()
    client.pass_time(SESSION_TIMEOUT_MS)
    assert generation_of(waiting).generation_id == prepared.generation + 1


def test_a_member_id_is_the_client_or_instance_id_plus_a_unique_suffix() -> None:
    client = ShardClient()
    first, second = (client.send(join(GROUP), 9).answer().member_id for _ in range(2))
    assert first.startswith("client-")
    assert len(first) == len("client-") + 36
    assert first != second
    static = generation_of(client.send(join(GROUP, instance_id=INSTANCE), 9)).member_id
    assert static.startswith(f"{INSTANCE}-")


def test_a_member_without_heartbeats_is_removed_and_the_history_says_why() -> None:
    client = ShardClient()
    prepared = stable(client, GROUP)
    client.pass_time(SESSION_TIMEOUT_MS // 2)
    beat(client, prepared, prepared.leader, prepared.static)
    client.pass_time(SESSION_TIMEOUT_MS // 2 + 1)
    assert state_of(client, GROUP) == "PreparingRebalance"
    assert history(client)[-1] == f"member {prepared.follower} did not heartbeat for 20 s"
    assert code_of(client.send(heartbeat(GROUP, prepared.follower, prepared.generation), 4).answer()) == (
        ErrorCode.UNKNOWN_MEMBER_ID
    )


@pytest.mark.parametrize(("request_of", "version"), [(commit, 8), (sync, 5)])
def test_any_request_from_a_member_renews_its_session(request_of: Callable[..., Request[Any]], version: int) -> None:
    """A member that sends SyncGroup may have spent most of its session waiting for the JoinGroup response."""
    client = ShardClient()
    prepared = stable(client, GROUP)
    client.pass_time(SESSION_TIMEOUT_MS - 1)
    beat(client, prepared, prepared.leader, prepared.static)
    response = client.send(request_of(GROUP, prepared.follower, prepared.generation), version).answer()
    assert code_of(response) == ErrorCode.NONE
    client.pass_time(SESSION_TIMEOUT_MS - 1)
    assert state_of(client, GROUP) == "Stable"


def test_a_member_with_a_pending_join_need_not_heartbeat() -> None:
    """KIP-62: the session of a member that waits for the others does not end."""
    client = ShardClient()
    prepared = preparing(client, GROUP)
    client.pass_time(SESSION_TIMEOUT_MS - 1)
    for member_id in (prepared.follower, prepared.static):
        code = code_of(client.send(heartbeat(GROUP, member_id, prepared.generation), 4).answer())
        assert code == ErrorCode.REBALANCE_IN_PROGRESS
    client.pass_time(SESSION_TIMEOUT_MS - 1)
    assert state_of(client, GROUP) == "PreparingRebalance"
    assert prepared.leader in {member.member_id for member in client.shard._groups.get(GROUP).describe().members}


def test_the_first_join_of_a_member_times_out_after_five_minutes() -> None:
    """The coordinator cannot tell whether the client is still alive. The client gets UNKNOWN_MEMBER_ID and may
    rejoin.
    """
    client = ShardClient()
    leader, _ = joined(client, GROUP, rebalance_timeout_ms=2 * NEW_MEMBER_JOIN_TIMEOUT_MS)
    client.send(sync(GROUP, leader, 1), 5)
    newcomer, pending = joined(client, GROUP)
    for _ in range(NEW_MEMBER_JOIN_TIMEOUT_MS // 10_000):
        client.send(heartbeat(GROUP, leader, 1), 4)
        client.pass_time(10_000)
    assert code_of(pending.answer()) == ErrorCode.UNKNOWN_MEMBER_ID
    assert history(client)[-1] == f"member {newcomer} timed out after waiting 300 s for the other members to join"


# Rebalances.


def test_the_initial_rebalance_delay_is_extended_while_members_join() -> None:
    """KIP-134: the delay is repeated if a member joined during it, up to the rebalance timeout."""
    client = ShardClient(context(initial_rebalance_delay_ms=3000))
    first = client.send(join(GROUP, rebalance_timeout_ms=10_000), 3)
    client.pass_time(2900)
    second = client.send(join(GROUP, rebalance_timeout_ms=10_000), 3)
    client.pass_time(200)
    assert first.waits()
    client.pass_time(2900)
    assert generation_of(first).generation_id == generation_of(second).generation_id == 1


@pytest.mark.parametrize(
    ("topics", "delay_ms"), [("one", 30), ("two", 1000), ("one other", 1000), ("absent", 1000), ("one absent", 1000)]
)
def test_only_a_group_with_a_single_partition_has_the_short_delay(topics, delay_ms):
    shared = context(initial_rebalance_delay_ms=1000)
    shared.config = replace(shared.config, single_partition_delay_ms=30)
    shared.image = image_of({"one": 1, "other": 1, "two": 2})
    client, request = ShardClient(shared), join(GROUP)
    subscription = encode_versioned(ConsumerProtocolSubscription(topics=topics.split()), 0)
    request.protocol_type, request.protocols = (
        "consumer",
        [JoinGroupRequestProtocol(name="range", metadata=subscription)],
    )
    first = client.send(request, 3)
    client.pass_time(delay_ms - 1)
    assert first.waits()
    client.pass_time(1)
    assert generation_of(first).generation_id == 1


def test_an_initial_rebalance_ends_with_the_rebalance_timeout() -> None:
    client = ShardClient(context(initial_rebalance_delay_ms=3000))
    waiting = [client.send(join(GROUP, rebalance_timeout_ms=10_000), 3)]
    for _ in range(9):
        client.pass_time(1000)
        waiting.append(client.send(join(GROUP, rebalance_timeout_ms=10_000), 3))
    assert waiting[0].waits()
    client.pass_time(1000)
    assert {generation_of(pending).generation_id for pending in waiting} == {1}


def test_a_member_that_does_not_rejoin_in_time_is_removed_unless_static() -> None:
    """KIP-345: a static member stays in the group until its session expires."""
    client = ShardClient()
    prepared = stable(client, GROUP)
    waiting = client.send(join(GROUP, prepared.leader), 9)
    for _ in range(3):
        client.pass_time(REBALANCE_TIMEOUT_MS // 3 - 1)
        for member_id in (prepared.follower, prepared.static):
            client.send(heartbeat(GROUP, member_id, prepared.generation), 4)
    client.pass_time(4)
    members = [member.member_id for member in generation_of(waiting).members]
    assert sorted(members) == sorted((prepared.leader, prepared.static))
    assert history(client)[-1] == f"member {prepared.follower} did not rejoin within 40 s"


def test_a_new_generation_needs_at_least_one_rejoined_member() -> None:
    """A group of absent static members waits until a member rejoins or their sessions expire."""
    client = ShardClient()
    member_id = generation_of(client.send(join(GROUP, instance_id=INSTANCE, rebalance_timeout_ms=5000), 9)).member_id
    client.send(sync(GROUP, member_id, 1), 5)
    newcomer, pending = joined(client, GROUP, rebalance_timeout_ms=5000)
    assert code_of(client.send(leave(GROUP, newcomer), 5).answer()) == ErrorCode.NONE
    assert code_of(pending.answer()) == ErrorCode.UNKNOWN_MEMBER_ID
    client.pass_time(15_000)
    assert state_of(client, GROUP) == "PreparingRebalance"
    client.pass_time(10_000)
    assert state_of(client, GROUP) == "Empty"


def test_a_member_that_does_not_sync_in_time_is_removed() -> None:
    client = ShardClient()
    prepared = completing(client, GROUP)
    for member_id in (prepared.leader, prepared.static):
        client.send(sync(GROUP, member_id, prepared.generation), 5)
    for _ in range(4):
        beat(client, prepared, prepared.leader, prepared.follower, prepared.static)
        client.pass_time(REBALANCE_TIMEOUT_MS // 4)
    assert state_of(client, GROUP) == "PreparingRebalance"
    assert history(client)[-1] == f"member {prepared.follower} did not send SyncGroup in time"


def test_a_rebalance_fails_pending_syncs_with_rebalance_in_progress() -> None:
    client = ShardClient()
    prepared = completing(client, GROUP)
    waiting = client.send(sync(GROUP, prepared.follower, prepared.generation), 5)
    client.send(join(GROUP, prepared.static, instance_id=INSTANCE, metadata=b"reads more"), 9)
    assert code_of(waiting.answer()) == ErrorCode.REBALANCE_IN_PROGRESS


def test_a_second_join_of_a_member_replaces_the_first() -> None:
    """The client timed out and retried, so it no longer waits for the first response."""
    client = ShardClient()
    prepared = preparing(client, GROUP)
    first = client.send(join(GROUP, prepared.follower), 9)
    second = client.send(join(GROUP, prepared.follower), 9)
    assert code_of(first.answer()) == ErrorCode.REBALANCE_IN_PROGRESS
    assert second.waits()


def test_client_reasons_are_recorded_in_the_history() -> None:
    """KIP-800. The length of a reason is limited."""
    client = ShardClient()
    prepared = stable(client, GROUP)
    client.send(leave(GROUP, prepared.follower, reason="the consumer is being closed" + "!" * 1000), 5)
    text = history(client)[-1]
    assert text.startswith(f"member {prepared.follower} left: the consumer is being closed!")
    assert len(text) < 400
    client.send(join(GROUP, prepared.leader, reason="a topic has more partitions"), 9)
    assert history(client)[-1] == f"member {prepared.leader} rejoined: a topic has more partitions"


def test_the_history_is_bounded() -> None:
    client = ShardClient()
    for _ in range(40):
        member_id, _ = joined(client, GROUP)
        client.send(leave(GROUP, member_id), 5)
    assert len(history(client)) == 16


def test_the_history_of_a_loaded_group_starts_with_the_load() -> None:
    """The history of the previous coordinator is lost."""
    client = ShardClient()
    stable(client, GROUP)
    client.fail_over()
    assert history(client) == [LOADED]


def test_rejoins_during_a_rebalance_are_not_recorded_in_the_history() -> None:
    """Otherwise the rejoins of a large group would push the cause of the rebalance out of the history."""
    client = ShardClient()
    prepared = preparing(client, GROUP)
    before = history(client)
    client.send(join(GROUP, prepared.follower), 9)
    assert history(client) == before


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
    client = ShardClient()
    leader, _ = joined(client, GROUP, names=("range", "roundrobin"))
    follower, second = joined(client, GROUP, names=("roundrobin",), metadata=b"second")
    response = generation_of(client.send(join(GROUP, leader, metadata=b"first"), 9))
    assert response.protocol_name == generation_of(second).protocol_name == "roundrobin"
    reported = {item.member_id: item.metadata for item in response.members}
    assert reported == {leader: b"first", follower: b"second"}
    assert generation_of(second).members == ()


# Static members.


@pytest.mark.parametrize("version", [8, 9])
def test_a_static_leader_rejoins_without_a_rebalance_and_skips_assignment(version: int) -> None:
    """KIP-814: from version 9 the member learns that it is the leader. Older versions are given another leader id."""
    client = ShardClient()
    old = generation_of(client.send(join(GROUP, instance_id=INSTANCE), 9)).member_id
    request = sync(GROUP, old, 1, instance_id=INSTANCE, assignments={old: b"all"})
    assert code_of(client.send(request, 5).answer()) == ErrorCode.NONE
    back = generation_of(client.send(join(GROUP, instance_id=INSTANCE), version))
    assert back.generation_id == 1
    assert back.skip_assignment == (version == 9)
    assert (back.leader == back.member_id) == (version == 9)
    assert [item.member_id for item in back.members] == ([back.member_id] if version == 9 else [])
    assert client.send(sync(GROUP, back.member_id, 1, instance_id=INSTANCE), 5).answer().assignment == b"all"
    assert group_values(client)[-1].members[0].member_id == back.member_id


def test_the_old_id_of_a_static_member_is_fenced() -> None:
    """KIP-345: this also applies to a pending request."""
    client = ShardClient()
    prepared = completing(client, GROUP)
    waiting = client.send(sync(GROUP, prepared.static, prepared.generation, instance_id=INSTANCE), 5)
    assert client.send(join(GROUP, instance_id=INSTANCE), 9).waits()
    assert code_of(waiting.answer()) == ErrorCode.FENCED_INSTANCE_ID
    again = client.send(heartbeat(GROUP, prepared.static, prepared.generation, instance_id=INSTANCE), 4)
    assert code_of(again.answer()) == ErrorCode.FENCED_INSTANCE_ID


def test_a_static_member_that_restarts_in_a_rebalance_is_not_fenced_by_the_next_coordinator() -> None:
    client = ShardClient()
    prepared = stable(client, GROUP)
    assert client.send(join(GROUP, prepared.leader), 9).waits()
    restarted = client.send(join(GROUP, instance_id=INSTANCE), 9)
    client.send(join(GROUP, prepared.follower), 9)
    member_id = generation_of(restarted).member_id
    client.fail_over()
    again = client.send(join(GROUP, member_id, instance_id=INSTANCE), 9)
    assert again.waits() or code_of(again.answer()) != ErrorCode.FENCED_INSTANCE_ID


def test_a_static_member_that_changes_the_protocol_of_the_group_makes_it_rebalance() -> None:
    client = ShardClient()
    client.send(sync(GROUP, generation_of(client.send(join(GROUP, instance_id=INSTANCE), 9)).member_id, 1), 5)
    back = generation_of(client.send(join(GROUP, instance_id=INSTANCE, names=("roundrobin", "range")), 9))
    assert back.generation_id == 2
    assert back.protocol_name == "roundrobin"


def test_a_batch_leave_has_a_result_per_member() -> None:
    """KIP-345: administrators specify only instance ids."""
    client = ShardClient()
    prepared = stable(client, GROUP)
    pending_id = client.send(join(GROUP), 9).answer().member_id
    leaving = [
        MemberIdentity(member_id="", group_instance_id=INSTANCE, reason="by hand"),
        MemberIdentity(member_id="stranger"),
        MemberIdentity(member_id=prepared.follower),
        MemberIdentity(member_id=pending_id),
    ]
    response = client.send(LeaveGroupRequest(group_id=GROUP, members=leaving), 5).answer()
    assert [item.error_code for item in response.members] == [0, ErrorCode.UNKNOWN_MEMBER_ID, 0, 0]
    assert [item.group_instance_id for item in response.members] == [INSTANCE, None, None, None]
    assert history(client)[-2:] == [
        f"member {prepared.static} ({INSTANCE}) was removed: by hand",
        f"member {prepared.follower} left",
    ]


# Limits.


def test_a_full_group_rejects_new_members() -> None:
    """KIP-389."""
    client = ShardClient(context(size_max=3))
    prepared = stable(client, GROUP)
    assert code_of(client.send(join(GROUP), 9).answer()) == ErrorCode.GROUP_MAX_SIZE_REACHED
    assert generation_of(client.send(join(GROUP, prepared.follower), 9)).generation_id == prepared.generation


def test_an_oversized_loaded_group_keeps_the_members_that_rejoin_first() -> None:
    client = ShardClient()
    prepared = stable(client, GROUP)
    client.context.config = context(size_max=2).config
    client.fail_over()
    assert state_of(client, GROUP) == "PreparingRebalance"
    for member_id in (prepared.follower, prepared.leader):
        assert client.send(join(GROUP, member_id), 9).waits()
    late = client.send(join(GROUP, prepared.static, instance_id=INSTANCE), 9)
    assert code_of(late.answer()) == ErrorCode.GROUP_MAX_SIZE_REACHED
    assert state_of(client, GROUP) == "CompletingRebalance"


def test_an_assignment_too_large_for_a_record_fails_all_syncs_and_is_in_the_history() -> None:
    client = ShardClient(context(batch_bytes_max=2000))
    prepared = completing(client, GROUP)
    waiting = client.send(sync(GROUP, prepared.follower, prepared.generation), 5)
    huge = client.send(sync(GROUP, prepared.leader, prepared.generation, assignments={prepared.leader: bytes(3000)}), 5)
    assert code_of(huge.answer()) == code_of(waiting.answer()) == ErrorCode.UNKNOWN_SERVER_ERROR
    assert state_of(client, GROUP) == "PreparingRebalance"
    assert "needs a record of more than 2000 bytes: raise max.message.bytes" in history(client)[-1]


def test_an_instance_id_too_long_for_a_record_is_rejected() -> None:
    client = ShardClient()
    assert code_of(client.send(join(GROUP, instance_id="i" * 40_000), 9).answer()) == ErrorCode.INVALID_REQUEST


# The log.


def test_a_group_is_written_when_created_assigned_and_emptied() -> None:
    client = ShardClient()
    prepared = stable(client, GROUP)
    for member_id in (prepared.leader, prepared.follower, prepared.static):
        client.send(leave(GROUP, member_id), 5)
    values = group_values(client)
    assert [(value.generation, len(value.members)) for value in values] == [(0, 0), (1, 1), (2, 3), (3, 0)]
    assert [value.protocol for value in values] == [None, "range", "range", None]
    assert [value.leader for value in values] == [None, prepared.leader, prepared.leader, None]
    assert {item.member_id: item.assignment for item in values[2].members} == {
        prepared.leader: b"one",
        prepared.follower: b"two",
        prepared.static: b"three",
    }


def test_members_continue_after_a_failover_without_a_rebalance() -> None:
    """Members can heartbeat, commit and sync again, and their session timeouts restart."""
    client = ShardClient()
    prepared = stable(client, GROUP)
    client.pass_time(SESSION_TIMEOUT_MS - 1)
    client.fail_over()
    client.pass_time(SESSION_TIMEOUT_MS - 1)
    beat(client, prepared, prepared.leader, prepared.follower, prepared.static)
    assert code_of(client.send(commit(GROUP, prepared.follower, prepared.generation), 8).answer()) == ErrorCode.NONE
    assert client.send(sync(GROUP, prepared.follower, prepared.generation), 5).answer().assignment == b"two"
    assert state_of(client, GROUP) == "Stable"


def test_pending_requests_fail_with_not_coordinator_on_unload() -> None:
    client = ShardClient()
    prepared = preparing(client, GROUP)
    waiting = client.send(join(GROUP, prepared.follower), 9)
    client.fail_over()
    assert code_of(waiting.answer()) == ErrorCode.NOT_COORDINATOR


def test_an_unloaded_group_rejects_requests() -> None:
    group = ClassicGroup(GROUP, context())
    group.unload(ErrorCode.NOT_COORDINATOR)
    client, request = ShardClient(), join(GROUP)
    with pytest.raises(KafkaError) as caught:
        group.join_group(client.now, Caller("c", "/h", 9), request, StoringWaiter(request))
    assert caught.value.code == ErrorCode.COORDINATOR_NOT_AVAILABLE


def test_offsets_of_a_group_expire_from_when_it_became_empty() -> None:
    """KIP-211. While the group is stable, offsets of unsubscribed topics expire relative to their commit time."""
    client = ShardClient()
    subscription = encode_versioned(ConsumerProtocolSubscription(topics=["read"]), 1)
    member_id, _ = joined(client, GROUP, protocol_type="consumer", metadata=subscription)
    client.send(sync(GROUP, member_id, 1, protocol_type="consumer"), 5)
    group = client.shard._groups.get(GROUP)
    assert group.is_subscribed("read")
    assert group.retention_start_ms("read", 7) is None
    assert group.retention_start_ms("unread", 7) == 7
    client.pass_time(5000)
    client.send(leave(GROUP, member_id), 5)
    assert group.retention_start_ms("read", 7) == WALL_MS + 5000
    assert not group.is_subscribed("read")


def test_an_unparsable_subscription_counts_as_subscribed_to_all_topics() -> None:
    """The offsets of such consumers must not be deleted and do not expire."""
    client = ShardClient()
    member_id, _ = joined(client, GROUP, protocol_type="consumer", metadata=b"\xff")
    client.send(sync(GROUP, member_id, 1, protocol_type="consumer"), 5)
    group = client.shard._groups.get(GROUP)
    assert group.is_subscribed("anything")
    assert group.retention_start_ms("anything", 7) is None
    client.send(leave(GROUP, member_id), 5)
    assert not group.is_subscribed("anything")


def test_offsets_of_an_active_non_consumer_group_do_not_expire() -> None:
    """The coordinator cannot interpret a connector's subscription, so no offset expires while the group has members."""
    client = ShardClient()
    stable(client, GROUP)
    assert client.shard._groups.get(GROUP).retention_start_ms("anything", 7) is None


def test_describe_shows_assignments_and_shows_the_protocol_only_while_it_is_agreed() -> None:
    """As in Kafka: between generations members keep their previous assignments, but no protocol is selected."""
    client = ShardClient()
    prepared = stable(client, GROUP)
    described = client.shard._groups.get(GROUP).describe()
    assert described.protocol_data == "range"
    assert {item.client_host for item in described.members} == {"/127.0.0.1"}
    assert {item.member_metadata for item in described.members} == {b"reads"}
    client.send(join(GROUP, prepared.leader), 9)
    described = client.shard._groups.get(GROUP).describe()
    assert described.protocol_data == ""
    assert {item.member_metadata for item in described.members} == {b""}
    assert {item.member_id: item.member_assignment for item in described.members} == {
        prepared.leader: b"one",
        prepared.follower: b"two",
        prepared.static: b"three",
    }


def test_a_pending_member_that_leaves_does_not_affect_a_stable_group() -> None:
    client = ShardClient()
    prepared = stable(client, GROUP)
    member_id = client.send(join(GROUP), 9).answer().member_id
    assert code_of(client.send(leave(GROUP, member_id), 5).answer()) == ErrorCode.NONE
    beat(client, prepared, prepared.leader, prepared.follower, prepared.static)
    assert code_of(client.send(join(GROUP, member_id), 9).answer()) == ErrorCode.UNKNOWN_MEMBER_ID
