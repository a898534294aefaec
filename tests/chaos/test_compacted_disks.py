"""A compacted topic writes twice as much as three small file systems hold."""

import json
from contextlib import ExitStack
from pathlib import Path

import pytest
from confluent_kafka import Producer

from cluster.storage import RESERVE_FILE
from tests.e2e.harness import blumfeld, running_cluster
from tests.e2e.storage.small_disks import NODES, data, small_disk


@pytest.mark.smoke
def test_real_disks_that_a_compacted_topic_fills_free_themselves(tmp_path: Path) -> None:
    disk_bytes, value_bytes, keys = 24 << 20, 100_000, 10
    with ExitStack() as stack:
        with running_cluster(tmp_path / "lab") as cluster:
            blumfeld("topic", "create", "state", "-p", "1", "--set", "cleanup.policy=compact", "-b", cluster.bootstrap)
        for node_id in NODES:
            (data(cluster, node_id) / RESERVE_FILE).unlink(missing_ok=True)
            stack.enter_context(small_disk(data(cluster, node_id), disk_bytes))
        stack.callback(blumfeld, "down", "--dir", str(tmp_path / "lab"))
        cluster.start(*NODES)
        cluster.wait_full_isr("state")
        settings = {"enable.idempotence": True, "linger.ms": 0, "message.timeout.ms": 120_000, "log_level": 0}
        producer, errors, latest = Producer({"bootstrap.servers": cluster.bootstrap, **settings}), [], {}
        for number in range(2 * disk_bytes // value_bytes):
            key, value = b"%d" % (number % keys), (b"%d" % number).ljust(value_bytes)
            producer.produce("state", value, key, on_delivery=lambda error, _: errors.append(error))
            producer.flush()
            assert errors.pop() is None
            latest[key] = value
        read = blumfeld("consume", "state", "--from", "beginning", "-e", "--json", "-b", cluster.bootstrap).stdout
        assert {each["key"].encode(): each["value"].encode() for each in map(json.loads, read.splitlines())} == latest
