"""What the tests of an application use instead of sleeps: the cluster's methods, and the same as commands."""

import asyncio
import os
import subprocess
import sys
from contextlib import nullcontext
from pathlib import Path

import confluent_kafka
import pytest
from click.testing import CliRunner

from blumfeld import Avro, ConfigResource, NewTopic, ResourceType, SchemaRegistry, SerializationContext, TopicPartition
from blumfeld.sync import Admin, Consumer, Producer, ShareConsumer
from blumfeld.testing import Cluster, ClusterError, local_cluster
from cli.records.consume import consume
from cli.records.produce import produce
from client.schemas.records.wire import id_prefix, write_path
from client.schemas.registry import SchemaReference, SchemaText
from tests.e2e.harness import BLUMFELD, wait_for
from tools.test_support.registry import ARCHIVE

pytestmark = pytest.mark.release


@pytest.fixture(scope="module")
def cluster():
    with local_cluster(
        settings={"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}
    ) as started:
        yield started


@pytest.fixture
def config(cluster):
    return {"bootstrap.servers": cluster.bootstrap_servers}


def values(records):
    return [record.value for record in records]


def test_an_acknowledged_str_is_found(cluster, config):
    with Producer(config) as producer:
        producer.send("text", "é").result()
    cluster.forget_acknowledged()
    cluster.acknowledged("text", "é")
    cluster.assert_nothing_lost()


def test_an_aborted_record_counts_as_lost(cluster, config):
    with Producer(config, transactional_id="aborting") as producer:
        producer.begin()
        producer.send("aborted", b"a").result()
        producer.abort()
    cluster.forget_acknowledged()
    cluster.acknowledged("aborted", b"a")
    with pytest.raises(AssertionError, match="1 of 1"):
        cluster.assert_nothing_lost()


def test_read_shows_extra_records_and_counts_missing_ones_also_in_an_event_loop(cluster):
    cluster.send("read", {"a": 1}, "b", None, key=7, headers={"h": "v"})

    async def read():
        return cluster.read("read", 2)

    assert values(asyncio.run(read())) == [b'{"a": 1}', b"b", None]
    with pytest.raises(ClusterError, match="3 of 4 records"):
        cluster.read("read", 4, timeout_s=2)


def test_processes_that_start_together_share_the_first_records(cluster):
    reader = (*BLUMFELD, "consume", "shared", "--group", "sharing", "--from", "beginning", "--within", "30s", "-n", "1")
    with cluster.topic("shared", 3):
        for partition in range(3):
            cluster.send("shared", *[partition] * 3, partition=partition)
        command = (*reader, "-X", "group.protocol=classic", "-b", cluster.bootstrap_servers)
        readers = [subprocess.Popen(command, stdout=subprocess.PIPE) for _ in range(3)]
        assert sorted(int(each.communicate(timeout=90)[0]) for each in readers) == [0, 1, 2]


def test_a_topic_that_nobody_has_created_has_no_records(cluster):
    assert cluster.read("absent") == []
    with pytest.raises(ClusterError, match="UNKNOWN_TOPIC"):
        cluster.read("absent", 1, timeout_s=2)


def test_send_takes_headers_as_pairs_and_refuses_a_key_without_a_value(cluster):
    cluster.send("pairs", "a", headers=[("h", "1"), ("h", b"2")])
    assert list(cluster.read("pairs")[0].headers) == [("h", b"1"), ("h", b"2")]
    with pytest.raises(ClusterError, match="None for a tombstone"):
        cluster.send("pairs", key="k")


def test_markers_and_aborted_records_need_not_be_consumed(cluster, config):
    with (
        cluster.topic("paid", 2),
        Producer(config, transactional_id="paying") as producer,
        Consumer(config, group_id="paying") as consumer,
    ):
        for end in (producer.commit, producer.abort):
            producer.begin()
            producer.send("paid", b"a", partition=1).result()
            end()
        consumer.commit({TopicPartition("paid", 0): 0})
        with pytest.raises(ClusterError, match="paid/1 up to offset 0 of"):
            cluster.wait_until_consumed("paying", timeout_s=2)
        consumer.commit({TopicPartition("paid", 1): 1})
        cluster.wait_until_consumed("paying")


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_member_is_awaited_and_evicted(cluster, config, protocol):
    cluster.send("joined", "a")
    consumer = confluent_kafka.Consumer(config | {"group.id": protocol, "group.protocol": protocol, "client.id": "app"})
    assignments = []

    def poll_until_assigned(count):
        def is_assigned():
            consumer.poll(0.1)
            return sum(map(bool, assignments)) >= count or None

        wait_for(is_assigned, f"assignment {count}")

    try:
        consumer.subscribe(["joined"], on_assign=lambda _, partitions: assignments.append(partitions))
        cluster.wait_for_group(protocol, 1)
        poll_until_assigned(1)
        with pytest.raises(ClusterError, match="no member other"):
            cluster.evict(protocol, "other")
        assert len(cluster.evict(protocol, "app")) == 1
        poll_until_assigned(2)
        cluster.wait_for_group(protocol, 1)
    finally:
        consumer.close()
    cluster.wait_for_group(protocol, 0)


def test_a_share_group_is_awaited(cluster, config):
    with cluster.queue("jobs"), ShareConsumer(config, group_id="jobs") as worker:
        cluster.send("jobs", "a")
        worker.subscribe("jobs")
        worker.poll(30_000)[0].accept()
        worker.commit()
        cluster.wait_for_group("jobs")
        cluster.wait_until_consumed("jobs")
        with pytest.raises(ClusterError, match="share group"):
            cluster.evict("jobs")


@pytest.mark.parametrize("mode", ["idempotent", "transactional", "oversized"])
def test_a_batch_that_is_too_large_for_its_topic_is_split(cluster, config, mode):
    sent = [b"%100d" % number for number in range(500)]
    with Admin(config) as admin:
        admin.create_topic(NewTopic(name=mode, partitions=1, configs={"max.message.bytes": "1500"}))
    settings = {"transactional.id": mode} if mode == "transactional" else {}
    with Producer(config | settings, linger_ms=200) as producer, producer.transaction() if settings else nullcontext():
        futures = [producer.send(mode, value) for value in sent[:250]]
        oversized = producer.send(mode, bytes(2000)) if mode == "oversized" else None
        futures += [producer.send(mode, value) for value in sent[250:]]
        assert oversized is None or "MESSAGE_TOO_LARGE" in str(oversized.exception(30))
    assert [each.result(0).offset for each in futures] == list(range(500))
    assert values(cluster.read(mode)) == sent


def test_a_reset_leaves_no_group_topic_or_subject(cluster, config):
    registry = SchemaRegistry(cluster.schema_registry_url)
    registry.register("a", SchemaText("AVRO", '{"type": "fixed", "name": "A", "size": 1}'))
    registry.register("b", SchemaText("AVRO", '["A"]', [SchemaReference("A", "a", 1)]))
    registry.register("c", SchemaText("PROTOBUF", "message A { map<int32, A> a = 1; message B {} }"))
    cluster.send("left", "a")
    with Consumer(config, group_id="left") as consumer:
        consumer.commit({TopicPartition("left", 0): 1})
    with pytest.raises(ClusterError, match="external"):
        Cluster(cluster.bootstrap_servers).reset()
    cluster.reset(keep_topics=True)
    assert (cluster.read("left"), registry.subjects()) == ([], ["a", "b", "c"])
    cluster.reset()
    with Admin(config) as admin:
        assert [topic.name for topic in admin.list_topics()] == ["_schemas"]
        assert admin.list_groups() == registry.subjects() == []
    assert registry._call("GET", "/subjects", list, deleted="true") == [ARCHIVE]


@pytest.mark.smoke
@pytest.mark.parametrize("context", ["", ":.other:"])
def test_a_serializer_that_outlives_resets_writes_readable_records_and_versions_start_at_one(cluster, context):
    registry, where = SchemaRegistry(cluster.schema_registry_url), SerializationContext("orders", "value", ())
    item = SchemaText("AVRO", '{"type": "record", "name": "Item", "fields": [{"name": "id", "type": "long"}]}')
    whole, references = '{"type": "array", "items": "Item"}', [SchemaReference("Item", "item", 1)]
    written = []
    for _ in range(3):
        cluster.reset()
        registry.register(f"{context}item", item)
        assert registry.version(f"{context}item").version == 1
        written.append(
            Avro(registry, whole, references=references, subject=f"{context}a").serialize([{"id": 7}], where)
        )
    cluster.reset()
    reader = Avro(registry, subject=f"{context}a")
    assert [reader.deserialize(each, where) for each in written] == [[{"id": 7}]] * 3


def test_the_ids_of_a_protobuf_file_with_imports_and_maps_outlive_a_reset(cluster):
    registry = SchemaRegistry(cluster.schema_registry_url)
    text = 'syntax = "proto3"; import "item.proto"; message A { map<int32, Item> a = 1; message B {} }'
    registry.register("item.proto", SchemaText("PROTOBUF", 'syntax = "proto3"; message Item {}'))
    number = registry.register("a", SchemaText("PROTOBUF", text, [SchemaReference("item.proto", "item.proto", 1)]))
    before = registry.find(number, "a").schema
    imports = registry.imports(before)
    cluster.reset()
    after = registry.find(number, "a").schema
    assert (after.text, registry.imports(after)) == (before.text, imports)


def test_a_reset_aborts_the_transaction_that_a_test_left_open(cluster):
    cluster.send("open", "first")
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap_servers, "transactional.id": "left"})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce("open", "left")
    producer.flush()
    cluster.reset(keep_topics=True)
    cluster.send("open", "next")
    assert values(cluster.read("open", 1)) == [b"next"]


def test_clearing_and_compacting_reach_the_followers_and_keep_the_configs(cluster, config):
    resources = [ConfigResource(ResourceType.TOPIC, "prices")]
    with Admin(config) as admin:
        admin.create_topic(NewTopic(name="prices", partitions=2, configs={"cleanup.policy": "compact"}))
        cluster.send("prices", 0, key="cleared", partition=0)
        before = admin.describe_configs(resources)
        cluster.clear("prices")
        assert cluster.read("prices") == []
        for price in (1, 2):
            cluster.send("prices", 0, price, key="a", partition=0)
            cluster.compact("prices")
        assert admin.describe_configs(resources) == before
    with cluster.topic("plain"), pytest.raises(ClusterError, match="policy=delete"):
        cluster.compact("plain")
    cluster.kill(cluster.leader("prices"))
    assert values(cluster.read("prices")) == [b"2"]
    cluster.heal()


def test_a_decoded_export_is_encoded_as_the_same_protobuf_message(cluster):
    schema = SchemaText("PROTOBUF", "message A { optional int32 a = 1; } message B { optional int32 b = 1; }")
    schema_id = SchemaRegistry(cluster.schema_registry_url).register("events-value", schema)
    cluster.send("events", stored := id_prefix(schema_id) + write_path([1]) + b"\x08\x07")
    runner = CliRunner(env=cluster.environment)
    exported = runner.invoke(consume, "events --until end --json --decode --field b=7").stdout
    runner.invoke(produce, "events --format json --encode", input=exported)
    assert values(cluster.read("events")) == [stored, stored]


def test_the_commands_find_the_cluster_in_the_environment(cluster):
    environment = os.environ | cluster.environment

    def run(line, **variables):
        command = [Path(sys.executable).with_name("blumfeld"), *line.split()]
        return subprocess.run(
            command, env=environment | variables, capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=60
        )

    cluster.send("few", "a")
    late = run("consume few --from beginning -n 2 --within 2s")
    assert (late.returncode, late.stdout) == (1, "a\n")
    assert run("group wait nobody --timeout 1s").returncode == 1
    assert (
        "only a local cluster"
        in run("cluster reset --yes", KAFKA_BOOTSTRAP_SERVERS=cluster.bootstrap_servers.split(",")[0]).stderr
    )
    assert "--yes" in run(f"cluster reset --dir {environment['BLUMFELD_DIR']}", BLUMFELD_DIR="").stderr
    assert run("node pause 3").returncode == 0
    cluster.heal()
    assert values(cluster.read("few")) == [b"a"]
    cluster.wait_in_sync()
