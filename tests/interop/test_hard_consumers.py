"""Consumers that make it hard for their group, against three nodes: one whose callback takes longer than it may, one
behind a slow network, fifty that join one by one. Each group finishes, and says in words what happened to it.

Readers commit behind what they read. So nothing may be skipped, and nothing may be read again that was committed before
its reader got the partition.
"""

import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import Any

import confluent_kafka
import pytest

from client import sync
from client.admin.admin import ConfigChange, ConfigResource, ResourceType
from client.admin.groups import GroupDescription
from cluster.errors import KafkaError
from tests.e2e.harness import Cluster, blumfeld, running_cluster, wait_for
from tests.interop.slow_network import slow_network

SETTINGS = {
    "min.insync.replicas": "2",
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
#: Of a heavy callback's consumer: it may not be away from its group for longer. Classic sessions must be shorter.
_PATIENCE_MS = {"classic": 6500, "consumer": 2000}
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
    """One consumer, which takes a turn when it is told to: its callback is busy for as long as it is not."""

    def __init__(self, party: "Party", name: str, bootstrap: str, settings: dict[str, Any]) -> None:
        self.name = name
        self.owned: set[int] = set()
        #: What was committed of its partitions when it got them.
        self._floors: dict[int, int] = {}
        self._party = party
        classic = {"session.timeout.ms": _SESSION_MS, "heartbeat.interval.ms": 100}
        self._consumer = confluent_kafka.Consumer(
            {
                "bootstrap.servers": bootstrap,
                "group.id": party.group,
                "client.id": name,
                "group.protocol": party.protocol,
                "auto.offset.reset": "earliest",
                "enable.auto.commit": False,
                "fetch.wait.max.ms": 100,
                "log_level": 0,
                **(classic if party.protocol == "classic" else {}),
            }
            | settings
        )
        self._consumer.subscribe(
            [party.topic], on_assign=self._on_assigned, on_revoke=self._on_gone, on_lost=self._on_gone
        )

    def _on_assigned(self, _: confluent_kafka.Consumer, partitions: list[confluent_kafka.TopicPartition]) -> None:
        for each in partitions:
            self.owned.add(each.partition)
            self._floors[each.partition] = self._party.committed.get(each.partition, 0)

    def _on_gone(self, _: confluent_kafka.Consumer, partitions: list[confluent_kafka.TopicPartition]) -> None:
        self.owned.difference_update(each.partition for each in partitions)

    def turn(self, *, commit: bool = True) -> int:
        """Read what is there, and commit it. How many records it was."""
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
        """A commit that is refused, as the group has gone on, leaves its records to others."""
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
        self._consumer.close()


class Party:
    """The readers of one group, and all that they read and committed."""

    def __init__(self, cluster: Cluster, protocol: str, admin: sync.Admin, partitions: int) -> None:
        self.protocol = protocol
        self.topic = f"hard-{uuid.uuid4()}"
        self.group = f"readers-of-{self.topic}"
        self.readers: list[Reader] = []
        self.committed: dict[int, int] = {}
        #: (partition, offset) -> by whom it was read.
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
        """So many records more in every partition."""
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
        """Let everybody take turns until it is so; a busy one takes none."""

        def step() -> bool | None:
            for reader in self.readers:
                if reader is not busy:
                    reader.turn()
            return probe() or None

        wait_for(step, f"{what}; the group says: {self.told()}", WAIT_S)

    def all_read(self) -> None:
        """Nothing was skipped."""
        expected = self._written * self._partitions
        self.until(lambda: len(self.read) == expected, f"{expected} records, all of them read")

    def shared(self, *readers: Reader) -> bool:
        """Whether these have all partitions among them, nobody none and nobody the same."""
        owned = sorted(partition for reader in readers for partition in reader.owned)
        return all(reader.owned for reader in readers) and owned == list(range(self._partitions))

    def is_shared_with(self, reader: Reader, other: sync.Consumer) -> bool:
        """Like `shared`, with a consumer that is nobody's of this party."""
        others = {each.partition for each in other.assignment}
        return bool(reader.owned and others) and reader.owned ^ others == set(range(self._partitions))

    def described(self) -> GroupDescription | None:
        """None before the group is there."""
        found = self._admin.describe_groups([self.group])[self.group]
        return None if isinstance(found, KafkaError) else found

    def has_members(self, count: int) -> bool:
        found = self.described()
        return found is not None and len(found.members) == count

    def is_stable(self) -> bool:
        found = self.described()
        return found is not None and found.state == "Stable"

    def told(self) -> list[str]:
        """What happened, in words."""
        found = self.described()
        return [] if found is None else [each.text for each in found.history]

    def describe(self) -> str:
        """What the command line prints."""
        return blumfeld("group", "describe", self.group, "--bootstrap-server", self._cluster.bootstrap).stdout

    def close(self) -> None:
        with ThreadPoolExecutor(len(self.readers)) as pool:
            list(pool.map(Reader.close, self.readers))


@contextmanager
def party_of(cluster: Cluster, protocol: str, admin: sync.Admin, partitions: int = PARTITIONS) -> Iterator[Party]:
    party = Party(cluster, protocol, admin, partitions)
    try:
        yield party
    finally:
        party.close()


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_heavy_callback_costs_the_member_its_partitions_until_it_comes_back(
    protocol: str, cluster: Cluster, admin: sync.Admin
) -> None:
    """max.poll.interval.ms (KIP-62): the client leaves, others read on from the last commit, nothing is lost."""
    with party_of(cluster, protocol, admin) as party:
        heavy = party.join("heavy", settings={"max.poll.interval.ms": _PATIENCE_MS[protocol]})
        light = party.join("light")
        party.until(lambda: party.shared(heavy, light), "partitions shared by two")
        party.write(10)
        party.all_read()
        was = heavy.member_id
        party.write(10)
        # It reads something, and is busy with it before it commits.
        wait_for(lambda: heavy.turn(commit=False) or None, "a record for the heavy one")
        party.until(lambda: len(light.owned) == PARTITIONS, "the partitions of the heavy one", busy=heavy)
        party.until(lambda: len(party.read) == 20 * PARTITIONS, "its records", busy=heavy)
        # What it worked on so long is another's by now: its commit comes too late, and it starts anew.
        heavy.commit()
        party.until(lambda: party.shared(heavy, light), "partitions shared by two again")
        party.write(10)
        party.all_read()
        told = party.describe()
        # By the consumer protocol this client leaves when it polls next: the coordinator is quicker.
        went = "left" if protocol == "classic" else "did not heartbeat within its session timeout"
        assert f"member {was} {went}\n" in told, told
        assert told.endswith("joined\n"), told


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_our_own_client_says_that_its_callback_took_too_long(
    protocol: str, cluster: Cluster, admin: sync.Admin
) -> None:
    """KIP-800 has a place for reasons in the classic protocol alone."""
    with (
        party_of(cluster, protocol, admin) as party,
        sync.Consumer(
            {
                "bootstrap.servers": cluster.bootstrap,
                "group.id": party.group,
                "group.protocol": protocol,
                "auto.offset.reset": "earliest",
                "enable.auto.commit": False,
                "max.poll.interval.ms": 1500,
                "partition.assignment.strategy": "range",
            }
        ) as heavy,
    ):
        heavy.subscribe([party.topic])
        light = party.join("light")

        def shared() -> bool:
            heavy.poll(10)
            return party.is_shared_with(light, heavy)

        party.until(shared, "partitions shared by two")
        party.write(5)
        first = wait_for(lambda: heavy.poll(100) or None, "records")
        heavy.commit()
        for record in first:
            party.on_committed(record.partition, record.offset + 1)
        party.until(lambda: len(light.owned) == PARTITIONS, "the partitions of the heavy one")
        party.until(lambda: len(party.read) == 5 * PARTITIONS - len(first), "what it had not committed")
        went = " left: max.poll.interval.ms passed without a poll\n" if protocol == "classic" else " left\n"
        assert went in party.describe()
        party.until(shared, "partitions shared by two again")
        assert " joined" in party.told()[-1]


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_member_behind_a_slow_network_keeps_its_place_and_reads_everything(
    protocol: str, cluster: Cluster, admin: sync.Admin
) -> None:
    """Heartbeats go on while records come little by little: nobody is given up, nothing is read twice."""
    with (
        slow_network(cluster.bootstrap, bytes_per_s=100_000, delay_s=0.02) as network,
        party_of(cluster, protocol, admin) as party,
    ):
        slow = party.join("slow", network.bootstrap)
        party.until(lambda: len(slow.owned) == PARTITIONS, "all partitions for the slow one")
        fast = party.join("fast")
        party.until(lambda: party.shared(slow, fast), "partitions shared by two")
        before = network.passed
        party.write(50, size=1000)
        party.all_read()
        assert network.passed - before > 50 * 1000 * len(slow.owned), "its records did not come this way"
        assert {len(readers) for readers in party.read.values()} == {1}
        assert party.is_stable()
        told = party.told()
        assert all("joined" in text for text in told), told
        assert "every member has its partitions" in party.describe()


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_storm_of_fifty_members_that_join_one_by_one_ends_and_is_told_in_words(
    protocol: str, cluster: Cluster, admin: sync.Admin
) -> None:
    """A rebalance for each of them, and records flow all the time."""
    with party_of(cluster, protocol, admin, STORM) as party:
        # They are all in this process, which may stand still for longer than the sessions of the others here.
        group = ConfigResource(ResourceType.GROUP, party.group)
        admin.alter_configs(group, [ConfigChange("consumer.session.timeout.ms", str(_LONG_SESSION_MS))])
        long_session = {"session.timeout.ms": _LONG_SESSION_MS} if protocol == "classic" else {}
        for number in range(STORM):
            party.join(f"m{number}", settings=long_session)
            party.write(1)
            party.until(partial(party.has_members, number + 1), f"member {number}")
        party.until(lambda: party.shared(*party.readers), "a partition for everybody")
        party.until(party.is_stable, "a stable group")
        party.write(1)
        party.all_read()
        told = party.describe()
        assert f"members {STORM}" in told
        assert "every member has its partitions" in told
        assert f"and {STORM - 4} others joined within" in told, told
