"""Metrics, alerts, `explain` and `doctor` on real clusters, and a real Prometheus."""

import json
import re
import shutil
import subprocess
import time
from contextlib import contextmanager
from urllib.parse import urlencode

import pytest
import yaml

from blumfeld import OffsetAndMetadata, TopicPartition
from blumfeld.sync import Admin, Producer
from testkit.local.cluster import load
from testkit.local.free_ports import free_ports
from tests.e2e.harness import Cluster, blumfeld, read_all, wait_for
from tests.e2e.nodes.metrics import MONITORING, ROOT, get, samples, total

pytestmark = pytest.mark.release


@contextmanager
def monitored_cluster(directory, *options, nodes=3):
    """Yield a cluster, the metrics ports of its nodes, and one more free port."""
    first = free_ports(2 * nodes + 1)
    ports = [first + nodes + number for number in range(nodes)]
    addresses = ("--port", str(first), "--metrics-port", str(ports[0]))
    blumfeld("up", "-n", str(nodes), "--dir", str(directory), "--detach", "--no-console", *addresses, *options)
    try:
        wait_for(lambda: all(get(port, "/readyz")[0] == 200 for port in ports) or None, "every node to be ready")
        yield Cluster(load(directory)), ports, ports[-1] + 1
    finally:
        blumfeld("down", "--dir", str(directory))


@pytest.fixture(scope="module")
def monitored(tmp_path_factory):
    """A cluster with 30 records in `orders`, of which group `billing` has committed 4."""
    with monitored_cluster(tmp_path_factory.mktemp("monitored")) as (cluster, ports, spare_port):
        cluster.create_topic("orders", partitions=3)
        with Producer(bootstrap_servers=cluster.bootstrap) as producer:
            for number in range(30):
                producer.send("orders", b"x" * 100, partition=number % 3).result()
        with Admin(bootstrap_servers=cluster.bootstrap) as admin:
            offsets = {TopicPartition("orders", number): OffsetAndMetadata(4 * (number == 0)) for number in range(3)}
            admin.alter_group_offsets("billing", offsets)
        yield cluster, ports, spare_port


def test_the_metrics_count_traffic_and_every_node_reports_the_lag_of_the_cluster(monitored):
    cluster, ports, _ = monitored
    read_all(cluster.bootstrap, "orders", 3)
    found = samples(ports, "/metrics")
    traffic = "kafka_server_brokertopicmetrics_{}_total".format
    assert total(found, traffic("messagesin"), topic="orders") == 30
    assert total(found, traffic("bytesout"), topic="orders") >= total(found, traffic("bytesin"), topic="orders") > 3000
    assert total(found, "kafka_log_log_size", topic="orders") == 3 * total(found, traffic("bytesin"), topic="orders")
    assert total(found, "blumfeld_request_duration_seconds_count", request="Produce") >= 30
    assert total(found, "kafka_controller_kafkacontroller_activecontrollercount") == 1
    for port in ports:
        assert total(samples([port], "/metrics/cluster"), "kafka_consumergroup_lag_sum", consumergroup="billing") == 26
    (topic,) = json.loads(blumfeld("topic", "describe", "orders", "-b", cluster.bootstrap, "--format=json").stdout)
    assert topic["size_bytes"] == total(found, traffic("bytesin"), topic="orders")
    assert topic["free_bytes"] > 0


def test_every_metric_is_in_the_manual(monitored):
    _, ports, _ = monitored
    documented = set(re.findall(r"`(\w+)`", (ROOT / "docs" / "monitoring.md").read_text()))
    text = get(ports[0], "/metrics")[1] + get(ports[0], "/metrics/cluster")[1]
    assert set(re.findall(r"^# TYPE ((?:kafka|blumfeld)_\w+)", text, re.MULTILINE)) - documented == set()


@contextmanager
def prometheus(directory, port, node_ports):
    """Run Prometheus with our configuration and rules, but with short intervals. Yield a function that queries it."""
    config = yaml.safe_load((MONITORING / "prometheus.yml").read_text())
    config["global"] = {"scrape_interval": "1s", "evaluation_interval": "1s"}
    for job in config["scrape_configs"]:
        job["static_configs"] = [{"targets": [f"127.0.0.1:{each}" for each in node_ports]}]
    (directory / "prometheus.yml").write_text(yaml.safe_dump(config))
    (directory / "alerts.yml").write_text(re.sub(r"for: \w+", "for: 0s", (MONITORING / "alerts.yml").read_text()))

    def query(expression):
        status, body = get(port, f"/api/v1/query?{urlencode({'query': expression})}")
        assert status in (None, 200, 503), body
        return json.loads(body)["data"]["result"] if status == 200 else []

    options = ["--config.file=prometheus.yml", "--storage.tsdb.path=data", f"--web.listen-address=127.0.0.1:{port}"]
    with subprocess.Popen(["prometheus", *options, "--log.level=warn"], cwd=directory) as process:
        try:
            yield query
        finally:
            process.kill()


@pytest.mark.skipif(not shutil.which("prometheus"), reason="Prometheus is not installed: apt-get install prometheus")
def test_the_dashboard_has_data_and_alerts_fire_while_a_node_is_dead(monitored, tmp_path):
    cluster, ports, spare_port = monitored
    panels = json.loads((MONITORING / "dashboard.json").read_text())["panels"]
    expected = {"BlumfeldNodeDown", "BlumfeldBrokerFenced", "BlumfeldUnderReplicated"}
    with prometheus(tmp_path, spare_port, ports) as query:

        def firing():
            names = {each["metric"]["alertname"] for each in query('ALERTS{alertstate="firing"}')}
            return names - {"BlumfeldDiskAlmostFull"}

        with Admin(bootstrap_servers=cluster.bootstrap) as admin:
            admin.alter_share_group_offsets("workers", {TopicPartition("orders", 0): 0})
        for expression in (target["expr"] for panel in panels for target in panel["targets"]):
            resolved = expression.replace("$node", ".*").replace("$__rate_interval", "1m")
            wait_for(lambda resolved=resolved: query(resolved) or None, f"data for {resolved}", 60)
        only_with_tls = {f"blumfeld_certificate_{each}_timestamp_seconds" for each in ("expiry", "warning")}
        for name in set(re.findall(r"(\w+)\{job=", (MONITORING / "alerts.yml").read_text())) - only_with_tls:
            wait_for(lambda name=name: query(name) or None, f"the metric {name} of an alert")
        wait_for(lambda: not firing() or None, "no alert")
        cluster.kill(3)
        try:
            wait_for(lambda: firing() == expected or None, "the alerts to fire")
        finally:
            cluster.start(3)
        wait_for(lambda: not firing() or None, "the alerts to end", 60)
        figures = {panel["title"]: panel["targets"][0]["expr"] for panel in panels if panel["type"] == "stat"}
        cluster.kill(2)
        cluster.kill(3)
        try:
            wait_for(
                lambda: [title for title in figures if query(figures[title])] == ["Active controllers"] or None,
                "the other figures to be unknown",
            )
            wait_for(lambda: {"BlumfeldUnderMinIsr", "BlumfeldIsolatedBroker"} <= firing() or None, "more alerts")
        finally:
            cluster.start(2, 3)


def test_a_failover_is_explained_by_any_broker_after_all_nodes_have_restarted(monitored):
    cluster, _, _ = monitored
    cluster.wait_full_isr("orders")
    # An automatic election would move any other leader, possibly just before the kill.
    with Admin(bootstrap_servers=cluster.bootstrap) as admin:
        leader = admin.describe_topics(["orders"])["orders"].partitions[0].replicas[0]
    wait_for(lambda: cluster.leader("orders") == leader or None, "the preferred leader")
    before_ms = time.time_ns() // 1_000_000
    cluster.kill(leader)
    survivor = f"127.0.0.1:{cluster.node(leader % 3 + 1).port}"
    wait_for(
        lambda: f"leader {leader} → " in blumfeld("explain", "orders/0", "-b", survivor).stdout or None, "failover"
    )
    diagnosis = blumfeld("doctor", "-b", survivor, check=False)
    assert diagnosis.returncode == 10
    assert "topic orders: one more failure stops writes with acks=all" in diagnosis.stdout
    for node_id in {1, 2, 3} - {leader}:
        cluster.kill(node_id)
    cluster.start(1, 2, 3)
    broker = ("-b", f"127.0.0.1:{cluster.node(leader).port}")
    text = blumfeld("explain", "orders/0", *broker).stdout
    assert re.search(
        rf"broker {leader} was fenced: .*\n +orders/0: leader {leader} → .*\n +broker {leader} was p", text
    )
    assert f"was led by broker {leader}" in blumfeld("explain", "orders/0", "--at", f"@{before_ms}", *broker).stdout
    decisions = json.loads(blumfeld("explain", "-n", "5000", "--format=json", *broker).stdout)["decisions"]
    assert sum(decision["kind"] == "controller" for decision in decisions) >= 2
    assert blumfeld("explain", "odrers", *broker, check=False).returncode == 3


def test_a_secured_cluster_has_metrics_without_credentials_and_doctor_names_each_missing_setting(tmp_path):
    with monitored_cluster(tmp_path, "--secure", "--set=blumfeld.log.format=json", nodes=2) as (cluster, ports, _):
        found = samples(ports[:1], "/metrics/cluster")
        assert (total(found, "kafka_brokers"), total(found, "blumfeld_cluster_incomplete_brokers")) == (2, 0)
        assert blumfeld("doctor", "--dir", str(tmp_path)).returncode == 0
        assert "security.protocol=SSL" in blumfeld("doctor", "-b", cluster.bootstrap, check=False).stdout
        no_login = blumfeld("doctor", "--dir", str(tmp_path), "-X", "security.protocol=SSL", check=False)
        assert "this port requires a login with SCRAM" in no_login.stdout
    processes = {json.loads(line)["process"] for line in cluster.node(1).log_file.read_text().splitlines()}
    assert processes == {"node-1", "controller-1", "broker-1", "monitor-1"}
