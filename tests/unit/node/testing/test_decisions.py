"""Tests that a metadata change is formatted as one line that includes its cause."""

from datetime import datetime

from cluster.ids import ZERO_UUID
from cluster.metadata.messages import HistoryItem
from cluster.metadata.records import Cause, CausedRecord, PartitionChangeRecord, Rejected, TopicRecord
from node.testing.decisions import format_change


def told(record, cause):
    timestamp_ms = int(datetime(2026, 1, 2, 12, 0, 1, 500_000).timestamp() * 1000)
    change = CausedRecord(record=record, cause=cause)
    return format_change("orders", HistoryItem(offset=1, controller_epoch=1, timestamp_ms=timestamp_ms, change=change))


def test_an_election_lists_the_skipped_replicas():
    record = PartitionChangeRecord(topic_id=ZERO_UUID, partition=3, leader=2, isr=(2, 3))
    cause = Cause(
        event="broker 1 fenced", rule="first live ISR member", rejected=(Rejected(broker_id=1, reason="fenced"),)
    )
    assert told(record, cause) == (
        "12:00:01.500 orders/3 leader 2, in sync 2 3: broker 1 fenced (first live ISR member; not 1, fenced)"
    )


def test_a_leaderless_partition_is_shown_as_no_leader():
    record = PartitionChangeRecord(topic_id=ZERO_UUID, partition=0, leader=-1)
    assert told(record, Cause(event="broker 1 fenced")) == "12:00:01.500 orders/0 no leader: broker 1 fenced"


def test_a_topic_creation_is_shown_with_its_cause():
    record = TopicRecord(topic_id=ZERO_UUID, name="orders")
    assert told(record, Cause(event="a client created the topic")) == (
        "12:00:01.500 orders is new: a client created the topic"
    )
