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
#: More than one fetch acquires.
BATCH_JOBS = 1000
LARGE_JOBS = sorted(f"{label} {number}" for label in ("none", "zstd", "committed") for number in range(BATCH_JOBS))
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


@pytest.fixture
def large_queue(target, admin):
    """Like `queue`, with batches of `BATCH_JOBS`: a plain one, a compressed one, an aborted one and a committed one."""
    name = f"queue-{uuid.uuid4()}"
    admin.create_topics([NewTopic(name=name, partitions=1)])
    settings = {"bootstrap_servers": target.bootstrap, "batch_size": 1_000_000, "linger_ms": 60_000}

    def send(producer, label):
        for number in range(BATCH_JOBS):
            producer.send(name, f"{label} {number}".encode())
        producer.flush()

    for codec in ("none", "zstd"):
        with Producer(**settings, compression_type=codec) as producer:
            send(producer, codec)
    with Producer(**settings, compression_type="gzip", transactional_id=name) as producer:
        for label, end in (("aborted", producer.abort), ("committed", producer.commit)):
            producer.begin()
            send(producer, label)
            end()
    offsets = {TopicPartition(name, 0): 0}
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


def test_java_gets_each_job_of_partly_acquired_batches_once(target, admin, large_queue):
    need(CLIENTS["console"].missing())
    common = ("--bootstrap-server", target.bootstrap, "--group", large_queue, "--topic", large_queue)
    printing = ("--max-messages", str(len(LARGE_JOBS)), "--formatter-property", "print.delivery=true")
    lines = run_program(tool(CONSUMER, *common, *printing)).decode().splitlines()
    assert sorted(lines) == [f"Delivery:1\t{job}" for job in LARGE_JOBS]
    wait_until_drained(admin, large_queue)


def test_franz_go_gets_each_released_job_of_partly_acquired_batches_again(target, admin, large_queue):
    program = TOOLS / "go" / "franzshare"
    need(missing_folder(program))
    output = run_program([str(program), target.bootstrap, large_queue, large_queue, str(len(LARGE_JOBS))])
    assert sorted(output.decode().splitlines()) == LARGE_JOBS
    wait_until_drained(admin, large_queue)


def test_confluent_kafka_gets_each_job_of_partly_acquired_batches_once(target, admin, large_queue):
    consumer = confluent_kafka.ShareConsumer({"bootstrap.servers": target.bootstrap, "group.id": large_queue})
    deliveries, deadline_s = [], time.monotonic() + TIMEOUT_S
    try:
        consumer.subscribe([large_queue])
        while len(deliveries) < len(LARGE_JOBS) and time.monotonic() < deadline_s:
            deliveries += [(each.value().decode(), each.delivery_count()) for each in consumer.poll(0.5)]
        consumer.commit_sync()
    finally:
        consumer.close()
    assert sorted(deliveries) == [(job, 1) for job in LARGE_JOBS]
    wait_until_drained(admin, large_queue)
