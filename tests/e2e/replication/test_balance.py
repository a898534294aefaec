"""Balancing, draining and removing brokers of a real cluster, under an idempotent producer."""

import signal
import subprocess
from collections import Counter

import pytest
from confluent_kafka.admin import AdminClient

from tests.e2e.harness import BLUMFELD, Load, blumfeld, running_cluster, wait_for

pytestmark = pytest.mark.release


def test_replicas_are_added_drained_balanced_and_removed_without_losing_a_record(tmp_path):
    with running_cluster(tmp_path, nodes=4) as cluster:
        target = ("-b", cluster.bootstrap)

        def replicas():
            topic = AdminClient({"bootstrap.servers": cluster.bootstrap}).list_topics("t", timeout=10).topics["t"]
            return Counter(broker for each in topic.partitions.values() for broker in each.replicas)

        def wait_for_replicas(expected):
            wait_for(lambda: replicas() == expected or None, f"replicas {expected}")

        cluster.create_topic("t", partitions=4, replicas=2)
        cluster.create_topic("ballast", partitions=4, replicas=1)
        (tmp_path / "lines").write_text(f"{'x' * 100_000}\n" * 40)
        for partition in range(4):
            blumfeld("produce", "ballast", "-p", str(partition), "--file", str(tmp_path / "lines"), *target)
        with Load(cluster.bootstrap, "t", 4, per_second=50) as load:
            blumfeld("topic", "alter", "t", "--replicas=3", *target)
            blumfeld("cluster", "drain", "4", *target)
            wait_for_replicas({1: 4, 2: 4, 3: 4})

            slow = [*BLUMFELD, "cluster", "balance", "--throttle=0.01", *target]
            with subprocess.Popen(slow, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as interrupted:
                wait_for(lambda: "ballast" in blumfeld("topic", "reassign", *target).stdout or None, "a slow move")
                interrupted.send_signal(signal.SIGINT)
                assert "run the command again" in interrupted.communicate()[1]
            assert "in progress" in blumfeld("cluster", "balance", *target).stdout
            wait_for_replicas({1: 3, 2: 3, 3: 3, 4: 3})
            assert blumfeld("cluster", "balance", "--dry-run", *target).stdout == "nothing needs to move\n"
            assert "throttled" not in blumfeld("topic", "describe", *target).stdout
            assert "throttled" not in blumfeld("cluster", "config", *target).stdout

            cluster.kill(4)
            wait_for(lambda: all(4 not in isr for _, isr in cluster.partitions("t").values()) or None, "the failover")
            assert "cluster drain 4" in blumfeld("cluster", "balance", *target, check=False).stderr
            assert "no leader to copy from" in blumfeld("cluster", "remove", "4", *target, check=False).stderr
            blumfeld("topic", "delete", "ballast", *target)
            assert "unregistered broker 4" in blumfeld("cluster", "remove", "4", *target).stdout
            wait_for_replicas({1: 4, 2: 4, 3: 4})
        load.check()
