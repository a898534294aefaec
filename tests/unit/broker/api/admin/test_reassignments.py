"""AlterPartitionReassignments, ListPartitionReassignments (KIP-455)."""

from dataclasses import replace
from pathlib import Path

from cluster.errors import ErrorCode
from cluster.metadata.commands import AlterPartitionReassignments, PartitionReassignment
from cluster.metadata.results import PartitionsReassigned, ReassignedPartition
from cluster.wire.messages.cluster_admin import (
    AlterPartitionReassignmentsRequest,
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsTopics,
    OngoingPartitionReassignment,
    ReassignablePartition,
    ReassignableTopic,
)
from tests.unit.broker.api.rig import Broker, cluster_image, partition_image
from tests.unit.broker.network.wire_rig import on_loop

MOVING = replace(partition_image(), adding_replicas=(3,), removing_replicas=(1,))
TOPICS = {"a": [partition_image(), MOVING], "b": [partition_image()], "c": [MOVING]}


def listed(directory: Path, wanted: dict[str, list[int]] | None) -> dict[str, list[int]]:
    topics = None
    if wanted is not None:
        topics = [ListPartitionReassignmentsTopics(name=name, partition_indexes=wanted[name]) for name in wanted]
    response = Broker(directory, cluster_image(TOPICS)).ask(ListPartitionReassignmentsRequest(topics=topics), 0)
    return {topic.name: [partition.partition_index for partition in topic.partitions] for topic in response.topics}


def test_only_ongoing_reassignments_are_listed(tmp_path: Path) -> None:
    assert listed(tmp_path, None) == {"a": [1], "c": [0]}


def test_partitions_that_do_not_move_or_exist_are_left_out(tmp_path: Path) -> None:
    assert listed(tmp_path, {"a": [0, 1, 7, -1], "b": [0], "nope": [0]}) == {"a": [1]}


def test_a_reassignment_names_its_replicas(tmp_path: Path) -> None:
    response = Broker(tmp_path, cluster_image({"c": [MOVING]})).ask(ListPartitionReassignmentsRequest(topics=None), 0)
    assert response.topics[0].partitions == [
        OngoingPartitionReassignment(
            partition_index=0, replicas=(1, 2, 3), adding_replicas=(3,), removing_replicas=(1,)
        )
    ]


@on_loop
async def test_reassignments_are_forwarded_to_the_controller(tmp_path: Path) -> None:
    """KIP-860: the response echoes whether the replication factor may change."""
    broker = Broker(tmp_path, cluster_image(TOPICS))
    broker.controller.script = [
        PartitionsReassigned(
            partitions=(
                ReassignedPartition(topic="a", partition=0),
                ReassignedPartition(
                    topic="a", partition=1, error_code=ErrorCode.NO_REASSIGNMENT_IN_PROGRESS, error_message="none"
                ),
            )
        )
    ]
    partitions = [
        ReassignablePartition(partition_index=0, replicas=[2, 3]),
        ReassignablePartition(partition_index=1, replicas=None),
    ]
    request = AlterPartitionReassignmentsRequest(
        timeout_ms=5000,
        allow_replication_factor_change=False,
        topics=[ReassignableTopic(name="a", partitions=partitions)],
    )
    response = await broker.await_answer(request, 1)
    assert broker.controller.commands == [
        AlterPartitionReassignments(
            partitions=(
                PartitionReassignment(topic="a", partition=0, replicas=(2, 3)),
                PartitionReassignment(topic="a", partition=1, replicas=None),
            ),
            allow_replication_factor_change=False,
        )
    ]
    assert (response.error_code, response.allow_replication_factor_change) == (ErrorCode.NONE, False)
    assert [
        (topic.name, [(p.partition_index, p.error_code) for p in topic.partitions]) for topic in response.responses
    ] == [("a", [(0, ErrorCode.NONE), (1, ErrorCode.NO_REASSIGNMENT_IN_PROGRESS)])]


@on_loop
async def test_a_failed_reassignment_request_has_only_a_top_level_error(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    broker.controller.refuse(ErrorCode.REQUEST_TIMED_OUT)
    response = await broker.await_answer(AlterPartitionReassignmentsRequest(timeout_ms=5000), 1)
    assert (response.error_code, list(response.responses)) == (ErrorCode.REQUEST_TIMED_OUT, [])
