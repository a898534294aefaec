"""Every report that is taken while a part of the cluster is away says so. One node after the other is killed."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from blumfeld import NewTopic, OffsetAndMetadata, TopicPartition
from blumfeld.sync import Admin, Producer
from testkit.local.free_ports import free_ports
from tests.e2e.commands.consoles import cluster_with_console
from tests.e2e.harness import blumfeld, wait_for
from tests.e2e.nodes.metrics import get, samples, total

pytestmark = pytest.mark.release


SINGLE_COPIES = ("offsets.topic.replication.factor", "transaction.state.log.replication.factor")


@pytest.fixture
def lab(tmp_path_factory):
    """Node 3 is dead. It had a partition of `single`, and a third of the coordinators, but not that of the group."""
    metrics_port = free_ports(6) + 3
    options = [f"--metrics-port={metrics_port}", *(f"--set={key}=1" for key in SINGLE_COPIES)]
    with cluster_with_console(tmp_path_factory.mktemp("lab"), *options) as (cluster, console):
        with Admin(bootstrap_servers=cluster.bootstrap) as admin:
            admin.create_topic(NewTopic(name="single", assignments=[[1], [2], [3]]))
            admin.create_topic(NewTopic(name="triple", assignments=[[1, 2, 3], [2, 3, 1]]))
            names = [f"group-{number}" for number in range(12)]
            for name in names:
                admin.alter_group_offsets(name, {TopicPartition("single", n): OffsetAndMetadata(0) for n in range(3)})
            group = next(name for name, each in admin.describe_groups(names).items() if each.coordinator == 1)
        with Producer(bootstrap_servers=cluster.bootstrap, transactional_id="once") as producer, producer.transaction():
            producer.send("triple", b"x")
        with Producer(bootstrap_servers=cluster.bootstrap) as producer:
            for number in range(3):
                producer.send("single", b"x", partition=number).result()
        wait_for(lambda: console.get("status")["verdict"] == "healthy" or None, "a healthy cluster")
        cluster.kill(3)
        wait_for(lambda: "broker 3 is down" in console.get("status")["problems"] or None, "the failover")
        yield cluster, console, group, metrics_port


def test_reports_say_what_is_missing_after_each_loss_of_a_node(lab):
    check_that_reports_name_the_partitions_and_coordinators_that_are_offline(lab)
    check_that_reports_say_that_writes_have_stopped_without_a_majority_and_the_survivor_is_read(lab)
    check_that_the_console_shows_no_state_once_all_nodes_are_dead(lab)


def check_commands(cluster, expected):
    """Run the commands against node 1, and check that each prints its words. Return the outputs."""

    def output(command):
        done = blumfeld(*command.split(), "-b", f"127.0.0.1:{cluster.node(1).port}", "--timeout=4s", check=False)
        return done.stdout + done.stderr

    with ThreadPoolExecutor(3) as pool:
        outputs = dict(zip(expected, pool.map(output, expected), strict=True))
    assert {command: text for command, text in outputs.items() if expected[command] not in text} == {}
    return outputs


def check_that_reports_name_the_partitions_and_coordinators_that_are_offline(lab):
    cluster, console, group, metrics_port = lab
    expected = {
        "cluster status": "start or reconnect node 3",
        "doctor": "without a leader",
        "watch --once": "without a leader",
        "topic list": "1 without a leader",
        "topic describe single": "no leader",
        "group list": "this list may be incomplete",
        "transaction list": "this list may be incomplete",
        f"group describe {group}": "TOTAL-LAG 2 (partial)",
        f"group lag {group} --format=json": '"is_partial": true',
    }
    check_commands(cluster, expected)
    status = console.get("status")
    assert status["stops_writes"]
    assert status["unwritable_partitions"]
    assert status["accepts_some_writes"]
    listed = console.get("groups", filter=group)
    assert (listed["groups"][0]["lag"], listed["groups"][0]["is_partial"]) == (2, True)
    assert "incomplete" in listed["warning"]
    assert "incomplete" in console.get("transactions")["warning"]
    found = samples([metrics_port], "/metrics/cluster")
    assert total(found, "blumfeld_cluster_offline_coordinators") > 0
    assert not any(sample.name == "kafka_consumergroup_lag_sum" for sample in found)


def check_that_reports_say_that_writes_have_stopped_without_a_majority_and_the_survivor_is_read(lab):
    cluster, console, _, metrics_port = lab
    cluster.kill(2)
    wait_for(lambda: get(metrics_port, "/metrics/cluster")[0] == 503 or None, "the metrics to be withheld")
    expected = {
        "cluster status": "writes have stopped",
        "doctor": "-> start broker 2",
        "topic list": "no active controller",
        "topic describe triple": "unknown: no active controller",
        "consume single -p 0 --from=beginning -e": "x\n",
    }
    diagnosis = check_commands(cluster, expected)["doctor"]
    assert "no active controller" in diagnosis.splitlines()[0]
    assert "advertised.listeners" not in diagnosis
    wait_for(lambda: not console.get("status")["is_current"] or None, "the console to notice")
    assert console.get("status")["advice"].startswith("start or reconnect nodes 2,3")
    assert [row["state"] for row in console.get("topic/partitions", name="triple")["rows"]] == [
        "writes stopped",
        "offline",
    ]
    status, body = console.request("GET", "/api/groups")
    assert (status, "controller" in body["error"]) == (503, True), json.dumps(body)
    assert "may have been replaced" in console.post("records/search", topic="triple", partition=0)["warning"]


def check_that_the_console_shows_no_state_once_all_nodes_are_dead(lab):
    cluster, console, _, _ = lab
    cluster.kill(1)
    wait_for(lambda: console.get("status")["verdict"] == "unreachable" or None, "the console to notice")
    assert {topic["state"] for topic in console.get("topics")["topics"]} == {"unknown"}
    assert {row["state"] for row in console.get("topic/partitions", name="triple")["rows"]} == {"unknown"}
    for path in ("groups", "transactions"):
        status, body = console.request("GET", f"/api/{path}")
        assert (status, "blumfeld up" in body["error"]) == (502, True), json.dumps(body)
