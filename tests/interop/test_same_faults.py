"""No call of any client fails, waits or breaks only with Blumfeld, in the states in which it differs from Apache Kafka.

Kafka's outcomes are recorded in kafka_outcomes.json. `python -m tests.interop.test_same_faults [STATE...]` runs Kafka
again, and keeps the worse outcome of each call, because clients choose their brokers at random.
"""

import json
import sys
import tempfile
from pathlib import Path

import pytest

from tests.interop.callers import COMMANDS
from tests.interop.clients import CLIENTS
from tests.interop.fault_states import OUTCOMES, STATES, go_through
from tests.interop.runs import need
from tests.interop.twin_cluster import running_twin_cluster

RECORDED = Path(__file__).with_name("kafka_outcomes.json")
#: For every change: states without a choice of brokers that matters, and the clients that repeat the fewest requests.
SAMPLE = {"offsets are late": ("kafkajs", "confluent-kafka"), "the controller is down": ("kafkajs", "kafka-python")}
#: The known cost of sending clients away; docs/protocol.md explains it.
ACCEPTED = {"a broker is cut off": {"kcat consume": "fails", "kcat transact": "fails"}}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_twin_cluster(tmp_path_factory.mktemp("cluster"), is_kafka=False) as running:
        yield running


def worse_than_kafka(cluster, state, clients):
    """Return the calls whose outcome is worse than with Kafka."""
    for client in clients:
        need(CLIENTS[client].missing())
    expected = json.loads(RECORDED.read_text())[state] | ACCEPTED.get(state, {})
    outcomes = go_through(cluster, STATES[state], clients, expected)
    return {key: each for key, each in outcomes.items() if OUTCOMES.index(each.name) > OUTCOMES.index(expected[key])}


@pytest.mark.parametrize("state", SAMPLE)
def test_no_call_of_the_sample_fares_worse_than_with_kafka(cluster, state):
    assert worse_than_kafka(cluster, state, SAMPLE[state]) == {}


@pytest.mark.long
@pytest.mark.parametrize("state", STATES)
def test_no_call_always_fares_worse_than_with_kafka(cluster, state):
    """A request that is under way when its broker goes fails by chance, so a difference must show in three runs."""
    worse = worse_than_kafka(cluster, state, COMMANDS)
    for _ in range(2):
        if worse:
            again = worse_than_kafka(cluster, state, sorted({key.split()[0] for key in worse}))
            worse = {key: each for key, each in again.items() if key in worse}
    assert worse == {}


def record(names):
    recorded = json.loads(RECORDED.read_text()) if RECORDED.exists() else {}
    with tempfile.TemporaryDirectory() as directory, running_twin_cluster(Path(directory), is_kafka=True) as kafka:
        for name in names:
            known = recorded.setdefault(name, {})
            for key, outcome in go_through(kafka, STATES[name], COMMANDS).items():
                known[key] = max(outcome.name, known.get(key, OUTCOMES[0]), key=OUTCOMES.index)
                print(f"{name}: {key} {outcome.name}", *outcome.errors, flush=True)
            RECORDED.write_text(json.dumps(recorded, indent=1) + "\n")


if __name__ == "__main__":
    record(sys.argv[1:] or STATES)
