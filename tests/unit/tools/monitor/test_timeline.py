"""Tests the rows of a snapshot, and the events that a timeline derives from decisions and snapshots."""

import asyncio

import pytest

from client.admin.health import Health, PartitionState
from client.admin.history import Decision
from client.network.metadata import Broker, ClusterDescription, PartitionMetadata, TopicMetadata
from cluster.ids import ZERO_UUID, Endpoint, TopicPartition
from tools.monitor.monitor import Monitor
from tools.monitor.snapshot import Snapshot
from tools.monitor.timeline import CHANGES_MAX, EVENTS_MAX, Source, Timeline

ORDERS = TopicPartition("orders", 0)


def snapshot(leader, isr, log_ends=None):
    brokers = tuple(Broker(node_id, Endpoint("127.0.0.1", node_id)) for node_id in isr)
    topic = TopicMetadata("orders", ZERO_UUID, False, {0: PartitionMetadata(0, leader, 1, (1, 2, 3), isr)})
    health = Health(
        cluster=ClusterDescription(cluster_id="c", controller_id=2, brokers=brokers),
        topics=[topic],
        log_dirs={},
        min_insync={"orders": 2},
    )
    return Snapshot(time_ms=5, health=health, high_watermarks={ORDERS: 100}, log_ends=log_ends or {})


def decision(offset, topic, text):
    cause = {"cause": f"cause {offset}", "rule": "first in the ISR", "rejected": ((1, "it is fenced"),)}
    return Decision(
        kind="partition",
        leader=2,
        previous_leader=1,
        leader_epoch=1,
        offset=offset,
        timestamp_ms=offset,
        topic=topic,
        text=text,
        **cause,
    )


def test_a_replica_lags_by_the_distance_from_its_log_end_to_the_high_watermark():
    [row] = snapshot(2, (2,), {1: {ORDERS: 60}, 2: {ORDERS: 110}}).partitions
    assert [(each.in_sync, each.lag) for each in row.replicas] == [(False, 40), (True, 0), (False, None)]
    assert row.state is PartitionState.UNDER_MIN_ISR


def test_a_broker_that_only_the_replica_lists_name_is_shown_as_down():
    assert [node.broker for node in snapshot(2, (2, 3)).nodes] == ["down", "in service", "in service"]


def test_the_decisions_of_one_entry_are_one_event_with_internal_topics_last():
    timeline = Timeline()
    timeline.add_decisions([decision(1, "__internal", "a"), decision(1, "orders", "b"), decision(2, None, "c")])
    assert [(event.title, [each.text for each in event.changes]) for event in timeline.events] == [
        ("cause 1", ["b", "a"]),
        ("cause 2", ["c"]),
    ]
    assert timeline.events[0].changes[0].reason == "first in the ISR; not 1: it is fenced"


def test_without_a_history_the_events_come_from_differences():
    timeline = Timeline()
    timeline.add_differences(snapshot(1, (1, 2, 3)), snapshot(1, (3, 2, 1)))
    assert not timeline.events
    timeline.add_differences(snapshot(1, (1, 2, 3)), snapshot(2, (2, 3)))
    assert timeline.events[0].title == "broker 1 is down"
    assert [change.text for change in timeline.events[1].changes] == ["orders/0: leader 2, in sync 2, 3"]


def test_a_timeline_is_bounded_and_ordered_by_time():
    timeline = Timeline()
    timeline.add_decisions(decision(offset, "t", "x") for offset in range(2 * EVENTS_MAX) for _ in range(25))
    timeline.add(2 * EVENTS_MAX - 2, Source.ACTION, "late")
    assert len(timeline.events) == EVENTS_MAX
    assert timeline.events[-2].title == "late"
    assert (len(timeline.events[-1].changes), timeline.events[-1].omitted) == (CHANGES_MAX, 25 - CHANGES_MAX)


def departure(time_ms, change, *leaders):
    """Return an entry in which broker 1 leaves the service, and its partitions get these leaders."""
    entry = {"offset": time_ms, "timestamp_ms": time_ms, "cause": "broker 1 was fenced: no heartbeat"}
    moves = [Decision(kind="partition", text="t", previous_leader=1, leader=each, **entry) for each in leaders]
    return [Decision(kind="broker", node_id=1, text=f"broker 1 {change}", **entry), *moves]


def test_a_fenced_broker_is_an_incident_whose_cause_may_be_a_fault_of_the_user():
    timeline = Timeline()
    timeline.add_decisions(departure(1000, "is fenced", 3, 2, 3, None) + departure(9000, "is fenced"))
    timeline.add_fault(900, 1, "you killed node 1")
    timeline.add_fault(8000, 2, "you paused node 2")
    assert [(each.cause, each.successors, each.moved, each.leaderless) for each in timeline.incidents] == [
        ("you killed node 1", (2, 3), 3, 1),
        ("node 1 failed", (), 0, 0),
    ]
    assert timeline.events[1].changes == ()


def test_a_shutdown_and_its_fencing_are_one_incident():
    timeline = Timeline()
    timeline.add_decisions(departure(1000, "is shutting down", 2) + departure(1200, "is fenced", None))
    timeline.add_decisions(departure(3000, "is fenced", 3))
    found = [(each.cause, each.moved, each.leaderless) for each in timeline.incidents]
    assert found == [("node 1 shut down", 1, 1), ("node 1 failed", 1, 0)]


def test_without_a_history_an_incident_comes_from_differences():
    timeline = Timeline()
    timeline.add_differences(snapshot(1, (1, 2, 3)), snapshot(2, (2, 3)))
    assert [(each.cause, each.successors) for each in timeline.incidents] == [("node 1 went down", (2,))]


@pytest.mark.parametrize(("changes", "first"), [(1100, "cause 1"), (6000, "some decisions up to here are not shown")])
def test_a_large_failover_is_read_whole_or_marked_as_a_gap(changes, first):
    history = [decision(1, None, "election"), *[decision(2, "orders", "move")] * changes]

    async def describe_history(limit, **_):
        return history[-limit:]

    async def read():
        monitor = Monitor({"bootstrap.servers": "127.0.0.1:1"})
        monitor._admin.describe_history = describe_history
        await monitor._read_history()
        await monitor.close()
        return monitor.timeline.events

    assert asyncio.run(read())[0].title == first


def test_an_outage_has_events_and_a_decision_that_waited_for_the_quorum_is_dated_at_its_end():
    timeline = Timeline()
    timeline.add_decisions([decision(1, "orders", "orders was created")])
    for time_ms in range(100_000, 400_000, 1000):
        timeline.note_quorum(time_ms, is_lost=True)
    timeline.note_quorum(400_000, is_lost=False)
    timeline.add_decisions(departure(100_300, "is fenced", 3))
    assert [(each.time_ms, each.title) for each in timeline.events if each.source is Source.OBSERVATION] == [
        (100_000, "the controllers have lost their quorum, so no leader can change"),
        (400_000, "the controllers have a quorum again, after 300 s"),
    ]
    assert [each.time_ms for each in timeline.incidents] == [400_000]


def test_a_kill_that_has_ended_the_quorum_keeps_its_time_and_its_cause():
    timeline = Timeline()
    timeline.add_decisions([decision(1, "orders", "orders was created")])
    timeline.add_fault(99_000, 1, "you killed node 1")
    for time_ms in range(100_000, 400_001, 1000):
        timeline.note_quorum(time_ms, is_lost=time_ms < 400_000)
    timeline.add_decisions(departure(401_000, "is fenced", 3))
    assert [(each.time_ms, each.cause) for each in timeline.incidents] == [(99_000, "you killed node 1")]


def test_an_election_is_no_outage():
    timeline = Timeline()
    for time_ms, is_lost in ((1000, True), (2000, True), (3000, False)):
        timeline.note_quorum(time_ms, is_lost=is_lost)
    assert timeline.events == []
