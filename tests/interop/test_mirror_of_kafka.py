"""Apache Kafka is mirrored into Blumfeld while the command and a leader are killed, and then switched."""

import json
from urllib.request import urlopen

import pytest
from confluent_kafka import Consumer, Producer

from blumfeld.sync import Admin
from client.admin.admin import ConfigChange, ConfigResource, NewTopic, ResourceType
from client.offsets import OffsetAndMetadata
from cluster.config.properties import render_properties
from cluster.ids import TopicPartition
from cluster.security.acls import AclOperation, AclResourceType
from testkit.local.free_ports import free_ports
from tests.e2e.copies.backed_up_topics import bounds, read, write
from tests.e2e.copies.mirroring import batches, following
from tests.e2e.harness import blumfeld, running_cluster, wait_for
from tests.e2e.security.logins import librdkafka
from tests.interop.apache_kafka import VERSION, running_kafka
from tests.interop.secured import secured_blumfeld, secured_kafka
from tests.unit.broker.api.guards.guarded import entry

pytestmark = pytest.mark.release


TOPICS = {"codecs": 3, "compacted": 1, "late": 1, "transactions": 1, "trimmed": 1}
COMPACT_SOON = {"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}
TRIMMED = TopicPartition("trimmed", 0)


def contents(config):
    stored = batches(config, {name: TOPICS[name] for name in ("codecs", "transactions")})
    with Admin(config) as admin:
        quotas = admin.describe_client_quotas()
    return bounds(config, TOPICS), read(config, TOPICS), read(config, TOPICS, "read_committed"), stored, quotas


def transactional(config, name):
    producer = Producer({**config, "transactional.id": name, "transaction.timeout.ms": 900_000})
    producer.init_transactions(60)
    return producer


def begin(producer, topic, value):
    producer.begin_transaction()
    producer.produce(topic, value)
    assert producer.flush(30) == 0


def fill(source, admin):
    topics = [NewTopic(name=name, partitions=2 if name == "codecs" else 1) for name in ("codecs", "transactions")]
    admin.create_topics([*topics, NewTopic(name="trimmed"), NewTopic(name="open")])
    admin.create_topic(NewTopic(name="compacted", configs=COMPACT_SOON))
    for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
        write(source, "codecs", range(200), **{"compression.type": codec})
        write(source, "compacted", range(20), keys=5, **{"compression.type": codec})
    write(source, "trimmed", range(20), **{"linger.ms": 100})
    admin.delete_records({TRIMMED: 3})
    admin.alter_group_offsets("audit", {TRIMMED: OffsetAndMetadata(5)})
    admin.alter_client_quotas({"user": "alice"}, {"producer_byte_rate": 1000.0})
    producer = transactional(source, "payments")
    for end in (producer.commit_transaction, producer.abort_transaction, producer.commit_transaction):
        begin(producer, "transactions", end.__name__.encode())
        end(30)
    wait_for(lambda: len(read(source, {"compacted": 1})["compacted", 0]) <= 25 or None, "compaction")
    begin(producer, "open", b"never ended")
    return producer


def test_offsets_batches_and_groups_survive_kills_and_the_switch(tmp_path):
    with (
        running_kafka(tmp_path, {"log.cleaner.backoff.ms": "100"}) as places,
        running_cluster(tmp_path / "new") as cluster,
        Admin(bootstrap_servers=places["PLAINTEXT"]) as admin,
    ):
        source, destination = ({"bootstrap.servers": each} for each in (places["PLAINTEXT"], cluster.bootstrap))
        mirror = ("mirror", "--from", places["PLAINTEXT"], "-b", cluster.bootstrap, "-r", "3")
        # Both clusters hand out producer id 0 first.
        resident, _unfinished = transactional(destination, "resident"), fill(source, admin)
        assert "would copy 5 topics, 1 group, 0 ACLs, 1 quota" in blumfeld(*mirror, "--dry-run").stdout

        def describe(name):
            output = blumfeld("topic", "describe", name, "-b", cluster.bootstrap, "--format", "json", check=False)
            return next(iter(json.loads(output.stdout)), {})

        port = free_ports(1)
        with following(*mirror, "--metrics", f"127.0.0.1:{port}"):
            wait_for(lambda: describe("codecs").get("mirror", {}).get("age_s") is not None or None, "checkpoint", 120)
            with urlopen(f"http://127.0.0.1:{port}/metrics") as response:
                assert b'blumfeld_mirror_lag_offsets{topic="codecs"}' in response.read()
            write(source, "codecs", range(3000))
        errors, producer = [], Producer(destination)
        producer.produce("trimmed", b"too early", on_delivery=lambda error, _: errors.append(error.name()))
        assert (producer.flush(30), errors) == (0, ["POLICY_VIOLATION"])

        with following(*mirror) as follower:
            admin.create_topic(NewTopic(name="late"))
            admin.create_partitions("codecs", 3)
            admin.alter_configs(ConfigResource(ResourceType.TOPIC, "codecs"), [ConfigChange("retention.ms", "-1")])
            write(source, "codecs", range(3000))
            victim = cluster.leader("codecs")
            cluster.kill(victim)
            write(source, "codecs", range(3000))
            write(source, "late", range(5))
            cluster.start(victim)
            admin.delete_records({TRIMMED: 4})
            admin.alter_group_offsets("audit", {TRIMMED: OffsetAndMetadata(7)})
            refused = blumfeld(*mirror, "--switch", check=False)
            assert (refused.returncode, "open transactions in open/0" in refused.stderr) == (1, True), refused.stderr
            forced = blumfeld(*mirror, "--switch", "--force", "--topic", "open").stdout
            assert "aborted 1 open transaction in open/0" in forced
            assert "switched 5 topics" in blumfeld(*mirror, "--switch").stdout
            assert follower.wait(120) == 0

        assert contents(destination) == contents(source)
        assert describe("codecs")["configs"]["retention.ms"] == "-1"
        consumer = Consumer({**destination, "group.id": "audit"})
        consumer.subscribe(["trimmed"])
        assert consumer.poll(30).offset() == 7
        consumer.close()
        for topic in ("open", "transactions"):
            begin(resident, topic, b"new")
            resident.commit_transaction(30)
        committed = read(destination, {"open": 1, "transactions": 1}, "read_committed")
        assert [record[3] for record in committed["open", 0]] == [b"new"]
        assert (committed["transactions", 0][-1][0], committed["transactions", 0][-1][3]) == (6, b"new")


@pytest.mark.skipif(VERSION.startswith("3."), reason="share groups need Kafka 4")
def test_a_share_group_gets_no_jobs_from_before_it_existed_and_configs_and_replays_stay(tmp_path):
    with (
        running_kafka(tmp_path, {"log.cleaner.min.compaction.lag.ms": "86400000"}) as places,
        running_cluster(tmp_path / "new", nodes=1) as mirrored,
        running_cluster(tmp_path / "restored", nodes=1) as restored,
        Admin(bootstrap_servers=places["PLAINTEXT"]) as admin,
    ):
        kafka = places["PLAINTEXT"]
        admin.create_topic(NewTopic(name="jobs", partitions=2))
        producer = Producer({"bootstrap.servers": kafka})
        for _ in range(3):
            producer.produce("jobs", b"old", partition=1)
        assert producer.flush(30) == 0
        with following("consume", "jobs", "--share", "workers", "-n", "1", "-b", kafka) as worker:
            wait_for(lambda: producer.produce("jobs", b"new", partition=0) or worker.poll(), "an accepted job", 120)
        assert producer.flush(30) == 0
        admin.create_topic(NewTopic(name="again"))
        replay = ("replay", "jobs", "-p", "1", "--to", "again", "--send")
        for until in "12":
            assert "sent 1 record" in blumfeld(*replay, "--until", until, "-b", kafka).stdout
        blumfeld("group", "config", "workers", "--set", "share.isolation.level=read_committed", "-b", kafka)
        said = blumfeld("mirror", "--from", kafka, "-b", mirrored.bootstrap, "--switch").stderr
        said += blumfeld("backup", str(tmp_path / "backup"), "-b", kafka).stdout
        assert said.count("workers has no start offset in jobs/1") == 2, said
        blumfeld("restore", str(tmp_path / "backup"), "-b", restored.bootstrap)
        for cluster in (mirrored, restored):
            with Admin(bootstrap_servers=cluster.bootstrap) as ours:
                starts = {each.partition: each.start_offset for each in ours.list_share_group_offsets("workers")}
            assert starts[TopicPartition("jobs", 1)] == 3
            described = blumfeld("topic", "describe", "jobs", "-b", cluster.bootstrap).stdout
            assert "min.compaction.lag.ms=86400000" in described
            assert "sent 1 record" in blumfeld(*replay, "-b", cluster.bootstrap).stdout
        assert "read_committed" in blumfeld("group", "config", "workers", "-b", mirrored.bootstrap).stdout


def login(cluster, user, mechanism):
    settings = librdkafka(cluster.login(user, mechanism)) | {"bootstrap.servers": cluster.by_login}
    del settings["log_level"]
    return settings


def test_each_side_has_its_own_authority_and_login_and_the_source_needs_only_the_rights_of_the_manual(tmp_path):
    for name in ("old", "new"):
        (tmp_path / name).mkdir()
    with secured_kafka(tmp_path / "old") as kafka, secured_blumfeld(tmp_path / "new") as cluster:
        source, destination = login(kafka, "admin", "SCRAM-SHA-512"), login(cluster, "admin", "PLAIN")
        describing = (AclOperation.DESCRIBE, AclOperation.DESCRIBE_CONFIGS)
        acls = {
            *(entry("alice", each, AclResourceType.TOPIC, "orders") for each in (AclOperation.READ, *describing)),
            *(entry("alice", each, AclResourceType.CLUSTER, "kafka-cluster") for each in describing),
            entry("alice", AclOperation.DESCRIBE, AclResourceType.GROUP, "audit"),
            # Neither of these is selected, so they need no further rights.
            entry("alice", AclOperation.DESCRIBE, AclResourceType.TOPIC, "salaries"),
            entry("bob", AclOperation.READ, AclResourceType.GROUP, "payroll"),
        }
        orders = TopicPartition("orders", 0)
        with Admin(source) as admin:
            admin.create_topics([NewTopic(name="orders"), NewTopic(name="salaries")])
            write(source, "orders", range(5000))
            for group in ("audit", "payroll"):
                admin.alter_group_offsets(group, {orders: OffsetAndMetadata(7)})
            admin.alter_client_quotas({"ip": "10.1.2.3"}, {"connection_creation_rate": 5.0})
            admin.alter_client_quotas({"user": "bob", "client-id": None}, {"controller_mutation_rate": 5.0})
            admin.create_acls(acls)
            wait_for(lambda: set(admin.describe_acls()) == acls or None, "ACLs")
            quotas = admin.describe_client_quotas()
        (tmp_path / "from").write_text(render_properties(login(kafka, "alice", "SCRAM-SHA-256")))
        (tmp_path / "to").write_text(render_properties(destination))
        mirror = ("mirror", "--from", kafka.by_login, "-F", str(tmp_path / "to"), "--topic", "orders")
        mirror += ("--from-config", str(tmp_path / "from"), "--switch")

        for setting in ("sasl.password=wrong", f"ssl.ca.location={destination['ssl.ca.location']}"):
            refused = blumfeld(*mirror, "--from-setting", setting, check=False)
            assert (refused.returncode, refused.stderr[:11]) == (4, "the source:"), refused.stderr
        assert "--skip-hidden-groups" in blumfeld(*mirror, check=False).stderr
        assert "payroll" in blumfeld(*mirror, "--skip-hidden-groups", check=False).stderr
        assert "switched 1 topic" in blumfeld(*mirror, "--group", "audit").stdout

        assert batches(destination, {"orders": 1}) == batches(source, {"orders": 1})
        assert len(read(login(cluster, "admin", "SCRAM-SHA-256"), {"orders": 1})["orders", 0]) == 5000
        with Admin(destination) as admin:
            assert (set(admin.describe_acls()), admin.describe_client_quotas()) == (acls, quotas)
            assert admin.list_group_offsets("audit")[orders].offset == 7
