"""What brokers tell, each by itself, is weighed: the latest epoch counts, and any doubt is a doubt."""

from cluster.ids import TopicPartition
from cluster.wire.messages.metadata import MetadataResponsePartition
from node.testing.partition_views import leader_in, out_of_sync


def view(leader, epoch, isr=(1, 2, 3)):
    told = MetadataResponsePartition(leader_id=leader, leader_epoch=epoch, replica_nodes=[1, 2, 3], isr_nodes=list(isr))
    return {TopicPartition("orders", 0): told}


def test_the_broker_that_knows_the_latest_epoch_says_who_leads():
    assert leader_in([view(1, 4), None, view(2, 5), view(1, 4)], "orders", 0) == 2


def test_nobody_leads_while_the_latest_epoch_has_no_leader_and_where_nobody_knows_the_partition():
    assert leader_in([view(1, 4), view(-1, 5)], "orders", 0) is None
    assert leader_in([view(1, 4), None], "orders", 1) is None


def test_a_cluster_is_whole_when_every_broker_says_so():
    assert out_of_sync([view(1, 4), view(1, 4)]) == []
    assert out_of_sync([view(1, 4), view(1, 4, isr=(1,)), None]) == ["orders/0 lacks 2 3", "a node does not answer"]
    assert out_of_sync([view(-1, 4)]) == ["orders/0 has no leader"]
