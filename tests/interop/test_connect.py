"""Kafka Connect copies a file to a topic exactly once and back while workers and brokers are killed. MirrorMaker copies
topics from Apache Kafka and back.
"""

import json
import time
import urllib.error
import urllib.request
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from testkit.local.free_ports import free_ports
from tests.e2e.harness import Cluster, running_cluster, wait_for
from tests.interop.apache_kafka import running_kafka
from tests.interop.committed import committed_consumer
from tests.interop.java_programs import WAIT_TIMEOUT_S, program
from tests.interop.jvm import KAFKA
from tests.interop.programs import Java
from tests.interop.runs import need

pytestmark = pytest.mark.release


LINES = 3000
SETTINGS = {"min.insync.replicas": "2", "group.initial.rebalance.delay.ms": "100"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A dedicated cluster, because these tests kill nodes."""
    need(Java().missing())
    with running_cluster(tmp_path_factory.mktemp("connect"), settings=SETTINGS) as found:
        yield found


def write_properties(path: Path, settings: dict[str, object]) -> Path:
    path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return path


class Worker:
    """A Connect worker that can be killed and restarted."""

    def __init__(self, cluster: Cluster, directory: Path, number: int) -> None:
        self.port = free_ports(1)
        self._folder = directory
        self._name = f"worker-{number}"
        plugins = directory / "plugins"
        plugins.mkdir(exist_ok=True)
        (jar,) = KAFKA.glob("connect-file-*.jar")
        if not (plugins / jar.name).exists():
            (plugins / jar.name).symlink_to(jar)
        self._settings = write_properties(
            directory / f"{self._name}.properties",
            {
                "bootstrap.servers": cluster.bootstrap,
                "group.id": "connect",
                "listeners": f"http://127.0.0.1:{self.port}",
                "config.storage.topic": "connect-configs",
                "offset.storage.topic": "connect-offsets",
                "status.storage.topic": "connect-status",
                "offset.storage.partitions": 5,
                "exactly.once.source.support": "enabled",
                "key.converter": "org.apache.kafka.connect.storage.StringConverter",
                "value.converter": "org.apache.kafka.connect.storage.StringConverter",
                "offset.flush.interval.ms": 500,
                "session.timeout.ms": 6000,
                "heartbeat.interval.ms": 1000,
                "scheduled.rebalance.max.delay.ms": 2000,
                "plugin.path": plugins,
            },
        )

    def running(self) -> Any:
        return program(self._folder, self._name, "org.apache.kafka.connect.cli.ConnectDistributed", str(self._settings))

    def ask(self, path: str, content: object = None) -> Any:
        request = urllib.request.Request(
            f"http://127.0.0.1:{self.port}{path}",
            data=None if content is None else json.dumps(content).encode(),
            headers={"Content-Type": "application/json"},
        )
        with urllib.request.urlopen(request, timeout=20) as response:
            return json.load(response)

    def is_ready(self) -> bool | None:
        try:
            return self.ask("/connectors") is not None
        except (urllib.error.URLError, ConnectionError, TimeoutError):
            return None


def worker_of(connector: str, workers: Iterable[Worker]) -> Worker | None:
    """Return the worker that runs the connector's task."""
    for worker in workers:
        for task in worker.ask(f"/connectors/{connector}/status")["tasks"]:
            if (task["state"], task["worker_id"]) == ("RUNNING", f"127.0.0.1:{worker.port}"):
                return worker
    return None


def lines_of(bootstrap: str, topic: str) -> Iterator[str]:
    """Yield the committed values of a topic, forever."""
    consumer = committed_consumer(bootstrap, topic, 1)
    try:
        while True:
            message = consumer.poll(0.2)
            yield "" if message is None or message.error() is not None else message.value().decode()
    finally:
        consumer.close()


def gather(lines: Iterator[str], found: list[str], count: int) -> None:
    """Append lines to `found` until it has `count` of them."""
    until_s = time.monotonic() + WAIT_TIMEOUT_S
    while len(found) < count:
        assert time.monotonic() < until_s, f"{len(found)} of {count} lines came"
        line = next(lines)
        if line:
            found.append(line)


def test_a_file_is_copied_to_a_topic_exactly_once_and_back(cluster: Cluster, tmp_path: Path) -> None:
    source, target = tmp_path / "source.txt", tmp_path / "target.txt"
    wanted = [f"line {number}" for number in range(LINES)]
    parts = [wanted[start : start + LINES // 3] for start in range(0, LINES, LINES // 3)]

    def write(part: list[str]) -> None:
        with source.open("a") as file:
            file.writelines(f"{line}\n" for line in part)

    write(parts[0])
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    admin.create_topics([NewTopic("lines", 1, 3)])["lines"].result(20)
    first, second = Worker(cluster, tmp_path, 1), Worker(cluster, tmp_path, 2)
    lines, found = lines_of(cluster.bootstrap, "lines"), []
    with first.running() as first_process, second.running() as second_process:
        processes = {first: first_process, second: second_process}
        wait_for(lambda: (first.is_ready() and second.is_ready()) or None, "the workers", WAIT_TIMEOUT_S)
        for name, kind, settings in (
            ("reader", "Source", {"topic": "lines", "file": str(source), "exactly.once.support": "required"}),
            ("writer", "Sink", {"topics": "lines", "file": str(target)}),
        ):
            config = {"connector.class": f"FileStream{kind}", "tasks.max": "1", **settings}
            first.ask("/connectors", {"name": name, "config": config})
        gather(lines, found, len(parts[0]))
        victim = wait_for(lambda: worker_of("reader", processes), "worker that reads the file", WAIT_TIMEOUT_S)
        write(parts[1])
        processes.pop(victim).kill()
        wait_for(lambda: worker_of("reader", processes), "takeover by the other worker", WAIT_TIMEOUT_S)
        gather(lines, found, len(parts[0]) + len(parts[1]))
        write(parts[2])
        cluster.kill(1)
        with victim.running():
            time.sleep(1.0)
            cluster.start(1)
            gather(lines, found, LINES)
            wait_for(
                lambda: (target.exists() and set(target.read_text().splitlines()) >= set(wanted)) or None,
                "the file", WAIT_TIMEOUT_S,
            )  # fmt: skip
    found.extend(next(lines) for _ in range(5))
    assert [line for line in found if line] == wanted
    for topic in ("connect-configs", "connect-offsets", "connect-status"):
        assert cluster.partitions(topic), topic


def test_topics_are_mirrored_from_apache_kafka_and_back(cluster: Cluster, tmp_path: Path) -> None:
    with running_kafka(tmp_path) as servers:
        kafka = servers["PLAINTEXT"]
        for bootstrap, topic in ((kafka, "theirs"), (cluster.bootstrap, "ours")):
            admin = AdminClient({"bootstrap.servers": bootstrap})
            admin.create_topics([NewTopic(topic, 1, 1)])[topic].result(20)
            producer = Producer({"bootstrap.servers": bootstrap})
            for number in range(100):
                producer.produce(topic, f"{topic} {number}", partition=0)
            assert producer.flush(20) == 0
            # MirrorMaker translates offsets exactly only for the most recent records.
            _commit(bootstrap, topic, 100)
        settings = write_properties(
            tmp_path / "mirror.properties",
            {
                "clusters": "kafka, blumfeld",
                "kafka.bootstrap.servers": kafka,
                "blumfeld.bootstrap.servers": cluster.bootstrap,
                "kafka->blumfeld.enabled": "true",
                "blumfeld->kafka.enabled": "true",
                "topics": "theirs|ours",
                "groups": "readers-.*",
                "replication.factor": 1,
                "checkpoints.topic.replication.factor": 1,
                "heartbeats.topic.replication.factor": 1,
                "offset-syncs.topic.replication.factor": 1,
                "offset.storage.replication.factor": 1,
                "status.storage.replication.factor": 1,
                "config.storage.replication.factor": 1,
                "sync.group.offsets.enabled": "true",
                "emit.checkpoints.interval.seconds": 1,
                "sync.group.offsets.interval.seconds": 1,
                "refresh.topics.interval.seconds": 2,
                "refresh.groups.interval.seconds": 2,
                "offset.lag.max": 0,
            },
        )
        with program(tmp_path, "mirror", "org.apache.kafka.connect.mirror.MirrorMaker", str(settings)):
            for bootstrap, topic, source in (
                (cluster.bootstrap, "kafka.theirs", "theirs"),
                (kafka, "blumfeld.ours", "ours"),
            ):
                wait_for(
                    lambda bootstrap=bootstrap, topic=topic: (
                        topic in AdminClient({"bootstrap.servers": bootstrap}).list_topics(timeout=10).topics or None
                    ),
                    topic, WAIT_TIMEOUT_S,
                )  # fmt: skip
                found: list[str] = []
                gather(lines_of(bootstrap, topic), found, 100)
                assert found == [f"{source} {number}" for number in range(100)]
                wait_for(
                    lambda bootstrap=bootstrap, topic=topic, source=source: (
                        _committed(bootstrap, f"readers-{source}", topic) == 100 or None
                    ),
                    f"the offset of the group in {topic}", WAIT_TIMEOUT_S,
                )  # fmt: skip


def _group(bootstrap: str, name: str) -> Consumer:
    return Consumer({"bootstrap.servers": bootstrap, "group.id": name, "enable.auto.commit": False})


def _commit(bootstrap: str, topic: str, offset: int) -> None:
    consumer = _group(bootstrap, f"readers-{topic}")
    consumer.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)
    consumer.close()


def _committed(bootstrap: str, group: str, topic: str) -> int:
    consumer = _group(bootstrap, group)
    (found,) = consumer.committed([TopicPartition(topic, 0)], 10)
    consumer.close()
    return int(found.offset)
