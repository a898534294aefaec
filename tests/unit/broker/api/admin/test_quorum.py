"""DescribeQuorum, AddRaftVoter and RemoveRaftVoter (KIP-595, KIP-836, KIP-853)."""

from dataclasses import replace
from pathlib import Path

import pytest

from cluster.errors import ErrorCode
from cluster.ids import ZERO_UUID
from cluster.metadata.messages import ChangeVotersRequest, StatusResponse, VoterStatus
from cluster.wire.messages.quorum import (
    AddRaftVoterRequest,
    DescribeQuorumRequest,
    QuorumPartition,
    QuorumTopic,
    RemoveRaftVoterRequest,
    ReplicaState,
    UnregisterControllerRequest,
)
from tests.unit.broker.api.rig import CLUSTER_ID, Broker, broker_image, cluster_image
from tests.unit.broker.network.wire_rig import on_loop

STATUS = StatusResponse(
    node_id=2,
    active=True,
    leader_id=2,
    term=7,
    applied_index=41,
    metadata_offset=40,
    cluster_id=CLUSTER_ID,
    voters=(
        VoterStatus(voter_id=1, log_end_offset=-1, heard_ms=-1, caught_up_ms=-1),
        VoterStatus(voter_id=2, log_end_offset=43, heard_ms=1000, caught_up_ms=1000),
    ),
)


def quorum_request(topic: str = "__cluster_metadata", *partitions: int) -> DescribeQuorumRequest:
    return DescribeQuorumRequest(
        topics=[
            QuorumTopic(
                topic_name=topic, partitions=[QuorumPartition(partition_index=number) for number in partitions or (0,)]
            )
        ]
    )


@on_loop
async def test_the_quorum_is_described_as_its_leader_sees_it(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    broker.controller.status = STATUS
    response = await broker.await_answer(quorum_request(), 2)
    (partition,) = response.topics[0].partitions
    assert (response.error_code, partition.error_code) == (ErrorCode.NONE, ErrorCode.NONE)
    assert (partition.leader_id, partition.leader_epoch, partition.high_watermark) == (2, 7, 42)
    assert partition.current_voters == [
        ReplicaState(replica_id=1, log_end_offset=-1, last_fetch_timestamp=-1, last_caught_up_timestamp=-1),
        ReplicaState(replica_id=2, log_end_offset=43, last_fetch_timestamp=1000, last_caught_up_timestamp=1000),
    ]
    assert list(partition.observers) == []
    assert [(node.node_id, node.listeners[0].host, node.listeners[0].port) for node in response.nodes] == [
        (1, "controller-1", 9093),
        (2, "controller-2", 9093),
    ]


@pytest.mark.parametrize(("topic", "partitions"), [("orders", (0,)), ("__cluster_metadata", (0, 1))])
@on_loop
async def test_only_the_metadata_partition_can_be_described(
    tmp_path: Path, topic: str, partitions: tuple[int, ...]
) -> None:
    response = await Broker(tmp_path).await_answer(quorum_request(topic, *partitions), 2)
    assert response.error_code == ErrorCode.NONE
    assert [part.error_code for part in response.topics[0].partitions] == [
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION for _ in partitions
    ]


@on_loop
async def test_no_active_controller_is_a_top_level_error(tmp_path: Path) -> None:
    response = await Broker(tmp_path).await_answer(quorum_request(), 2)
    assert (response.error_code, list(response.topics)) == (ErrorCode.REQUEST_TIMED_OUT, [])
    assert "active" in response.error_message


@pytest.mark.parametrize("is_addition", [True, False])
@on_loop
async def test_a_change_of_voters_reaches_the_controller_only_if_it_is_valid_and_enabled(tmp_path, is_addition):
    broker = Broker(tmp_path)

    async def outcome(voter_id=4, cluster_id=CLUSTER_ID):
        voter = {"cluster_id": cluster_id, "voter_id": voter_id, "voter_directory_id": ZERO_UUID}
        addition = AddRaftVoterRequest(timeout_ms=1000, listeners=[], **voter)
        return await broker.await_answer(addition if is_addition else RemoveRaftVoterRequest(**voter), 0)

    assert "blumfeld feature update kraft.version 1" in (await outcome()).error_message
    broker.controller.image = replace(broker.controller.image, features={"kraft.version": 1})
    assert (await outcome(cluster_id="other")).error_code == ErrorCode.INCONSISTENT_CLUSTER_ID
    assert (await outcome(voter_id=-1)).error_code == ErrorCode.INVALID_REQUEST
    assert (await outcome(cluster_id=None)).error_code == ErrorCode.NONE
    assert broker.controller.voter_changes == [ChangeVotersRequest(controller_id=4, is_addition=is_addition)]
    broker.controller.refuse(ErrorCode.VOTER_NOT_FOUND)
    assert (await outcome()).error_code == ErrorCode.VOTER_NOT_FOUND


@pytest.mark.parametrize(("node_id", "code"), [(1, ErrorCode.INVALID_REQUEST), (3, ErrorCode.NONE)])
@on_loop
async def test_a_voter_cannot_be_unregistered(tmp_path, node_id, code):
    broker = Broker(tmp_path)
    broker.controller.status = STATUS
    assert (await broker.await_answer(UnregisterControllerRequest(controller_id=node_id), 0)).error_code == code


@on_loop
async def test_a_broker_is_an_observer_with_the_id_of_its_log_directory(tmp_path):
    broker = Broker(tmp_path, cluster_image(brokers=[replace(broker_image(1), directory_id=b"d" * 16)]))
    broker.controller.status = replace(STATUS, voters=STATUS.voters[1:], observers=STATUS.voters[:1])
    (observer,) = (await broker.await_answer(quorum_request(), 2)).topics[0].partitions[0].observers
    assert observer.replica_directory_id == b"d" * 16
