"""KIP-848 consumer groups with third-party clients, including mixed groups and migration from the classic protocol.

Members commit after they read. So no record may be skipped when members or coordinators fail, and no record may be read
again after its commit was acknowledged.
"""

import itertools
import json
import re
import uuid
from collections.abc import Iterator
from typing import Any

import confluent_kafka
import pytest
from confluent_kafka import ConsumerGroupType
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType

from tests.e2e.harness import Cluster, running_cluster, wait_for
from tests.interop.clients import CLIENTS as PROGRAMS
from tests.interop.interface import TIMEOUT_S
from tests.interop.members import KINDS, Group, Kind, all_read, come_and_go, share
from tests.interop.numbers import PARTITIONS, Numbers
from tests.interop.programs import run_main
from tests.interop.retries import SESSION_EXPIRY
from tests.interop.runs import need

pytestmark = [pytest.mark.release, SESSION_EXPIRY]

#: Short timeouts, so that rebalances and session expiry are fast.
SETTINGS = {
    "min.insync.replicas": "2",
    "group.initial.rebalance.delay.ms": "0",
    "group.consumer.heartbeat.interval.ms": "500",
    "group.consumer.session.timeout.ms": "6000",
}
DUMP = "org.apache.kafka.tools.DumpLogSegments"
CLIENTS = ("confluent-kafka", "java", "franz-go")
#: The clients whose static members leave temporarily (member epoch -2) when they are closed.
STATIC = ("confluent-kafka", "java")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("groups"), settings=SETTINGS) as running:
        yield running


@pytest.fixture
def source(cluster: Cluster) -> Numbers:
    return Numbers(cluster.bootstrap, f"numbers-{uuid.uuid4()}")


def assigned_by_the_coordinator(kind: Kind) -> Kind:
    return Kind(kind.command, kind.env | {"GROUP_PROTOCOL": "consumer"}, kind.missing, kind.static)


def group_of(client: str, source: Numbers) -> Group:
    need(KINDS[client].missing)
    kind = assigned_by_the_coordinator(KINDS[client])
    return Group(kind, source.bootstrap, source.topic, f"group-of-{source.topic}")


@pytest.mark.parametrize("client", CLIENTS)
def test_partitions_are_reassigned_when_members_join_leave_and_crash(client: str, source: Numbers) -> None:
    with group_of(client, source) as group:
        come_and_go(group, source)


@pytest.mark.parametrize("client", STATIC)
def test_a_restarted_static_member_gets_its_partitions_back(client: str, cluster: Cluster, source: Numbers) -> None:
    with group_of(client, source) as group:
        # A JVM on a busy machine takes longer to start than the cluster's short sessions last.
        session = ConfigEntry("consumer.session.timeout.ms", "45000", incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource(ResourceType.GROUP, group.name, incremental_configs=[session])
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
        admin.incremental_alter_configs([resource])[resource].result(TIMEOUT_S)
        first, second = group.start("one"), group.start("two")
        share(first, second)
        all_read(group, source.write(40))
        before, changes = second.partitions, len(first.assignments)
        second.close()
        numbers = source.write(40)
        back = group.start("two")
        wait_for(lambda: back.partitions == before or None, "the partitions it had", TIMEOUT_S)
        all_read(group, numbers)
        assert len(first.assignments) == changes
        assert group.redelivered_behind_a_commit() == []


@pytest.mark.smoke
@pytest.mark.parametrize("client", CLIENTS)
def test_nothing_is_lost_when_the_coordinator_is_killed(client: str, cluster: Cluster, source: Numbers) -> None:
    with group_of(client, source) as group:
        first, second = group.start(), group.start()
        share(first, second)
        all_read(group, source.write(40))
        node_id = coordinator_of(source, group)
        cluster.kill(node_id)
        try:
            all_read(group, source.write(40))
            third = group.start()
            share(first, second, third)
            all_read(group, source.write(40))
        finally:
            cluster.start(node_id)
            cluster.wait_full_isr(source.topic)
        all_read(group, source.write(40))
        assert group.redelivered_behind_a_commit() == []


@pytest.mark.parametrize("client", CLIENTS)
def test_a_running_group_migrates_to_the_new_protocol_and_back(client: str, source: Numbers) -> None:
    """KIP-848: members are restarted one by one while the group keeps reading."""
    classic = KINDS[client]
    with group_of(client, source) as group:
        members = [group.start(kind=classic), group.start(kind=classic)]
        share(*members)
        for kind, kind_of_group in (
            (None, ConsumerGroupType.CONSUMER),
            (classic, ConsumerGroupType.CLASSIC),
        ):
            for index in range(len(members)):
                all_read(group, source.write(20))
                members[index].close()
                source.write(20)
                members[index] = group.start(kind=kind)
                share(*members)
            all_read(group, source.write(20))
            assert described(source, group).type == kind_of_group
        assert group.redelivered_behind_a_commit() == []


def test_clients_share_a_group(source: Numbers) -> None:
    """The members use different languages and different group protocols."""
    with group_of("confluent-kafka", source) as group:
        kinds = [KINDS[client] for client in CLIENTS if KINDS[client].missing is None]
        members = [group.start(kind=assigned_by_the_coordinator(kind)) for kind in kinds]
        share(*members)
        members.append(group.start(kind=KINDS["confluent-kafka"]))
        share(*members)
        all_read(group, source.write(80))
        assert group.redelivered_behind_a_commit() == []


def test_kafkas_own_tool_reads_the_coordinators_records(cluster: Cluster, source: Numbers) -> None:
    """The coordinator's records have Kafka's format, including those for classic members."""
    need(PROGRAMS["console"].missing())
    with group_of("confluent-kafka", source) as group:
        members = [group.start(kind=KINDS["confluent-kafka"]), group.start()]
        share(*members)
        node = cluster.node(int(described(source, group).coordinator.id))
        logs = [
            str(path) for path in sorted(node.directory.glob("**/__consumer_offsets-*/*.log")) if path.stat().st_size
        ]
        dumped = run_main(DUMP, "--offsets-decoder", "--files", ",".join(logs)).decode()
    assert "xception" not in dumped
    found: dict[str, list[dict[str, Any]]] = {}
    for key, value in re.findall(r" key: (\{.*?\}\}) payload: (\{.*\})$", dumped, re.MULTILINE):
        fields = json.loads(key)
        if fields["data"].get("groupId") == group.name:
            found.setdefault(fields["type"], []).append(json.loads(value)["data"])
    assert sorted(found) == ["3", "5", "6", "7", "8"]
    assert {"classicMemberMetadata" in member for member in found["5"]} == {True, False}
    assert all(member["subscribedTopicNames"] == [source.topic] for member in found["5"])
    owned = [row["partitions"] for member in found["8"] for row in member["assignedPartitions"]]
    assert set(itertools.chain.from_iterable(owned)) == set(range(PARTITIONS))


def test_a_pattern_subscription_picks_up_new_topics(cluster: Cluster) -> None:
    """The coordinator evaluates the pattern, not the member."""
    prefix = f"pattern-{uuid.uuid4()}"
    sources = [Numbers(cluster.bootstrap, f"{prefix}-0")]
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": cluster.bootstrap,
            "group.id": prefix,
            "group.protocol": "consumer",
            "auto.offset.reset": "earliest",
        }
    )
    consumer.subscribe([f"^{prefix}-[0-9]"])
    try:
        seen: set[tuple[str, int]] = set()

        def read(count: int) -> bool | None:
            for message in consumer.consume(20, 0.1):
                if message.error() is None:
                    seen.add((message.topic() or "", int(message.value() or b"")))
            return len(seen) == count or None

        sources[0].write(20)
        wait_for(lambda: read(20), "the first topic", TIMEOUT_S)
        sources.append(Numbers(cluster.bootstrap, f"{prefix}-1"))
        Numbers(cluster.bootstrap, f"{prefix}-other").write(20)
        sources[1].write(20)
        wait_for(lambda: read(40), "the second topic, and no other", TIMEOUT_S)
        assert {topic for topic, _ in seen} == {source.topic for source in sources}
    finally:
        consumer.close()


def test_an_invalid_pattern_is_reported_to_the_member(cluster: Cluster) -> None:
    """RE2 does not support backreferences."""
    consumer = confluent_kafka.Consumer(
        {"bootstrap.servers": cluster.bootstrap, "group.id": f"g-{uuid.uuid4()}", "group.protocol": "consumer"}
    )
    consumer.subscribe([r"^(a)\1"])
    try:
        errors = (message.error() for message in itertools.chain.from_iterable(polls(consumer)))
        assert any(error is not None and "regular expression" in error.str() for error in errors)
    finally:
        consumer.close()


def polls(consumer: confluent_kafka.Consumer) -> Iterator[list[confluent_kafka.Message]]:
    for _ in range(int(TIMEOUT_S)):
        yield consumer.consume(1, 1.0)


def coordinator_of(source: Numbers, group: Group) -> int:
    return int(described(source, group).coordinator.id)


def described(source: Numbers, group: Group) -> Any:
    admin = AdminClient({"bootstrap.servers": source.bootstrap})
    return admin.describe_consumer_groups([group.name], request_timeout=TIMEOUT_S)[group.name].result(TIMEOUT_S)
