"""The container readiness probe on real nodes."""

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource

from cluster.config.properties import render_properties
from deploy.health import why_not_ready
from tests.e2e.harness import running_cluster, wait_for

pytestmark = pytest.mark.release


def test_a_node_is_ready_when_it_has_caught_up_and_also_while_another_is_down(tmp_path):
    file = tmp_path / "readiness"

    def wait_until_told(words):
        wait_for(lambda: (file.exists() and words in (why_not_ready(str(file)) or "is ready")) or None, words)

    with running_cluster(tmp_path / "nodes", settings={"replica.fetch.max.bytes": "4096"}) as cluster:
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})

        def throttle(bytes_a_second):
            rate = ConfigEntry(
                "follower.replication.throttled.rate", str(bytes_a_second), incremental_operation=AlterConfigOpType.SET
            )
            (done,) = admin.incremental_alter_configs(
                [ConfigResource("broker", "3", incremental_configs=[rate])]
            ).values()
            done.result(30)

        cluster.create_topic("orders", follower_replication_throttled_replicas="*")
        throttle(10_000)
        cluster.kill(3)
        producer = Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 0, "batch.num.messages": 1})
        for _ in range(100):
            producer.produce("orders", bytes(10_000))
        assert producer.flush(30) == 0
        node = cluster.node(3)
        node.properties_file.write_text(render_properties(node.settings() | {"blumfeld.readiness.file": str(file)}))
        cluster.start(3)
        wait_until_told("not in the ISR of orders-0")
        throttle(10**9)
        wait_until_told("is ready")
        assert 3 in cluster.partitions("orders")[0][1]
        cluster.kill(1)
        file.unlink()
        wait_until_told("is ready")
        cluster.kill(2)
        wait_until_told("reaches no active controller")
    assert not file.exists()
