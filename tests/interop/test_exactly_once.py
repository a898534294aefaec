"""Transactional copiers produce each input record exactly once and in order, while they and the brokers are killed."""

import signal
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from tests.e2e.harness import Cluster, running_cluster, wait_for
from tests.interop.committed import committed_consumer
from tests.interop.copiers import COPIERS, WORKERS, copying, missing
from tests.interop.runs import need

RECORDS = 100_000
BATCH = 750
PARTITIONS = 4
SETTINGS = {"min.insync.replicas": "2", "group.initial.rebalance.delay.ms": "100"}
#: Many times as long as a test takes without faults.
WAIT_TIMEOUT_S = 120.0


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A dedicated cluster, because these tests kill nodes."""
    with running_cluster(tmp_path_factory.mktemp("exactly-once"), settings=SETTINGS) as found:
        yield found


@pytest.fixture(params=[pytest.param(name, marks=[pytest.mark.release] * (name != "java")) for name in COPIERS])
def client(request: pytest.FixtureRequest) -> str:
    need(missing(request.param))
    return request.param


def make_topics(cluster: Cluster, *names: str) -> None:
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    for future in admin.create_topics([NewTopic(name, PARTITIONS, 3) for name in names]).values():
        future.result(20)


def fill(cluster: Cluster, topic: str, count: int) -> dict[int, list[int]]:
    """Write `count` numbers and return them by partition."""
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "linger.ms": 20})
    for number in range(count):
        while True:
            try:
                producer.produce(topic, b"%d" % number, partition=number % PARTITIONS)
                break
            except BufferError:
                producer.poll(0.1)
    assert producer.flush(60) == 0
    return {partition: list(range(partition, count, PARTITIONS)) for partition in range(PARTITIONS)}


class CommittedReader:
    """Reads committed records in the background into `found`, by partition."""

    def __init__(self, cluster: Cluster, topic: str) -> None:
        self.found: dict[int, list[int]] = {partition: [] for partition in range(PARTITIONS)}
        self._consumer = committed_consumer(cluster.bootstrap, topic, PARTITIONS)
        self._ends = threading.Event()
        self._thread = threading.Thread(target=self._read, daemon=True)

    def __enter__(self) -> "CommittedReader":
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ends.set()
        self._thread.join()
        self._consumer.close()

    def _read(self) -> None:
        while not self._ends.is_set():
            for message in self._consumer.consume(1000, 0.1):
                if message.error() is None:
                    self.found[message.partition()].append(int(message.value()))

    @property
    def count(self) -> int:
        return sum(map(len, self.found.values()))


def test_each_record_is_copied_once_when_brokers_and_copiers_are_killed(
    client: str, cluster: Cluster, tmp_path: Path
) -> None:
    source, target = f"{client}-source", f"{client}-target"
    make_topics(cluster, source, target)
    wanted = fill(cluster, source, RECORDS)
    with (
        CommittedReader(cluster, target) as reader,
        copying(client, cluster.bootstrap, source, target, BATCH, tmp_path) as work,
    ):
        names = [f"{client}-{number}" for number in range(WORKERS.get(client, 2))]
        running = [work.start(name) for name in names]
        wait_for(lambda: reader.count > RECORDS // 20 or None, "the first copies", WAIT_TIMEOUT_S)
        for number in range(6):
            if number % 2:
                which = number // 2 % len(names)
                running[which].kill()
                running[which] = work.start(names[which])
            else:
                node_id = number // 2 % 3 + 1
                cluster.kill(node_id)
                time.sleep(1.0)
                cluster.start(node_id)
            before = reader.count
            wait_for(
                lambda before=before: reader.count > min(before + RECORDS // 20, RECORDS - 1) or None,
                "more copies", WAIT_TIMEOUT_S,
            )  # fmt: skip
        wait_for(lambda: reader.count >= RECORDS or None, "all copies", WAIT_TIMEOUT_S)
        # Wait a moment to check that no duplicates follow.
        time.sleep(1.0)
        assert reader.found == wanted
    with CommittedReader(cluster, target) as later:
        wait_for(lambda: later.count >= RECORDS or None, "everything, read again", WAIT_TIMEOUT_S)
        assert later.found == wanted


@pytest.mark.release
def test_a_fenced_copier_writes_nothing_more(client: str, cluster: Cluster, tmp_path: Path) -> None:
    source, target = f"{client}-zombie-source", f"{client}-zombie-target"
    make_topics(cluster, source, target)
    count = RECORDS // 5
    wanted = fill(cluster, source, count)
    with (
        CommittedReader(cluster, target) as reader,
        copying(client, cluster.bootstrap, source, target, 100, tmp_path) as work,
    ):
        zombie = work.start(f"{client}-zombie")
        wait_for(lambda: reader.count > count // 20 or None, "the first copies", WAIT_TIMEOUT_S)
        zombie.process.send_signal(signal.SIGSTOP)
        work.start(f"{client}-zombie")
        wait_for(lambda: reader.count >= count or None, "all copies", WAIT_TIMEOUT_S)
        zombie.process.send_signal(signal.SIGCONT)
        more = fill(cluster, source, count)
        wait_for(lambda: reader.count >= 2 * count or None, "more copies", WAIT_TIMEOUT_S)
        time.sleep(1.0)
        assert reader.found == {partition: wanted[partition] + more[partition] for partition in wanted}
        wait_for(lambda: "fenced" in zombie.lines or None, "the end of the zombie")
