"""Real clusters for tests, and a producer load that records every acknowledgement."""

import itertools
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TypeVar

from confluent_kafka import (
    OFFSET_BEGINNING,
    OFFSET_END,
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from testkit.local.cluster import LocalCluster, LocalNode, load, signal_node, wait_until_down
from testkit.local.free_ports import free_ports
from testkit.local.readiness import send_request
from testkit.local.up import start_nodes
from tests.invariants import VIOLATED
from tools.verify.history import EXAMPLES_MAX, Kind, Operation, analyse, dump

BLUMFELD = (sys.executable, "-P", "-m", "blumfeld")
#: The directory of each cluster, by its bootstrap servers.
_DIRECTORIES: dict[str, Path] = {}
_SEGMENT = re.compile(r"[0-9]{20}")
#: A traceback, with the message before it.
_TRACEBACK = re.compile(r"^(.*\n)?.*Traceback \(most recent call last\)(.*\n?){1,60}", re.MULTILINE)
_VIOLATION = re.compile(f"{VIOLATED}.*")


def blumfeld(*arguments: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    """Run the command line and wait for it."""
    try:
        return subprocess.run([*BLUMFELD, *arguments], capture_output=True, text=True, check=check, timeout=90)
    except subprocess.CalledProcessError as error:
        error.add_note(error.stdout + error.stderr)
        raise


@contextmanager
def running_cluster(
    directory: Path,
    *options: str,
    nodes: int = 3,
    settings: dict[str, str] | None = None,
    tls: bool = False,
    port_count: int = 0,
) -> Iterator["Cluster"]:
    """Run a cluster in a directory. On exit, stop it and check its logs for tracebacks.

    `options` are further ones of `up`. `port_count` finds free ports for nodes that are added later.
    """
    options += tuple(f"--set={key}={value}" for key, value in (settings or {}).items()) + ("--tls",) * tls
    arguments = [
        "up",
        "-n",
        str(nodes),
        "--dir",
        str(directory),
        "--port",
        str(free_ports(max(nodes, port_count))),
        "--detach",
        *options,
    ]
    done = blumfeld(*arguments, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    cluster = Cluster(load(directory))
    try:
        yield cluster
    finally:
        blumfeld("down", "--dir", str(directory))
    check_logs(directory)


def logged_warnings(nodes: Iterable[LocalNode]) -> list[str]:
    """Return the lines of the nodes' logs that are warnings or errors."""
    lines = (line for node in nodes for line in node.log_file.read_text(errors="replace").splitlines())
    return [line for line in lines if re.search(" (WARNING|ERROR) ", line)]


def check_logs(directory: Path) -> None:
    """Fail if a node or a console has logged an exception or a violated invariant in a file below `directory`."""
    # Unlike `rglob`, `os.walk` passes over a directory that a running node deletes meanwhile.
    for file in (Path(parent, name) for parent, _, names in os.walk(directory) for name in names):
        if file.suffix == ".log" and file.is_file() and not _SEGMENT.match(file.name):
            text = file.read_text(errors="replace")
            found = _TRACEBACK.search(text) or _VIOLATION.search(text)
            assert found is None, f"{file}:\n{found.group()}"


@dataclass
class Cluster:
    local: LocalCluster

    def __post_init__(self) -> None:
        _DIRECTORIES[self.bootstrap] = self.local.directory

    @property
    def bootstrap(self) -> str:
        return self.local.bootstrap_servers

    def node(self, node_id: int) -> LocalNode:
        return self.local.node(node_id)

    def kill(self, node_id: int) -> None:
        signal_node(self.node(node_id), signal.SIGKILL, whole_group=True)
        assert wait_until_down(self.node(node_id), 10)

    def start(self, *node_ids: int) -> None:
        """Start nodes and wait until clients can use them."""
        start_nodes(self.local, [self.node(node_id) for node_id in node_ids])

    def pause(self, node_id: int) -> None:
        signal_node(self.node(node_id), signal.SIGSTOP, whole_group=True)

    def resume(self, node_id: int) -> None:
        signal_node(self.node(node_id), signal.SIGCONT, whole_group=True)

    def create_topic(self, name: str, *, partitions: int = 1, replicas: int = 3, **configs: str) -> None:
        settings = {key.replace("_", "."): value for key, value in configs.items()}
        topic = NewTopic(name, num_partitions=partitions, replication_factor=replicas, config=settings)
        admin = AdminClient({"bootstrap.servers": self.bootstrap})
        admin.create_topics([topic], operation_timeout=10)[name].result(20)

    def partitions(self, topic: str) -> dict[int, tuple[int, list[int]]]:
        """Return partition -> (leader, ISR) from any node that responds."""
        return describe_partitions(self.bootstrap, topic)

    def leader(self, topic: str, partition: int = 0) -> int:
        """Wait until the partition has a leader, and return its id."""
        return wait_for(lambda: found if (found := self.partitions(topic)[partition][0]) > 0 else None, "a leader")

    def wait_full_isr(self, topic: str, size: int = 3, timeout_s: float = 30) -> None:
        """Wait until all brokers in the ISRs report them as full. A broker that has just returned may be stale."""

        def is_full() -> bool | None:
            found = AdminClient({"bootstrap.servers": self.bootstrap}).list_topics(topic, timeout=10)
            members = {member for partition in found.topics[topic].partitions.values() for member in partition.isrs}
            if not members or not members <= found.brokers.keys():
                return None
            views = [partitions_at(found.brokers[each].host, found.brokers[each].port, topic) for each in members]
            return all(len(isr) == size for view in views for _, isr in view.values()) or None

        wait_for(is_full, f"{size} replicas in every ISR of {topic}", timeout_s)

    def active_controller(self) -> int:
        """Return the id of the active controller, according to the nodes' logs."""
        return wait_for(self._controller_in_logs, "an active controller")

    def _controller_in_logs(self) -> int | None:
        """Return the node that most recently logged that it leads the quorum."""
        latest: tuple[str, int] | None = None
        for node in self.local.nodes:
            for line in node.log_file.read_text(errors="replace").splitlines():
                if "is now active, as the leader of term" in line and (latest is None or line[:23] > latest[0]):
                    latest = (line[:23], node.node_id)
        return None if latest is None else latest[1]


T = TypeVar("T")


def wait_for(probe: Callable[[], T | None], what: str, timeout_s: float = 30.0) -> T:
    """Poll `probe` until it returns something other than None. Transient cluster errors count as None."""
    deadline = time.monotonic() + timeout_s
    last: object = None
    while time.monotonic() < deadline:
        try:
            found = probe()
            if found is not None:
                return found
        except KafkaException as error:
            last = error
        time.sleep(0.05)
    raise AssertionError(f"no {what} within {timeout_s} s ({last})")


@dataclass
class Load:
    """Writes numbered records at a steady rate to every partition of a topic, with one idempotent acks=all producer."""

    bootstrap: str
    topic: str
    partitions: int
    per_second: int = 200
    #: Partition -> [(number, offset)] in acknowledgement order. The offset is None if the response was lost and
    #: librdkafka inferred success from a later one; such a record must still be stored exactly once.
    acknowledged: dict[int, list[tuple[int, int | None]]] = field(default_factory=dict)
    #: The time of each acknowledgement.
    times: list[float] = field(default_factory=list)
    #: Record number -> the time it was passed to the producer.
    sent: list[float] = field(default_factory=list)
    #: Acknowledgement times by partition, in the order of `acknowledged`.
    acknowledged_at: dict[int, list[float]] = field(default_factory=dict)
    failed: list[str] = field(default_factory=list)
    #: Where the nodes' logs are, unless the nodes are a `Cluster`.
    directory: Path | None = field(default=None, kw_only=True)
    _stop: threading.Event = field(default_factory=threading.Event)

    def __enter__(self) -> "Load":
        self._thread = threading.Thread(target=self._run)
        self._thread.start()
        wait_for(lambda: self.times or None, "first acknowledgement")
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    def _run(self) -> None:
        producer = Producer(
            {
                "bootstrap.servers": self.bootstrap,
                "enable.idempotence": True,
                "linger.ms": 0,
                "retry.backoff.ms": 20,
                "reconnect.backoff.ms": 20,
                "reconnect.backoff.max.ms": 100,
                "topic.metadata.refresh.interval.ms": 1000,
                # The producer's only connection may be to a paused leader. It tries another node after this timeout.
                "socket.timeout.ms": 5000,
                "delivery.timeout.ms": 120_000,
                # Batches that build up during an outage must fit the smallest segment size used in the tests.
                "batch.size": 10_000,
            }
        )
        started = time.monotonic()
        for number in itertools.count():
            if self._stop.is_set():
                break
            partition = number % self.partitions
            self.sent.append(time.monotonic())
            producer.produce(self.topic, str(number).encode(), partition=partition, on_delivery=self._on_delivery)
            producer.poll(0)
            while (ahead := started + number / self.per_second - time.monotonic()) > 0:
                producer.poll(min(ahead, 0.01))
        left = producer.flush(60)
        if left:
            self.failed.append(f"{left} records got no delivery report")

    def _on_delivery(self, error: KafkaError | None, message: Message) -> None:
        value = message.value()
        assert value is not None
        if error is not None:
            self.failed.append(f"{value!r}: {error}")
            return
        partition = message.partition()
        assert partition is not None
        self.acknowledged.setdefault(partition, []).append((int(value), message.offset()))
        self.times.append(time.monotonic())
        self.acknowledged_at.setdefault(partition, []).append(self.times[-1])

    def longest_outage_s(self, since: float) -> float:
        """Return the longest gap in seconds between consecutive acknowledgements that ended after `since`."""
        times = [when for when in self.times if when >= since - 1.0]
        return max((b - a for a, b in itertools.pairwise(times) if b >= since), default=float("inf"))

    def check(self) -> None:
        """Assert that every acknowledged record is stored exactly once, in order, at its acknowledged offset."""
        with self._keeping_history(None):
            assert not self.failed, self.failed[:5]
            stored = read_all(self.bootstrap, self.topic, self.partitions)
        self.check_stored(stored)

    def check_stored(self, stored: dict[int, list[tuple[int, bytes]]]) -> None:
        """Like `check`, but for records that `read_all` already returned."""
        with self._keeping_history(stored):
            anomalies = analyse(self.history(stored))
            assert not anomalies, "; ".join(map(str, anomalies[:EXAMPLES_MAX]))
            for partition, records in stored.items():
                numbers = [int(value) for _, value in records]
                assert numbers == sorted(numbers), f"partition {partition} is out of order"

    @contextmanager
    def _keeping_history(self, stored: dict[int, list[tuple[int, bytes]]] | None) -> Iterator[None]:
        """Write a failure of the block, and the history, beside the logs of the nodes."""
        try:
            yield
        except Exception as error:
            directory = self.directory or _DIRECTORIES.get(self.bootstrap) or Path(tempfile.mkdtemp())
            (directory / f"{self.topic}-failure.txt").write_text(f"{error}\n")
            (directory / f"{self.topic}-history.jsonl").write_text(dump(self.history(stored)))
            error.add_note(f"the history is in {directory}")
            raise

    def history(self, stored: dict[int, list[tuple[int, bytes]]] | None) -> list[Operation]:
        """Return one operation per record, in acknowledgement order, followed by the final read if there was one."""
        decided: dict[int, tuple[int | None, float]] = {}
        places = dict.fromkeys(self.acknowledged, 0)
        for number, offset in (item for items in self.acknowledged.values() for item in items):
            partition = number % self.partitions
            decided[number] = (offset, self.acknowledged_at[partition][places[partition]])
            places[partition] += 1
        operations = [
            Operation(
                process="load",
                kind=Kind.OK if number in decided else Kind.INFO,
                invoked_s=sent_s,
                completed_s=decided[number][1] if number in decided else sent_s,
                sends=((f"{self.topic}-{number % self.partitions}", number, decided.get(number, (None,))[0]),),
            )
            for number, sent_s in enumerate(self.sent)
        ]
        # Acknowledgements are ordered within a partition, but not across partitions.
        operations.sort(key=lambda operation: operation.completed_s)
        if stored is None:
            return operations
        reads = tuple(
            (f"{self.topic}-{partition}", offset, int(value))
            for partition, records in stored.items()
            for offset, value in records
        )
        return [*operations, Operation(process="final", kind=Kind.OK, reads=reads, final=True)]


def write_in_a_transaction(bootstrap: str, topic: str, partitions: int) -> None:
    """Commit one record to each partition. Brokers then have to verify partitions and write markers for each other."""
    producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": topic, "retry.backoff.ms": 20})
    producer.init_transactions(60)
    producer.begin_transaction()
    for partition in range(partitions):
        producer.produce(topic, b"committed", partition=partition)
    producer.commit_transaction(60)
    # Initializing the same transactional id again waits until the markers are written.
    Producer({"bootstrap.servers": bootstrap, "transactional.id": topic}).init_transactions(60)


def describe_partitions(bootstrap: str, topic: str) -> dict[int, tuple[int, list[int]]]:
    """Return partition -> (leader, ISR) from any broker: librdkafka may ask one that `bootstrap` does not name."""
    found = AdminClient({"bootstrap.servers": bootstrap}).list_topics(topic, timeout=10).topics[topic].partitions
    return {number: (partition.leader, sorted(partition.isrs)) for number, partition in found.items()}


def partitions_at(host: str, port: int, topic: str) -> dict[int, tuple[int, list[int]]]:
    """Return partition -> (leader, ISR) from the metadata of one broker. Raises KafkaException."""
    request = MetadataRequest(topics=[MetadataRequestTopic(name=topic)], allow_auto_topic_creation=False)
    response = send_request(host, port, request, MetadataResponse, 9)
    if response is None or not response.topics[0].partitions:
        raise KafkaException(f"{host}:{port} did not describe the topic {topic}")
    return {each.partition_index: (each.leader_id, sorted(each.isr_nodes)) for each in response.topics[0].partitions}


def read_all(bootstrap: str, topic: str, partitions: int) -> dict[int, list[tuple[int, bytes]]]:
    """Return partition -> [(offset, value)], up to the current high watermarks."""
    consumer = Consumer(
        {"bootstrap.servers": bootstrap, "group.id": "none", "enable.auto.commit": False, "auto.offset.reset": "error"}
    )
    try:
        ends = {
            number: wait_for(partial(_watermarks, consumer, topic, number), "watermarks")
            for number in range(partitions)
        }
        found: dict[int, list[tuple[int, bytes]]] = {number: [] for number in range(partitions)}
        consumer.assign([TopicPartition(topic, number, low) for number, (low, _) in ends.items()])
        wanted = sum(high - low for low, high in ends.values())
        deadline = time.monotonic() + 60
        while sum(map(len, found.values())) < wanted:
            assert time.monotonic() < deadline, f"{wanted} records exist, but not all were received"
            for message in consumer.consume(10_000, timeout=1.0):
                error, number, offset, value = message.error(), message.partition(), message.offset(), message.value()
                assert error is None, error
                assert number is not None
                assert offset is not None
                assert value is not None
                found[number].append((offset, value))
        return found
    finally:
        consumer.close()


def _watermarks(consumer: Consumer, topic: str, partition: int) -> tuple[int, int]:
    """`get_watermark_offsets` sends both requests at once. If the broker becomes the leader between them, librdkafka
    drops the error of the first, and returns the end offset twice.
    """
    offsets = []
    for timestamp in (OFFSET_BEGINNING, OFFSET_END):
        (found,) = consumer.offsets_for_times([TopicPartition(topic, partition, timestamp)], timeout=5)
        if found.error is not None:
            raise KafkaException(found.error)
        assert found.offset >= 0, found
        offsets.append(found.offset)
    return offsets[0], offsets[1]
