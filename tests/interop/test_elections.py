"""While leaders move all the time, the idempotent producer of every client stores each record once, and in order."""

import itertools
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from blumfeld import ElectionType, TopicPartition
from blumfeld.sync import Admin
from tests.e2e.harness import Load, read_all
from tests.interop.clients import CLIENTS
from tests.interop.corpus import PARTITION_COUNT, Record
from tests.interop.runs import need

pytestmark = pytest.mark.release


_IS_WHOLE = os.environ.get("BLUMFELD_TEST_LEVEL") == "all"


@contextmanager
def constant_elections(bootstrap, topic):
    partitions, has_ended = [TopicPartition(topic, n) for n in range(PARTITION_COUNT)], threading.Event()

    def elect():
        with Admin({"bootstrap.servers": bootstrap}) as admin:
            for turn in itertools.takewhile(lambda _: not has_ended.wait(0.25), itertools.count()):
                order = {each: [(each.partition + turn + n) % 3 + 1 for n in range(3)] for each in partitions}
                admin.alter_partition_reassignments(order)
                admin.elect_leaders(ElectionType.PREFERRED, partitions)

    CLIENTS["confluent-kafka"].create_topic(bootstrap, topic)
    with ThreadPoolExecutor() as pool:
        electing = pool.submit(elect)
        try:
            yield
        finally:
            has_ended.set()
        electing.result()


def test_librdkafka_with_many_small_batches_in_flight(target):
    bootstrap, topic = target.bootstrap, "elections"
    with constant_elections(bootstrap, topic), Load(bootstrap, topic, PARTITION_COUNT, per_second=1500) as load:
        time.sleep(60 if _IS_WHOLE else 4)
    load.check()


@pytest.mark.parametrize("name", [each for each in CLIENTS if CLIENTS[each].partition_count == PARTITION_COUNT])
def test_each_record_is_stored_once(target, name, monkeypatch):
    need(CLIENTS[name].missing())
    # kafkajs looks up the leader before its backoff, which by default is longer than a leadership in this test.
    monkeypatch.setenv("QUICK_RETRIES", "1")
    topic, numbers, sent = f"elections-{name}", itertools.count(), []
    with constant_elections(target.bootstrap, topic):
        until_s = time.monotonic() + (10 if _IS_WHOLE else 1)
        while time.monotonic() < until_s:
            shared = {"acks": "all", "codec": "none", "timestamp_ms": int(time.time() * 1000), "key": b"k"}
            records = [Record(**shared, partition=0, value=b"%0400d" % next(numbers)) for _ in range(2000)]
            CLIENTS[name].write(target.bootstrap, topic, records)
            sent += records
    assert [int(value) for _, value in read_all(target.bootstrap, topic, 1)[0]] == list(range(len(sent)))
