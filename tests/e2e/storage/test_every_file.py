"""A sample of the enumeration in `tests/unit/broker/maintenance/test_every_file.py`, with real nodes and librdkafka.

Each partition gets another pair of a kind of file and a harm, so that one restart tries them all.
"""

import shutil
from itertools import product

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from broker.log import names
from tests.e2e.harness import blumfeld, running_cluster, wait_for

PARTITIONS = 32
SETTINGS = {
    "log.segment.bytes": "1024",
    "log.index.interval.bytes": "200",
    "log.cleaner.backoff.ms": "200",
    "log.flush.offset.checkpoint.interval.ms": "500",
    "replica.high.watermark.checkpoint.interval.ms": "500",
}
CONFIG = {"cleanup.policy": "compact,delete", "min.cleanable.dirty.ratio": "0"}


def flip(path, _older):
    content = bytearray(path.read_bytes())
    for at in range(len(content))[17:18]:
        content[at] ^= 1
    path.write_bytes(content)


HARMS = (
    lambda path, _older: path.unlink(),
    lambda path, _older: path.write_bytes(path.read_bytes()[: path.stat().st_size // 2]),
    lambda path, older: older.exists() and shutil.copyfile(older, path),
    flip,
)


def write(cluster, numbers):
    """Write one transaction for each number to all partitions, and abort every third."""
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "writer", "log_level": 0})
    producer.init_transactions(60)
    for number in numbers:
        producer.begin_transaction()
        for partition in range(PARTITIONS):
            producer.produce("t", bytes(100), b"%d" % number, partition)
        producer.flush()
        (producer.commit_transaction if number % 3 else producer.abort_transaction)(60)


def read(cluster):
    settings = {"group.id": "unused", "enable.partition.eof": True, "enable.auto.commit": False, "log_level": 0}
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "fetch.wait.max.ms": 50, **settings})
    consumer.assign([TopicPartition("t", partition, -2) for partition in range(PARTITIONS)])
    found, ended = [[] for _ in range(PARTITIONS)], set()
    while len(ended) < PARTITIONS:
        message = consumer.poll(60)
        assert message is not None, f"only {sorted(ended)} were read to their ends"
        if message.error() is None:
            found[message.partition()].append(int(message.key()))
        elif message.error().code() == KafkaError._PARTITION_EOF:
            ended.add(message.partition())
    consumer.close()
    return found


def start_as_leader(cluster):
    def leads():
        blumfeld("topic", "elect", "t", "-b", cluster.bootstrap, check=False)
        return all(leader == 1 and len(isr) == 3 for leader, isr in cluster.partitions("t").values()) or None

    cluster.start(1)
    wait_for(leads, "node 1 as the leader of all partitions", 60)


@pytest.mark.parametrize(("how", "harm_outside"), [("stop", flip), ("kill", HARMS[2])], ids=["stopped", "killed"])
def test_no_damaged_file_of_one_node_changes_what_a_reader_gets(tmp_path, how, harm_outside):
    lab, older = tmp_path / "lab", tmp_path / "older"
    with running_cluster(lab, settings=SETTINGS) as cluster:
        admin, data = AdminClient({"bootstrap.servers": cluster.bootstrap}), cluster.node(1).directory / "data"
        topic = NewTopic("t", PARTITIONS, replica_assignment=[[1, 2, 3]] * PARTITIONS, config=CONFIG)
        admin.create_topics([topic])["t"].result(30)
        write(cluster, range(7))
        blumfeld("node", "stop", "1", "--dir", str(lab))
        shutil.copytree(data, older, ignore=shutil.ignore_patterns("*reserve"))
        start_as_leader(cluster)
        write(cluster, range(7, 14))
        blumfeld("topic", "delete-records", "t", "--before", "4", "-b", cluster.bootstrap)
        expected = [[number for number in range(2, 14) if number % 3]] * PARTITIONS
        wait_for(lambda: read(cluster) == expected or None, "the committed records")
        wait_for(lambda: all(any(each.glob("*.gapindex")) for each in data.glob("t-*")) or None, "compaction")
        blumfeld("node", how, "1", "--dir", str(lab))
        kinds = {path.name.rpartition(".")[2] for path in data.glob("t-*/*")} - {"deleted", "cleaned", "tmp"}
        for partition, (kind, harm) in zip(range(PARTITIONS), product(sorted(kinds), HARMS), strict=True):
            for path in data.glob(f"t-{partition}/*{kind}"):
                harm(path, older / path.relative_to(data))
        for name in (*names.CHECKPOINTS, names.CATALOGS[0]):
            harm_outside(data / name, older / name)
        start_as_leader(cluster)
        assert read(cluster) == expected
        blumfeld("cluster", "status", "--wait", "--timeout", "60s", "-b", cluster.bootstrap)
