"""Three nodes of Apache Kafka are mirrored under load while leaders on both sides and the command are killed."""

import itertools
import subprocess
import time
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from threading import Event

import pytest
from confluent_kafka import Consumer, KafkaException, Producer

from blumfeld.sync import Admin
from client.admin.admin import ConfigChange, ConfigResource, NewTopic, ResourceType
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.records.batch import parse_header
from testkit.local.cluster import ClusterError
from tests.e2e.copies.backed_up_topics import bounds, read, write
from tests.e2e.copies.mirroring import batches, following
from tests.e2e.harness import blumfeld, describe_partitions, running_cluster, wait_for
from tests.interop.apache_kafka import VERSION, running_kafka_cluster
from tests.interop.jvm import JAVA

pytestmark = pytest.mark.release


WAIT_S = 300
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
COMPACT_SOON = {
    "cleanup.policy": "compact",
    "segment.ms": "2000",
    "min.cleanable.dirty.ratio": "0",
    "min.compaction.lag.ms": "0",
}
#: Other topics are not compacted. A restart rolls segments, so each side would compact the changelogs differently.
CLEANER = {"log.cleaner.backoff.ms": "1000", "log.cleaner.min.compaction.lag.ms": str(10**9)}
#: "compacted" is compacted before the copy begins; "compacting" is compacted all the time, by each side on its own.
LOADED = {"codecs": 3, "compacted": 1, "compacting": 1, "transactions": 3, "trimmed": 1}
TRIMMED = TopicPartition("trimmed", 0)
KAFKA_SETTINGS = {
    "min.insync.replicas": "2",
    "transaction.state.log.min.isr": "2",
    "auto.leader.rebalance.enable": "false",
    # With the defaults, a busy machine keeps the controllers electing.
    "controller.quorum.election.timeout.ms": "5000",
    "controller.quorum.fetch.timeout.ms": "8000",
    "controller.quorum.request.timeout.ms": "8000",
    **CLEANER,
    "log.cleaner.dedupe.buffer.size": str(2**22),
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",
    "group.streams.min.session.timeout.ms": "6000",
    "group.streams.session.timeout.ms": "6000",
    "group.streams.min.heartbeat.interval.ms": "1000",
    "group.streams.heartbeat.interval.ms": "1000",
    "group.consumer.heartbeat.interval.ms": "3000",
}
HAS_NEW_PROTOCOLS = not VERSION.startswith("3.")
#: Each consumer group and each Streams application, with its group protocol.
GROUPS = {"old": "classic", "new": "consumer" if HAS_NEW_PROTOCOLS else "classic"}
APPLICATIONS = {"closed": "classic", "killed": "streams" if HAS_NEW_PROTOCOLS else "classic"}
COUNTS = {f"{name}-counts": 2 for name in APPLICATIONS}


def eventually(probe, what):
    """Like `wait_for` for a costly probe, which would otherwise take the processor from the nodes."""

    def paced():
        found = probe()
        if found is None:
            time.sleep(2)
        return found

    return wait_for(paced, what, WAIT_S)


def fill(source, admin):
    topics = LOADED | COUNTS | {f"{name}-lines": 2 for name in APPLICATIONS}
    configs = dict.fromkeys(("compacted", "compacting"), COMPACT_SOON)
    for name, partitions in topics.items():
        admin.create_topic(
            NewTopic(name=name, partitions=partitions, replication_factor=3, configs=configs.get(name, {}))
        )
    for name in topics:
        admin.wait_for_topic(name)
    for codec in CODECS:
        for topic, keys in (("codecs", 10**6), ("trimmed", 10**6), ("compacted", 7), ("compacting", 7)):
            write(source, topic, range(100), keys=keys, **{"compression.type": codec, "enable.idempotence": True})
    admin.delete_records({TRIMMED: 3})

    def is_compacted():
        # Only an append rolls the active segment, which is never compacted.
        write(source, "compacted", [0], keys=7)
        return len(read(source, {"compacted": 1})["compacted", 0]) < 200 or None

    eventually(is_compacted, "compaction")
    admin.alter_configs(
        ConfigResource(ResourceType.TOPIC, "compacted"), [ConfigChange("min.compaction.lag.ms", str(10**9))]
    )


def feed(producer, number):
    for name in APPLICATIONS:
        producer.produce(f"{name}-lines", f"every w{number % 7}", str(number))


def feed_many(config, count):
    producer = Producer({**config, "enable.idempotence": True})
    for number in range(count):
        feed(producer, number)
    assert producer.flush(WAIT_S) == 0


def write_plainly(source, stop):
    producers = [Producer({**source, "enable.idempotence": True, "compression.type": codec}) for codec in CODECS]
    for number in itertools.takewhile(lambda _: not stop.wait(0.3), itertools.count()):
        producer = producers[number % len(producers)]
        for topic, record in itertools.product(LOADED.keys() - {"transactions"}, range(5)):
            is_tombstone = topic.startswith("compact") and record == number % 11
            producer.produce(topic, None if is_tombstone else b"%d" % number * 20, b"%d" % ((number + record) % 40))
        feed(producer, number)
    assert [producer.flush(WAIT_S) for producer in producers] == [0] * len(producers)


def write_transactions(source, stop, codec):
    """Abort every third transaction, and each that a failover breaks."""
    producer = Producer({**source, "transactional.id": codec, "compression.type": codec})
    producer.init_transactions(WAIT_S)
    for number in itertools.takewhile(lambda _: not stop.wait(0.5), itertools.count()):
        producer.begin_transaction()
        try:
            for partition in range(3):
                producer.produce("transactions", b"%d" % number * 50, partition=partition)
            producer.flush(WAIT_S)
            (producer.commit_transaction if number % 3 else producer.abort_transaction)(WAIT_S)
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
            producer.abort_transaction(WAIT_S)


def trim(source, stop):
    with Admin(source) as admin:
        while not stop.wait(5):
            end = admin.list_offsets({TRIMMED: -1})[TRIMMED]
            if not isinstance(end, KafkaError):
                admin.delete_records({TRIMMED: max(3, end.offset - 333)})


@contextmanager
def load(source):
    stop = Event()
    with ThreadPoolExecutor(4) as pool:
        jobs = [pool.submit(job, source, stop) for job in (write_plainly, trim)]
        jobs += [pool.submit(write_transactions, source, stop, codec) for codec in ("none", "zstd")]
        try:
            yield
        finally:
            stop.set()
        for job in jobs:
            job.result()


@contextmanager
def counting(config, application, state):
    """Run a Streams application, and kill it when the block ends."""
    state.mkdir(exist_ok=True)
    arguments = (config["bootstrap.servers"], application, "words", str(state), APPLICATIONS[application])
    with (state / "output").open("ab") as log:
        process = subprocess.Popen([*JAVA, f"-Djava.io.tmpdir={state}", "Counting", *arguments], stdout=log, stderr=log)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def counts(config, application):
    """Return word -> each count that the application has committed, in order."""
    found = defaultdict(list)
    for records in read(config, {f"{application}-counts": 2}, "read_committed").values():
        for _, _, key, value, _ in records:
            found[key].append(int.from_bytes(value, "big"))
    return found


def consume(config, group, count):
    """Read `count` records as a member of the group, commit them, and return their positions."""
    settings = {"group.id": group, "group.protocol": GROUPS[group], "enable.auto.commit": False}
    consumer = Consumer({**config, **settings, "auto.offset.reset": "earliest", "isolation.level": "read_committed"})
    consumer.subscribe(["codecs", "transactions"])
    positions = []
    while len(positions) < count:
        message = consumer.poll(WAIT_S)
        assert message is not None, f"{group} got {len(positions)} of {count} records"
        assert message.error() is None, message.error()
        positions.append((message.topic(), message.partition(), message.offset()))
    consumer.commit(asynchronous=False)
    consumer.close()
    return positions


def wait_until_copied(source, destination):
    """Wait until the source has new records in every partition of "codecs", and the destination has them too."""
    keys = dict.fromkeys((TopicPartition("codecs", number) for number in range(3)), -1)

    def ends_beyond(config, offsets):
        with suppress(KafkaError), Admin({**config, "default.api.timeout.ms": 10_000}) as admin:
            ends = {key: getattr(end, "offset", -1) for key, end in admin.list_offsets(keys).items()}
            return ends if all(ends[key] > offsets[key] for key in keys) else None
        return None

    ends = eventually(lambda: ends_beyond(source, keys), "leaders at the source")
    eventually(lambda: ends_beyond(destination, ends), "copy of new records")


def wait_until_in_sync(bootstrap):
    def is_in_sync():
        with Admin(bootstrap_servers=bootstrap) as admin:
            topics = admin.list_topics(internal=True)
        return all(len(each.isr) == 3 for topic in topics for each in topic.partitions.values()) or None

    eventually(is_in_sync, "full ISRs")


def switch(mirror):
    """The transaction of the killed application stays open until it times out."""
    done = blumfeld(*mirror, "--switch", check=False)
    if "open transactions" in done.stderr or "producers still write" in done.stderr:
        return None
    assert done.returncode == 0, done.stderr
    return done.stdout


def latest_values(records):
    return {key: value for _, _, key, value, _ in records}


def test_batches_groups_and_streams_applications_go_on_after_the_switch(tmp_path):
    with ExitStack() as stack:
        kafka = stack.enter_context(running_kafka_cluster(tmp_path, 3, KAFKA_SETTINGS))
        admin = stack.enter_context(Admin({"bootstrap.servers": kafka.bootstrap, "default.api.timeout.ms": 120_000}))
        source = {"bootstrap.servers": kafka.bootstrap}
        fill(source, admin)
        closed = stack.enter_context(counting(source, "closed", tmp_path / "kept"))
        killed = stack.enter_context(counting(source, "killed", tmp_path / "lost"))
        feed_many(source, 20)
        consumed = {group: consume(source, group, 150) for group in GROUPS}
        eventually(lambda: all(counts(source, name) for name in APPLICATIONS) or None, "first counts")
        cluster = stack.enter_context(running_cluster(tmp_path / "new", settings=CLEANER))
        destination = {"bootstrap.servers": cluster.bootstrap}
        mirror = ("mirror", "--from", kafka.bootstrap, "-b", cluster.bootstrap)

        with load(source):
            for partition in range(2):
                with following(*mirror) as follower:
                    wait_until_copied(source, destination)
                    theirs = describe_partitions(kafka.bootstrap, "codecs")[partition][0]
                    ours = cluster.leader("codecs", partition)
                    kafka.kill(theirs)
                    cluster.kill(ours)
                    wait_until_copied(source, destination)
                    assert follower.poll() is None
                # On a busy machine, the start outlasts its own time limit.
                with suppress(ClusterError):
                    cluster.start(ours)
                # The second node of Kafka stays dead, so the switch reads a source that lacks a broker.
                if partition == 0:
                    kafka.start(theirs)
                    wait_until_in_sync(kafka.bootstrap)
                wait_until_in_sync(cluster.bootstrap)
            follower = stack.enter_context(following(*mirror))
            for group in GROUPS:
                consumed[group] += consume(source, group, 333)
            assert (closed.poll(), killed.poll()) == (None, None)
            closed.terminate()
            closed.wait(WAIT_S)
            killed.kill()
            # Both applications are left with input that they have not counted.
            wait_until_copied(source, destination)
        eventually(lambda: switch(mirror), "switch")
        assert follower.wait(WAIT_S) == 0

        topics = {topic.name: len(topic.partitions) for topic in admin.list_topics()}
        assert len(topics) == len(LOADED) + 4 * len(APPLICATIONS), "each application has two internal topics"
        assert bounds(destination, topics) == bounds(source, topics)
        assert bounds(source, topics)[TRIMMED][0] > 3
        ours, theirs = (read(each, {"compacting": 1})["compacting", 0] for each in (destination, source))
        assert latest_values(ours) == latest_values(theirs)
        del topics["compacting"]
        stored = batches(source, topics)
        assert batches(destination, topics) == stored
        assert {parse_header(batch).compression for batch in stored["codecs", 0]} == set(range(len(CODECS)))
        everything, committed = read(source, topics), read(source, topics, "read_committed")
        assert read(destination, topics) == everything
        assert read(destination, topics, "read_committed") == committed
        assert 0 < len(committed["transactions", 0]) < len(everything["transactions", 0])
        before = {name: sum(map(len, counts(source, name).values())) for name in APPLICATIONS}
        kafka.kill_all()

        wanted = [
            (*key, each[0]) for key in committed if key[0] in ("codecs", "transactions") for each in committed[key]
        ]
        for group, positions in consumed.items():
            assert sorted(positions + consume(destination, group, len(wanted) - len(positions))) == sorted(wanted)

        feed_many(destination, 100)
        # One application keeps its local state, whose checkpoint has Kafka's offsets. The other restores its state.
        with counting(destination, "closed", tmp_path / "kept"), counting(destination, "killed", tmp_path / "empty"):
            for name in APPLICATIONS:
                lines = read(destination, {f"{name}-lines": 2}).values()
                totals = Counter(word for records in lines for record in records for word in record[3].split())
                assert 0 < before[name] < totals.total() - 200

                def complete_counts(name=name, totals=totals):
                    found = counts(destination, name)
                    return found if sum(map(len, found.values())) >= totals.total() else None

                found = eventually(complete_counts, f"the totals of {name}")
                assert found == {word: list(range(1, total + 1)) for word, total in totals.items()}
