"""Records come back after a wrong retention, a deleted topic and a wrong clock, while the cluster runs."""

import os
import pty
import subprocess
import time
from contextlib import closing, suppress

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

from broker.log.reserve import DiskReserve
from cluster.host.disk import HostDisk
from cluster.storage import DELETED_SEGMENTS
from tests.e2e.harness import BLUMFELD, blumfeld, running_cluster, wait_for

pytestmark = pytest.mark.release


#: Makes the wall clock of a process a year fast for as long as a file exists.
WRONG_CLOCK = """
import os, time
true_ns = time.time_ns
time.time_ns = lambda: true_ns() + os.path.exists({!r}) * 365 * 86400 * 10**9
time.time = lambda: time.time_ns() / 10**9
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    root = tmp_path_factory.mktemp("undo")
    (root / "sitecustomize.py").write_text(WRONG_CLOCK.format(str(root / "ahead")))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PYTHONPATH", str(root), prepend=os.pathsep)
        with running_cluster(root / "lab", settings={"log.retention.check.interval.ms": "300"}) as cluster:
            patch.setenv("KAFKA_BOOTSTRAP_SERVERS", cluster.bootstrap)
            yield cluster


def read(lab, topic):
    """Return all that a read_committed consumer gets of the first two partitions."""
    settings = {"group.id": "undo", "enable.partition.eof": True, "enable.auto.commit": False}
    consumer = Consumer({"bootstrap.servers": lab.bootstrap, "fetch.wait.max.ms": 10, **settings})
    consumer.assign([TopicPartition(topic, number, OFFSET_BEGINNING) for number in (0, 1)])
    records, ended = [], set()
    while len(ended) < 2:
        each = consumer.poll(30)
        if each.error() is None:
            records.append(
                (each.partition(), each.offset(), each.key(), each.value(), each.headers(), each.timestamp())
            )
        else:
            assert each.error().code() == KafkaError._PARTITION_EOF
            ended.add(each.partition())
    consumer.close()
    return sorted(records)


def fill(lab, topic):
    """Write 200 committed and 100 aborted records to two of three partitions, and return the committed ones."""
    lab.create_topic(topic, partitions=3, segment_bytes="4096", retention_ms="604800000")
    settings = {"transactional.id": topic, "compression.type": "lz4", "batch.num.messages": 10}
    producer = Producer({"bootstrap.servers": lab.bootstrap, **settings})
    producer.init_transactions(30)
    for end in (producer.commit_transaction, producer.abort_transaction, producer.commit_transaction):
        producer.begin_transaction()
        for number in range(100):
            value, time_ms = os.urandom(50) if number % 10 else None, int(time.time() * 1000) - number
            producer.produce(topic, value, b"%d" % number, number % 2, timestamp=time_ms, headers={"h": b"%d" % number})
        producer.flush(30)
        end(30)
    return wait_for(lambda: records if len(records := read(lab, topic)) == 200 else None, "the committed records")


def listed(topic, *directories):
    rows = (line.split() for line in blumfeld("salvage", "list", *directories).stdout.splitlines())
    return [row for row in rows if row[0] == topic]


def wait_until_set_aside(topic, *directories):
    # Each partition has 150 records and three markers.
    expected = [[number, "0", "to", "152", "3"] for number in "01"]
    wait_for(lambda: [[*row[2:6], row[8]] for row in listed(topic, *directories)] == expected or None, "three copies")


def on_terminal(answer, *arguments):
    keyboard, terminal = pty.openpty()
    with open(keyboard, "wb", 0) as keys, open(terminal, "rb") as stdin:
        keys.write(answer)
        return subprocess.run([*BLUMFELD, *arguments], stdin=stdin, capture_output=True, text=True, timeout=90)


def test_records_come_back_after_a_retention_of_seven_milliseconds(lab):
    records, alter = fill(lab, "typo"), ("topic", "alter", "typo", "--set", "retention.ms=7")
    declined = on_terminal(b"n\n", *alter)
    assert declined.returncode == 1
    assert "retention will remove up to 306 of the 306 records of typo" in declined.stderr
    assert "retention.ms=7" not in blumfeld("topic", "describe", "typo", "--format", "kafka").stdout
    assert "up to 306" in subprocess.run([*BLUMFELD, *alter], input="", capture_output=True, text=True).stderr
    wait_until_set_aside("typo")
    assert read(lab, "typo") == []
    wait_for(lambda: "set aside for salvage undo" in blumfeld("cluster", "status").stdout or None, "the status")
    assert "give --to a new name" in blumfeld("salvage", "undo", "typo", "--to", "typo", check=False).stderr
    # As on separate machines, each run has the files of one node.
    for node in lab.local.nodes:
        assert "200 records of typo restored" in blumfeld("salvage", "undo", "typo", str(node.directory)).stdout
    assert (read(lab, "typo-restored"), len(lab.partitions("typo-restored"))) == (records, 3)

    blumfeld("topic", "clear", "typo")
    wait_for(lambda: not list(lab.local.directory.glob(f"*/*/{DELETED_SEGMENTS}/typo-*")) or None, "the erasure")
    assert "nothing of typo is set aside" in blumfeld("salvage", "undo", "typo", check=False).stderr


def test_a_deleted_topic_comes_back_after_a_restart_also_if_its_name_was_used_before(lab):
    directory = str(lab.local.directory)
    fill(lab, "orders")
    blumfeld("topic", "delete", "orders")
    wait_until_set_aside("orders")
    earlier_id, records = listed("orders")[0][1], fill(lab, "orders")
    blumfeld("topic", "delete", "orders")
    blumfeld("down", "--dir", directory)
    (topic_id,) = {row[1] for row in listed("orders", directory)} - {earlier_id}
    lab.start(1, 2, 3)
    assert "2 topics had the name orders" in blumfeld("salvage", "undo", "orders", check=False).stderr
    blumfeld("salvage", "undo", "orders", "--id", topic_id, "--to", "orders")
    assert (read(lab, "orders"), len(lab.partitions("orders"))) == (records, 3)


def test_records_come_back_after_the_clock_of_the_machine_was_a_year_ahead(lab):
    records, ahead = fill(lab, "clock"), lab.local.directory.parent / "ahead"
    ahead.touch()
    try:
        wait_until_set_aside("clock")
    finally:
        ahead.unlink()
    assert read(lab, "clock") == []
    blumfeld("salvage", "undo", "clock")
    assert read(lab, "clock-restored") == records


def write(disk):
    with closing(disk.open("file")) as file:
        return file.pwrite([bytes(2**20)], 0) == 2**20


@pytest.mark.parametrize(
    ("lacking", "change"),
    [
        ("bytes", write),
        ("bytes", lambda disk: write(HostDisk(f"{disk.root}/controller", log_dir=disk))),
        ("bytes", lambda disk: disk.has_capacity(2**20)),
        ("bytes", lambda disk: DiskReserve(disk, 2**19).hold()),
        ("inodes", lambda disk: disk.open("new", create=True).close() is None),
        ("inodes", lambda disk: disk.mkdir("new") is None),
    ],
)
def test_no_write_fails_for_the_space_of_deleted_segments(tmp_path, lacking, change):
    mount = ["mount", "-t", "tmpfs", "-o", "size=4m,nr_inodes=32", "none", tmp_path]
    if subprocess.run(mount, capture_output=True).returncode:
        pytest.skip("cannot mount a small file system")
    try:
        for name in (DELETED_SEGMENTS, "controller", ""):
            (tmp_path / name).mkdir(exist_ok=True)
            (tmp_path / name / "file").touch()
        with suppress(OSError):
            for number in range(99):
                (tmp_path / DELETED_SEGMENTS / f"{number}.segment").write_bytes(bytes(2**20 * (lacking == "bytes")))
        assert change(HostDisk(str(tmp_path)))
        assert os.listdir(tmp_path / DELETED_SEGMENTS) == ["file"]
    finally:
        subprocess.run(["umount", "--lazy", tmp_path], check=True)
