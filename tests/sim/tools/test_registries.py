"""An id or a version that a schema registry has acknowledged never changes its meaning."""

import os
from unittest.mock import Mock

import pytest

from node.registry import store
from node.registry.state import State
from node.registry.store import Store
from tests.levels import ALL, LEVEL_VARIABLE
from tests.sim.applications.planted import Fault
from tests.sim.tools.registries import PROPERTIES, Instance, Registries

IS_ALL = os.environ.get(LEVEL_VARIABLE) == ALL
FAULTS = [
    Fault(
        "a write does not read after it has connected",
        Store._commit,
        "writes(end)\n                    await self.catch_up(deadline)",
        "writes(end)",
    ),
    Fault("a missed tombstone goes unnoticed", Store._read_to_end, "if self._lacks_", "if False and self._lacks_"),
    Fault("any batch counts as the own one", Store._commit, " and self._next_batch == records", ""),
    Fault("an id is given out again", State._note_id, "max(id, self.highest_ids.get(context, 0))", "id"),
]


@pytest.fixture
def log(monkeypatch):
    monkeypatch.setattr(store, "log", Mock())
    return store.log


def run(*seeds):
    for seed in seeds:
        registries = Registries(seed)
        registries.run(registries.story)


@pytest.mark.parametrize("seed", range(24 if IS_ALL else 8))
def test_an_acknowledged_id_or_version_keeps_its_meaning(seed, log):
    run(seed)
    log.error.assert_not_called()


def test_an_acknowledged_id_survives_a_power_cut_of_all_machines_if_any_topic_is_flushed():
    registries = Registries(0)
    registries.run(registries.power_cut_story)


def test_a_first_schema_gets_three_replicas_and_needs_two_although_a_broker_is_down():
    registries = Registries(0)

    async def story(_):
        registries.world.kill(registries.world.machines[3], "broker")
        await registries.until(lambda: not registries.image.brokers[3].active)
        instance = Instance(registries.world, "registry", registries.random)
        status, _ = await instance.call("POST /subjects/a/versions", schema='"int"')
        assert status == 200
        assert registries.image.topic_config("_schemas")["min.insync.replicas"] == "2"
        assert sorted(registries.image.topic("_schemas").partitions[0].replicas) == [1, 2, 3]

    registries.run(story)


def test_a_quota_for_reads_only_delays_requests():
    registries = Registries(0)
    registries.run(registries.quota_story)


def test_a_replaced_version_is_logged_if_brokers_forget_producers_before_idle_connections(log, monkeypatch):
    monkeypatch.setitem(PROPERTIES, "connections.max.idle.ms", "600000")
    with pytest.raises(AssertionError, match=r"^registry: "):
        run(2, 6)
    assert "may have replaced a version" in log.error.call_args.args[0]


@pytest.mark.release
@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: fault.name)
def test_a_fault_that_is_planted_in_the_registry_is_found(fault):
    with fault.planted(), pytest.raises(AssertionError, match=r"^registry: "):
        run(*range(1, 24, 2))
