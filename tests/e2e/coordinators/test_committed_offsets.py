"""Committed offsets survive when the coordinator is killed with SIGKILL right after it acknowledges the commit."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from confluent_kafka import Consumer, TopicPartition

from broker.coordinator.routing import partition_for
from tests.e2e.harness import Cluster, running_cluster, wait_for

pytestmark = pytest.mark.release


OFFSETS = "__consumer_offsets"
TOPIC = "orders"
PARTITIONS = 4
GROUPS = tuple(f"readers-{number}" for number in range(8))
ROUNDS = 6


@contextmanager
def member(cluster: Cluster, group_id: str) -> Iterator[Consumer]:
    """Yield a consumer that commits offsets without joining the group."""
    consumer = Consumer(
        {"bootstrap.servers": cluster.bootstrap, "group.id": group_id, "enable.auto.commit": False, "log_level": 0}
    )
    try:
        yield consumer
    finally:
        consumer.close()


def commit(consumer: Consumer, offset: int) -> None:
    """Retry the commit until it is acknowledged."""
    offsets = [TopicPartition(TOPIC, partition, offset + partition) for partition in range(PARTITIONS)]
    wait_for(lambda: consumer.commit(offsets=offsets, asynchronous=False), "acknowledgement of a commit")


def committed(consumer: Consumer) -> list[int]:
    requested = [TopicPartition(TOPIC, partition) for partition in range(PARTITIONS)]
    found: list[TopicPartition] = wait_for(lambda: consumer.committed(requested, timeout=10), "committed offsets")
    return [each.offset - each.partition for each in found]


@pytest.mark.promise
def test_no_acknowledged_commit_is_lost_with_its_coordinator(cluster: Cluster) -> None:
    cluster.create_topic(TOPIC, partitions=PARTITIONS)
    for round_number in range(ROUNDS):
        offset = 1000 * (round_number + 1)
        for group_id in GROUPS:
            with member(cluster, group_id) as consumer:
                commit(consumer, offset)
        cluster.wait_full_isr(OFFSETS)
        chosen = GROUPS[round_number % len(GROUPS)]
        coordinator = cluster.leader(OFFSETS, partition_for(chosen, len(cluster.partitions(OFFSETS))))
        with member(cluster, chosen) as consumer:
            commit(consumer, offset + 1)
            cluster.kill(coordinator)
            assert committed(consumer) == [offset + 1] * PARTITIONS
            commit(consumer, offset + 2)
        for group_id in GROUPS:
            with member(cluster, group_id) as consumer:
                expected = offset + 2 if group_id == chosen else offset
                assert committed(consumer) == [expected] * PARTITIONS, group_id
        cluster.start(coordinator)


def test_the_offsets_topic_has_a_replica_on_each_of_three_nodes(cluster: Cluster) -> None:
    with member(cluster, GROUPS[0]) as consumer:
        consumer.committed([TopicPartition(TOPIC, 0)], timeout=10)
    partitions = cluster.partitions(OFFSETS)
    assert len(partitions) == 50
    cluster.wait_full_isr(OFFSETS, 3)


def test_groups_survive_a_node_failure_after_another_node_joined_late(tmp_path: Path) -> None:
    """The offsets topic was created while a node was down, and gets its third replica when that node starts."""
    with running_cluster(tmp_path) as cluster:
        cluster.create_topic(TOPIC, partitions=PARTITIONS)
        cluster.kill(3)
        with member(cluster, GROUPS[0]) as consumer:
            commit(consumer, 1)
        assert {len(isr) for _, isr in cluster.partitions(OFFSETS).values()} == {2}
        cluster.start(3)
        cluster.wait_full_isr(OFFSETS)
        cluster.kill(2)
        with member(cluster, GROUPS[0]) as consumer:
            commit(consumer, 2)
            assert committed(consumer) == [2] * PARTITIONS
