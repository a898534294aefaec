"""The commands that move replicas, in a cluster where brokers are drained and others move replicas too."""

import subprocess

import pytest
from confluent_kafka.admin import AdminClient

from client.sync import Admin
from tests.e2e.harness import BLUMFELD, blumfeld, running_cluster, wait_for

pytestmark = pytest.mark.release


class Lab:
    def __init__(self, cluster):
        self.cluster = cluster

    def run(self, *arguments, check=True):
        return blumfeld(*arguments, "-b", self.cluster.bootstrap, check=check)

    def replicas(self, topic):
        found = AdminClient({"bootstrap.servers": self.cluster.bootstrap}).list_topics(topic, timeout=10).topics[topic]
        return {broker for each in found.partitions.values() for broker in each.replicas}

    def place(self, topic, broker):
        self.run("topic", "reassign", topic, f"--to={broker}")
        wait_for(lambda: self.replicas(topic) == {broker} or None, f"{topic} on broker {broker}")

    def start_endless_move(self, topic):
        self.cluster.create_topic(topic, replicas=1)
        self.run("topic", "reassign", topic, "--to=4")
        wait_for(lambda: 4 in self.replicas(topic) or None, f"the move of {topic}")

    def add_replica(self, topic, meanwhile):
        """Call `meanwhile` between the plan and the moves of `topic alter`. Return its exit code and stderr."""
        self.start_endless_move(f"before-{topic}")
        command = [*BLUMFELD, "topic", "alter", topic, "--replicas=2", "-b", self.cluster.bootstrap]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
            try:
                assert "in progress" in process.stdout.readline()
                meanwhile()
                self.run("topic", "delete", f"before-{topic}")
                errors = process.communicate(timeout=60)[1]
            finally:
                process.kill()
        return process.returncode, errors


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    """Brokers 1 to 3 are up, and broker 4 is registered but stopped."""
    with running_cluster(tmp_path_factory.mktemp("moves"), nodes=4) as cluster:
        lab = Lab(cluster)
        cluster.kill(4)
        client = AdminClient({"bootstrap.servers": cluster.bootstrap})
        wait_for(lambda: 4 not in client.list_topics(timeout=10).brokers or None, "the fencing of broker 4")
        yield lab


def test_a_drained_broker_gets_replicas_only_if_no_other_is_free(lab):
    lab.cluster.create_topic("spread", partitions=6, replicas=1)
    lab.run("cluster", "drain", "3")
    lab.run("cluster", "drain", "2")
    wait_for(lambda: lab.replicas("spread") == {1} or None, "brokers 2 and 3 to be empty")
    lab.run("topic", "alter", "spread", "--replicas=2")
    lab.run("topic", "delete", "spread")


def test_an_outdated_plan_does_not_bring_back_a_replica_that_has_moved_away(lab):
    lab.cluster.create_topic("moved", replicas=1)
    lab.place("moved", 1)
    exit_code, errors = lab.add_replica("moved", lambda: lab.place("moved", 2))
    assert (exit_code, lab.replicas("moved")) == (1, {2})
    assert "moved/0 has moved since the plan was made" in errors


def test_the_throttles_are_removed_while_a_move_runs_that_does_not_use_them(lab):
    lab.cluster.create_topic("grown", replicas=1)
    exit_code, errors = lab.add_replica("grown", lambda: lab.start_endless_move("other"))
    assert exit_code == 0
    assert "removed the replication throttles of 1 topic\nremoved any throttled rates" in errors
    assert "throttled" not in lab.run("topic", "describe").stdout + lab.run("cluster", "config").stdout
    lab.run("topic", "delete", "other")


def test_a_broker_that_was_unregistered_with_replicas_is_removed_and_its_id_is_free_again(lab):
    lab.start_endless_move("left")
    with Admin({"bootstrap.servers": lab.cluster.bootstrap}) as admin:
        admin.unregister_broker(4)
    lab.run("cluster", "config", "--set=blumfeld.balance.drained.brokers=4")
    lab.run("cluster", "remove", "4")
    wait_for(lambda: "drained" not in lab.run("cluster", "config").stdout or None, "an empty list of drained brokers")
