"""Features work together: before and after a failover, the status is healthy, restore points and backups restore, and
the shipped alerts have their series. One test has every feature, and the others cover each pair of choices.
"""

import asyncio
import itertools
import json
import random
import re
import shlex
import time
from contextlib import contextmanager, nullcontext, suppress

import pytest

from blumfeld.sync import Admin, Consumer, Producer, ShareConsumer
from client.admin.admin import Admin as AsyncAdmin
from client.errors import failure
from client.group.coordinator import COORDINATOR_RETRIABLE, CoordinatorAddress
from cluster.wire.messages.streams_groups import StreamsGroupHeartbeatRequest, Subtopology, Topology
from testkit.local.cluster import load
from testkit.local.free_ports import free_ports
from tests.e2e.copies.answers import point_ms
from tests.e2e.harness import Cluster, blumfeld, check_logs, wait_for
from tests.e2e.nodes.metrics import MONITORING, samples, total

GROUP_TYPES = ("classic", "consumer", "share", "streams")
FEATURES = ("tls", "sasl", "acls", "quotas", "store", "metrics", "registry", "transactions", *GROUP_TYPES)
SETTINGS = {
    "blumfeld.remote.upload.max.lag.ms": "2000",
    "group.initial.rebalance.delay.ms": "0",
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "share.coordinator.state.topic.num.partitions": "3",
    # The Streams member sends one heartbeat in each round.
    "group.streams.session.timeout.ms": "900000",
    "group.streams.max.session.timeout.ms": "900000",
}
#: The series that exist only with one of these features, by the start of their names. Prometheus itself adds `up`.
SERIES_OF = {
    "blumfeld_certificate_": {"tls"},
    "blumfeld_share_group_": {"share"},
    "kafka_consumergroup_": {"classic", "consumer"},
    "up": set(),
}
RECORDS = 6


def pairwise_subsets():
    """Return sets of features in which each two features occur together, apart and not at all, where that can be."""
    rng = random.Random(0)

    def draw():
        chosen = {each for each in FEATURES if rng.random() < 0.5}
        # `up` authenticates clients only over TLS.
        return frozenset(chosen | {"tls"} if "sasl" in chosen else chosen)

    def pairs(chosen):
        return set(itertools.combinations([(each, each in chosen) for each in FEATURES], 2))

    candidates, subsets = [draw() for _ in range(200)], []
    missing = set().union(*map(pairs, candidates)) - pairs(FEATURES)
    while missing:
        subsets.append(max(candidates, key=lambda each: len(pairs(each) & missing)))
        missing -= pairs(subsets[-1])
    return [tuple(each for each in FEATURES if each in chosen) for chosen in subsets]


class Lab:
    """A cluster with `features`. The clusters below one parent directory share an object store."""

    def __init__(self, directory, features, first_port, nodes):
        self.directory, self.features, self.store = directory, features, directory.parent / "store"
        self.cluster = Cluster(load(directory))
        self.metrics_ports = range(first_port + nodes, first_port + 2 * nodes)
        self.admin_config = {"bootstrap.servers": self.cluster.bootstrap}
        if "sasl" in features:
            self.admin_config = json.loads((directory / "client.json").read_text())
        self.config = self.admin_config
        self.written, self.streams_epoch, self.name_in_store = [], 0, None

    def run(self, line):
        return blumfeld(*shlex.split(line), "--dir", str(self.directory), "--timeout=80s").stdout

    def set_up(self):
        self.run("topic create orders -p 3" + " --set remote.storage.enable=true" * ("store" in self.features))
        if "store" in self.features:
            self.name_in_store = wait_for(lambda: next(self.store.glob("*/"), None), "directory in the store").name
        if "sasl" in self.features:
            self.run("user create app --password appappapp")
            self.config = self.admin_config | {"sasl.username": "app", "sasl.password": "appappapp"}
        if "acls" in self.features:
            self.run(
                "acl add --allow-principal app --operation all --topic orders --group '*' --transactional-id writer"
            )
        if "quotas" in self.features:
            self.run("quota set producer_byte_rate=1M consumer_byte_rate=1M request_percentage=500 --user-defaults")
        if "share" in self.features:
            self.run("group config share --set share.auto.offset.reset=earliest")

    def work(self, name):
        """Write records, and let each group read them."""
        values = [f"{name} {number}".encode() for number in range(RECORDS)]
        is_transactional = "transactions" in self.features
        with Producer(self.config | {"transactional.id": "writer"} if is_transactional else self.config) as producer:
            if is_transactional:
                with suppress(InterruptedError), producer.transaction():
                    producer.send_and_wait("orders", b"aborted")
                    raise InterruptedError
            with producer.transaction() if is_transactional else nullcontext():
                for number, value in enumerate(values):
                    producer.send_and_wait("orders", value, partition=number % 3)
        self.written += values
        reading = self.config | {"auto.offset.reset": "earliest", "isolation.level": "read_committed"}
        for protocol in {"classic", "consumer"}.intersection(self.features):
            read_once(Consumer(reading, group_id=protocol, group_protocol=protocol), values)
        if "share" in self.features:
            read_once(ShareConsumer(self.config, group_id="share"), values)
        if "streams" in self.features:
            self.streams_epoch = asyncio.run(streams_heartbeat(self.config, self.streams_epoch))
        if "registry" in self.features:
            (schema := self.directory / "order.avsc").write_text(
                f'{{"type": "record", "name": "{name}", "fields": []}}'
            )
            self.run(f"schema register {name}-value {schema}")

    def partitions(self):
        with Admin(self.admin_config) as admin:
            return admin.describe_topics(["orders"])["orders"].partitions

    def has_preferred_leaders(self):
        return all(each.leader_id == each.replicas[0] for each in self.partitions().values())

    def contents(self):
        """Return the committed records, the groups' offsets and the schemas."""
        with Admin(self.admin_config) as admin:
            offsets = {
                group: {key: each.offset for key, each in admin.list_group_offsets(group).items()}
                for group in {"classic", "consumer"}.intersection(self.features)
            }
        return {
            "records": sorted(self.run("consume orders --from beginning -e --committed").encode().splitlines()),
            "offsets": offsets,
            "schemas": "registry" in self.features and self.run("schema list --format json"),
        }

    def missing_series(self):
        found = samples(self.metrics_ports, "/metrics") + samples(self.metrics_ports[:1], "/metrics/cluster")
        absent = tuple(start for start, needed in SERIES_OF.items() if needed.isdisjoint(self.features))
        used = set(re.findall(r"(\w+)\{job=", (MONITORING / "alerts.yml").read_text()))
        missing = {name for name in used if not name.startswith(absent)} - {each.name for each in found}
        return missing | ({"those of a broker"} if total(found, "blumfeld_cluster_incomplete_brokers") else set())


def read_once(consumer, values):
    seen, deadline = [], time.monotonic() + 90
    with consumer:
        consumer.subscribe("orders")
        while not set(values) <= set(seen) and time.monotonic() < deadline:
            for record in consumer.poll(200):
                seen.append(record.value)
                if isinstance(consumer, ShareConsumer):
                    record.accept()
        consumer.commit()
    assert sorted(seen) == values


async def streams_heartbeat(config, epoch):
    """Return the next epoch of the group's only member."""
    request = StreamsGroupHeartbeatRequest(group_id="streams", member_id="member", member_epoch=epoch)
    request.active_tasks, request.standby_tasks, request.warmup_tasks = [], [], []
    if epoch == 0:
        request.topology = Topology(subtopologies=[Subtopology(subtopology_id="0", source_topics=["orders"])])
        request.process_id, request.rebalance_timeout_ms = "process", 60_000
    async with AsyncAdmin(config) as admin:
        deadline = admin._cluster.deadline(60_000)

        async def attempt():
            connection = await CoordinatorAddress(admin._cluster, "streams", 0).connection(deadline)
            response = await connection.call(request, timeout_ms=30_000)
            if response.error_code:
                raise failure(response.error_code, "the Streams group", response.error_message)
            return response.member_epoch

        return await admin._cluster.retrying(attempt, deadline, COORDINATOR_RETRIABLE)


@contextmanager
def running_lab(directory, features, nodes):
    first_port, settings = free_ports(2 * nodes), dict(SETTINGS)
    options = ["--no-console", "--no-rest-proxy", "--registry-port=0" if "registry" in features else "--no-registry"]
    options += ["--secure"] if "sasl" in features else ["--tls"] * ("tls" in features)
    options += [f"--metrics-port={first_port + nodes}"] * ("metrics" in features)
    settings["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer" * ("acls" in features)
    if "acls" in features and "sasl" not in features:
        settings["super.users"] = "User:ANONYMOUS"
    if "store" in features:
        (store := directory.parent / "store").mkdir(exist_ok=True)
        settings["blumfeld.remote.storage.url"] = store.as_uri()
    options += [f"--set={key}={value}" for key, value in settings.items()]
    blumfeld("up", f"-n{nodes}", f"--dir={directory}", f"--port={first_port}", "--detach", *options)
    try:
        yield Lab(directory, features, first_port, nodes)
    finally:
        blumfeld("down", f"--dir={directory}")
    check_logs(directory)


def check(lab, name):
    def restored(kind, source):
        with running_lab(lab.directory.with_name(f"{name}-{kind}"), lab.features, 1) as copy:
            copy.run(f"restore {source}")
            return copy.contents()

    lab.work(name)
    worked_ms, contents = time.time() * 1000, lab.contents()
    assert contents["records"] == sorted(lab.written)
    assert "healthy" in lab.run("cluster status --wait")
    if "metrics" in lab.features:
        deadline = time.monotonic() + 60
        while (missing := lab.missing_series()) and time.monotonic() < deadline:
            time.sleep(0.5)
        assert not missing
    lab.run(f"backup {lab.directory.with_name('backup')}")
    assert restored("backup", lab.directory.with_name("backup")) == contents
    if "store" in lab.features:
        own = lab.name_in_store
        wait_for(lambda: time.sleep(0.3) or asyncio.run(point_ms(lab.store, own)) > worked_ms or None, "point", 120)
        assert restored("point", f"{lab.store.as_uri()} --consistent --cluster={own}") == contents


def go_through_a_failover(directory, features):
    with running_lab(directory / "lab", features, 3) as lab:
        lab.set_up()
        check(lab, "before")
        leader = lab.partitions()[0].leader_id
        lab.cluster.kill(leader)
        lab.work("during")
        lab.cluster.start(leader)
        # As in Kafka, a share consumer cannot acknowledge the records that it got from the previous leader.
        wait_for(lambda: lab.has_preferred_leaders() or None, "return of the leaderships", 90)
        check(lab, "after")


def test_all_features(tmp_path):
    go_through_a_failover(tmp_path, FEATURES)


@pytest.mark.release
@pytest.mark.parametrize("features", pairwise_subsets(), ids="-".join)
def test_each_pair_of_features(tmp_path, features):
    go_through_a_failover(tmp_path, features)
