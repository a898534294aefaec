"""The group APIs: FindCoordinator, offsets, membership and administration."""

import logging
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from broker.api.operations import GROUP_OPERATIONS
from broker.coordinator.internal_topics import STARTUP_WAIT_MS, InternalTopic, missing_replicas, offsets_topic
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode
from cluster.metadata.commands import AlterPartitionReassignments, CreateTopics
from cluster.metadata.results import CreatedTopic, PartitionsReassigned, TopicsCreated
from cluster.wire.messages.groups import (
    DeleteGroupsRequest,
    DescribeGroupsRequest,
    FindCoordinatorRequest,
    HeartbeatRequest,
    JoinGroupRequest,
    JoinGroupRequestProtocol,
    LeaveGroupRequest,
    ListGroupsRequest,
    MemberIdentity,
    SyncGroupRequest,
)
from cluster.wire.messages.offsets import (
    OffsetCommitRequestTopic,
    OffsetDeleteRequest,
    OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic,
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
)
from tests.unit.broker.api.rig import broker_image, cluster_image, partition_image, topic_id
from tests.unit.broker.coordinator.runtime_rig import OFFSETS, Rig, code_of, commit_of, fetch_of, offset_of
from tests.unit.broker.network.wire_rig import on_loop

NONE = ErrorCode.NONE
INVALID_GROUP_ID = ErrorCode.INVALID_GROUP_ID


async def single_replica_rig(directory: Path) -> Rig:
    """Return a started coordinator without followers, so that it responds immediately."""
    return await Rig(directory, replicas=(1,)).start()


# FindCoordinator.


@on_loop
async def test_the_coordinator_is_the_leader_of_the_groups_partition(tmp_path: Path) -> None:
    rig = await single_replica_rig(tmp_path)
    found = rig.ask(FindCoordinatorRequest(key="readers"), 2)
    assert (found.error_code, found.node_id, found.host, found.port) == (NONE, 1, "host-1", 9092)
    many = rig.ask(FindCoordinatorRequest(coordinator_keys=["readers", "others"]), 4).coordinators
    assert [(each.key, each.error_code, each.node_id) for each in many] == [("readers", 0, 1), ("others", 0, 1)]


@on_loop
async def test_a_share_key_is_refused_while_share_groups_are_off(tmp_path: Path) -> None:
    found = (await single_replica_rig(tmp_path)).ask(
        FindCoordinatorRequest(coordinator_keys=["g:topic:0"], key_type=2), 6
    )
    assert [each.error_code for each in found.coordinators] == [ErrorCode.INVALID_REQUEST]
    assert "Unknown key type" in found.coordinators[0].error_message


@on_loop
async def test_the_first_request_creates_the_offsets_topic(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    rig.controller.image = cluster_image()
    found = await rig.call(FindCoordinatorRequest(key="readers"), 2)
    assert (rig.created, found.node_id) == ([OFFSETS], 1)


@on_loop
async def test_a_partition_without_a_leader_has_no_coordinator(tmp_path: Path) -> None:
    rig = await single_replica_rig(tmp_path)
    rig.lead(leader=-1, epoch=6)
    found = rig.ask(FindCoordinatorRequest(key="readers"), 2)
    assert (found.error_code, found.node_id, found.port) == (ErrorCode.COORDINATOR_NOT_AVAILABLE, -1, -1)


@on_loop
async def test_keys_of_other_types_have_no_coordinator(tmp_path: Path) -> None:
    rig = await single_replica_rig(tmp_path)
    assert rig.ask(FindCoordinatorRequest(key="t", key_type=2), 2).error_code == ErrorCode.INVALID_REQUEST


# The offsets topic.


def internal_offsets_topic(rig: Rig, nodes_expected: int = 3) -> InternalTopic:
    return InternalTopic(
        spec=offsets_topic(OFFSETS, BrokerProperties.of({})),
        broker_id=1,
        controller=rig.controller,
        clock=rig.clock,
        spawner=rig.spawner,
        nodes_expected=nodes_expected,
    )


@on_loop
async def test_the_offsets_topic_is_compacted_and_replicated_to_the_available_brokers(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    rig.controller.image = cluster_image(brokers=[broker_image(1), broker_image(2), broker_image(3, fenced=True)])
    rig.controller.script.append(TopicsCreated(topics=(CreatedTopic(name=OFFSETS),)))
    await internal_offsets_topic(rig, nodes_expected=1).create()
    (command,) = rig.controller.commands
    assert isinstance(command, CreateTopics)
    (topic,) = command.topics
    assert (topic.name, topic.partitions, topic.replication_factor) == (OFFSETS, 50, 2)
    assert {config.key: config.value for config in topic.configs} == {
        "cleanup.policy": "compact",
        "compression.type": "producer",
        "segment.bytes": "104857600",
    }


@on_loop
async def test_offsets_topic_creation_waits_for_starting_brokers(tmp_path: Path) -> None:
    """Otherwise an early request would leave the topic with a single replica."""
    rig = Rig(tmp_path)
    rig.controller.image = cluster_image(brokers=[broker_image(1)])
    topic = internal_offsets_topic(rig)
    await topic.create()
    assert rig.controller.commands == []
    rig.clock.advance(STARTUP_WAIT_MS)
    rig.controller.refuse(ErrorCode.REQUEST_TIMED_OUT)
    await topic.create()
    assert len(rig.controller.commands) == 1


@on_loop
async def test_replicas_missing_since_startup_are_added_later(tmp_path: Path) -> None:
    """With min.insync.replicas=2 and two replicas, losing one node would stop all groups."""
    rig = Rig(tmp_path)
    topic = internal_offsets_topic(rig)
    short, whole = partition_image(replicas=(1, 2)), partition_image(replicas=(1, 2, 3))
    moving = replace(short, replicas=(1, 2, 3), adding_replicas=(3,))
    two, three = [broker_image(1), broker_image(2)], [broker_image(1), broker_image(2), broker_image(3)]
    late = [*two, broker_image(3, fenced=True)]
    for brokers, partition in ((two, short), (late, short), (three, whole), (three, moving)):
        rig.controller.image = cluster_image({OFFSETS: [partition] * 2}, brokers=brokers)
        await topic.replicate()
    rig.controller.image = cluster_image({OFFSETS: [replace(short, leader=2)] * 2}, brokers=three)
    await topic.replicate()
    assert rig.controller.commands == [], "no replica is missing, no broker is free, or another broker leads"
    rig.controller.image = cluster_image({OFFSETS: [short, moving, whole, short]}, brokers=three)
    rig.controller.script.append(PartitionsReassigned(partitions=()))
    await topic.replicate()
    (command,) = rig.controller.commands
    assert isinstance(command, AlterPartitionReassignments)
    assert [(item.partition, item.replicas) for item in command.partitions] == [(0, (1, 2, 3)), (3, (1, 2, 3))]


def test_missing_replicas_go_to_other_racks_and_are_spread() -> None:
    racks = {1: "a", 2: "a", 3: "b", 4: "b", 5: "b"}
    brokers = [broker_image(broker_id, rack=rack) for broker_id, rack in racks.items()]
    image = cluster_image({OFFSETS: [partition_image(replicas=(1,))] * 6}, brokers=brokers)
    second_replicas = [item.replicas[1] for item in missing_replicas(image, OFFSETS, 2) if item.replicas]
    assert sorted(second_replicas) == [3, 3, 4, 4, 5, 5]
    assert all(len(set(item.replicas or ())) == 5 for item in missing_replicas(image, OFFSETS, 9))


@on_loop
async def test_concurrent_requests_create_the_topic_once(tmp_path: Path) -> None:
    rig = Rig(tmp_path)
    rig.controller.image = cluster_image()
    rig.controller.script.append(TopicsCreated(topics=(CreatedTopic(name=OFFSETS),)))
    topic = internal_offsets_topic(rig)
    first, second = rig.spawner.spawn(topic.create(), "one"), rig.spawner.spawn(topic.create(), "two")
    await rig.spawner.join()
    assert first.done()
    assert second.done()
    assert len(rig.controller.commands) == 1


# Offsets.


@on_loop
async def test_one_offset_fetch_returns_a_separate_result_for_each_group(tmp_path: Path) -> None:
    """KIP-709."""
    rig = await single_replica_rig(tmp_path)
    rig.ask(commit_of(5), 7)
    wanted = [OffsetFetchRequestTopics(name="orders", partition_indexes=[0, 1])]
    groups = [
        OffsetFetchRequestGroup(group_id="readers", topics=wanted),
        OffsetFetchRequestGroup(group_id="nobody", topics=None),
    ]
    readers, nobody = rig.ask(OffsetFetchRequest(groups=groups), 8).groups
    assert [each.committed_offset for each in readers.topics[0].partitions] == [5, -1]
    assert (nobody.group_id, nobody.error_code, nobody.topics) == ("nobody", NONE, [])
    assert rig.ask(OffsetFetchRequest(groups=[]), 8).groups == ()


@on_loop
async def test_from_version_10_on_topics_are_named_by_their_ids(tmp_path: Path) -> None:
    """KIP-516: a topic recreated under the same name is not mistaken for the old topic."""
    rig = await single_replica_rig(tmp_path)
    known, unknown = topic_id("orders"), topic_id("gone")
    request = commit_of(5)
    request.topics = [
        OffsetCommitRequestTopic(topic_id=each, partitions=request.topics[0].partitions) for each in (known, unknown)
    ]
    committed = rig.ask(request, 10).topics
    assert [(topic.topic_id, topic.partitions[0].error_code) for topic in committed] == [
        (known, NONE),
        (unknown, ErrorCode.UNKNOWN_TOPIC_ID),
    ]
    wanted = [OffsetFetchRequestTopics(topic_id=each, partition_indexes=[0]) for each in (known, unknown)]
    for topics, expected in (
        (wanted, [(known, 5, NONE), (unknown, -1, ErrorCode.UNKNOWN_TOPIC_ID)]),
        (None, [(known, 5, NONE)]),
    ):
        groups = [OffsetFetchRequestGroup(group_id="readers", topics=topics)]
        (readers,) = rig.ask(OffsetFetchRequest(groups=groups), 10).groups
        found = [(topic.topic_id, topic.partitions[0]) for topic in readers.topics]
        assert [(each, partition.committed_offset, partition.error_code) for each, partition in found] == expected


@on_loop
async def test_before_version_2_the_group_error_is_reported_per_partition(tmp_path: Path) -> None:
    rig = await single_replica_rig(tmp_path)
    rig.lead(leader=2, epoch=6)
    old = rig.ask(fetch_of(), 1)
    assert old.topics[0].partitions[0].error_code == ErrorCode.NOT_COORDINATOR
    newer = rig.ask(fetch_of(), 2)
    assert (newer.error_code, newer.topics) == (ErrorCode.NOT_COORDINATOR, [])


@on_loop
async def test_offsets_are_deleted_one_by_one(tmp_path: Path) -> None:
    """KIP-496."""
    rig = await single_replica_rig(tmp_path)
    rig.ask(commit_of(5), 7)
    partitions = [OffsetDeleteRequestPartition(partition_index=number) for number in (0, 9)]
    topics = [OffsetDeleteRequestTopic(name="orders", partitions=partitions)]
    response = rig.ask(OffsetDeleteRequest(group_id="readers", topics=topics), 0)
    assert [each.error_code for each in response.topics[0].partitions] == [NONE, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]
    assert offset_of(rig.ask(fetch_of(), 7)) == -1
    unknown = rig.ask(OffsetDeleteRequest(group_id="nobody", topics=topics), 0)
    assert unknown.error_code == ErrorCode.GROUP_ID_NOT_FOUND
    assert rig.ask(OffsetDeleteRequest(group_id="", topics=topics), 0).error_code == INVALID_GROUP_ID


@on_loop
async def test_offsets_accept_an_empty_group_id(tmp_path: Path) -> None:
    """Old clients do not always set a group id."""
    rig = await single_replica_rig(tmp_path)
    assert code_of(rig.ask(commit_of(5, group_id=""), 7)) is NONE
    assert offset_of(rig.ask(fetch_of(""), 7)) == 5


# Members.


@pytest.mark.parametrize(
    ("group_request", "version"),
    [
        (JoinGroupRequest(group_id="", session_timeout_ms=10_000, member_id="", protocol_type="consumer"), 5),
        (SyncGroupRequest(group_id="", generation_id=1, member_id="who"), 3),
        (HeartbeatRequest(group_id="", generation_id=1, member_id="who"), 3),
        (LeaveGroupRequest(group_id="", member_id="who"), 2),
    ],
)
@on_loop
async def test_membership_requests_require_a_group_id(tmp_path: Path, group_request: Any, version: int) -> None:
    rig = await single_replica_rig(tmp_path)
    assert rig.ask(group_request, version).error_code == INVALID_GROUP_ID


@on_loop
async def test_a_rejected_join_has_a_null_protocol_name_only_from_version_7(tmp_path: Path) -> None:
    """Up to version 6 the field is not nullable."""
    rig = await single_replica_rig(tmp_path)
    request = JoinGroupRequest(group_id="", session_timeout_ms=10_000, member_id="who", protocol_type="consumer")
    assert (rig.ask(request, 6).protocol_name, rig.ask(request, 7).protocol_name) == ("", None)
    assert rig.ask(request, 7).member_id == "who"


@on_loop
async def test_sync_group_names_its_protocol_from_version_5_on(tmp_path: Path) -> None:
    """KIP-559."""
    rig = await single_replica_rig(tmp_path)
    request = SyncGroupRequest(group_id="readers", generation_id=1, member_id="who")
    assert rig.ask(request, 4).error_code == ErrorCode.UNKNOWN_MEMBER_ID
    assert rig.ask(request, 5).error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL


@on_loop
async def test_leave_errors_are_top_level_for_one_member_and_per_member_for_a_batch(tmp_path: Path) -> None:
    rig = await single_replica_rig(tmp_path)
    request = LeaveGroupRequest(group_id="readers", member_id="who", members=[MemberIdentity(member_id="who")])
    assert rig.ask(request, 2).error_code == ErrorCode.UNKNOWN_MEMBER_ID
    many = rig.ask(request, 3)
    assert (many.error_code, [each.error_code for each in many.members]) == (NONE, [ErrorCode.UNKNOWN_MEMBER_ID])


# Administration.


@on_loop
async def test_an_unknown_group_is_dead_and_has_an_error_from_version_6(tmp_path: Path) -> None:
    """KIP-1043."""
    rig = await single_replica_rig(tmp_path)
    rig.ask(commit_of(5), 7)
    request = DescribeGroupsRequest(groups=["readers", "nobody"], include_authorized_operations=True)
    groups = rig.ask(request, 5).groups
    assert [(group.group_id, group.group_state, group.error_code) for group in groups] == [
        ("readers", "Empty", NONE),
        ("nobody", "Dead", NONE),
    ]
    assert {group.authorized_operations for group in groups} == {GROUP_OPERATIONS}
    readers, nobody = rig.ask(request, 6).groups
    assert (readers.error_code, readers.error_message) == (NONE, None)
    assert (nobody.group_state, nobody.error_code) == ("Dead", ErrorCode.GROUP_ID_NOT_FOUND)
    assert nobody.error_message == "Group nobody not found."


@on_loop
async def test_rebalance_reasons_are_logged_and_returned_on_request(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO, "broker.coordinator.runtime")
    rig = await single_replica_rig(tmp_path)
    protocol = JoinGroupRequestProtocol(name="range", metadata=b"")
    request = JoinGroupRequest(
        group_id="readers",
        session_timeout_ms=10_000,
        member_id="",
        protocol_type="other",
        protocols=[protocol],
    )
    rig.ask(request, 3)
    (reported,) = rig.ask(DescribeGroupsRequest(groups=["readers"], include_history=True), 5).groups
    (why,) = reported.history
    assert (why.wall_ms, why.generation) == (rig.clock.wall_ms(), 0)
    assert why.text.endswith(" joined")
    line = f"group readers: generation 0, Empty -> PreparingRebalance: {why.text}"
    assert [record.message for record in caplog.records if "readers" in record.message] == [line]
    (silent,) = rig.ask(DescribeGroupsRequest(groups=["readers"]), 5).groups
    assert silent.history == ()


@on_loop
async def test_group_state_and_type_filters_are_case_insensitive(tmp_path: Path) -> None:
    rig = await single_replica_rig(tmp_path)
    rig.ask(commit_of(5), 7)

    def listed(**filters: Any) -> list[str]:
        return [group.group_id for group in rig.ask(ListGroupsRequest(**filters), 5).groups]

    assert listed() == listed(states_filter=["eMpTy"]) == listed(types_filter=["Classic"]) == ["readers"]
    assert listed(states_filter=["Stable"]) == listed(types_filter=["consumer"]) == []


@on_loop
async def test_groups_are_deleted_one_by_one(tmp_path: Path) -> None:
    rig = await single_replica_rig(tmp_path)
    rig.ask(commit_of(5), 7)
    results = rig.ask(DeleteGroupsRequest(groups_names=["readers", "nobody"]), 1).results
    assert [(result.group_id, result.error_code) for result in results] == [
        ("readers", NONE),
        ("nobody", ErrorCode.GROUP_ID_NOT_FOUND),
    ]
    assert rig.ask(ListGroupsRequest(), 5).groups == []
