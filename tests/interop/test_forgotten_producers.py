"""An idempotent producer with a single retry goes on after its partition has forgotten it, as with Apache Kafka."""

import json
from contextlib import contextmanager

import pytest

from blumfeld import TopicPartition
from blumfeld.sync import Admin
from tests.e2e.harness import read_all, running_cluster, wait_for
from tests.interop.callers import COMMANDS, start_program
from tests.interop.clients import CLIENTS
from tests.interop.runs import need

SETTINGS = {"producer.id.expiration.ms": "2000", "producer.id.expiration.check.interval.ms": "100"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("cluster"), nodes=1, settings=SETTINGS) as running:
        yield running


@pytest.fixture(scope="module")
def admin(cluster):
    with Admin({"bootstrap.servers": cluster.bootstrap}) as connected:
        yield connected


@contextmanager
def calling(cluster, client, topic):
    def call(name):
        program.stdin.write(f"{name}\n".encode())
        assert json.loads(program.stdout.readline()) == {"call": name, "error": None}

    need(CLIENTS[client].missing())
    cluster.create_topic(topic, partitions=2, replicas=1)
    with start_program(client, cluster.bootstrap, topic, None, ONE_RETRY="1") as program:
        try:
            yield call
        finally:
            program.kill()


def wait_for_expiry(admin, topic):
    partitions = [TopicPartition(topic, number) for number in range(2)]
    wait_for(lambda: not any(admin.describe_producers(partitions).values()) or None, "the producer's expiry")


@pytest.mark.parametrize("client", [each for each in COMMANDS if each != "kcat"])
def test_a_producer_goes_on_after_its_expiry_and_the_deletion_of_its_records(cluster, admin, client):
    def offsets():
        return [[offset for offset, _ in each] for each in read_all(cluster.bootstrap, client, 2).values()]

    with calling(cluster, client, client) as call:
        call("produce")
        wait_for_expiry(admin, client)
        call("produce")
        assert offsets() == [[0, 1]] * 2
        admin.delete_records({TopicPartition(client, number): 2 for number in range(2)})
        call("produce")
        assert offsets() == [[2]] * 2


def test_kafkajs_loses_no_concurrent_send_when_one_partition_of_a_request_has_forgotten_it(cluster, admin):
    with calling(cluster, "kafkajs", "concurrent") as call:
        call("produce")
        wait_for_expiry(admin, "concurrent")
        call("overlap")
    stored = read_all(cluster.bootstrap, "concurrent", 2)
    assert sorted(value for _, value in stored[0]) == [b"alone", b"beside", b"both", b"x"]
    assert [value for _, value in stored[1]] == [b"x", b"both"]
