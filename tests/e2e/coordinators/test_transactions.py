"""Transactions with librdkafka are atomic for consumers, even when nodes are killed."""

import itertools
import threading
import time
from collections.abc import Callable

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from tests.e2e.harness import Cluster, wait_for

pytestmark = pytest.mark.release


PARTITIONS = 3


def transactional(cluster: Cluster, name: str) -> Producer:
    producer = Producer(
        {
            "bootstrap.servers": cluster.bootstrap,
            "transactional.id": name,
            "linger.ms": 0,
            "retry.backoff.ms": 20,
            "reconnect.backoff.ms": 20,
            "reconnect.backoff.max.ms": 100,
            "socket.timeout.ms": 5000,
        }
    )
    producer.init_transactions(30)
    return producer


def read(cluster: Cluster, topic: str, *, committed: bool = True) -> list[list[bytes]]:
    """Return the values of each partition that are visible at the given isolation level."""
    consumer = Consumer(
        {
            "bootstrap.servers": cluster.bootstrap,
            "group.id": "reader",
            "enable.auto.commit": False,
            "auto.offset.reset": "earliest",
            "enable.partition.eof": True,
            "isolation.level": "read_committed" if committed else "read_uncommitted",
        }
    )
    found: list[list[bytes]] = [[] for _ in range(PARTITIONS)]
    left = set(range(PARTITIONS))
    consumer.assign([TopicPartition(topic, number, 0) for number in left])
    deadline = time.monotonic() + 30
    while left:
        assert time.monotonic() < deadline, f"partitions {left} were not read to the end"
        message = consumer.poll(1)
        if message is None:
            continue
        partition = message.partition()
        assert partition is not None
        if message.error() is not None:
            left.discard(partition)
        else:
            found[partition].append(message.value() or b"")
    consumer.close()
    return found


@pytest.mark.promise
def test_a_transaction_is_read_when_it_is_committed_and_never_when_it_is_aborted(cluster: Cluster) -> None:
    cluster.create_topic("first", partitions=PARTITIONS)
    producer = transactional(cluster, "first")
    for number in range(4):
        producer.begin_transaction()
        for partition in range(PARTITIONS):
            producer.produce("first", b"%d" % number, partition=partition)
        producer.flush()
        assert read(cluster, "first") == [[b"%d" % each for each in range(0, number, 2)]] * PARTITIONS
        if number % 2:
            producer.abort_transaction(10)
        else:
            producer.commit_transaction(10)
    assert read(cluster, "first") == [[b"0", b"2"]] * PARTITIONS
    assert read(cluster, "first", committed=False) == [[b"0", b"1", b"2", b"3"]] * PARTITIONS


class Writer:
    """Runs transactions in a loop, each writing its number to every partition. Every third one is aborted."""

    def __init__(self, cluster: Cluster, topic: str) -> None:
        self._producer = transactional(cluster, topic)
        self._topic = topic
        self._stop = threading.Event()
        self.committed: list[int] = []
        self.failure: BaseException | None = None

    def __enter__(self) -> "Writer":
        self._thread = threading.Thread(target=self._run)
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    def wait_for_more(self, count: int = 20) -> None:
        """Wait until `count` more transactions are committed."""
        wanted = len(self.committed) + count
        wait_for(lambda: len(self.committed) >= wanted or self.failure or None, "committed transactions", 60)
        assert self.failure is None

    def _run(self) -> None:
        try:
            for number in itertools.count():
                if self._stop.is_set():
                    return
                if self._write(number):
                    self.committed.append(number)
        except KafkaException as error:
            self.failure = error

    def _write(self, number: int) -> bool:
        """Return whether the transaction was committed. A failed one is aborted, and its number is not reused."""
        producer = self._producer
        producer.begin_transaction()
        try:
            for partition in range(PARTITIONS):
                producer.produce(self._topic, b"%d" % number, partition=partition)
            # librdkafka cannot abort a transaction before the broker has confirmed its start.
            producer.flush(30)
            if number % 3:
                self._retry(producer.commit_transaction)
                return True
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
        self._retry(producer.abort_transaction)
        return False

    @staticmethod
    def _retry(end: Callable[[float], None]) -> None:
        """Retry a commit or abort until its outcome is known."""
        while True:
            try:
                return end(10)
            except KafkaException as error:
                if not error.args[0].retriable():
                    raise


class Reader:
    """Continuously reads committed records and collects the values of each partition."""

    def __init__(self, cluster: Cluster, topic: str) -> None:
        self._consumer = Consumer(
            {
                "bootstrap.servers": cluster.bootstrap,
                "group.id": "live",
                "enable.auto.commit": False,
                "auto.offset.reset": "error",
                "isolation.level": "read_committed",
                "reconnect.backoff.max.ms": 100,
            }
        )
        self._consumer.assign([TopicPartition(topic, number, 0) for number in range(PARTITIONS)])
        self._stop = threading.Event()
        self.seen: list[list[int]] = [[] for _ in range(PARTITIONS)]
        self.errors: list[str] = []

    def __enter__(self) -> "Reader":
        self._thread = threading.Thread(target=self._run)
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()
        self._consumer.close()

    def _run(self) -> None:
        while not self._stop.is_set():
            message = self._consumer.poll(0.1)
            if message is None:
                continue
            partition, value = message.partition(), message.value()
            if message.error() is not None or partition is None or value is None:
                self.errors.append(str(message.error()))
            else:
                self.seen[partition].append(int(value))


def test_transactions_stay_atomic_when_leaders_and_coordinators_are_killed(cluster: Cluster) -> None:
    cluster.create_topic("whole", partitions=PARTITIONS)
    with Reader(cluster, "whole") as reader:
        committed = _write_while_nodes_die(cluster)
        wait_for(lambda: all(len(seen) >= len(committed) for seen in reader.seen) or None, "all that was committed")
    assert reader.seen == [committed] * PARTITIONS
    assert not reader.errors
    assert read(cluster, "whole") == [[b"%d" % number for number in committed]] * PARTITIONS


def _write_while_nodes_die(cluster: Cluster) -> list[int]:
    """Return the numbers of the committed transactions."""
    with Writer(cluster, "whole") as writer:
        for partition in range(PARTITIONS):
            writer.wait_for_more()
            victim = cluster.leader("whole", partition)
            cluster.kill(victim)
            writer.wait_for_more()
            cluster.start(victim)
            cluster.wait_full_isr("whole")
        writer.wait_for_more()
    assert writer.failure is None
    return writer.committed
