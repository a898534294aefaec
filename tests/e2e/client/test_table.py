"""A table on real nodes: transactions, compaction, a failover, new partitions, a cleared and a recreated topic."""

import pytest

from blumfeld import ClientError, NewTopic, sync
from blumfeld.testing import local_cluster
from tests.e2e.harness import wait_for

pytestmark = pytest.mark.release


def test_a_table_equals_its_topic_after_each_change():
    def write(**values):
        with sync.Producer(settings) as producer:
            for key, value in values.items():
                producer.send("prices", value, key=key)

    def expect(**values):
        wanted = {key.encode(): value.encode() for key, value in values.items()}
        wait_for(lambda: (dict(table.items()) == wanted and table.trouble is None) or None, f"the table {wanted}", 120)
        with sync.Table(settings, "prices") as new:
            assert new == wanted

    with local_cluster() as cluster, sync.Admin(settings := {"bootstrap.servers": cluster.bootstrap_servers}) as admin:
        admin.create_topic(NewTopic(name="prices", partitions=1, configs={"cleanup.policy": "compact"}))
        with sync.Producer(settings, transactional_id="open") as producer:
            producer.begin()
            producer.send_and_wait("prices", "aborted", key="jam")
            write(tea="1", cake="2", milk="3")
            with pytest.raises(ClientError, match="open transaction"):
                sync.Table(settings, "prices", default_api_timeout_ms=5000)
        with sync.Table(settings, "prices") as table:
            expect(tea="1", cake="2", milk="3")
            write(milk=None)
            cluster.compact("prices")
            cluster.kill(node := cluster.leader("prices"))
            write(tea="4")
            expect(tea="4", cake="2")
            cluster.start(node)
            admin.create_partitions("prices", 7)
            with sync.Producer(settings) as producer:
                producer.send("prices", None, key="cake", partition=6)
                producer.send("prices", "5", key="tea", partition=5)
            expect(tea="5")
            cluster.clear("prices")
            expect()
            with sync.Producer(settings, transactional_id="open") as producer:
                producer.begin()
                producer.send_and_wait("prices", "aborted", key="jam")
                write(jam="7")
                wait_for(lambda: "open transaction" in str(table.trouble) or None, "the table's trouble", 50)
            expect(jam="7")
            cluster.reset()
            admin.create_topic(NewTopic(name="prices", partitions=2))
            write(salt="6")
            expect(salt="6")
