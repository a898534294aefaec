"""Backups of a running cluster, restored into clusters of other sizes and compared record by record."""

import itertools
import json
import shutil
import stat
import subprocess
import threading
import time
from collections import Counter
from contextlib import contextmanager

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from blumfeld.sync import Admin
from client.admin.admin import ConfigChange, ConfigResource, ResourceType
from client.offsets import OffsetAndMetadata
from cluster.ids import TopicPartition as Key
from cluster.metadata.balancing import DRAINED_BROKERS
from testkit.local.free_ports import free_ports
from tests.e2e.copies.backed_up_topics import bounds, read, write
from tests.e2e.harness import BLUMFELD, Load, blumfeld, running_cluster, wait_for
from tests.e2e.processes import is_connected

pytestmark = pytest.mark.release


AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
#: The topics, with their partition counts.
ALL = dict.fromkeys(("compacted", "trimmed", "emptied", "open", "never", "again"), 1)
ALL |= {"stamped": 2, "load": 3, "transfers": 3}
IDEMPOTENT = {"enable.idempotence": True}
CLEANER = {"log.cleaner.backoff.ms": "100"}


@contextmanager
def transferring(config, name):
    """Run transactions that write their number to three partitions and commit it as an offset; abort every third."""
    stop, committed, errors = threading.Event(), [], []

    def run():
        producer = Producer({**config, "transactional.id": name, "linger.ms": 0, "retry.backoff.ms": 10})
        consumer = Consumer({**config, "group.id": name})
        producer.init_transactions(60)
        for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count(1)):
            producer.begin_transaction()
            try:
                for partition in range(3):
                    producer.produce("transfers", b"%d" % number, name.encode(), partition=partition)
                offsets = [TopicPartition("load", 0, number)]
                producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), 60)
                producer.flush(60)
                if number % 3:
                    producer.commit_transaction(60)
                    committed.append(number)
                    continue
            except KafkaException as error:
                if not error.args[0].txn_requires_abort():
                    errors.append(error)
                    break
            producer.abort_transaction(60)
        consumer.close()

    thread = threading.Thread(target=run)
    thread.start()
    try:
        wait_for(lambda: committed or None, "a commit")
        yield committed
    finally:
        stop.set()
        thread.join()
    assert not errors


def fill(cluster, config):
    """Write the topics that stay as they are, and the other kinds of state. Return a producer in a transaction."""
    compaction = {"cleanup_policy": "compact", "segment_ms": "1", "min_cleanable_dirty_ratio": "0"}
    cluster.create_topic("compacted", **compaction)
    cluster.create_topic("stamped", partitions=2, message_timestamp_type="LogAppendTime", retention_ms="-1")
    for topic in ("trimmed", "emptied", "open", "never", "again", "load", "transfers"):
        cluster.create_topic(topic, partitions=ALL[topic], min_insync_replicas="2")
    for start in range(0, 300, 100):
        write(config, "compacted", range(start, start + 100), keys=7, **{"compression.type": "lz4"})
    write(config, "compacted", [10**5])
    for codec in ("gzip", "snappy", "zstd"):
        write(config, "stamped", range(100), **{"compression.type": codec})
    for topic in ("trimmed", "emptied", "again"):
        write(config, topic, range(50), **{"linger.ms": 100})
        write(config, topic, range(50, 100), **{"linger.ms": 100})
    with Admin(config) as admin:
        admin.delete_records({Key("trimmed", 0): 75, Key("emptied", 0): 100})
        admin.alter_group_offsets("audit", {Key("trimmed", 0): OffsetAndMetadata(80, "a note")})
        admin.alter_share_group_offsets("workers", {Key("trimmed", 0): 90})
        admin.alter_client_quotas({"user": "alice", "client-id": None}, {"producer_byte_rate": 1e6})
        admin.alter_configs(ConfigResource(ResourceType.BROKER, ""), [ConfigChange("message.max.bytes", "2000000")])
        admin.alter_configs(
            ConfigResource(ResourceType.GROUP, "workers"), [ConfigChange("share.auto.offset.reset", "earliest")]
        )
    at = ("-b", cluster.bootstrap)
    for user in ("alice", "admin"):
        subprocess.run([*BLUMFELD, "user", "create", user, *at], input="her own", text=True, check=True)
    blumfeld("acl", "add", "--allow-principal", "alice", "--consumer", "--topic", "trimmed", "--group", "g", *at)
    wait_for(lambda: len(read(config, {"compacted": 1})["compacted", 0]) == 8 or None, "compaction")
    producer = Producer({**config, "transactional.id": "open", "transaction.timeout.ms": 600_000})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce("open", b"undecided")
    producer.flush(30)
    write(config, "open", range(3))
    return producer


def settings_of(config):
    """Return what a restore must carry over besides records."""
    resources = [
        *(ConfigResource(ResourceType.TOPIC, topic) for topic in ALL),
        ConfigResource(ResourceType.GROUP, "workers"),
    ]
    with Admin(config) as admin:
        return (
            {
                resource: {entry.name: entry.value for entry in entries if entry.name != "min.insync.replicas"}
                for resource, entries in admin.describe_configs(resources).items()
            },
            admin.describe_acls(),
            admin.describe_client_quotas(),
            {group: admin.list_group_offsets(group) for group in ("audit", "one", "two")},
            [(each.partition, each.start_offset) for each in admin.list_share_group_offsets("workers")],
        )


def plain(cluster):
    return {"bootstrap.servers": cluster.bootstrap}


class Source:
    """The backups of a three-node cluster, and what its readers saw."""

    def __init__(self, directory):
        self.folder, self.under_load = directory / "backup", [directory / f"under-load-{n}" for n in range(2)]
        with running_cluster(directory / "source", settings=AUTHORIZER | CLEANER) as cluster:
            config, command = plain(cluster), ("backup", str(self.folder), "-b", cluster.bootstrap)
            undecided = fill(cluster, config)
            with Load(cluster.bootstrap, "load", 3) as load, transferring(config, "one"), transferring(config, "two"):
                blumfeld(*command)
                shutil.copytree(self.folder, self.under_load[0])
                self.acknowledged_before = {number: len(each) for number, each in load.acknowledged.items()}
                victim = cluster.leader("transfers")
                running = subprocess.Popen([*BLUMFELD, *command], stderr=subprocess.PIPE, text=True)
                wait_for(lambda: is_connected(running.pid, cluster.node(victim).port) or running.poll(), "a connection")
                cluster.kill(victim)
                _, errors = running.communicate(timeout=90)
                assert running.returncode == 0, errors
                shutil.copytree(self.folder, self.under_load[1])
            assert not load.failed
            self.loaded = read(config, {"load": 3, "transfers": 3})
            blumfeld("topic", "delete", "again", "-b", cluster.bootstrap)
            cluster.create_topic("again", replicas=2)
            write(config, "again", range(1000, 1200), **IDEMPOTENT)
            assert "has deleted again" in blumfeld(*command).stdout
            self.unchanged_run = blumfeld(*command).stdout
            self.bounds, self.settings = bounds(config, ALL), settings_of(config)
            # The restore aborts the open transaction, so readers must see what they see here after an abort.
            undecided.abort_transaction(60)
            self.bounds[Key("open", 0)] = (0, 5)
            wait_for(lambda: bounds(config, ALL) == self.bounds or None, "the abort marker")
            self.records = {level: read(config, ALL, level) for level in ("read_uncommitted", "read_committed")}

    def assert_restored_in(self, config):
        assert bounds(config, ALL) == self.bounds
        for level, expected in self.records.items():
            assert read(config, ALL, level) == expected
        assert settings_of(config) == self.settings


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    return Source(tmp_path_factory.mktemp("backup"))


def test_a_run_without_new_records_copies_nothing_and_all_files_are_private(source):
    assert "copied 0 B" in source.unchanged_run
    for path in (source.folder, *source.folder.rglob("*")):
        assert not stat.S_IMODE(path.stat().st_mode) & 0o077, path


@pytest.mark.parametrize("number", [0, 1], ids=["all nodes up", "a node killed"])
def test_a_backup_under_load_has_each_transaction_whole_or_not_at_all(source, tmp_path, number):
    with running_cluster(tmp_path, nodes=1) as cluster:
        blumfeld("restore", str(source.under_load[number]), "--skip-acls", "-b", cluster.bootstrap)
        config = plain(cluster)
        for key, records in read(config, {"load": 3, "transfers": 3}).items():
            assert records == source.loaded[key][: len(records)]
            assert key[0] != "load" or number == 0 or len(records) >= source.acknowledged_before[key[1]]
        committed = read(config, {"transfers": 3}, "read_committed")
        copies = Counter((key, int(value)) for records in committed.values() for _, _, key, value, _ in records)
        assert set(copies.values()) == {3}
        assert all(value % 3 for _, value in copies)
        with Admin(config) as admin:
            for name in ("one", "two"):
                last = max(value for key, value in copies if key == name.encode())
                assert admin.list_group_offsets(name)[Key("load", 0)].offset == last
            keys = [Key("transfers", partition) for partition in range(3)]
            stable, ends = (admin.list_offsets(dict.fromkeys(keys, -1), isolation_level=level) for level in (1, 0))
            assert stable == ends


def test_a_restore_names_what_retention_will_empty_and_drops_the_old_brokers_ids(tmp_path):
    folder, defaults = str(tmp_path / "backup"), ConfigResource(ResourceType.BROKER, "")
    with running_cluster(tmp_path / "old", nodes=1) as cluster:
        cluster.create_topic("by-default", replicas=1)
        cluster.create_topic("kept", replicas=1, retention_ms="-1")
        cluster.create_topic("own", replicas=1, retention_ms="60000")
        producer = Producer(plain(cluster))
        for topic in ("by-default", "kept", "own"):
            producer.produce(topic, b"two hours old", timestamp=int(time.time() - 7200) * 1000)
        assert producer.flush(30) == 0
        with Admin(plain(cluster)) as admin:
            changes = [ConfigChange("log.retention.ms", "3600000"), ConfigChange(DRAINED_BROKERS, "4,5")]
            admin.alter_configs(defaults, changes)
        blumfeld("backup", folder, "-b", cluster.bootstrap)
    with running_cluster(tmp_path / "new", nodes=1) as cluster:
        restore = ("restore", folder, "-b", cluster.bootstrap)
        assert "retention" not in blumfeld(*restore, "--dry-run", "--set", "retention.ms=-1").stdout
        for options in (["--dry-run"], []):
            assert "whole partitions of by-default, own, which" in blumfeld(*restore, *options).stdout
        with Admin(plain(cluster)) as admin:
            restored = {entry.name for entry in admin.describe_configs([defaults])[defaults]}
        assert restored & {"log.retention.ms", DRAINED_BROKERS} == {"log.retention.ms"}


def test_three_nodes_are_restored_into_one_and_that_one_into_three_secure_ones(source, tmp_path):
    second, lab = tmp_path / "second", tmp_path / "lab"
    with running_cluster(tmp_path / "one", nodes=1, settings=AUTHORIZER) as cluster:
        at, config = ("-b", cluster.bootstrap), plain(cluster)
        damaged = shutil.copytree(source.folder, tmp_path / "damaged")
        victim = max(damaged.glob("batches/*"), key=lambda path: path.stat().st_size)
        victim.write_bytes(victim.read_bytes()[:-1] + b"\xff")
        assert "checksum does not match" in blumfeld("restore", str(damaged), *at, check=False).stderr

        # The refusal has left the cluster new.
        assert "aborted 1 transaction" in blumfeld("restore", str(source.folder), *at).stdout
        source.assert_restored_in(config)
        assert "not new" in blumfeld("restore", str(source.folder), *at, check=False).stderr
        assert "another cluster" in blumfeld("backup", str(source.folder), *at, check=False).stderr
        blumfeld("backup", str(second), *at)

    blumfeld("up", "--secure", "--dir", str(lab), "--port", str(free_ports(3)), "--detach")
    try:
        at, config = ("--dir", str(lab)), json.loads((lab / "client.json").read_text())
        assert "already had for: admin" in blumfeld("restore", str(second), "-r", "3", *at).stdout
        blumfeld("backup", str(tmp_path / "third"), *at)
        # The followers have everything, too.
        blumfeld("node", "kill", "1", *at)
        source.assert_restored_in(config)
        alice = (*at, "-X", "sasl.username=alice", "-X", "sasl.password=her own")
        assert len(blumfeld("consume", "trimmed", "--from", "beginning", "-e", *alice).stdout.splitlines()) == 25
        assert blumfeld("backup", str(tmp_path / "hers"), *alice, check=False).returncode == 4

        # A new producer that reused an id of the restored logs would be taken for a duplicate, or be fenced.
        with Admin(config) as admin:
            before = {each.producer_id for each in admin.describe_producers([Key("again", 0)])[Key("again", 0)]}
            write(config, "again", range(200), **IDEMPOTENT)
            after = {each.producer_id for each in admin.describe_producers([Key("again", 0)])[Key("again", 0)]}
        assert min(after - before) > 10**9 > max(before)
        assert len(read(config, {"again": 1})["again", 0]) == 400
    finally:
        blumfeld("down", "--dir", str(lab))
