"""Tests of `doctor`. tests/e2e/nodes/test_monitoring.py runs it on real clusters, also with TLS and logins."""

import socket
import time

import pytest

from cli.doctor.addresses import broker_findings
from cli.doctor.findings import Severity
from cli.doctor.probe import Failure, Probe, Step
from cli.doctor.resilience import health_findings
from client.admin.health import Health
from client.network.metadata import Broker, ClusterDescription, PartitionMetadata, TopicMetadata
from cluster.ids import ZERO_UUID, Endpoint
from cluster.wire.messages.log_dirs import DESCRIBE_LOG_DIRS, DescribeLogDirsResponse, DescribeLogDirsResult


def described(*hosts, cluster_id="ours"):
    brokers = tuple(Broker(number, Endpoint(host, 9092)) for number, host in enumerate(hosts, 1))
    return ClusterDescription(cluster_id=cluster_id, controller_id=1, brokers=brokers)


def test_a_reachable_cluster_passes(run):
    result = run("doctor")
    assert result.exit_code == 0, result.output
    assert result.stdout.count(": reachable at 127.0.0.1") == 3
    assert "skipped  clocks and certificates: not reported by brokers 1,2,3" in result.stdout


@pytest.mark.long
@pytest.mark.parametrize(
    ("ahead_hours", "valid_hours", "code", "line"),
    [
        (0, 1000, 0, "ok       clocks: 3 brokers within 10 seconds"),
        (0.51, 1000, 0, "warning  clocks: broker 2 is 30 minutes ahead of this machine"),
        (-2.5, 1000, 10, "problem  clocks: broker 2 is 2 hours behind this machine"),
        (0, 1000, 0, "ok       certificates: the brokers' next expiry is in 41 days"),
        (0, 130, 0, "warning  certificates: on broker 2, its certificate expires in 5 days"),
        (0, -3.5, 10, "problem  certificates: on broker 2, its certificate expired 3 hours ago"),
    ],
)
def test_a_wrong_clock_and_an_expiring_certificate_are_named(run, fake, ahead_hours, valid_hours, code, line):
    def describe(broker, _request):
        result = DescribeLogDirsResult(log_dir="/data", wall_ms=time.time_ns() // 1_000_000)
        if broker.node_id == 2:
            result.certificate = "its certificate"
            result.certificate_expiry_ms = result.wall_ms + int(valid_hours * 3_600_000)
            result.wall_ms += int(ahead_hours * 3_600_000)
        return DescribeLogDirsResponse(results=[result])

    fake.script(DESCRIBE_LOG_DIRS, *[describe] * 3)
    result = run("doctor")
    assert line in result.stdout
    assert result.exit_code == code


@pytest.mark.parametrize(("warning_hours", "severity"), [(1, "ok      "), (-1, "warning ")])
def test_a_certificate_is_warned_of_from_the_time_that_its_broker_names(run, fake, warning_hours, severity):
    now_ms = time.time_ns() // 1_000_000
    result = DescribeLogDirsResult(
        log_dir="/data",
        wall_ms=now_ms,
        certificate="its certificate",
        certificate_expiry_ms=now_ms + 48 * 3_600_000,
        certificate_warning_ms=now_ms + warning_hours * 3_600_000,
    )
    fake.script(DESCRIBE_LOG_DIRS, *[lambda *_: DescribeLogDirsResponse(results=[result])] * 3)
    assert f"{severity} certificates: " in run("doctor").stdout


def test_each_bad_bootstrap_address_is_reported_with_its_own_cause(run, fake):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        bad = f"127.0.0.1:{closed.getsockname()[1]},a..b:1"
        unreachable, partly = run("doctor", "-b", bad), run("doctor", "-b", f"{bad},{fake.bootstrap_servers}")
    assert (unreachable.exit_code, partly.exit_code) == (1, 10)
    assert "nothing listens on this port" in unreachable.stdout
    assert "the name a..b does not resolve" in unreachable.stdout


@pytest.mark.parametrize(
    ("hosts", "address", "result", "text"),
    [
        (["localhost"], "127.0.0.1", Failure(Step.CONNECT, "refused"), "means the client's own machine"),
        (["kafka"], "192.0.2.2", Failure(Step.CONNECT, "refused"), "refused"),
        (["kafka"], "192.0.2.2", described(cluster_id="theirs"), "leads to another cluster"),
        (["kafka", "kafka"], "192.0.2.2", described(), "brokers 1,2 advertise the same address"),
    ],
)
def test_a_wrong_advertised_address_is_a_problem_whose_fix_names_the_setting(hosts, address, result, text):
    cluster = described(*hosts)
    bootstrap = Probe(Endpoint("bootstrap", 9092), ("192.0.2.1",), cluster)
    probes = [Probe(broker.endpoint, (address,), result) for broker in cluster.brokers]
    finding, *_ = broker_findings(bootstrap, cluster, probes)
    assert finding.severity is Severity.PROBLEM
    assert text in finding.text
    assert "advertised.listeners of broker 1" in finding.cure


@pytest.mark.parametrize(
    ("replicas", "isr", "min_insync", "effect", "cure"),
    [
        ((1, 2, 3), (1, 2, 3), 2, None, None),
        ((1, 2, 3), (1, 2), 2, "writes with acks=all", "why broker 3 is out of sync"),
        ((1, 2, 3), (1, 2, 3), 3, "writes with acks=all", "min.insync.replicas=2"),
        ((1,), (1,), 2, "reads and writes", "add replicas"),
    ],
)
def test_a_topic_that_cannot_survive_another_failure_gets_a_warning(replicas, isr, min_insync, effect, cure):
    topic = TopicMetadata("orders", ZERO_UUID, False, {0: PartitionMetadata(0, 1, 0, replicas, isr)})
    health = Health(cluster=described("a", "b", "c"), topics=[topic], log_dirs={}, min_insync={"orders": min_insync})
    warnings = [finding for finding in health_findings(health) if finding.severity is Severity.WARNING]
    assert len(warnings) == (effect is not None)
    for warning in warnings:
        assert f"one more failure stops {effect}" in warning.text
        assert cure in warning.cure


@pytest.mark.parametrize(
    ("names", "counted"),
    [
        (["orders"], "1 topic"),
        (["orders", "__consumer_offsets"], "1 topic and 1 internal topic"),
        (["__consumer_offsets", "__transaction_state"], "0 topics and 2 internal topics"),
    ],
)
def test_internal_topics_are_counted_apart_from_those_that_topic_list_shows(names, counted):
    partitions = {0: PartitionMetadata(0, 1, 0, (1, 2, 3), (1, 2, 3))}
    topics = [TopicMetadata(name, ZERO_UUID, name.startswith("__"), partitions) for name in names]
    health = Health(cluster=described("a", "b", "c"), topics=topics, log_dirs={}, min_insync=dict.fromkeys(names, 2))
    assert f"{counted} checked; none stops if one broker fails" in [each.text for each in health_findings(health)]
