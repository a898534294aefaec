"""Tests for what the commands say while the leader of a partition cannot serve some of its offsets."""

from dataclasses import replace

import pytest

from cli.records import stalled_reads
from client.admin.cluster import DamagedOffsets, LogDir, ReplicaSize
from client.admin.health import PartitionState
from cluster.ids import TopicPartition
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages.fetch import FETCH, FetchResponse
from cluster.wire.messages.log_dirs import (
    DESCRIBE_LOG_DIRS,
    DescribeLogDirsDamage,
    DescribeLogDirsResponse,
    DescribeLogDirsResult,
)
from tests.unit.cli.cluster_states import health


@pytest.fixture
def orders(fake):
    """A topic with two replicas. The leader of its first partition lacks the first two of three records."""
    topic = fake.add_topic("orders", 2, rf=2)
    topic.logs[0].append(build_batch([NewRecord(None, b"v", 0)] * 3))
    damage = [
        DescribeLogDirsDamage(topic="orders", partition_index=0, first_offset=0, last_offset=1, is_lost=True),
    ]
    response = DescribeLogDirsResponse(results=[DescribeLogDirsResult(log_dir="/d", damage=damage)])
    fake.script(DESCRIBE_LOG_DIRS, *[lambda *_: response] * 9)
    return topic


def test_describe_names_the_offsets(orders, run):
    first, second = run("topic", "describe", "orders").stdout.splitlines()[-2:]
    assert first.endswith("offsets 0 to 1 cannot be read: see blumfeld cluster status")
    assert second.endswith("ok")


def test_list_counts_the_partitions(orders, run):
    assert run("topic", "list").stdout.splitlines()[-1].endswith("1 with unreadable offsets")


def test_consume_says_once_why_no_record_comes(orders, fake, run, monkeypatch):
    monkeypatch.setattr(stalled_reads, "STALLED_AFTER_MS", 0)
    monkeypatch.setattr("cli.records.run_consume._POLL_MS", 0)
    fake.script(FETCH, *[lambda *_: FetchResponse()] * 5)
    result = run("consume", "orders", "-p", "0", "--from", "beginning", "-e")
    assert result.stdout == "v\n" * 3
    assert result.stderr.splitlines() == [
        "warning: waiting for offsets 0 to 1 of orders/0, which are corrupt or missing on the leader "
        "-> blumfeld cluster status"
    ]


@pytest.mark.parametrize(
    ("node_id", "is_loaded", "state"),
    [(1, True, PartitionState.UNREADABLE), (1, False, PartitionState.OFFLINE), (2, False, PartitionState.OK)],
)
def test_only_the_damage_of_the_leader_makes_offsets_unreadable(node_id, is_loaded, state):
    damage = DamagedOffsets(partition=TopicPartition("t", 0), first_offset=3, last_offset=9, is_lost=False)
    replicas = {damage.partition: ReplicaSize(100, 0, False)} if is_loaded else {}
    log_dir = LogDir(path="/d", error=None, total_bytes=-1, usable_bytes=-1, replicas=replicas, damage=(damage,))
    found = replace(health(leader=1), log_dirs={node_id: [log_dir]})
    assert found.partition_state("t", found.partitions[0]) == state
    assert found.stops_writes == (state is PartitionState.OFFLINE)
