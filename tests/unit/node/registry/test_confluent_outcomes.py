"""A producer that works with Confluent's registry gets an id here, under which its record is read as the right type.

The outcomes are those of Confluent's registry 8.5 (its development branch of August 2026).
"""

import json
from functools import partial

import pytest

from node.registry.records import Record
from tests.unit.node.registry import confluent_scenarios as scenarios
from tests.unit.node.registry.memory import MemoryRegistry
from tests.unit.node.registry.protobuf_files import SERIALIZERS

pytestmark = pytest.mark.long

RECORDED = json.loads(scenarios.OUTCOMES_FILE.read_text())
#: Our outcomes where they differ on purpose, by scenario and mode.
DIFFERENCES = {
    # Confluent's community edition drops rule sets, so the request changes nothing there.
    ("register only a rule set", "READWRITE"): "200 v3 C",
    # An id of another context could later name another schema for the same subject.
    **{("use a subject of another context", mode): "200 v1 C, 404/40401, 404/40401, 200" for mode in scenarios.MODES},
    # Earlier releases found a version whatever confluent:version the lookup named.
    **{("look up by confluent:version", mode): "422/42205, 422/42205, 200 v2 B" for mode in scenarios.MODES[1:]},
}


def requests_to(registry):
    return partial(
        registry.request, headers=[(name.encode(), value.encode()) for name, value in scenarios.HEADERS.items()]
    )


@pytest.mark.parametrize(("name", "mode"), scenarios.ROUTE_SCENARIOS)
def test_each_route_has_the_recorded_outcome_in_each_mode(name, mode):
    recorded = RECORDED["routes"][name][mode].replace("409/40901", "409/409")
    assert DIFFERENCES.get((name, mode)) != recorded
    ours = scenarios.run_route(requests_to(MemoryRegistry()), "s", name, mode)
    assert ours == DIFFERENCES.get((name, mode), recorded)


@pytest.mark.parametrize("topic", ["own", "Confluent's"])
@pytest.mark.parametrize(("name", "first"), scenarios.PRODUCER_SCENARIOS, ids=str)
def test_a_producer_that_works_there_works_here(name, first, topic):
    rows = RECORDED["producers"][f"{name}, after {first}"]
    record = Record(*rows["record"].encode().split(b" ", 1))
    registry = MemoryRegistry([] if topic == "own" else [record])
    subject = json.loads(record.key)["subject"]
    if topic == "own":
        registry(f"POST /subjects/{subject}/versions{first.query}", **scenarios.FILES[name].request(first))
    log, failures = list(registry.store.log), []
    for writer in scenarios.writers_of(name, SERIALIZERS):
        for action, recorded in zip(scenarios.ACTIONS, rows[str(writer)].split(", "), strict=True):
            registry.store.log[:] = log
            ours = scenarios.run_producer(requests_to(registry), subject, name, None, writer, action)
            # Only a registration can add an id for other indexes to a topic that Confluent's registry wrote.
            must_be_right = works(recorded) or (ours.startswith("200") and (topic == "own" or action == "registers"))
            if must_be_right and not works(ours):
                failures.append(f"{writer} {action}: {ours}, but there {recorded}")
    assert not failures


def works(outcome):
    return outcome.startswith("200") and not outcome.endswith("misread")
