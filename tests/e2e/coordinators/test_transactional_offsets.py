"""A group's offsets and the records produced from its input are committed atomically (KIP-98, KIP-447)."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from confluent_kafka import Consumer, KafkaException, Message, Producer, TopicPartition

from broker.coordinator.routing import partition_for
from tests.e2e.harness import Cluster, wait_for

pytestmark = pytest.mark.release


OFFSETS = "__consumer_offsets"
RECORDS = 400
#: The maximum number of records per transaction.
STEP = 25


class Copier:
    """Copies each record of a topic to another topic exactly once, despite failures."""

    def __init__(self, cluster: Cluster, name: str, protocol: str) -> None:
        self.target = f"{name}-copied"
        self.consumer = Consumer(
            {
                "bootstrap.servers": cluster.bootstrap,
                "group.id": name,
                "group.protocol": protocol,
                "enable.auto.commit": False,
                "auto.offset.reset": "earliest",
                "log_level": 0,
            }
        )
        self.consumer.subscribe([name])
        self.producer = Producer(
            {"bootstrap.servers": cluster.bootstrap, "transactional.id": name, "linger.ms": 0, "log_level": 0}
        )
        self.producer.init_transactions(30)

    def read(self) -> list[Message]:
        """Return at least one record."""
        return wait_for(
            lambda: [found for found in self.consumer.consume(STEP, 0.5) if found.error() is None] or None,
            "records to copy",
        )

    def write(self, records: list[Message]) -> None:
        """Begin a transaction, produce the records and add the group's offsets to it."""
        self.producer.begin_transaction()
        for record in records:
            self.producer.produce(self.target, record.value(), partition=record.partition())
        read = {record.partition(): record.offset() + 1 for record in records}
        offsets = [TopicPartition(records[0].topic(), partition, offset) for partition, offset in read.items()]
        self.producer.send_offsets_to_transaction(offsets, self.consumer.consumer_group_metadata(), 30)

    def abort(self) -> None:
        """Abort the transaction and seek back to the committed offsets."""
        self.producer.abort_transaction(30)
        for each in self.consumer.committed(self.consumer.assignment(), 30):
            self.consumer.seek(TopicPartition(each.topic, each.partition, max(each.offset, 0)))


@contextmanager
def copier(cluster: Cluster, name: str, protocol: str) -> Iterator[Copier]:
    """Yield a copier for a new topic with two partitions and RECORDS records."""
    for topic in (name, f"{name}-copied"):
        cluster.create_topic(topic, partitions=2)
    source = Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
    for number in range(RECORDS):
        source.produce(name, str(number).encode(), partition=number % 2)
    assert source.flush(30) == 0
    running = Copier(cluster, name, protocol)
    try:
        yield running
    finally:
        running.consumer.close()


def committed_records(cluster: Cluster, topic: str) -> list[list[int]]:
    """Return the values of each partition, in order, as a read_committed consumer sees them."""
    consumer = Consumer(
        {
            "bootstrap.servers": cluster.bootstrap,
            "group.id": "checker",
            "isolation.level": "read_committed",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "log_level": 0,
        }
    )
    found: list[list[int]] = [[], []]
    consumer.assign([TopicPartition(topic, partition, 0) for partition in (0, 1)])
    try:
        ends = 0
        while ends < len(found):
            message = wait_for(lambda: consumer.poll(1.0), "records or the end of a partition")
            if message.error() is None:
                found[message.partition()].append(int(message.value()))
            else:
                ends += 1
    finally:
        consumer.close()
    return found


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_every_record_is_copied_once_although_transactions_abort_and_coordinators_die(
    cluster: Cluster, protocol: str
) -> None:
    name = f"{protocol}-orders"
    with copier(cluster, name, protocol) as copying:
        copied = transactions = 0
        killed = None
        while copied < RECORDS:
            records = copying.read()
            transactions += 1
            try:
                copying.write(records)
                if transactions == 6:
                    # The offsets are written and their transaction is open.
                    cluster.wait_full_isr(OFFSETS)
                    killed = cluster.leader(OFFSETS, partition_for(name, len(cluster.partitions(OFFSETS))))
                    cluster.kill(killed)
                if transactions % 4 == 0:
                    copying.abort()
                    continue
                copying.producer.commit_transaction(30)
            except KafkaException as error:
                if not error.args[0].txn_requires_abort():
                    raise
                copying.abort()
                continue
            copied += len(records)
        assert killed is not None
        committed = copying.consumer.committed([TopicPartition(name, partition) for partition in (0, 1)], 30)
        assert [each.offset for each in committed] == [RECORDS // 2] * 2
    cluster.start(killed)
    assert committed_records(cluster, copying.target) == [list(range(start, RECORDS, 2)) for start in (0, 1)]
