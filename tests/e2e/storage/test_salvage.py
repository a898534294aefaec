"""Salvaging the remaining data after a cluster has lost a majority of its disks."""

import json
import shutil

import pytest
from confluent_kafka import Producer

from tests.e2e.harness import blumfeld, read_all, running_cluster
from tests.unit.node.salvage.strays import write_stray

pytestmark = pytest.mark.release


@pytest.fixture
def survivor(tmp_path):
    """A cluster whose nodes 1 and 2 restarted with empty disks, while node 3 is stopped and has all the data."""
    with running_cluster(tmp_path / "lab") as cluster:
        cluster.create_topic("orders", partitions=2)
        producer = Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all"})
        for number in range(500):
            producer.produce("orders", b"%d" % number, partition=number % 2)
        assert producer.flush(20) == 0
        del producer  # it would auto-create the topic in the new cluster
        blumfeld("down", "--dir", str(tmp_path / "lab"))
        for node_id in (1, 2):
            shutil.rmtree(cluster.node(node_id).directory / "data")
            (cluster.node(node_id).directory / "data").mkdir()
        cluster.start(1, 2)
        yield cluster


def values(cluster):
    """Return all record values of the topic."""
    found = read_all(cluster.bootstrap, "orders", 2)
    return sorted((value for records in found.values() for _, value in records), key=int)


def data(cluster, node_id):
    return str(cluster.node(node_id).directory / "data")


def test_a_node_with_more_metadata_than_the_quorum_refuses_to_join_and_keeps_its_data(survivor):
    refused = blumfeld("node", "start", "3", "--dir", str(survivor.local.directory), check=False)
    assert refused.returncode != 0
    assert "bootstrapped again" in refused.stderr or "has the old cluster's metadata" in refused.stderr
    assert "blumfeld salvage" in refused.stderr
    assert "Traceback" not in survivor.local.node(3).log_file.read_text()

    # Recover by giving the other nodes this node's metadata.
    blumfeld("down", "--dir", str(survivor.local.directory))
    marker = survivor.node(3).directory / "data" / "__cluster_metadata" / "wrong-metadata"
    marker.touch()
    refused = blumfeld("salvage", "metadata", data(survivor, 3), data(survivor, 1), "--node", "1", check=False)
    assert "stopped for wrong metadata" in " ".join(refused.stderr.split())
    marker.unlink()
    for node_id in (1, 2):
        blumfeld("salvage", "metadata", data(survivor, 3), data(survivor, node_id), "--node", str(node_id))
    survivor.start(1, 2, 3)
    blumfeld("topic", "elect", "orders", "--unclean", "--dir", str(survivor.local.directory))
    survivor.wait_full_isr("orders")
    assert values(survivor) == [b"%d" % number for number in range(500)]


def test_a_node_joins_the_new_cluster_with_its_logs_set_aside_and_their_records_are_restored(survivor):
    blumfeld("salvage", "aside", data(survivor, 3))
    survivor.start(3)
    directory = str(survivor.local.directory)
    health = blumfeld("cluster", "status", "--dir", directory, check=False)
    assert health.returncode == 10
    assert "broker 3 has 2 stray logs, unknown to the metadata" in health.stdout
    missing = blumfeld("salvage", "records", data(survivor, 3), "--dir", directory, check=False)
    assert "blumfeld topic create orders -p 2" in missing.stderr
    survivor.create_topic("orders", partitions=2)
    back = blumfeld("salvage", "records", data(survivor, 3), "--dir", directory).stdout
    assert "orders-0: " in back
    assert values(survivor) == [b"%d" % number for number in range(500)]
    again = blumfeld("salvage", "records", data(survivor, 3), "--dir", directory).stdout
    assert again.count("250 records restored") == 2
    assert values(survivor) == [b"%d" % number for number in range(500)]


def test_records_resume_and_fail_for_damage_or_other_records_and_warn_of_retention(tmp_path):
    def salvage(name):
        return blumfeld("salvage", "records", str(tmp_path / name), "--dir", str(tmp_path / "lab"), check=False)

    def stored(topic):
        lines = blumfeld(
            "consume", topic, "--from=beginning", "-e", "--json", "--dir", str(tmp_path / "lab")
        ).stdout.splitlines()
        return {record["offset"]: record["value"].encode() for record in map(json.loads, lines)}

    write_stray(tmp_path / "short", rounds=2)
    _, expected = write_stray(tmp_path / "whole")
    damaged, _ = write_stray(tmp_path / "damaged")
    sorted(damaged.glob("*.log"))[1].write_bytes(b"")
    with running_cluster(tmp_path / "lab") as cluster:
        cluster.create_topic("orders", retention_ms="604800000")
        short = salvage("short").stdout
        assert "retention.ms=604800000 will delete restored records" in short
        assert "can be removed" not in short
        blumfeld(*short.partition("-> blumfeld ")[2].split(), "--dir", str(tmp_path / "lab"))
        whole = salvage("whole")
        assert (whole.returncode, "can be removed" in whole.stdout) == (0, True)
        assert stored("orders") == expected

        damaged.rename(damaged.with_name(damaged.name.replace("orders", "other")))
        cluster.create_topic("other")
        partial = salvage("damaged")
        assert (partial.returncode, "left out: the offsets" in partial.stdout) == (1, True)
        assert max(stored("other")) == max(expected)

        (stray,) = (tmp_path / "whole").glob("*-stray")
        stray.rename(stray.with_name(stray.name.replace("orders", "other")))
        refused = salvage("whole")
        assert (refused.returncode, "already has records that differ" in refused.stdout) == (1, True)
