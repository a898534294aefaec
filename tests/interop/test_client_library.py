"""Runs our Python client through the same scenarios on Apache Kafka and on Blumfeld, expecting the same results."""

import asyncio
import threading
import uuid
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, nullcontext
from dataclasses import dataclass, field

import confluent_kafka
import kafka
import pytest

from client import Admin, Consumer, NewTopic, OffsetAndMetadata, Producer, RebalanceListener, TopicPartition, sync
from client.admin.groups import GroupDescription
from client.config import Setting
from client.producer.partitioner import crc32_partitioner, partition_for_key
from cluster.errors import ErrorCode, KafkaError
from tests.e2e.client.worker_programs import check_outcomes, check_workers
from tests.e2e.harness import running_cluster
from tests.interop.apache_kafka import running_kafka
from tests.interop.console import tool
from tests.interop.programs import run_program
from tests.interop.python_members import load_partitions
from tests.interop.retries import SESSION_EXPIRY

pytestmark = pytest.mark.release


PARTITIONS = 6
WAIT_S = 60.0

#: The consumer config for each kind of group membership.
KINDS: dict[str, dict[str, Setting]] = {
    "range": {"partition.assignment.strategy": "range"},
    "roundrobin": {"partition.assignment.strategy": "roundrobin"},
    "sticky": {"partition.assignment.strategy": "sticky"},
    "cooperative-sticky": {"partition.assignment.strategy": "cooperative-sticky"},
    "consumer": {"group.protocol": "consumer"},
}


@pytest.fixture(scope="module", params=["apache-kafka", "blumfeld"])
def bootstrap(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The bootstrap servers of the cluster under test."""
    directory = tmp_path_factory.mktemp(request.param)
    if request.param == "apache-kafka":
        with running_kafka(directory) as servers:
            yield servers["PLAINTEXT"]
    else:
        settings = {"group.initial.rebalance.delay.ms": "0", "group.consumer.heartbeat.interval.ms": "500"}
        with running_cluster(directory, nodes=1, settings=settings) as cluster:
            yield cluster.bootstrap


@dataclass
class Scenario:
    """A topic, a group, and the records that each member has read."""

    bootstrap: str
    admin: Admin
    producer: Producer
    topic: str
    group: str
    written: int = 0
    #: (reader, partition, offset), in the order of reading.
    read: list[tuple[str, int, int]] = field(default_factory=list)

    async def write(self, count: int = 120) -> None:
        """Write records evenly to all partitions."""
        for number in range(count):
            value = b"%d" % (self.written + number)
            await self.producer.send(self.topic, value, key=value, partition=number % PARTITIONS)
        self.written += count
        await self.producer.flush()
        assert self.producer.counters.failed == 0, self.producer.counters

    async def all_read(self) -> None:
        await until(lambda: len({each[1:] for each in self.read}) == self.written, "every record")

    def readers(self) -> set[str]:
        return {name for name, _, _ in self.read}

    def settings(self, **more: Setting) -> dict[str, Setting]:
        given = {name.replace("_", "."): value for name, value in more.items()}
        defaults: dict[str, Setting] = {
            "bootstrap.servers": self.bootstrap,
            "group.id": self.group,
            "auto.offset.reset": "earliest",
            "session.timeout.ms": 10_000,
            "heartbeat.interval.ms": 300,
            "metadata.max.age.ms": 2000,
        }
        return defaults | given


@asynccontextmanager
async def stage(bootstrap: str) -> AsyncIterator[Scenario]:
    name = uuid.uuid4().hex[:12]
    async with (
        Admin(bootstrap_servers=bootstrap) as admin,
        Producer(bootstrap_servers=bootstrap, linger_ms=0) as producer,
    ):
        topic = f"library-{name}"
        await admin.create_topic(NewTopic(name=topic, partitions=PARTITIONS, replication_factor=1))
        await admin.wait_for_topic(topic)
        try:
            yield Scenario(bootstrap, admin, producer, topic, f"group-{name}")
        finally:
            await admin.delete_topics([topic])


def play(bootstrap: str, scenario: Callable[[Scenario], Awaitable[None]]) -> None:
    async def main() -> None:
        async with asyncio.timeout(2 * WAIT_S), stage(bootstrap) as on:
            await scenario(on)

    asyncio.run(main())


async def until(condition: Callable[[], bool], what: str) -> None:
    try:
        async with asyncio.timeout(WAIT_S):
            while not condition():  # noqa: ASYNC110  (it may be about the state of another client)
                await asyncio.sleep(0.05)
    except TimeoutError:
        raise AssertionError(f"no {what} within {WAIT_S} s") from None


class Member:
    """One of our consumers. It reads until it is stopped and then leaves the group."""

    def __init__(self, on: Scenario, name: str, **settings: Setting) -> None:
        self._on = on
        self.name = name
        self.consumer = Consumer(on.settings(client_id=name, **settings))
        self.changes: list[tuple[str, frozenset[int]]] = []
        self._stopping = False
        self._task: asyncio.Task[None] | None = None

    async def __aenter__(self) -> "Member":
        self.consumer.subscribe([self._on.topic], _Remember(self.changes))
        self._task = asyncio.create_task(self._run())
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.stop()

    async def stop(self) -> None:
        self._stopping = True
        self.consumer.wakeup()
        if self._task is not None:
            await self._task

    @property
    def partitions(self) -> frozenset[int]:
        return frozenset(partition.partition for partition in self.consumer.assignment)

    async def _run(self) -> None:
        try:
            while not self._stopping:
                for record in await self.consumer.poll(1000):
                    self._on.read.append((self.name, record.partition, record.offset))
            # Unlike `commit`, this raises nothing during a rebalance.
            self.consumer.commit_async()
        finally:
            await self.consumer.close()


class _Remember(RebalanceListener):
    def __init__(self, changes: list[tuple[str, frozenset[int]]]) -> None:
        self._changes = changes

    def on_partitions_assigned(self, partitions: list[TopicPartition]) -> None:
        self._changes.append(("assigned", frozenset(each.partition for each in partitions)))

    def on_partitions_revoked(self, partitions: list[TopicPartition]) -> None:
        self._changes.append(("revoked", frozenset(each.partition for each in partitions)))

    def on_partitions_lost(self, partitions: list[TopicPartition]) -> None:
        self._changes.append(("lost", frozenset(each.partition for each in partitions)))


def shared(members: Sequence[Member]) -> bool:
    """Whether the members share all partitions evenly."""
    owned = [member.partitions for member in members]
    sizes = [len(each) for each in owned]
    return sum(sizes) == PARTITIONS == len(frozenset().union(*owned)) and max(sizes) - min(sizes) <= 1


@pytest.mark.parametrize("kind", sorted(KINDS))
def test_members_come_and_go_and_every_record_is_read_once(bootstrap: str, kind: str) -> None:
    async def scenario(on: Scenario) -> None:
        settings = KINDS[kind]
        await on.write()
        async with Member(on, "one", **settings) as one:
            await until(lambda: shared([one]), "assignment of one")
            async with Member(on, "two", **settings) as two, Member(on, "three", **settings) as three:
                await until(lambda: shared([one, two, three]), "assignment of three")
                await on.write()
                await on.all_read()
                await one.stop()
                await until(lambda: shared([two, three]), "assignment of two")
                await on.write()
                await on.all_read()
        assert Counter(on.read).most_common(1)[0][1] == 1
        assert len(on.read) == on.written
        assert on.readers() == {"one", "two", "three"}
        lags = await on.admin.group_lag(on.group)
        assert [each.lag for each in lags] == [0] * PARTITIONS

    play(bootstrap, scenario)


def test_a_cooperative_member_keeps_its_remaining_partitions_during_a_rebalance(bootstrap: str) -> None:
    async def scenario(on: Scenario) -> None:
        settings = KINDS["cooperative-sticky"]
        async with Member(on, "one", **settings) as one:
            await until(lambda: shared([one]), "assignment of one")
            async with Member(on, "two", **settings) as two:
                await until(lambda: shared([one, two]), "assignment of two")
                kept = one.partitions
        assert len(kept) == PARTITIONS // 2
        before_the_end = [change for change in one.changes if change[1]][:-1]
        assert not any(what == "revoked" and partitions & kept for what, partitions in before_the_end[:-1])

    play(bootstrap, scenario)


class _Thread(threading.Thread):
    """A member that uses a third-party client and reads until it is stopped."""

    def __init__(self, on: Scenario, read: Callable[[], list[tuple[int, int]]], close: Callable[[], None]) -> None:
        super().__init__(daemon=True)
        self._on, self._read, self._close = on, read, close
        self._stopping = threading.Event()

    def run(self) -> None:
        while not self._stopping.is_set():
            self._on.read += [("other", partition, offset) for partition, offset in self._read()]
        self._close()

    async def stop(self) -> None:
        self._stopping.set()
        await asyncio.to_thread(self.join, WAIT_S)


def librdkafka(on: Scenario, kind: str) -> _Thread:
    settings: dict[str, object] = {
        "bootstrap.servers": on.bootstrap,
        "group.id": on.group,
        "auto.offset.reset": "earliest",
    }
    if kind == "consumer":
        settings["group.protocol"] = "consumer"
    else:
        settings |= {"partition.assignment.strategy": kind, "session.timeout.ms": 10_000, "heartbeat.interval.ms": 300}
    consumer = confluent_kafka.Consumer(settings)
    consumer.subscribe([on.topic])

    def read() -> list[tuple[int, int]]:
        return [
            (message.partition() or 0, message.offset() or 0)
            for message in consumer.consume(100, timeout=0.2)
            if message.error() is None
        ]

    return _Thread(on, read, consumer.close)


def kafka_python(on: Scenario, kind: str) -> _Thread:
    from kafka.coordinator.assignors.range import RangePartitionAssignor
    from kafka.coordinator.assignors.roundrobin import RoundRobinPartitionAssignor
    from kafka.coordinator.assignors.sticky.sticky_assignor import StickyPartitionAssignor

    assignors = {
        "range": RangePartitionAssignor,
        "roundrobin": RoundRobinPartitionAssignor,
        "sticky": StickyPartitionAssignor,
    }
    consumer = kafka.KafkaConsumer(
        on.topic,
        bootstrap_servers=on.bootstrap,
        group_id=on.group,
        auto_offset_reset="earliest",
        partition_assignment_strategy=[assignors[kind]],
        session_timeout_ms=10_000,
        heartbeat_interval_ms=300,
    )
    load_partitions(consumer, on.topic)

    def read() -> list[tuple[int, int]]:
        found = consumer.poll(timeout_ms=200)
        return [(record.partition, record.offset) for records in found.values() for record in records]

    return _Thread(on, read, consumer.close)


@pytest.mark.parametrize("first", ["ours", "theirs"])
@pytest.mark.parametrize(
    ("other", "kind"),
    [
        (librdkafka, "range"),
        (librdkafka, "roundrobin"),
        (librdkafka, "cooperative-sticky"),
        (librdkafka, "consumer"),
        (kafka_python, "range"),
        (kafka_python, "sticky"),
    ],
    ids=lambda value: value if isinstance(value, str) else value.__name__,
)
@SESSION_EXPIRY
def test_other_clients_share_a_group_with_ours(
    bootstrap: str, other: Callable[[Scenario, str], _Thread], kind: str, first: str
) -> None:
    """The first member to join a classic group is its leader, and assigns the partitions for both."""

    async def scenario(on: Scenario) -> None:
        await on.write()
        ours = Member(on, "ours", **KINDS[kind])
        theirs: _Thread | None = None
        try:
            if first == "theirs":
                theirs = await asyncio.to_thread(other, on, kind)
                theirs.start()
                await until(lambda: "other" in on.readers(), "reading by the other client")
            async with ours:
                if theirs is None:
                    await until(lambda: len(ours.partitions) == PARTITIONS, "assignment of ours alone")
                    theirs = await asyncio.to_thread(other, on, kind)
                    theirs.start()
                await until(lambda: len(ours.partitions) == PARTITIONS // 2, "half of the partitions for each")
                await on.write()
                await on.all_read()
                await theirs.stop()
                await until(lambda: len(ours.partitions) == PARTITIONS, "everything for the one that stays")
                await on.write()
                await on.all_read()
        finally:
            if theirs is not None:
                await theirs.stop()
        assert on.readers() == {"ours", "other"}

    play(bootstrap, scenario)


@SESSION_EXPIRY
def test_a_java_member_and_ours_share_a_group_and_its_offsets(bootstrap: str) -> None:
    async def scenario(on: Scenario) -> None:
        await on.write()
        command = tool("org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", on.bootstrap)
        command += ["--topic", on.topic, "--group", on.group, "--timeout-ms", str(round(WAIT_S * 1000))]
        for setting in ("auto.offset.reset=earliest", "partition.assignment.strategy=" + _COOPERATIVE):
            command += ["--command-property", setting]
        settings = KINDS["cooperative-sticky"]
        async with Member(on, "ours", **settings) as ours:
            await until(lambda: len(ours.partitions) == PARTITIONS, "assignment of ours alone")
            await on.all_read()
            half = PARTITIONS // 2
            java = asyncio.create_task(asyncio.to_thread(run_program, [*command, "--max-messages", "60"]))
            await until(lambda: len(ours.partitions) == half or java.done(), "half of the partitions for each")
            await on.write()
            lines = (await java).split()
            await until(lambda: len(ours.partitions) == PARTITIONS, "everything for the one that stays")
        assert len(lines) == 60
        ours_read = [each for each in on.read if each[0] == "ours"]
        assert len(ours_read) >= on.written - 60

    play(bootstrap, scenario)


_COOPERATIVE = "org.apache.kafka.clients.consumer.CooperativeStickyAssignor"


@pytest.mark.parametrize("kind", ["range", "consumer"])
def test_a_group_resumes_at_its_committed_offsets(bootstrap: str, kind: str) -> None:
    async def scenario(on: Scenario) -> None:
        await on.write(60)
        settings = on.settings(enable_auto_commit=False, **KINDS[kind])
        first, second = TopicPartition(on.topic, 0), TopicPartition(on.topic, 1)
        async with Consumer(settings) as consumer:
            consumer.subscribe([on.topic])
            count = 0
            async for _ in consumer:
                count += 1
                if count == 60:
                    break
            await consumer.commit({first: 3, second: OffsetAndMetadata(5, "half")})
        async with Consumer(settings) as consumer:
            committed = await consumer.committed([first, second, TopicPartition(on.topic, 2)])
            assert (committed[first], committed[second]) == (OffsetAndMetadata(3), OffsetAndMetadata(5, "half"))
            assert committed[TopicPartition(on.topic, 2)] is None
            consumer.subscribe([on.topic])
            found: list[tuple[int, int]] = []
            while len(found) < 60 - 3 - 5:
                found += [(record.partition, record.offset) for record in await consumer.poll(5000)]
            assert min(offset for partition, offset in found if partition == 0) == 3
            assert min(offset for partition, offset in found if partition == 1) == 5
            await consumer.commit()
        reader = confluent_kafka.Consumer({"bootstrap.servers": on.bootstrap, "group.id": on.group})
        wanted = [confluent_kafka.TopicPartition(on.topic, number) for number in range(PARTITIONS)]
        found_by_other = await asyncio.to_thread(reader.committed, wanted, 20)
        await asyncio.to_thread(reader.close)
        assert [each.offset for each in found_by_other] == [10] * PARTITIONS

    play(bootstrap, scenario)


def test_iteration_commits_only_the_records_that_were_returned(bootstrap: str) -> None:
    async def scenario(on: Scenario) -> None:
        await on.write(60)
        async with Consumer(on.settings()) as consumer:
            consumer.subscribe([on.topic])
            seen: Counter[int] = Counter()
            async for record in consumer:
                seen[record.partition] += 1
                if seen.total() == 25:
                    break
            await consumer.commit()
        committed = await on.admin.list_group_offsets(on.group)
        assert sum(each.offset for each in committed.values()) == 25
        assert {partition.partition: each.offset for partition, each in committed.items() if each.offset} == dict(seen)

    play(bootstrap, scenario)


def test_a_static_member_returns_to_its_partitions_without_a_rebalance(bootstrap: str) -> None:
    """KIP-345."""

    async def scenario(on: Scenario) -> None:
        settings = KINDS["range"]
        async with Member(on, "stays", group_instance_id="a", **settings) as stays:
            async with Member(on, "restarts", group_instance_id="b", **settings) as restarts:
                await until(lambda: shared([stays, restarts]), "assignment of two")
                had = restarts.partitions
                changes = list(stays.changes)
            async with Member(on, "again", group_instance_id="b", **settings) as again:
                await until(lambda: again.partitions == had, "the same partitions")
                assert stays.changes == changes

    play(bootstrap, scenario)


@pytest.mark.parametrize("kind", ["cooperative-sticky", "consumer"])
def test_a_pattern_subscription_picks_up_new_topics(bootstrap: str, kind: str) -> None:
    import re

    async def scenario(on: Scenario) -> None:
        later = f"{on.topic}-later"
        async with Consumer(on.settings(**KINDS[kind])) as consumer:
            consumer.subscribe(re.compile(re.escape(on.topic) + ".*"))
            while len(consumer.assignment) < PARTITIONS:
                await consumer.poll(200)
            await on.admin.create_topic(NewTopic(name=later, partitions=2, replication_factor=1))
            while len(consumer.assignment) < PARTITIONS + 2:
                await consumer.poll(200)
        await on.admin.delete_topics([later])

    play(bootstrap, scenario)


def test_a_consumer_can_seek(bootstrap: str) -> None:
    async def scenario(on: Scenario) -> None:
        partition = TopicPartition(on.topic, 0)
        for number in range(10):
            await on.producer.send(on.topic, b"%d" % number, partition=0, timestamp_ms=1_000_000 + number)
        await on.producer.flush()
        async with Consumer(bootstrap_servers=on.bootstrap, auto_offset_reset="earliest") as consumer:
            consumer.assign([partition])
            assert await consumer.position(partition) == 0
            consumer.seek(partition, 7)
            assert [record.offset for record in await consumer.poll(10_000)] == [7, 8, 9]
            consumer.seek_to_beginning(partition)
            assert (await consumer.poll(10_000, max_records=2))[-1].offset == 1
            found = (await consumer.offsets_for_times({partition: 1_000_004}))[partition]
            assert found is not None
            assert (found.offset, found.timestamp) == (4, 1_000_004)
            assert await consumer.end_offsets([partition]) == {partition: 10}
            consumer.pause(partition)
            assert await consumer.poll(300) == []
            consumer.resume(partition)
            assert (await consumer.getmany(10_000))[partition][0].offset == 2
        await on.producer.send_and_wait(on.topic, b"now", partition=0)
        async with Consumer(bootstrap_servers=on.bootstrap, auto_offset_reset="by_duration:PT1H") as consumer:
            consumer.assign([partition])
            assert await consumer.position(partition) == 10

    play(bootstrap, scenario)


def test_groups_are_administered(bootstrap: str) -> None:
    async def scenario(on: Scenario) -> None:
        await on.write(60)
        first = TopicPartition(on.topic, 0)
        async with Member(on, "one", **KINDS["range"]) as one:
            await until(lambda: shared([one]), "assignment")
            await on.all_read()
            described = (await on.admin.describe_groups([on.group]))[on.group]
            assert isinstance(described, GroupDescription)
            assert (described.state, described.assignor, described.type) == ("Stable", "range", "classic")
            assert [(each.client_id, len(each.assignment)) for each in described.members] == [("one", PARTITIONS)]
            refused = (await on.admin.delete_groups([on.group]))[on.group]
            assert refused is not None
            assert refused.code is ErrorCode.NON_EMPTY_GROUP
        assert on.group in {each.group_id for each in await on.admin.list_groups(states=["Empty"])}
        assert await on.admin.alter_group_offsets(on.group, {first: OffsetAndMetadata(4, "moved")}) == {first: None}
        offsets = await on.admin.list_group_offsets(on.group)
        assert offsets[first].offset == 4
        assert (await on.admin.group_lag(on.group))[0].lag == 6
        assert await on.admin.delete_group_offsets(on.group, [first]) == {first: None}
        assert first not in await on.admin.list_group_offsets(on.group)
        assert await on.admin.delete_groups([on.group]) == {on.group: None}
        gone = (await on.admin.describe_groups([on.group]))[on.group]
        assert isinstance(gone, KafkaError)
        assert gone.code is ErrorCode.GROUP_ID_NOT_FOUND

    play(bootstrap, scenario)


def test_the_sync_api_works_without_an_event_loop(bootstrap: str) -> None:
    topic, group = f"library-{uuid.uuid4()}", f"group-{uuid.uuid4()}"
    with sync.Admin(bootstrap_servers=bootstrap) as admin:
        admin.create_topic(NewTopic(name=topic, partitions=2, replication_factor=1))
        admin.wait_for_topic(topic)
        reported: list[object] = []
        with sync.Producer(bootstrap_servers=bootstrap) as producer:
            futures = [
                producer.send(topic, b"%d" % number, on_delivery=lambda written, _: reported.append(written))
                for number in range(10)
            ]
            producer.flush()
            assert min(future.result(WAIT_S).offset for future in futures) == 0
        assert len(reported) == 10
        with sync.Consumer(bootstrap_servers=bootstrap, group_id=group, auto_offset_reset="earliest") as consumer:
            consumer.subscribe([topic])
            values = {next(consumer).value for _ in range(10)}
            assert values == {b"%d" % number for number in range(10)}
            consumer.commit()
        assert sum(each.offset for each in admin.list_group_offsets(group).values()) == 10
        admin.delete_topics([topic])


@pytest.mark.parametrize("partitioner", ["murmur2_random", "consistent_random"])
def test_ten_thousand_keys_go_where_librdkafka_puts_them(bootstrap: str, partitioner: str) -> None:
    """Its partitioner murmur2_random is compatible with Java's, and consistent_random is its default."""

    async def scenario(on: Scenario) -> None:
        producer = confluent_kafka.Producer(
            {"bootstrap.servers": on.bootstrap, "partitioner": partitioner, "linger.ms": 20}
        )
        keys = [uuid.uuid4().bytes[: 1 + number % 16] for number in range(10_000)]
        placed: dict[bytes | None, int | None] = {}
        for key in keys:
            producer.produce(
                on.topic, key=key, on_delivery=lambda _, message: placed.update({message.key(): message.partition()})
            )
            producer.poll(0)
        await asyncio.to_thread(producer.flush, WAIT_S)
        chosen = crc32_partitioner if partitioner == "consistent_random" else None
        async with Producer(bootstrap_servers=on.bootstrap, partitioner=chosen) as ours:
            deliveries = {key: await ours.send(on.topic, key=key) for key in keys}
        assert placed == {key: (await delivery).partition for key, delivery in deliveries.items()}

    play(bootstrap, scenario)


def test_ten_thousand_keys_go_where_java_puts_them(bootstrap: str) -> None:
    async def scenario(on: Scenario) -> None:
        keys = [uuid.uuid4().hex[: 1 + number % 32] for number in range(10_000)]
        command = tool("org.apache.kafka.tools.ConsoleProducer", "--bootstrap-server", on.bootstrap)
        command += ["--topic", on.topic, "--reader-property", "parse.key=true", "--reader-property", "key.separator=:"]
        await asyncio.to_thread(run_program, command, "".join(f"{key}:x\n" for key in keys).encode())
        placed: dict[bytes | None, int] = {}
        count = 0
        async with Consumer(bootstrap_servers=on.bootstrap, auto_offset_reset="earliest") as consumer:
            consumer.assign([TopicPartition(on.topic, number) for number in range(PARTITIONS)])
            while count < len(keys):
                for record in await consumer.poll(5000):
                    placed[record.key] = record.partition
                    count += 1
        assert placed == {key.encode(): partition_for_key(key.encode(), PARTITIONS) for key in keys}

    play(bootstrap, scenario)


@pytest.mark.parametrize("transactional_id", ["", "bulk"])
@pytest.mark.parametrize("limit", ["max.message.bytes=4000", "max.message.bytes=20000", "segment.bytes=1048576"])
def test_default_batches_reach_a_topic_with_small_limits_in_order(
    bootstrap: str, limit: str, transactional_id: str
) -> None:
    settings, topic = {"bootstrap.servers": bootstrap}, uuid.uuid4().hex
    values = [b"%05d" % number * 60 for number in range(6000)]
    with sync.Admin(settings) as admin:
        admin.create_topic(NewTopic(name=topic, partitions=1, configs=dict([limit.split("=")])))
        admin.wait_for_topic(topic)
    with (
        sync.Producer(settings, transactional_id=transactional_id) as producer,
        producer.transaction() if transactional_id else nullcontext(),
    ):
        # The leader accepts a batch first, so that later ones are in flight when a grown one is refused.
        futures = [producer.send(topic, value) for value in values[:10]]
        producer.flush()
        futures += [producer.send(topic, value) for value in values[10:]]
    assert [each.result().offset for each in futures] == list(range(len(values)))
    with sync.Consumer(settings, auto_offset_reset="earliest", isolation_level="read_committed") as consumer:
        consumer.assign([TopicPartition(topic, 0)])
        assert [next(consumer).value for _ in values] == values


def test_explicit_acknowledgements_are_committed_across_an_aborted_transaction(bootstrap: str) -> None:
    settings, topic = {"bootstrap.servers": bootstrap}, uuid.uuid4().hex
    partition = TopicPartition(topic, 0)
    with sync.Admin(settings) as admin:
        admin.create_topic(NewTopic(name=topic, partitions=1))
        admin.wait_for_topic(topic)
    with sync.Producer(settings, transactional_id=topic) as producer:
        for end in (producer.commit, producer.abort, producer.commit):
            producer.begin()
            producer.send_and_wait(topic, b"")
            end()
    reading = {"group.id": topic, "auto.offset.reset": "earliest", "isolation.level": "read_committed"}
    with sync.Consumer(settings | reading, acknowledgement_mode="explicit") as consumer:
        consumer.subscribe(topic)
        first, last = next(consumer), next(consumer)
        for record, offset_min, offset_max in ((last, 0, 0), (first, 5, 6)):
            record.accept()
            consumer.commit()
            found = consumer.committed([partition])[partition]
            assert found is not None
            assert offset_min <= found.offset <= offset_max


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_workers_keep_the_order_of_keys_and_lose_no_record(bootstrap, protocol, tmp_path):
    check_workers(bootstrap, tmp_path, protocol)


@pytest.mark.parametrize("kind", [sync.Consumer, sync.ShareConsumer])
def test_a_worker_with_default_settings_has_the_same_outcomes_in_a_group_and_in_a_queue(bootstrap, kind):
    check_outcomes(bootstrap, kind)
