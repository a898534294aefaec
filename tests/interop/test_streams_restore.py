"""A Kafka Streams application with state loses all nodes, and goes on exactly once from the object store alone."""

import itertools
import random
import signal
import threading
import time
from collections import Counter
from contextlib import contextmanager

from confluent_kafka import Producer

from cluster.bucket.documents import unframe
from cluster.bucket.points import parse_point
from tests.e2e.harness import blumfeld, running_cluster, signal_node, wait_for
from tests.interop.programs import Java
from tests.interop.runs import need
from tests.interop.streams_workers import PARTITIONS, SETTINGS, WAIT_TIMEOUT_S, Counts, feed, workers

WORDS = [f"word{number}" for number in range(20)]


@contextmanager
def steady_input(cluster, rng):
    producer, stop = Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 0}), threading.Event()

    def write():
        for number in itertools.takewhile(lambda _: not stop.wait(0.03), itertools.count()):
            producer.produce("app-lines", " ".join(rng.choices(WORDS, k=3)), str(number))

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
        producer.purge()


def newest_point_ms(store):
    files = sorted(store.glob("*/state/points/*.point"))[-1:]
    return sum(parse_point(unframe(str(each.relative_to(store)), each.read_bytes())).taken_ms for each in files)


def test_a_streams_application_has_the_right_counts_after_a_restore(tmp_path):
    need(Java().missing())
    seed = random.randrange(2**32)
    print(f"seed {seed}")
    rng = random.Random(seed)
    store, before, after = (tmp_path / name for name in ("store", "before", "after"))
    for directory in (store, before, after):
        directory.mkdir()
    settings = SETTINGS | {
        "blumfeld.remote.storage.url": store.as_uri(),
        "offsets.topic.num.partitions": "3",
        "transaction.state.log.num.partitions": "3",
    }
    saving = {"blumfeld.remote.copied.topics": "app-*", "blumfeld.remote.upload.max.lag.ms": "2000"}
    with running_cluster(tmp_path / "old", settings=settings | saving) as old:
        for name in ("app-lines", "app-counts"):
            old.create_topic(name, partitions=PARTITIONS, remote_storage_enable="true", local_retention_ms="1000")
        with workers(old, "app", "words", before) as pool, steady_input(old, random.Random(seed)):
            pool.start()
            Counts(old, "app-counts").wait_for(100)
            counted_ms = time.time() * 1000
            wait_for(lambda: newest_point_ms(store) > counted_ms or None, "a restore point", WAIT_TIMEOUT_S)
            time.sleep(rng.uniform(0, 4))
            for node in old.local.nodes:
                signal_node(node, signal.SIGKILL, whole_group=True)
    with running_cluster(tmp_path / "new", settings=settings) as new:
        said = blumfeld("restore", store.as_uri(), "--consistent", "-b", new.bootstrap).stdout
        print(said)
        assert "topics and groups are as at the restore point of" in said
        counts = Counts(new, "app-counts")
        counts.wait_for(100)
        # Each word is counted once more, which shows its restored state.
        feed(new, (("app-lines", word, word) for word in WORDS))
        lines = blumfeld("consume", "app-lines", "--from=beginning", "-e", "-f", "%s ", "-b", new.bootstrap).stdout
        expected = Counter(lines.split())
        with workers(new, "app", "words", after) as pool:
            pool.start()
            counts.wait_for(expected.total())
            # The application works through what it has left, such as input that it would count twice.
            feed(new, (("app-lines", str(number), "end") for number in range(40)))
            counts.wait_until(lambda: len(counts.found["end"]) >= 40, "the last counts")
        assert counts.found == {word: list(range(1, total + 1)) for word, total in {**expected, "end": 40}.items()}
