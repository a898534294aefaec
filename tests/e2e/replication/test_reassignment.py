"""Partition reassignment under a steady load, while nodes are killed (KIP-455)."""

import functools

import pytest

from cluster.errors import ErrorCode
from cluster.wire.messages.cluster_admin import (
    AlterPartitionReassignmentsRequest,
    ListPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from tests.e2e.harness import Cluster, Load, wait_for
from tests.e2e.raw import Raw

pytestmark = pytest.mark.release


TOPIC = "reassigned"
PARTITIONS = 3
#: For each round: the target replicas of each partition, and the node to kill during the move.
ROUNDS: tuple[tuple[dict[int, list[int]], int | None], ...] = (
    ({0: [1, 2], 1: [2, 3], 2: [3, 1]}, None),
    ({0: [3, 1], 1: [1, 2], 2: [2, 3]}, None),
    ({0: [2, 3], 1: [3, 1], 2: [1, 2]}, 2),
    ({0: [1, 2, 3], 1: [2, 1, 3], 2: [3, 2, 1]}, 3),
    ({0: [3, 1], 1: [1, 2], 2: [2, 3]}, 1),
)


def test_reassignment_under_load_loses_nothing(cluster: Cluster) -> None:
    cluster.create_topic(TOPIC, partitions=PARTITIONS, replicas=2)
    with Load(cluster.bootstrap, TOPIC, PARTITIONS) as load:
        for plan, victim in ROUNDS:
            survivor = 1 if victim != 1 else 2
            _move(cluster, survivor, plan)
            if victim is not None:
                cluster.kill(victim)
                cluster.start(victim)
            wait_for(functools.partial(_reassignment_done, cluster, survivor), f"end of the moves of {plan}")
            cluster.wait_full_isr(TOPIC, len(plan[0]))
            assert {number: isr for number, (_, isr) in cluster.partitions(TOPIC).items()} == {
                number: sorted(replicas) for number, replicas in plan.items()
            }
    load.check()


def _move(cluster: Cluster, node_id: int, plan: dict[int, list[int]]) -> None:
    partitions = [ReassignablePartition(partition_index=number, replicas=plan[number]) for number in plan]
    request = AlterPartitionReassignmentsRequest(
        timeout_ms=10_000, topics=[ReassignableTopic(name=TOPIC, partitions=partitions)]
    )
    with Raw(cluster.node(node_id).port) as raw:
        (topic,) = raw.ask(request, 1).responses
    assert {partition.error_code for partition in topic.partitions} == {ErrorCode.NONE}


def _reassignment_done(cluster: Cluster, node_id: int) -> bool | None:
    with Raw(cluster.node(node_id).port) as raw:
        return not raw.ask(ListPartitionReassignmentsRequest(topics=None), 0).topics or None
