"""No call of any client fails, waits or breaks only with Blumfeld, in the states in which it differs from Apache Kafka.

Kafka's outcomes are recorded in kafka_outcomes.json. `python -m tests.interop.test_same_faults [STATE...] [CLIENT...]`
runs Kafka again, and keeps the worse outcome of each call, because clients choose their brokers at random.
"""

import json
import sys
import tempfile
from pathlib import Path

import pytest

from tests.interop.callers import ALL_COMMANDS, PRODUCERS, Caller, missing_client
from tests.interop.fault_states import OUTCOMES, STATES, go_through
from tests.interop.runs import need
from tests.interop.steady_sends import SteadySender
from tests.interop.twin_cluster import running_twin_cluster

RECORDED = Path(__file__).with_name("kafka_outcomes.json")
#: For every change: states without a choice of brokers that matters, and the clients that repeat the fewest requests.
SAMPLE = {"offsets are late": ("kafkajs", "confluent-kafka"), "the controller is down": ("kafkajs", "kafka-python")}
#: A stall that outlasts Blumfeld's short lease causes an election, so a call may fare as it does at one of Kafka's.
ELECTIONS = {"a broker stalls": "a broker is stopped"}
#: The known cost of sending clients away; docs/protocol.md explains it.
ACCEPTED = {
    "a broker is cut off": {"kcat consume": "fails", "kcat transact": "fails"},
    # A bug of the client that depends on timing, and occurs with Kafka too: see docs/clients.md.
    "a broker starts slowly": {"platformatic sends": "breaks"},
}
#: Late offsets do not concern a plain producer.
STATES_OF_SENDS = [name for name, state in STATES.items() if not state.offsets_delay_s]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_twin_cluster(tmp_path_factory.mktemp("cluster"), is_kafka=False) as running:
        yield running


def worst_allowed(state):
    recorded = json.loads(RECORDED.read_text())
    compared = (recorded[state], recorded[ELECTIONS.get(state, state)])
    outcomes = {key: max((each[key] for each in compared), key=OUTCOMES.index) for key in recorded[state]}
    return outcomes | ACCEPTED.get(state, {})


def worse_than_kafka(cluster, state, clients, program=Caller):
    """Return the calls whose outcome is worse than with Kafka."""
    for client in clients:
        need(missing_client(client))
    expected = worst_allowed(state)
    outcomes = go_through(cluster, STATES[state], clients, expected, program)
    return {key: each for key, each in outcomes.items() if OUTCOMES.index(each.name) > OUTCOMES.index(expected[key])}


@pytest.mark.parametrize("state", SAMPLE)
def test_no_call_of_the_sample_fares_worse_than_with_kafka(cluster, state):
    assert worse_than_kafka(cluster, state, SAMPLE[state]) == {}


def always_worse_than_kafka(cluster, state, clients, program):
    """A request that is under way when its broker goes fails by chance, so a difference must show in three runs."""
    worse = worse_than_kafka(cluster, state, clients, program)
    for _ in range(2):
        if worse:
            again = worse_than_kafka(cluster, state, sorted({key.split()[0] for key in worse}), program)
            worse = {key: each for key, each in again.items() if key in worse}
    return worse


@pytest.mark.long
@pytest.mark.parametrize("state", STATES)
def test_no_call_always_fares_worse_than_with_kafka(cluster, state):
    assert always_worse_than_kafka(cluster, state, ALL_COMMANDS, Caller) == {}


@pytest.mark.long
@pytest.mark.parametrize("state", STATES_OF_SENDS)
def test_steady_sends_recover_as_with_kafka(cluster, state):
    assert always_worse_than_kafka(cluster, state, PRODUCERS, SteadySender) == {}


def record(states, clients):
    recorded = json.loads(RECORDED.read_text()) if RECORDED.exists() else {}
    runs = [(state, Caller, ALL_COMMANDS) for state in states]
    runs += [(state, SteadySender, PRODUCERS) for state in states if state in STATES_OF_SENDS]
    with tempfile.TemporaryDirectory() as directory, running_twin_cluster(Path(directory), is_kafka=True) as kafka:
        for state, program, its_clients in runs:
            known, chosen = recorded.setdefault(state, {}), [each for each in its_clients if each in clients]
            for key, outcome in go_through(kafka, STATES[state], chosen, program=program).items():
                known[key] = max(outcome.name, known.get(key, OUTCOMES[0]), key=OUTCOMES.index)
                print(f"{state}: {key} {outcome.name}", *outcome.errors, flush=True)
            RECORDED.write_text(json.dumps(recorded, indent=1) + "\n")


if __name__ == "__main__":
    names = set(sys.argv[1:])
    if unknown := names.difference(STATES, ALL_COMMANDS):
        sys.exit(f"no such state or client: {', '.join(unknown)}")
    record(names & STATES.keys() or STATES, names & ALL_COMMANDS.keys() or ALL_COMMANDS)
