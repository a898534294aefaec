"""A backup of Apache Kafka is restored into Blumfeld."""

import os

import pytest
from confluent_kafka import Producer

from blumfeld.sync import Admin
from client.admin.admin import NewTopic
from client.offsets import OffsetAndMetadata
from cluster.ids import TopicPartition
from tests.e2e.copies.backed_up_topics import bounds, read, write
from tests.e2e.harness import blumfeld, running_cluster
from tests.interop.apache_kafka import running_kafka

pytestmark = pytest.mark.release


TOPICS = {"codecs": 2, "large": 1, "transactions": 1}
LARGE = TopicPartition("large", 0)


def contents(config):
    with Admin(config) as admin:
        committed = {key: at.offset for key, at in admin.list_group_offsets("audit").items()}
        quotas = admin.describe_client_quotas()
    return bounds(config, TOPICS), read(config, TOPICS), read(config, TOPICS, "read_committed"), committed, quotas


def test_records_offsets_groups_and_quotas_arrive_as_they_were(tmp_path):
    folder = str(tmp_path / "saved")
    with running_kafka(tmp_path, {"log.retention.hours": "1000"}) as places:
        source = {"bootstrap.servers": places["PLAINTEXT"]}
        with Admin(source) as admin:
            admin.create_topics([NewTopic(name=name, partitions=count) for name, count in TOPICS.items()])
            for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
                write(source, "codecs", range(200), **{"compression.type": codec})
            blumfeld("backup", folder, "-b", places["PLAINTEXT"])
            # More than one fetch holds, so that Kafka cuts a batch off.
            producer = Producer(source)
            for _ in range(50):
                producer.produce("large", os.urandom(100_000))
            assert producer.flush(30) == 0
            producer = Producer({**source, "transactional.id": "payments"})
            producer.init_transactions(60)
            for end in (producer.commit_transaction, producer.abort_transaction, producer.commit_transaction):
                producer.begin_transaction()
                producer.produce("transactions", end.__name__.encode())
                assert producer.flush(30) == 0
                end(30)
            assert admin.delete_records({LARGE: 3}) == {LARGE: 3}
            assert admin.alter_group_offsets("audit", {LARGE: OffsetAndMetadata(7)}) == {LARGE: None}
            admin.alter_client_quotas({"user": "alice"}, {"producer_byte_rate": 1000.0})
        output = blumfeld("backup", folder, "-b", places["PLAINTEXT"]).stdout
        expected = contents(source)
    assert "passwords" in output
    assert len(expected[2]["transactions", 0]) == 2
    with running_cluster(tmp_path / "lab", nodes=1) as cluster:
        blumfeld("restore", folder, "-b", cluster.bootstrap)
        assert contents({"bootstrap.servers": cluster.bootstrap}) == expected
        assert "retention.ms=3600000000" in blumfeld("topic", "describe", "large", "-b", cluster.bootstrap).stdout
