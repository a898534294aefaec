"""The image's stand-ins for Kafka's tools have the output and the exit codes of those tools."""

import re
import subprocess
import sys
import uuid
from pathlib import Path

import pytest

from tests.interop.clients import CLIENTS
from tests.interop.console import tool
from tests.interop.jvm import shared_jvm
from tests.interop.runs import need

pytestmark = pytest.mark.release


ROOT = Path(__file__).parents[2]
CLASSES = {
    "kafka-topics": "org.apache.kafka.tools.TopicCommand",
    "kafka-cluster": "org.apache.kafka.tools.ClusterTool",
    "kafka-broker-api-versions": "org.apache.kafka.tools.BrokerApiVersionsCommand",
    "kafka-console-producer": "org.apache.kafka.tools.ConsoleProducer",
    "kafka-console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
}


def stand_in(name, *arguments, stdin=b""):
    command = [sys.executable, "-m", "deploy.kafka_tools", name, *arguments]
    return subprocess.run(command, input=stdin, capture_output=True, cwd=ROOT, timeout=120)


@pytest.fixture
def both(target):
    """Run a line in the real tool and in its stand-in, each with its own NAME. Return both (exit code, output)."""
    need(CLIENTS["console"].missing())
    names = [f"tools-{uuid.uuid4().hex}" for _ in range(2)]

    def run(line, stdin=b""):
        real, ours = ([*line.replace("NAME", name).split(), "--bootstrap-server", target.bootstrap] for name in names)
        if "console" in real[0]:
            done = subprocess.run(tool(CLASSES[real[0]], *real[1:]), input=stdin, capture_output=True, timeout=120)
            code, output = done.returncode, done.stdout
        else:
            ended = shared_jvm().run(CLASSES[real[0]], *real[1:], stdin=stdin, variables={})
            code, output = ended.code, ended.output
        done = stand_in(*ours, stdin=stdin)
        return (
            (code, output.decode().replace(names[0], "NAME")),
            (done.returncode, done.stdout.decode().replace(names[1], "NAME")),
        )

    yield run
    stand_in("kafka-topics", "--delete", "--topic", ",".join(names), "--bootstrap-server", target.bootstrap)


def without_choices(result):
    """Leave out what differs between two topics, the order of the configs, and the replicas that Metadata lacks."""
    code, output = result
    output = re.sub(r"(TopicId|Leader|Replicas|Isr|Elr): (\S*)", r"\1:", output)
    return code, re.sub(r"(?<=Configs: ).*", lambda match: ",".join(sorted(match[0].split(","))), output)


def test_kafka_topics(both):
    assert [code for code, _ in both("kafka-topics --create --topic NAME --topic NAME-2")] == [1, 1]
    for options in (
        "--list --topic NAME",
        "-list -topic NAME",
        "--describe --topic NAME",
        "--delete --topic NAME --if-exists",
        "--create --topic NAME --replication-factor 3 --config cleanup.policy=compact",
        "--create --topic NAME",
        "--create --topic NAME --if-not-exists",
        "--alter --topic NAME --partitions 5",
        "--list --topic other,NAME.*",
        "--describe --topic NAME",
        "--delete --topic NAME",
    ):
        real, ours = map(without_choices, both(f"kafka-topics {options}"))
        assert ours == real, options


def test_the_console_producer_and_consumer(both):
    both("kafka-topics --create --topic NAME --partitions 1")
    keys = "--reader-property parse.key=true --reader-property key.separator=: --reader-property null.marker=-"
    assert both(f"kafka-console-producer --topic NAME {keys}", b"a:1:2\r\n-:\nb:-\nc:4") == ((0, ""), (0, ""))
    fields = "".join(f" --formatter-property print.{each}=true" for each in ("key", "offset", "headers", "partition"))
    real, ours = both(f"kafka-console-consumer --topic NAME --from-beginning --max-messages 4{fields}")
    assert ours == real
    assert real[1].count("\n") == 4


def test_the_tools_of_health_checks(both):
    real, ours = both("kafka-cluster cluster-id")
    assert ours == real
    (code, real), (our_code, ours) = both("kafka-broker-api-versions")
    # The real tool also lists the APIs that the broker lacks, and its own versions decide what is usable.
    lines = [
        {line.partition(" [")[0] for line in each.splitlines() if "UNSUPPORTED" not in line} for each in (real, ours)
    ]
    brokers = [{line for line in each if not line.startswith("\t")} for each in lines]
    assert (our_code, brokers[1]) == (code, brokers[0])
    assert {line for line in lines[1] if line.startswith(("\tProduce", "\tMetadata"))} < lines[0]
    assert stand_in("kafka-broker-api-versions", "--bootstrap-server", "127.0.0.1:1").returncode == 1


@pytest.mark.parametrize("line", ["kafka-topics --describe --unavailable-partitions", "kafka-configs --describe"])
def test_anything_else_fails_and_names_our_command(line):
    done = stand_in(*line.split())
    assert (done.returncode, b"`blumfeld " in done.stderr) == (1, True)
