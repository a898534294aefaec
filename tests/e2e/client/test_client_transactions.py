"""Exactly-once processing with our own client: each input record yields one output record, even when nodes are
killed.
"""

import threading
from pathlib import Path

import pytest

from client.errors import AbortableError, FatalError
from client.sync import Consumer, Producer
from cluster.ids import TopicPartition
from tests.e2e.harness import Cluster, blumfeld, wait_for

pytestmark = pytest.mark.release


PARTITIONS = 3


def read(cluster: Cluster, topic: str) -> list[int]:
    """Return the committed numbers in `topic`, sorted."""
    partitions = [TopicPartition(topic, number) for number in range(PARTITIONS)]
    with Consumer(
        bootstrap_servers=cluster.bootstrap, isolation_level="read_committed", auto_offset_reset="earliest"
    ) as consumer:
        consumer.assign(partitions)
        ends = consumer.end_offsets(partitions)
        found: list[int] = []
        while any(consumer.position(partition) < end for partition, end in ends.items()):
            found += [int(record.value or b"") for record in consumer.poll(500)]
    return sorted(found)


class Worker:
    """Copies numbers from "in" to "out" and commits its consumer offsets in the same transactions."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self._cluster = cluster
        self._name = name
        self._stop = threading.Event()
        #: The number of records in committed transactions.
        self.done = 0
        self.failure: BaseException | None = None
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def stop(self) -> None:
        self._stop.set()
        self._thread.join()

    def _run(self) -> None:
        settings = {"bootstrap.servers": self._cluster.bootstrap, "retry.backoff.ms": "20"}
        reading = {
            "group.id": "workers",
            "enable.auto.commit": "false",
            "auto.offset.reset": "earliest",
            "max.poll.records": "10",
            # A member cannot leave the group while the coordinator is down, so the rebalance waits for this timeout.
            "session.timeout.ms": "6000",
        }
        try:
            with Consumer(settings | reading) as consumer, Producer(settings, transactional_id=self._name) as producer:
                consumer.subscribe(["in"])
                while not self._stop.is_set():
                    self._work(consumer, producer)
        except BaseException as failure:
            self.failure = failure

    def _work(self, consumer: Consumer, producer: Producer) -> None:
        records = consumer.poll(100)
        if not records:
            return
        try:
            with producer.transaction():
                for record in records:
                    producer.send("out", record.value, key=record.value)
                producer.send_offsets(consumer.consumed(), consumer.group_metadata)
            self.done += len(records)
        except AbortableError:
            # This happens, for example, when a rebalance has moved the partitions to another worker.
            consumer.seek_to_committed()


def test_each_record_is_processed_once_despite_node_kills_and_rebalances(cluster: Cluster) -> None:
    cluster.create_topic("in", partitions=PARTITIONS)
    cluster.create_topic("out", partitions=PARTITIONS)
    count = 0
    workers = [Worker(cluster, "first")]
    feeder = Producer(bootstrap_servers=cluster.bootstrap, retry_backoff_ms=20)

    def feed(more: int) -> None:
        """Return when nearly all records are processed."""
        nonlocal count
        for number in range(count, count + more):
            feeder.send("in", b"%d" % number, key=b"%d" % number)
        count += more
        wait_for_all_but(100)

    def wait_for_all_but(left: int) -> None:
        def progress() -> bool | None:
            failed = any(worker.failure for worker in workers)
            return failed or sum(worker.done for worker in workers) >= count - left or None

        wait_for(progress, f"{count - left} records", 60)
        assert [worker.failure for worker in workers if worker.failure] == []

    try:
        for victim in (1, 2, 3):
            feed(300)
            workers.append(Worker(cluster, f"beside {victim}"))
            cluster.kill(victim)
            feed(300)
            workers[victim - 1].stop()
            cluster.start(victim)
            cluster.wait_full_isr("in")
            cluster.wait_full_isr("out")
        feeder.flush()
        wait_for_all_but(0)
    finally:
        for worker in workers:
            worker.stop()
        feeder.close()
    assert read(cluster, "out") == list(range(count))


def test_the_command_line_writes_reads_shows_and_aborts_transactions(cluster: Cluster, tmp_path: Path) -> None:
    cluster.create_topic("lines", partitions=PARTITIONS)
    (tmp_path / "lines").write_text("1\n2\n3\n")

    def run(*arguments: str) -> str:
        return blumfeld(*arguments, "-b", cluster.bootstrap).stdout

    def committed() -> tuple[list[str], int]:
        done = blumfeld("consume", "lines", "--from", "beginning", "-e", "-b", cluster.bootstrap, check=False)
        assert ("an open transaction holds back 1 offset" in done.stderr) == bool(done.returncode), done.stderr
        return sorted(done.stdout.split()), done.returncode

    run("produce", "lines", "--file", str(tmp_path / "lines"), "--transactional-id", "piped")
    with Producer(bootstrap_servers=cluster.bootstrap, transactional_id="open") as producer:
        producer.begin()
        producer.send_and_wait("lines", b"4", partition=1)
        assert committed() == (["1", "2", "3"], 1)
        assert run("transaction", "list", "--state", "Ongoing", "--format", "kafka") == "open\n"
        assert "blocks read_committed consumers of lines/1" in run("transaction", "describe", "open")
        assert "open is aborted" in run("transaction", "abort", "open")
        with pytest.raises(FatalError, match="PRODUCER_FENCED"):
            producer.commit()
    assert committed() == (["1", "2", "3"], 0)
    assert run("transaction", "hanging", "--silent-for", "1ms") == ""
