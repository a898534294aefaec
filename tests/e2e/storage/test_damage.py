"""Disks that are corrupted, fill up or lose files while a node is stopped or running.

A node repairs its data, or refuses to join and logs why. No acknowledged record is lost, the other nodes keep running,
and in the end all replicas are identical.
"""

import os
import shutil
import signal
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from cluster.errors import ErrorCode
from cluster.records.batch import checksum_matches, iterate_batches
from cluster.records.record import decode_records
from cluster.storage import RESERVE_FILE
from cluster.wire.codec import records_view
from testkit.local.cluster import ClusterError
from tests.e2e.harness import Cluster, Load, blumfeld, read_all, running_cluster, wait_for
from tests.e2e.processes import is_running
from tests.e2e.raw import Raw
from tests.e2e.storage.small_disks import NODES, data, small_disk

pytestmark = pytest.mark.release


#: The node whose disk is damaged.
VICTIM = 3
RECORDS = 400
SETTINGS = {
    # Checkpoint recovery points and high watermarks often, so that there is checkpointed data to damage.
    "log.flush.offset.checkpoint.interval.ms": "200",
    "replica.high.watermark.checkpoint.interval.ms": "200",
    "log.segment.bytes": "16384",
    "log.index.interval.bytes": "512",
    "blumfeld.log.scrub.backoff.ms": "1000",
    "blumfeld.log.scrub.bytes.per.second": str(64 * 2**20),
}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("cluster"), settings=SETTINGS) as found:
        yield found


def fill(cluster: Cluster, *topics: str) -> None:
    """Write records in many small batches, and wait until all are acknowledged."""
    failed: list[str] = []
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "batch.size": 1000})
    for number in range(RECORDS):
        for topic in topics:
            producer.produce(
                topic,
                b"%d " % number + b"x" * 100,
                partition=0,
                on_delivery=lambda error, message: failed.append(str(error)) if error is not None else None,
            )
        producer.poll(0)
    assert producer.flush(30) == 0
    assert not failed, failed[:3]


def folder(cluster: Cluster, node_id: int, topic: str) -> Path:
    return data(cluster, node_id) / f"{topic}-0"


def logs(cluster: Cluster, node_id: int, topic: str) -> list[Path]:
    return sorted(folder(cluster, node_id, topic).glob("[0-9]" * 20 + ".log"))


def content(cluster: Cluster, node_id: int, topic: str) -> bytes:
    return b"".join(path.read_bytes() for path in logs(cluster, node_id, topic))


def wait_equal(cluster: Cluster, topic: str) -> None:
    """Wait until the replicas are byte-identical. Writes have stopped, so every log ends at the high watermark."""

    def equal() -> bool | None:
        first, *others = (content(cluster, node_id, topic) for node_id in NODES)
        return (len(first) > 0 and all(other == first for other in others)) or None

    wait_for(equal, f"equal logs of {topic}")


def wait_checkpointed(cluster: Cluster, node_id: int, *topics: str) -> None:
    """Wait until the node's checkpointed recovery points are at the end of the logs."""
    path = data(cluster, node_id) / "recovery-point-offset-checkpoint"
    wanted = {b"%s 0 %d" % (topic.encode(), RECORDS) for topic in topics}
    wait_for(lambda: (path.exists() and wanted <= set(path.read_bytes().splitlines())) or None, "recovery points")


def flip(path: Path, position: int) -> None:
    with path.open("r+b") as file:
        file.seek(position, os.SEEK_SET if position >= 0 else os.SEEK_END)
        byte = file.read(1)
        file.seek(-1, os.SEEK_CUR)
        file.write(bytes([byte[0] ^ 0x40]))


def log_text(cluster: Cluster, node_id: int) -> str:
    return cluster.node(node_id).log_file.read_text(errors="replace")


def check_stored(cluster: Cluster, topic: str, count: int = RECORDS) -> None:
    stored = read_all(cluster.bootstrap, topic, 1)[0]
    assert [(offset, int(value.split()[0])) for offset, value in stored] == [(n, n) for n in range(count)]


def stop(cluster: Cluster, node_id: int) -> None:
    """Stop a node with a controlled shutdown."""
    pid = cluster.node(node_id).pid
    assert pid is not None
    os.kill(pid, signal.SIGTERM)
    wait_for(lambda: cluster.node(node_id).pid is None or None, f"the end of node {node_id}")


def truncate(path: Path, size: int) -> None:
    with path.open("r+b") as file:
        file.truncate(max(0, size))


def on_each(pattern: str, action: Callable[[Path], object]) -> "Damage":
    """Return a damage that applies `action` to every file that matches `pattern`."""

    def damage(_: list[Path], folder: Path) -> None:
        for path in sorted(folder.glob(pattern)):
            action(path)

    return damage


def append(path: Path, garbage: bytes) -> None:
    with path.open("ab") as file:
        file.write(garbage)


Damage = Callable[[list[Path], Path], object]

#: Kinds of damage to one partition. Each function takes its segment files and its directory.
FOLDER_DAMAGE: dict[str, Damage] = {
    "flip-sealed": lambda segments, _: flip(segments[0], 700),
    "flip-active": lambda segments, _: flip(segments[-1], 100),
    "flip-last-byte": lambda segments, _: flip(segments[-1], -1),
    "cut-last-batch": lambda segments, _: truncate(segments[-1], segments[-1].stat().st_size - 7),
    "cut-active-to-nothing": lambda segments, _: truncate(segments[-1], 0),
    "lose-active": lambda segments, _: shutil.move(segments[-1], segments[-1].with_suffix(".lost")),
    "lose-middle": lambda segments, _: shutil.move(segments[1], segments[1].with_suffix(".lost")),
    "garbage-behind": lambda segments, _: append(segments[-1], b"\xa5" * 1000),
    "zeros-behind": lambda segments, _: append(segments[-1], bytes(4096)),
    "index-cut": on_each("*index", lambda path: truncate(path, path.stat().st_size // 2)),
    "index-zeroed": on_each("*index", lambda path: path.write_bytes(bytes(path.stat().st_size))),
    "index-noise": on_each("*index", lambda path: path.write_bytes(b"\xff" * 1003)),
    "index-lost": on_each("*index", Path.unlink),
    "epochs-lost": on_each("leader-epoch-checkpoint", Path.unlink),
    "epochs-noise": on_each("leader-epoch-checkpoint", lambda path: path.write_bytes(b"0\n1\n7 x\n")),
    "snapshots-lost": on_each("*.snapshot", Path.unlink),
    "snapshots-noise": on_each("*.snapshot", lambda path: path.write_bytes(b"\x01" * 50)),
    "metadata-lost": on_each("partition.metadata", Path.unlink),
    "metadata-noise": on_each("partition.metadata", lambda path: path.write_bytes(b"\xff\xfe")),
    "strangers": lambda _, folder: [(folder / name).write_bytes(b"?") for name in ("notes.txt", "5.log", "x.index")],
    "folder-lost": lambda _, folder: shutil.rmtree(folder),
    "folder-emptied": on_each("*", Path.unlink),
}


@pytest.mark.parametrize("orderly", [False, True], ids=["killed", "stopped"])
def test_a_partition_that_is_damaged_while_its_node_is_down_recovers(cluster: Cluster, orderly: bool) -> None:
    """Applies every kind of damage at once, each to its own partition."""
    topics = {f"{'stopped' if orderly else 'killed'}-{name}": damage for name, damage in FOLDER_DAMAGE.items()}
    create_led_by_victim(cluster, *topics)
    fill(cluster, *topics)
    wait_checkpointed(cluster, VICTIM, *topics)
    if orderly:
        stop(cluster, VICTIM)
    else:
        cluster.kill(VICTIM)
    for topic, damage in topics.items():
        segments = logs(cluster, VICTIM, topic)
        assert len(segments) > 2
        damage(segments, folder(cluster, VICTIM, topic))
    (data(cluster, VICTIM) / "foo-0").mkdir(exist_ok=True)
    (data(cluster, VICTIM) / "a file of somebody").write_text("?")
    cluster.start(VICTIM)
    read_from_victim(cluster, *topics)
    for topic in topics:
        wait_equal(cluster, topic)
    assert (data(cluster, VICTIM) / "a file of somebody").exists()
    for node_id in NODES:
        assert "Traceback" not in log_text(cluster, node_id)
    for node_id in (1, 2):
        assert "are corrupt (" not in log_text(cluster, node_id), "the other nodes are not affected"


def create_led_by_victim(cluster: Cluster, *topics: str) -> None:
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    wanted = [NewTopic(topic, num_partitions=1, replica_assignment=[[VICTIM, 1, 2]]) for topic in topics]
    for created in admin.create_topics(wanted, operation_timeout=10).values():
        created.result(20)
    wait_led_by_victim(cluster, *topics)


def wait_led_by_victim(cluster: Cluster, *topics: str) -> None:
    """Wait until the victim, which is the preferred leader, leads all topics with a full ISR."""
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})

    def led() -> bool | None:
        found = admin.list_topics(timeout=10).topics
        states = [(found[topic].partitions[0].leader, sorted(found[topic].partitions[0].isrs)) for topic in topics]
        return all(state == (VICTIM, list(NODES)) for state in states) or None

    wait_for(led, "full ISRs led by the victim")


def read_from_victim(cluster: Cluster, *topics: str) -> None:
    """Read all records from the victim, whose broker may have to repair them or restart first."""
    for topic in topics:
        wait_for(
            lambda topic=topic: read_from(cluster, VICTIM, topic) == list(range(RECORDS)) or None, f"all of {topic}"
        )
    wait_led_by_victim(cluster, *topics)


def read_from(cluster: Cluster, node_id: int, topic: str) -> list[int] | None:
    """Return the numbers of a node's records in order, or None if it does not serve all of them."""
    found: list[int] = []
    try:
        with Raw(cluster.node(node_id).port) as raw:
            while True:
                # Only leaders serve this version (KIP-392).
                response = raw.fetch(topic, len(found), version=10)
                if response.error_code in (ErrorCode.KAFKA_STORAGE_ERROR, ErrorCode.NOT_LEADER_OR_FOLLOWER):
                    return None
                assert response.error_code == ErrorCode.NONE
                data = bytes(records_view(response.records) or b"")
                if not data:
                    return found
                for position, header in iterate_batches(data):
                    assert header.base_offset == len(found)
                    assert checksum_matches(data, header, position)
                    records = decode_records(data, header, position)
                    found += [int((record.value or b"").split()[0]) for record in records]
    except ConnectionError:
        return None


def test_lost_or_corrupt_checkpoints_lose_no_records(cluster: Cluster) -> None:
    create_led_by_victim(cluster, "checkpoints")
    fill(cluster, "checkpoints")
    names = ("recovery-point-offset-checkpoint", "replication-offset-checkpoint")
    for damaged in (None, b"\xff" * 77, b"0\n1\ncheckpoints 0 999999\n"):
        wait_checkpointed(cluster, VICTIM, "checkpoints")
        cluster.kill(VICTIM)
        for name in names:
            path = data(cluster, VICTIM) / name
            path.unlink() if damaged is None else path.write_bytes(damaged)
        cluster.start(VICTIM)
        read_from_victim(cluster, "checkpoints")
        wait_equal(cluster, "checkpoints")


def refusal(cluster: Cluster) -> str:
    """Return the error with which the victim refuses to start."""
    with pytest.raises(ClusterError) as caught:
        cluster.start(VICTIM)
    assert "Traceback" not in str(caught.value)
    wait_for(lambda: cluster.node(VICTIM).pid is None or None, "the end of the node")
    return str(caught.value)


def test_a_node_whose_data_directory_has_no_valid_identity_refuses_to_start(cluster: Cluster) -> None:
    create_led_by_victim(cluster, "whose")
    fill(cluster, "whose")
    stop(cluster, VICTIM)
    path = data(cluster, VICTIM) / "meta.properties"
    text = path.read_text()
    path.unlink()
    assert "no meta.properties" in refusal(cluster)
    path.write_text("")
    assert "meta.properties cannot be read" in refusal(cluster)
    path.write_text(text.replace("node.id=3", "node.id=1"))
    assert "belongs to node 1" in refusal(cluster)
    check_stored(cluster, "whose")
    path.write_text(text)
    cluster.start(VICTIM)
    read_from_victim(cluster, "whose")


@pytest.mark.promise
def test_a_node_with_an_empty_disk_fetches_everything(cluster: Cluster) -> None:
    create_led_by_victim(cluster, "nothing")
    fill(cluster, "nothing")
    stop(cluster, VICTIM)
    shutil.rmtree(data(cluster, VICTIM))
    data(cluster, VICTIM).mkdir()
    cluster.start(VICTIM)
    read_from_victim(cluster, "nothing")
    wait_equal(cluster, "nothing")


# The journal of the controllers.


def journal(cluster: Cluster) -> Path:
    return data(cluster, VICTIM) / "__cluster_metadata" / "raft" / "journal"


def test_a_controller_with_a_damaged_journal_copies_the_metadata_from_the_others(cluster: Cluster) -> None:
    create_led_by_victim(cluster, "journal")
    fill(cluster, "journal")
    cluster.kill(VICTIM)
    flip(journal(cluster), 100)
    damaged = journal(cluster).read_bytes()
    said_before = len(log_text(cluster, VICTIM))
    cluster.start(VICTIM)
    cluster.wait_full_isr("journal")
    assert (journal(cluster).parents[1] / "raft.damaged-1" / "journal").read_bytes() == damaged
    # Before that, there would be no majority without node 1.
    wait_for(lambda: "can vote again" in log_text(cluster, VICTIM)[said_before:] or None, "a voter that caught up")
    cluster.kill(1)
    create_on(cluster, "without-node-1", 2, 3)
    fill(cluster, "without-node-1")
    cluster.start(1)
    read_from_victim(cluster, "journal")
    check_stored(cluster, "without-node-1")


def create_on(cluster: Cluster, topic: str, *replicas: int) -> None:
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
    wanted = NewTopic(topic, num_partitions=1, replica_assignment=[list(replicas)])

    def create() -> bool:
        admin.create_topics([wanted], operation_timeout=10)[topic].result(20)
        return True

    wait_for(create, f"creation of {topic}")


def test_a_torn_end_of_the_journal_is_truncated(cluster: Cluster) -> None:
    cluster.kill(VICTIM)
    with journal(cluster).open("ab") as file:
        file.write(b"\xabR\x9dj" + b"\x01" * 40)
    cluster.start(VICTIM)
    cluster.kill(1)
    create_on(cluster, "torn", 2, 3)
    cluster.start(1)


# While the node runs.


def test_damage_in_all_copies_is_repaired_and_lost_records_are_reported_until_given_up(cluster: Cluster) -> None:
    create_led_by_victim(cluster, "rot")
    fill(cluster, "rot")
    wait_equal(cluster, "rot")
    written, pids = content(cluster, VICTIM, "rot"), [cluster.node(node_id).pid for node_id in NODES]
    for node_id in NODES:
        flip(logs(cluster, node_id, "rot")[0], 3000 * node_id)
    flip(logs(cluster, VICTIM, "rot")[-1], 7)
    check_stored(cluster, "rot")
    wait_for(lambda: all(content(cluster, node_id, "rot") == written for node_id in NODES) or None, "the repair")

    _, lost = next(iterate_batches(logs(cluster, VICTIM, "rot")[1].read_bytes()))
    for node_id in NODES:
        cluster.pause(node_id)
    for node_id in NODES:
        flip(logs(cluster, node_id, "rot")[1], 70)
    for node_id in NODES:
        cluster.resume(node_id)
    named = f"offsets {lost.base_offset} to {lost.last_offset} of rot/0"

    def is_named() -> bool | None:
        status = blumfeld("cluster", "status", "-b", cluster.bootstrap, check=False).stdout
        return (status.startswith("unhealthy") and named in status and status.count("no replica has") == 3) or None

    wait_for(is_named, "the lost offsets in the status")
    assert blumfeld("topic", "give-up", "rot", "-b", cluster.bootstrap).stdout == f"gave up {named}\n"
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "rot", "enable.auto.commit": False})
    consumer.assign([TopicPartition("rot", 0, 0)])
    offsets = [message.offset() for message in consumer.consume(RECORDS - lost.record_count, 30)]
    consumer.close()
    assert offsets == [n for n in range(RECORDS) if not lost.base_offset <= n <= lost.last_offset]
    wait_equal(cluster, "rot")
    assert [cluster.node(node_id).pid for node_id in NODES] == pids


def test_a_vanished_data_directory_stops_its_node_and_nothing_is_lost(cluster: Cluster) -> None:
    create_led_by_victim(cluster, "gone")
    pid = cluster.node(VICTIM).pid
    assert pid is not None
    with Load(cluster.bootstrap, "gone", 1) as load:
        data(cluster, VICTIM).rename(data(cluster, VICTIM).with_name("elsewhere"))
        wait_for(lambda: None if is_running(pid) else True, "the end of the node")
        wait_for(lambda: cluster.leader("gone") != VICTIM or None, "another leader")
        before = len(load.times)
        wait_for(lambda: len(load.times) > before + load.per_second or None, "progress")
    load.check()
    assert "the log directory failed" in log_text(cluster, VICTIM)
    data(cluster, VICTIM).mkdir()
    cluster.start(VICTIM)
    cluster.wait_full_isr("gone")
    wait_equal(cluster, "gone")


def test_a_full_disk_takes_one_broker_out_until_there_is_space_and_nothing_is_lost(cluster: Cluster) -> None:
    create_led_by_victim(cluster, "full")
    stop(cluster, VICTIM)
    own = data(cluster, VICTIM)
    size = sum(path.stat().st_size for path in own.rglob("*") if path.is_file()) + (32 << 20)
    with ExitStack() as stack:
        stack.callback(cluster.start, VICTIM)
        stack.enter_context(small_disk(own, size))
        stack.callback(lambda: cluster.node(VICTIM).pid is None or cluster.kill(VICTIM))
        cluster.start(VICTIM)
        cluster.wait_full_isr("full")
        wait_for(lambda: cluster.leader("full") == VICTIM or None, "the preferred leader")
        with Load(cluster.bootstrap, "full", 1) as load:
            _fill_up(own / "ballast")
            wait_for(lambda: cluster.leader("full") != VICTIM or None, "another leader")
            before = len(load.times)
            wait_for(lambda: len(load.times) > before + load.per_second or None, "progress")
            wait_for(
                lambda: "the disk of the log directory is full" in log_text(cluster, VICTIM) or None,
                "a word about the disk",
            )
            assert cluster.node(VICTIM).pid is not None, "the node itself is there"
            (own / "ballast").unlink()
            cluster.wait_full_isr("full")
        load.check()
    cluster.wait_full_isr("full")
    wait_equal(cluster, "full")


@pytest.mark.parametrize("remedy", ["delete big", "delete-records big --before end", "alter big --set retention.ms=1"])
def test_disks_that_one_topic_has_filled_are_emptied_by_a_command(tmp_path: Path, remedy: str) -> None:
    with ExitStack() as stack:
        with running_cluster(tmp_path / "lab") as cluster:
            cluster.create_topic("orders")
            cluster.create_topic("big")
        for node_id in NODES:
            (data(cluster, node_id) / RESERVE_FILE).unlink(missing_ok=True)
            stack.enter_context(small_disk(data(cluster, node_id), 24 << 20))
        stack.callback(blumfeld, "down", "--dir", str(tmp_path / "lab"))
        cluster.start(*NODES)
        # A replica that is far ahead of a new leader would truncate its log, and its disk would no longer be full.
        cluster.wait_full_isr("big")
        blumfeld("topic", "elect", "big", "-b", cluster.bootstrap)
        _write_until_unhealthy(cluster, "big")
        blumfeld("topic", *remedy.split(), "-b", cluster.bootstrap)
        blumfeld("cluster", "status", "--wait", "--timeout", "30s", "-b", cluster.bootstrap)
        fill(cluster, "orders")
        for node_id in NODES:
            wait_for(lambda n=node_id: _usable_bytes(data(cluster, n)) > 12 << 20 or None, "free space")


def _usable_bytes(directory: Path) -> int:
    """A broker whose disk was not full yet has set the segments aside, and they give way to any write."""
    return shutil.disk_usage(directory).free + sum(each.stat().st_size for each in directory.glob("*/*.segment"))


def _write_until_unhealthy(cluster: Cluster, topic: str) -> None:
    """Write one record at a time, so that little is left above the high watermark when the disks are full."""
    settings = {"enable.idempotence": True, "linger.ms": 0, "message.timeout.ms": 3000, "log_level": 0}
    producer = Producer({"bootstrap.servers": cluster.bootstrap, **settings})

    def has_stopped() -> bool | None:
        errors = []
        while not any(errors):
            assert len(errors) < 1000, "the disks took more than they can hold"
            producer.produce(topic, bytes(100_000), on_delivery=lambda error, _: errors.append(error))
            producer.flush()
        status = blumfeld("cluster", "status", "-b", cluster.bootstrap, check=False)
        return status.stdout.startswith("unhealthy") or None

    wait_for(has_stopped, "full disks")


def _fill_up(path: Path) -> None:
    with path.open("wb", buffering=0) as file:
        for size in (1 << 20, 1 << 12, 1):
            try:
                while True:
                    file.write(bytes(size))
            except OSError:
                continue
