"""The fault proxy does to real clients what docs/faults.md says."""

import re
import sys

import pytest
from confluent_kafka.admin import AdminClient

from blumfeld import KafkaError
from blumfeld.sync import Consumer, Producer
from blumfeld.testing import ClusterError, local_cluster
from tests.e2e.manual.pages import section
from tests.e2e.shell import run

pytestmark = pytest.mark.release


PAGE = section("faults.md", "Faults in your own tests")


def test_the_page_runs(tmp_path):
    commands, test = re.findall(r"```\w+\n(.*?)```", PAGE, re.DOTALL)
    assert "fired 1 time" in run(tmp_path, "sh", "-ec", commands)
    (tmp_path / "test_page.py").write_text(test)
    assert "1 passed" in run(tmp_path, sys.executable, "-m", "pytest", "-p", "no:cacheprovider")


def test_refusals_hit_only_their_topic_and_write_only_where_kafka_would():
    with local_cluster(1, faults=True) as cluster, cluster.topic("a"), cluster.topic("b"):
        servers = {"bootstrap.servers": cluster.bootstrap_servers}
        (broker,) = AdminClient(servers).list_topics(timeout=60).brokers.values()
        assert f"{broker.host}:{broker.port}" == cluster.bootstrap_servers
        fault = cluster.add_fault("refuse", "Produce", topic="a", error="INVALID_RECORD", count=1)
        with pytest.raises(ClusterError, match="fired 0 of 1"):
            cluster.wait_for_fault(fault, timeout_s=0.01)
        with Producer(servers, enable_idempotence=False, linger_ms=200) as producer:
            refused, written = producer.send("a", "refused"), producer.send("b", "written")
            written.result()
            with pytest.raises(KafkaError, match="INVALID_RECORD"):
                refused.result()
            cluster.add_fault("refuse", "Produce", count=1)
            cluster.add_fault("refuse", "Produce", error="REQUEST_TIMED_OUT", count=1)
            cluster.add_fault("delay", "Produce", delay_ms=10)
            producer.send("a", "twice").result()
        assert [each.value for each in cluster.read("a")] == [b"twice", b"twice"]
        assert [each["fired"] for each in cluster.list_faults()] == [1, 1, 1, 1]

        fault = cluster.add_fault("refuse", "Fetch", topic="a")
        cluster.add_fault("refuse", "OffsetCommit", group="g", error="GROUP_AUTHORIZATION_FAILED")
        with Consumer(servers, group_id="g", auto_offset_reset="earliest", enable_auto_commit=False) as consumer:
            consumer.subscribe(["a", "b"])
            assert [each.value for each in consumer.poll(60_000)] == [b"written"]
            cluster.wait_for_fault(fault)
            with pytest.raises(KafkaError, match="GROUP_AUTHORIZATION_FAILED"):
                consumer.commit()
            cluster.heal()
            assert consumer.poll(60_000)[0].value == b"twice"
