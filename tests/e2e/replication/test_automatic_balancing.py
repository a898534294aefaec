"""Automatic balancing and unclean elections in a real cluster."""

from collections import Counter

import pytest
from confluent_kafka import ConsumerGroupTopicPartitions, TopicPartition
from confluent_kafka.admin import AdminClient

from tests.e2e.harness import Load, blumfeld, read_all, running_cluster, wait_for

pytestmark = pytest.mark.release


SETTINGS = {
    "blumfeld.balance.enable": "true",
    "blumfeld.balance.settle.ms": "1000",
    "blumfeld.balance.replace.after.ms": "-1",
    "offsets.topic.num.partitions": "1",
}


def test_brokers_are_replaced_and_filled_and_an_unclean_election_takes_the_longest_log(tmp_path):
    with running_cluster(tmp_path, nodes=5, settings=SETTINGS) as cluster:
        target = ("-b", cluster.bootstrap)
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap})

        def configure(key, value):
            blumfeld("cluster", "config", f"--set=blumfeld.balance.{key}={value}", *target)

        def replicas():
            topic = admin.list_topics("t", timeout=10).topics["t"]
            return Counter(broker for each in topic.partitions.values() for broker in each.replicas)

        def moves():
            return blumfeld("topic", "reassign", *target).stdout

        cluster.create_topic("t", partitions=5, replicas=3)
        (tmp_path / "lines").write_text(f"{'x' * 100_000}\n" * 40)
        with Load(cluster.bootstrap, "t", 5, per_second=50) as load:
            blumfeld("cluster", "drain", "5", *target)
            configure("replace.after.ms", 2000)
            cluster.kill(4)
            wait_for(lambda: replicas() == {1: 5, 2: 5, 3: 5} or None, "the replacement of broker 4, but not by 5")
            configure("replace.after.ms", -1)

            # The throttle keeps a move running while the active controller is killed.
            cluster.create_topic("ballast", partitions=4, replicas=2)
            for partition in range(4):
                blumfeld("topic", "reassign", "ballast", "-p", str(partition), "--to=1,2", *target)
                blumfeld("produce", "ballast", "-p", str(partition), "--file", str(tmp_path / "lines"), *target)
            configure("bytes.per.second", 10_000)
            cluster.start(4)
            wait_for(lambda: "ballast" in moves() or None, "a move to broker 4")
            controller = cluster.active_controller()
            cluster.kill(controller)
            cluster.start(controller)
            assert "ballast" in moves()
            configure("bytes.per.second", 0)
            wait_for(lambda: "joined" not in blumfeld("cluster", "config", *target).stdout or None, "the end", 60)
            assert (replicas()[4], replicas()[5]) == (3, 0)
        load.check()
        history = blumfeld("explain", "t", *target).stdout
        assert "automatic balancing: broker 4 has been out of service for 2 s" in history
        assert "automatic balancing: broker 4 joined and gets its share" in history

        # Brokers 1, 5 and 4 get 1, 2 and 3 records.
        cluster.create_topic("u", **{"min.insync.replicas": "1"})
        blumfeld("topic", "reassign", "u", "--to=1,5,4", *target)
        wait_for(lambda: set(cluster.partitions("u")[0][1]) == {1, 5, 4} or None, "the new replicas")
        blumfeld("topic", "elect", "u", *target)
        (tmp_path / "line").write_text("record\n")
        commit = ConsumerGroupTopicPartitions("billing", [TopicPartition("u", 0, 3)])
        admin.alter_consumer_group_offsets([commit])["billing"].result()
        # The dry run can read the group's offset only if its partition survives the kills.
        blumfeld("topic", "reassign", "__consumer_offsets", "-p", "0", "--to=2,3,1", *target)
        wait_for(lambda: set(cluster.partitions("__consumer_offsets")[0][1]) == {1, 2, 3} or None, "the moved offsets")
        for node in (1, 5, 4):
            blumfeld("produce", "u", "--file", str(tmp_path / "line"), *target)
            cluster.kill(node)
            if node != 4:
                wait_for(lambda node=node: cluster.leader("u") != node or None, "the failover")
        cluster.start(1, 5)

        def outlook():
            shown = blumfeld("topic", "elect", "u", "--unclean", "--dry-run", *target).stdout
            return shown if "no response" not in shown and "billing" in shown and shown.count("  up  ") == 2 else None

        shown = wait_for(outlook, "both candidates")
        assert "elects: broker 5" in shown
        assert "all from offset 2 on: broker 4 is down" in shown
        assert "at least 1 offset, if group 'billing'" in shown
        blumfeld("topic", "elect", "u", "--unclean", *target)
        # The leadership returns to broker 1 as soon as it has caught up, so only the records show who was elected.
        assert len(read_all(cluster.bootstrap, "u", 1)[0]) == 2
        assert "its log ends at offset 1" in blumfeld("explain", "u", *target).stdout
