"""The workers of a Kafka Streams application, with their input and their counts."""

import itertools
import subprocess
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from tests.e2e.harness import Cluster, wait_for
from tests.interop.committed import committed_consumer
from tests.interop.jvm import JAVA

PARTITIONS = 4
WAIT_TIMEOUT_S = 180.0
SETTINGS = {
    "min.insync.replicas": "2",
    "group.initial.rebalance.delay.ms": "100",
    "group.streams.initial.rebalance.delay.ms": "100",
    "group.streams.session.timeout.ms": "6000",
    "group.streams.heartbeat.interval.ms": "500",
    "group.streams.num.standby.replicas": "1",
}


class Workers:
    """The processes of one application. Its name ends with the group protocol that it uses."""

    def __init__(self, cluster: Cluster, application: str, counts: str, directory: Path) -> None:
        self._command = (*JAVA, "Counting", cluster.bootstrap, application, counts)
        self._protocol = "streams" if application.endswith("streams") else "classic"
        self._folder = directory
        self._numbers = itertools.count()
        self.running: list[subprocess.Popen[bytes]] = []

    def start(self) -> None:
        """Start another worker, with no local state."""
        directory = self._folder / f"worker-{next(self._numbers)}"
        directory.mkdir()
        with (directory / "log").open("wb") as log:
            self.running.append(
                subprocess.Popen([*self._command, str(directory), self._protocol], stdout=log, stderr=log)
            )

    def kill_one(self) -> None:
        worker = self.running.pop(0)
        worker.kill()
        worker.wait()


@contextmanager
def workers(cluster: Cluster, application: str, counts: str, directory: Path) -> Iterator[Workers]:
    found = Workers(cluster, application, counts, directory)
    try:
        yield found
    finally:
        while found.running:
            found.kill_one()


class Counts:
    """The counts that an application has committed, by key."""

    def __init__(self, cluster: Cluster, topic: str) -> None:
        self._consumer = committed_consumer(cluster.bootstrap, topic, PARTITIONS)
        self.found: dict[str, list[int]] = defaultdict(list)

    def wait_for(self, total: int) -> None:
        """Wait until `total` counts are committed."""
        self.wait_until(lambda: sum(map(len, self.found.values())) >= total, f"{total} counts")

    def wait_until(self, condition: Callable[[], bool], what: str) -> None:
        """Read counts until the condition holds."""

        def read() -> bool | None:
            for message in self._consumer.consume(1000, 0.2):
                if message.error() is None:
                    self.found[message.key().decode()].append(int.from_bytes(message.value(), "big"))
            return condition() or None

        wait_for(read, what, WAIT_TIMEOUT_S)


def create_topics(cluster: Cluster, partition_counts: Mapping[str, int]) -> None:
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    for future in admin.create_topics([NewTopic(name, count, 3) for name, count in partition_counts.items()]).values():
        future.result(20)


def feed(cluster: Cluster, records: Iterator[tuple[str, str, str]]) -> None:
    """Produce records, given as (topic, key, value)."""
    # A foreign-key join looks for a key in the partition that Java's partitioner chooses.
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "partitioner": "murmur2"})
    for topic, key, value in records:
        producer.produce(topic, value, key)
        producer.poll(0)
    assert producer.flush(60) == 0
