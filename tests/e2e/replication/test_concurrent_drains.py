"""A drain ends with an empty broker and without throttles, whatever else happens to the cluster."""

import subprocess

import pytest

from blumfeld import ConfigResource, NewTopic, ResourceType
from blumfeld.sync import Admin, Producer
from tests.e2e.harness import BLUMFELD, running_cluster

pytestmark = pytest.mark.release


def test_two_drains_empty_both_brokers_while_topics_are_deleted_and_created(tmp_path):
    with running_cluster(tmp_path, nodes=4) as cluster, Admin(bootstrap_servers=cluster.bootstrap) as admin:
        # The first wave has 50 partitions, so `scratch` is in the second.
        layout = {"big": [[3]] * 50, "other": [[4]] * 6 + [[3, 4]] * 2, "scratch": [[3]] * 4}
        admin.create_topics([NewTopic(name=name, assignments=replicas) for name, replicas in layout.items()])
        with Producer(bootstrap_servers=cluster.bootstrap) as producer:
            for number in range(50):
                producer.send("big", bytes(100_000), partition=number)
        command = [*BLUMFELD, "cluster", "drain", "--throttle=1", "-b", cluster.bootstrap]
        drains = [subprocess.Popen([*command, each], stdout=subprocess.PIPE, text=True) for each in "34"]
        assert "plan" in drains[0].stdout.readline()
        admin.delete_topics(["scratch"])
        admin.create_topic(NewTopic(name="late", assignments=[[3]]))
        outputs = [drain.communicate(timeout=120)[0] for drain in drains]
        assert [drain.returncode for drain in drains] == [0, 0], outputs
        topics = admin.list_topics(internal=True)
        assert {replica for topic in topics for each in topic.partitions.values() for replica in each.replicas} == {
            1,
            2,
        }
        resources = [ConfigResource(ResourceType.TOPIC, topic.name) for topic in topics]
        configs = admin.describe_configs([*resources, ConfigResource(ResourceType.BROKER, "1")])
        values = [(entry.name, entry.value) for entries in configs.values() for entry in entries]
        assert not [value for name, value in values if name.endswith("throttled.replicas") and value]
        assert set(dict(values)["blumfeld.balance.drained.brokers"].split(",")) == {"3", "4"}
