"""Tests for combining the brokers' views of partitions: the latest epoch wins, and any broker's problem is reported."""

from cluster.ids import TopicPartition
from cluster.wire.messages.metadata import MetadataResponsePartition
from testkit.temporary.partition_views import leader_in, out_of_sync


def view(leader, epoch, isr=(1, 2, 3)):
    response = MetadataResponsePartition(
        leader_id=leader, leader_epoch=epoch, replica_nodes=[1, 2, 3], isr_nodes=list(isr)
    )
    return {TopicPartition("orders", 0): response}


def test_the_view_with_the_latest_epoch_determines_the_leader():
    assert leader_in([view(1, 4), None, view(2, 5), view(1, 4)], "orders", 0) == 2


def test_there_is_no_leader_if_the_latest_epoch_has_none_or_the_partition_is_unknown():
    assert leader_in([view(1, 4), view(-1, 5)], "orders", 0) is None
    assert leader_in([view(1, 4), None], "orders", 1) is None


def test_a_cluster_is_in_sync_only_if_every_broker_reports_it():
    assert out_of_sync([view(1, 4), view(1, 4)]) == []
    assert out_of_sync([view(1, 4), view(1, 4, isr=(1,)), None]) == [
        "orders/0 has out-of-sync replicas 2 3",
        "a node does not respond",
    ]
    assert out_of_sync([view(-1, 4)]) == ["orders/0 has no leader"]
