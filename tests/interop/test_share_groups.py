"""The share consumers of Java, confluent-kafka and franz-go, and kafka-share-groups.sh (KIP-932)."""

import time
import uuid

import confluent_kafka
import pytest

from blumfeld import NewTopic, TopicPartition
from blumfeld.sync import Admin, Producer
from tests.e2e.harness import wait_for
from tests.interop.clients import CLIENTS
from tests.interop.console import tool
from tests.interop.interface import TIMEOUT_S
from tests.interop.jvm import TOOLS
from tests.interop.programs import missing_folder, run_main, run_program
from tests.interop.runs import need

JOBS = sorted(f"job {number}" for number in range(30))
PARTITIONS = 3
CONSUMER = "org.apache.kafka.tools.consumer.ConsoleShareConsumer"
SHARE_GROUPS = "org.apache.kafka.tools.consumer.group.ShareGroupCommand"


@pytest.fixture
def admin(target):
    with Admin(bootstrap_servers=target.bootstrap) as admin:
        yield admin


@pytest.fixture
def queue(target, admin):
    """The name of a topic with `JOBS`, and of a share group that starts at its beginning."""
    name = f"queue-{uuid.uuid4()}"
    admin.create_topics([NewTopic(name=name, partitions=PARTITIONS)])
    with Producer(bootstrap_servers=target.bootstrap) as producer:
        for number, job in enumerate(JOBS):
            producer.send(name, job.encode(), partition=number % PARTITIONS)
    offsets = {TopicPartition(name, number): 0 for number in range(PARTITIONS)}
    wait_for(lambda: not any(admin.alter_share_group_offsets(name, offsets).values()) or None, "start offsets")
    return name


def wait_until_drained(admin, group):
    wait_for(lambda: all(each.lag == 0 for each in admin.list_share_group_offsets(group)) or None, "no lag")


def test_java_consumes_and_its_tool_describes_resets_and_deletes_the_group(target, admin, queue):
    need(CLIENTS["console"].missing())
    common = ("--bootstrap-server", target.bootstrap, "--group", queue)
    command = tool(CONSUMER, *common, "--topic", queue, "--max-messages", str(len(JOBS)))
    assert sorted(run_program(command).decode().splitlines()) == JOBS

    def starts_and_lags():
        rows = [line.split() for line in run_main(SHARE_GROUPS, *common, "--describe").decode().splitlines()]
        return [row[3:] for row in rows if row[:1] == [queue]]

    wait_until_drained(admin, queue)
    assert starts_and_lags() == [["10", "0"]] * PARTITIONS
    assert queue in run_main(SHARE_GROUPS, *common[:2], "--list").decode()
    run_main(SHARE_GROUPS, *common, "--reset-offsets", "--topic", queue, "--to-earliest", "--execute")
    assert starts_and_lags() == [["0", "10"]] * PARTITIONS
    run_main(SHARE_GROUPS, *common, "--delete-offsets", "--topic", queue)
    assert admin.list_share_group_offsets(queue) == []
    assert "successful" in run_main(SHARE_GROUPS, *common, "--delete").decode()
    assert queue not in [group.group_id for group in admin.list_groups()]


def test_confluent_kafka_gets_released_records_again(target, admin, queue):
    settings = {"bootstrap.servers": target.bootstrap, "group.id": queue, "share.acknowledgement.mode": "explicit"}
    consumer = confluent_kafka.ShareConsumer(settings)
    accepted, deadline_s = [], time.monotonic() + TIMEOUT_S
    try:
        consumer.subscribe([queue])
        while len(accepted) < len(JOBS) and time.monotonic() < deadline_s:
            for message in consumer.poll(0.5):
                if message.delivery_count() == 1:
                    consumer.acknowledge(message, confluent_kafka.AcknowledgeType.RELEASE)
                else:
                    consumer.acknowledge(message, confluent_kafka.AcknowledgeType.ACCEPT)
                    accepted.append(message.value().decode())
    finally:
        consumer.close()
    assert sorted(accepted) == JOBS
    wait_until_drained(admin, queue)


def test_franz_go_gets_released_records_again(target, admin, queue):
    program = TOOLS / "go" / "franzshare"
    need(missing_folder(program))
    output = run_program([str(program), target.bootstrap, queue, queue, str(len(JOBS))])
    assert sorted(output.decode().splitlines()) == JOBS
    wait_until_drained(admin, queue)
