"""An idempotent producer continues after its partition has forgotten it, as with Apache Kafka."""

import json
import time
from contextlib import ExitStack, contextmanager

import pytest

from blumfeld import TopicPartition
from blumfeld.sync import Admin
from tests.e2e.harness import read_all, running_cluster, wait_for
from tests.interop.callers import MORE_COMMANDS, PRODUCERS, missing_client, start_program
from tests.interop.runs import need

SETTINGS = {"producer.id.expiration.ms": "2000", "producer.id.expiration.check.interval.ms": "100"}
#: The clients that docs/guarantees.md lists as protected from batches that pass each other.
PROTECTED = {"java", "older-java", "confluent-kafka", "older-confluent-kafka", "franz-go", "kafka-python"}
#: Clients hide their retries, so the broker prints each one that the rule asks for.
LOG_RETRIES = """
from broker.api.produce.batch_order import BatchOrder, KafkaError

def check(self, partition, header, context, check=BatchOrder.check):
    try:
        check(self, partition, header, context)
    except KafkaError as error:
        print(f"{error.code.name} for topic {partition.topic}.", flush=True)
        raise

BatchOrder.check = check
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    (spy := tmp_path_factory.mktemp("spy") / "sitecustomize.py").write_text(LOG_RETRIES)
    with ExitStack() as stack:
        with pytest.MonkeyPatch.context() as patched:
            patched.setenv("PYTHONPATH", str(spy.parent))
            running = stack.enter_context(
                running_cluster(tmp_path_factory.mktemp("cluster"), nodes=1, settings=SETTINGS)
            )
        yield running


@pytest.fixture(scope="module")
def admin(cluster):
    with Admin({"bootstrap.servers": cluster.bootstrap}) as connected:
        yield connected


@contextmanager
def calling(cluster, client, topic, **variables):
    def call(name, count=1):
        """Begin `count` overlapping calls, which must all succeed."""
        for _ in range(count):
            program.stdin.write(f"{name}\n".encode())
            time.sleep(0.001)
        errors = [json.loads(program.stdout.readline())["error"] for _ in range(count)]
        assert set(errors) == {None}

    need(missing_client(client))
    cluster.create_topic(topic, partitions=2, replicas=1)
    with start_program(client, cluster.bootstrap, topic, None, IDEMPOTENT="1", **variables) as program:
        try:
            yield call
        finally:
            program.kill()


def wait_for_expiry(admin, topic):
    partitions = [TopicPartition(topic, number) for number in range(2)]
    wait_for(lambda: not any(admin.describe_producers(partitions).values()) or None, "the producer's expiry")


@pytest.mark.parametrize(
    "client", [pytest.param(each, marks=[pytest.mark.release] * (each in MORE_COMMANDS)) for each in PRODUCERS]
)
def test_a_producer_goes_on_after_its_expiry_and_the_deletion_of_its_records(cluster, admin, client):
    def offsets():
        return [[offset for offset, _ in each] for each in read_all(cluster.bootstrap, client, 2).values()]

    with calling(cluster, client, client, ONE_RETRY="1") as call:
        call("produce")
        wait_for_expiry(admin, client)
        call("produce")
        assert offsets() == [[0, 1]] * 2
        # After the expiry, the batches were ahead of the log.
        has_retried = f"NOT_ENOUGH_REPLICAS for topic {client}." in cluster.node(1).log_file.read_text()
        assert has_retried == (client in PROTECTED)
        admin.delete_records({TopicPartition(client, number): 2 for number in range(2)})
        call("produce")
        assert offsets() == [[2]] * 2


@pytest.mark.release
@pytest.mark.parametrize("client", PRODUCERS)
def test_bursts_after_idle_periods_are_stored_once(cluster, admin, client):
    topic, bursts, size = f"bursts-{client}", 5, 200
    with calling(cluster, client, topic) as call:
        call("produce")
        for _ in range(bursts):
            wait_for_expiry(admin, topic)
            call("produce", size)
    assert [len(each) for each in read_all(cluster.bootstrap, topic, 2).values()] == [1 + bursts * size] * 2


def test_kafkajs_loses_no_concurrent_send_when_one_partition_of_a_request_has_forgotten_it(cluster, admin):
    with calling(cluster, "kafkajs", "concurrent", ONE_RETRY="1") as call:
        call("produce")
        wait_for_expiry(admin, "concurrent")
        call("overlap")
    stored = read_all(cluster.bootstrap, "concurrent", 2)
    assert sorted(value for _, value in stored[0]) == [b"alone", b"beside", b"both", b"x"]
    assert [value for _, value in stored[1]] == [b"x", b"both"]
