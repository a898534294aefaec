"""Tests of the history of decisions in the controller's state machine."""

import pytest

from cluster.metadata.commands import AnnounceController, DeleteTopics, TopicReference
from cluster.metadata.history import HistoryQuery, HistoryScope
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import Cause, CausedRecord, ConfigRecord, ResourceType
from cluster.metadata.serde import codec
from cluster.metadata.snapshot import ControllerSnapshot, snapshot_of
from controller.history import store
from controller.history.events import PendingEvents
from controller.history.store import HistorySearch
from controller.machine import ControllerMachine
from tests.unit.controller.world import Recorder, World


def events(machine, **filters):
    query = HistoryQuery(**filters)
    machine.history.snapshot()
    search = HistorySearch(query, machine.history.blocks_after(query.after_offset))
    while search.search_next():
        pass
    return [event for entry in search.result().entries for event in entry.events]


def texts(machine, **filters):
    return [event.text for event in events(machine, **filters)]


@pytest.fixture
def world():
    world = World()
    world.start(1, 2, 3)
    world.create("orders", (1, 2, 3), (2, 3, 1))
    world.create("other", (3,))
    world.fence(1)
    return world


def test_a_failover_is_described_with_the_state_before_its_cause_and_the_rejected_brokers(world):
    created, _, failover = events(world.machine, topic="orders", partition=0)
    assert created.text == "topic orders was created"
    assert failover.text == "orders/0: leader 1 → 2 (epoch 1); 1 left the ISR, now 2, 3"
    assert failover.cause.event == "broker 1 was fenced: its lease ran out"
    assert [each.broker_id for each in failover.cause.rejected] == [1]
    assert (failover.previous_leader, failover.leader, failover.leader_epoch) == (1, 2, 1)


def test_queries_filter_by_node_offset_time_and_scope_before_the_limit(world):
    machine, entry = world.machine, world.last_entry
    assert texts(machine, node_id=1)[1:] == ["broker 1 is unfenced", "broker 1 is fenced"]
    assert texts(machine, after_offset=entry.offset) == []
    assert texts(machine, after_offset=entry.offset - 1, limit=1) == ["orders/1: 1 left the ISR, now 2, 3"]
    assert texts(machine, until_ms=entry.timestamp_ms - 1, limit=1)[0].startswith("other/0: created")
    hidden = (HistoryScope(topic="orders", is_config=False),)
    assert texts(machine, hidden_scopes=hidden, limit=1) == ["broker 1 is fenced"]
    assert texts(machine, limit=0) == []


def test_a_deleted_topic_keeps_its_history(world):
    world.do(DeleteTopics(topics=(TopicReference(name="other"),)))
    assert texts(world.machine, topic="other")[::2] == ["topic other was created", "topic other was deleted"]


def test_a_new_controller_is_recorded_without_changing_the_metadata(world):
    image = world.image
    world.do(AnnounceController(controller_id=2, previous_id=1))
    assert texts(world.machine, limit=1)[0].startswith("controller 2 is active, term ")
    assert world.image is image


def test_the_history_survives_a_snapshot_and_starts_empty_from_one_of_an_earlier_release(world):
    restored = ControllerMachine(Recorder())
    restored.restore(world.machine.snapshot())
    assert events(restored) == events(world.machine) != []
    restored.restore(
        codec(ControllerSnapshot).encode(ControllerSnapshot(metadata=snapshot_of(world.image), clients=()))
    )
    assert events(restored) == []


@pytest.mark.long
@pytest.mark.parametrize(("limit", "value"), [("EVENTS_MAX", 700), ("SIZE_BYTES_MAX", 8000)])
def test_the_oldest_events_are_dropped_and_the_result_does_not_depend_on_queries(monkeypatch, limit, value):
    monkeypatch.setattr(store, limit, value)
    queried, untouched = World(), World()
    for world in (queried, untouched):
        world.start(1)
        world.create("wide", *[(1,)] * 300)
        for step in (world.fence, world.unfence) * 3:
            step(1)
            if world is queried:
                events(world.machine)
    assert queried.machine.snapshot() == untouched.machine.snapshot()
    kept = texts(untouched.machine)
    assert len(kept) < 4 * 300
    assert kept[-1].startswith("wide/299: leader none → 1")


@pytest.mark.parametrize(
    ("key", "text"),
    [
        ("log.retention.ms", "broker 1: log.retention.ms default → 5"),
        ("ssl.key.password", "broker 1: ssl.key.password was set (the value is hidden)"),
        (
            "listener.name.a.ssl.key.password",
            "broker 1: listener.name.a.ssl.key.password was set (the value is hidden)",
        ),
    ],
)
def test_only_the_values_of_known_keys_that_are_not_secret_are_recorded(key, text):
    record = ConfigRecord(resource_type=ResourceType.BROKER, resource_name="1", key=key, value="5")
    (event,) = PendingEvents([CausedRecord(record=record, cause=Cause(event=""))], MetadataImage()).events()
    assert (event.text, event.node_id) == (text, 1)
