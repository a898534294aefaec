"""During an upgrade of the chart, a client that asks first for a new listed topic creates it as listed."""

import asyncio
import json

from blumfeld.sync import Producer
from cli.container.chart_jobs import announce_topics
from client.admin.admin import NewTopic
from tests.e2e.harness import blumfeld, running_cluster
from tools.target import Target


def test_a_client_creates_an_announced_topic_as_listed(tmp_path):
    with running_cluster(tmp_path, nodes=1) as cluster:
        target = Target(bootstrap_servers=cluster.bootstrap, timeout_ms=30_000, settings={})
        listed = NewTopic(name="customers", partitions=6, configs={"cleanup.policy": "compact"})
        asyncio.run(announce_topics(target, [listed]))
        with Producer(bootstrap_servers=cluster.bootstrap) as producer:
            producer.send("customers", "data", key="ann").result()
        described = blumfeld("topic", "describe", "customers", "--format", "json", "-b", cluster.bootstrap)
    (topic,) = json.loads(described.stdout)
    assert (len(topic["partitions"]), topic["configs"]) == (6, listed.configs)
