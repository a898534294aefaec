"""Difficult consumers on a three-node cluster: one with a slow callback, one on a slow network, and fifty that join one
by one. Each group reads all records, and its history explains the rebalances.

Readers commit after they read. So no record may be skipped, and a reader may not get a record that was committed before
it was assigned the partition.
"""

import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import Any

import confluent_kafka
import pytest

from blumfeld import OffsetAndMetadata, TopicPartition
from client import sync
from client.admin.admin import ConfigChange, ConfigResource, ResourceType
from client.admin.groups import GroupDescription
from cluster.errors import KafkaError
from tests.e2e.harness import Cluster, blumfeld, running_cluster, wait_for
from tests.interop.retries import SESSION_EXPIRY
from tests.interop.slow_network import slow_network

pytestmark = [pytest.mark.release, SESSION_EXPIRY]

SETTINGS = {
    "min.insync.replicas": "2",
    # A group's history starts again with a new coordinator, so no broker may be fenced because the machine is busy.
    "broker.session.timeout.ms": "60000",
    "group.initial.rebalance.delay.ms": "0",
    "group.min.session.timeout.ms": "1000",
    "group.consumer.heartbeat.interval.ms": "200",
    "group.consumer.session.timeout.ms": "6000",
}
PROTOCOLS = ("classic", "consumer")
PARTITIONS = 4
STORM = 50
WAIT_S = 60.0
_BATCH = 20
#: max.poll.interval.ms for the consumer with the slow callback. A classic session timeout must be shorter.
_MAX_POLL_INTERVAL_MS = {"classic": 6500, "consumer": 2000}
_SESSION_MS = 6000
_LONG_SESSION_MS = 45_000


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("hard"), settings=SETTINGS) as found:
        yield found


@pytest.fixture(scope="module")
def admin(cluster: Cluster) -> Iterator[sync.Admin]:
    with sync.Admin({"bootstrap.servers": cluster.bootstrap}) as found:
        yield found


class Reader:
    """A consumer that polls only when the test calls `turn`. Not calling it simulates a slow callback."""

    def __init__(self, group_under_test: "ReaderGroup", name: str, bootstrap: str, settings: dict[str, Any]) -> None:
        self.name = name
        self.owned: set[int] = set()
        #: The committed offset of each partition at the time it was assigned.
        self._floors: dict[int, int] = {}
        self._party = group_under_test
        classic = {"session.timeout.ms": _SESSION_MS, "heartbeat.interval.ms": 100}
        self._consumer = confluent_kafka.Consumer(
            {
                "bootstrap.servers": bootstrap,
                "group.id": group_under_test.group,
                "client.id": name,
                "group.protocol": group_under_test.protocol,
                "auto.offset.reset": "earliest",
                "enable.auto.commit": False,
                "fetch.wait.max.ms": 100,
                "log_level": 0,
                **(classic if group_under_test.protocol == "classic" else {}),
            }
            | settings
        )
        self._consumer.subscribe(
            [group_under_test.topic], on_assign=self._on_assigned, on_revoke=self._on_gone, on_lost=self._on_gone
        )

    def _on_assigned(self, _: confluent_kafka.Consumer, partitions: list[confluent_kafka.TopicPartition]) -> None:
        for each in partitions:
            self.owned.add(each.partition)
            self._floors[each.partition] = self._party.committed.get(each.partition, 0)

    def _on_gone(self, _: confluent_kafka.Consumer, partitions: list[confluent_kafka.TopicPartition]) -> None:
        self.owned.difference_update(each.partition for each in partitions)

    def turn(self, *, commit: bool = True) -> int:
        """Poll once, commit, and return the number of records read."""
        found = [each for each in self._consumer.consume(_BATCH, 0.001) if each.error() is None]
        for message in found:
            partition, offset = message.partition(), message.offset()
            assert partition is not None
            assert offset is not None
            self._party.on_record(self, partition, offset, self._floors[partition])
        if found and commit:
            self.commit()
        return len(found)

    def commit(self) -> None:
        """Commit. If the commit is rejected after a rebalance, other members will read the records again."""
        try:
            done = self._consumer.commit(asynchronous=False)
        except confluent_kafka.KafkaException:
            return
        for each in done or ():
            if each.error is None:
                self._party.on_committed(each.partition, each.offset)

    @property
    def member_id(self) -> str:
        found = self._consumer.memberid()
        assert found, f"{self.name} is no member"
        return found

    def close(self) -> None:
        """Give up the partitions first. librdkafka's `close` can hang if a rebalance begins, also with Apache Kafka."""

        def has_none() -> bool | None:
            self._consumer.consume(_BATCH, 0.001)
            return not self.owned or None

        self._consumer.unsubscribe()
        wait_for(has_none, f"revocation of the partitions of {self.name}", WAIT_S)
        self._consumer.close()


class ReaderGroup:
    """The readers of one group, and the records that they read and committed."""

    def __init__(self, cluster: Cluster, protocol: str, admin: sync.Admin, partitions: int) -> None:
        self.protocol = protocol
        self.topic = f"hard-{uuid.uuid4()}"
        self.group = f"readers-of-{self.topic}"
        self.readers: list[Reader] = []
        self.committed: dict[int, int] = {}
        #: (partition, offset) -> the names of the readers that read it.
        self.read: dict[tuple[int, int], list[str]] = {}
        self._cluster = cluster
        self._admin = admin
        self._partitions = partitions
        self._producer = confluent_kafka.Producer(
            {"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "log_level": 0}
        )
        self._written = 0
        cluster.create_topic(self.topic, partitions=partitions)

    def write(self, count: int, *, size: int = 10) -> None:
        """Write `count` more records to every partition."""
        for partition in range(self._partitions):
            for _ in range(count):
                self._producer.produce(self.topic, bytes(size), partition=partition)
        assert self._producer.flush(WAIT_S) == 0
        self._written += count

    def join(self, name: str, bootstrap: str | None = None, settings: dict[str, Any] | None = None) -> Reader:
        reader = Reader(self, name, bootstrap or self._cluster.bootstrap, settings or {})
        self.readers.append(reader)
        return reader

    def on_record(self, reader: Reader, partition: int, offset: int, floor: int) -> None:
        assert offset >= floor, f"{reader.name} read {partition}/{offset}, which was committed before"
        self.read.setdefault((partition, offset), []).append(reader.name)

    def on_committed(self, partition: int, offset: int) -> None:
        self.committed[partition] = max(self.committed.get(partition, 0), offset)

    def until(self, probe: Callable[[], bool], what: str, *, busy: Reader | None = None) -> None:
        """Poll all readers except `busy` in turn until `probe` returns true."""

        def step() -> bool | None:
            for reader in self.readers:
                if reader is not busy:
                    reader.turn()
            return probe() or None

        wait_for(step, f"{what}; the group says: {self.history_lines()}", WAIT_S)

    def all_read(self) -> None:
        """Check that every record is read."""
        expected = self._written * self._partitions
        self.until(lambda: len(self.read) == expected, f"{expected} records, all of them read")

    def shared(self, *readers: Reader) -> bool:
        """Return whether every partition is assigned to exactly one of these readers, and each has at least one."""
        owned = sorted(partition for reader in readers for partition in reader.owned)
        return all(reader.owned for reader in readers) and owned == list(range(self._partitions))

    def is_shared_with(self, reader: Reader, other: sync.Consumer) -> bool:
        """Like `shared`, for a reader and a consumer that this object does not manage."""
        others = {each.partition for each in other.assignment}
        return bool(reader.owned and others) and reader.owned ^ others == set(range(self._partitions))

    def described(self) -> GroupDescription | None:
        """Describe the group, or return None if it does not exist yet."""
        found = self._admin.describe_groups([self.group])[self.group]
        return None if isinstance(found, KafkaError) else found

    def has_members(self, count: int) -> bool:
        found = self.described()
        return found is not None and len(found.members) == count

    def is_stable(self) -> bool:
        found = self.described()
        return found is not None and found.state == "Stable"

    def history_lines(self) -> list[str]:
        """Return the group's rebalance history as text."""
        found = self.described()
        return [] if found is None else [each.text for each in found.history]

    def describe(self) -> str:
        """Return the command line's description of the group."""
        return blumfeld("group", "describe", self.group, "--bootstrap-server", self._cluster.bootstrap).stdout

    def close(self) -> None:
        with ThreadPoolExecutor(len(self.readers)) as pool:
            list(pool.map(Reader.close, self.readers))


@contextmanager
def party_of(cluster: Cluster, protocol: str, admin: sync.Admin, partitions: int = PARTITIONS) -> Iterator[ReaderGroup]:
    group_under_test = ReaderGroup(cluster, protocol, admin, partitions)
    try:
        yield group_under_test
    finally:
        group_under_test.close()


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_member_with_a_slow_callback_loses_its_partitions_until_it_polls_again(
    protocol: str, cluster: Cluster, admin: sync.Admin
) -> None:
    """max.poll.interval.ms (KIP-62): the client leaves, and others continue from its last commit without loss."""
    with party_of(cluster, protocol, admin) as group_under_test:
        heavy = group_under_test.join("heavy", settings={"max.poll.interval.ms": _MAX_POLL_INTERVAL_MS[protocol]})
        light = group_under_test.join("light")
        group_under_test.until(lambda: group_under_test.shared(heavy, light), "partitions shared by two")
        group_under_test.write(10)
        group_under_test.all_read()
        was = heavy.member_id
        group_under_test.write(10)
        # The member reads a record and then stalls before it commits.
        wait_for(lambda: heavy.turn(commit=False) or None, "a record for the heavy one")
        group_under_test.until(lambda: len(light.owned) == PARTITIONS, "the partitions of the heavy one", busy=heavy)
        group_under_test.until(lambda: len(group_under_test.read) == 20 * PARTITIONS, "its records", busy=heavy)
        # Its partition now belongs to another member, so its commit is rejected and it rejoins.
        heavy.commit()
        group_under_test.until(lambda: group_under_test.shared(heavy, light), "partitions shared by two again")
        group_under_test.write(10)
        group_under_test.all_read()
        reported = group_under_test.describe()
        # With the consumer protocol, this client leaves only on its next poll, so the coordinator removes it first.
        went = "left" if protocol == "classic" else "did not heartbeat within its session timeout"
        assert f"member {was} {went}\n" in reported, reported
        assert reported.endswith("joined\n"), reported


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_our_client_reports_that_its_callback_took_too_long(protocol: str, cluster: Cluster, admin: sync.Admin) -> None:
    """Only the classic protocol has a field for the reason (KIP-800)."""
    with (
        party_of(cluster, protocol, admin) as group_under_test,
        sync.Consumer(
            {
                "bootstrap.servers": cluster.bootstrap,
                "group.id": group_under_test.group,
                "group.protocol": protocol,
                "auto.offset.reset": "earliest",
                "enable.auto.commit": False,
                "max.poll.interval.ms": 1500,
                "partition.assignment.strategy": "range",
            }
        ) as heavy,
    ):
        heavy.subscribe([group_under_test.topic])
        light = group_under_test.join("light")

        def shared() -> bool:
            heavy.poll(10)
            return group_under_test.is_shared_with(light, heavy)

        group_under_test.until(shared, "partitions shared by two")
        group_under_test.write(5)
        first = wait_for(lambda: heavy.poll(100) or None, "records")
        heavy.commit()
        for record in first:
            group_under_test.on_committed(record.partition, record.offset + 1)
        group_under_test.until(lambda: len(light.owned) == PARTITIONS, "the partitions of the heavy one")
        group_under_test.until(
            lambda: len(group_under_test.read) == 5 * PARTITIONS - len(first), "what it had not committed"
        )
        reason = ": max.poll.interval.ms passed without a poll, or run() has ended" if protocol == "classic" else ""
        assert f" left{reason}\n" in group_under_test.describe()
        group_under_test.until(shared, "partitions shared by two again")
        assert " joined" in group_under_test.history_lines()[-1]


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_member_on_a_slow_network_stays_in_the_group_and_reads_everything(
    protocol: str, cluster: Cluster, admin: sync.Admin
) -> None:
    """Heartbeats continue while records trickle in, so no member expires and no record is read twice."""
    with (
        slow_network(cluster.bootstrap, bytes_per_s=100_000, delay_s=0.02) as network,
        party_of(cluster, protocol, admin) as group_under_test,
    ):
        slow = group_under_test.join("slow", network.bootstrap)
        group_under_test.until(lambda: len(slow.owned) == PARTITIONS, "all partitions for the slow one")
        fast = group_under_test.join("fast")
        group_under_test.until(lambda: group_under_test.shared(slow, fast), "partitions shared by two")
        before = network.passed
        group_under_test.write(50, size=1000)
        group_under_test.all_read()
        assert network.passed - before > 50 * 1000 * len(slow.owned), "its records did not pass through the proxy"
        assert {len(readers) for readers in group_under_test.read.values()} == {1}
        assert group_under_test.is_stable()
        reported = group_under_test.history_lines()
        assert all("joined" in text for text in reported), reported
        assert "every member has its partitions" in group_under_test.describe()


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_fifty_members_joining_one_by_one_converge_and_the_history_explains_it(
    protocol: str, cluster: Cluster, admin: sync.Admin
) -> None:
    """Each join causes a rebalance, while records keep arriving."""
    with party_of(cluster, protocol, admin, STORM) as group_under_test:
        # All members run in this process, which may stall for longer than the usual session timeout of these tests.
        group = ConfigResource(ResourceType.GROUP, group_under_test.group)
        admin.alter_configs(group, [ConfigChange("consumer.session.timeout.ms", str(_LONG_SESSION_MS))])
        # If a partition is revoked while librdkafka looks up its earliest offset, the client fetches it all the same.
        # It delivers those records when the partition returns. Committed offsets make that lookup unnecessary.
        starts = {TopicPartition(group_under_test.topic, number): OffsetAndMetadata(0) for number in range(STORM)}
        assert not any(admin.alter_group_offsets(group_under_test.group, starts).values())
        long_session = {"session.timeout.ms": _LONG_SESSION_MS} if protocol == "classic" else {}
        for number in range(STORM):
            group_under_test.join(f"m{number}", settings=long_session)
            group_under_test.write(1)
            group_under_test.until(partial(group_under_test.has_members, number + 1), f"member {number}")
        group_under_test.until(lambda: group_under_test.shared(*group_under_test.readers), "a partition for everybody")
        group_under_test.until(group_under_test.is_stable, "a stable group")
        group_under_test.write(1)
        group_under_test.all_read()
        reported = group_under_test.describe()
        assert f"members {STORM}" in reported
        assert "every member has its partitions" in reported
        assert f"and {STORM - 4} others joined within" in reported, reported
