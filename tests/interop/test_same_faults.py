"""No call of any client fails, waits or breaks only with Blumfeld, in the states in which it differs from Apache Kafka.

Kafka's outcomes are recorded in kafka_outcomes.json. `python -m tests.interop.test_same_faults [STATE...] [CLIENT...]`
runs Kafka again, and keeps the worse outcome of each call, because clients choose their brokers at random. With
`--count RUNS` it runs Blumfeld instead, and prints how often each call fares worse, for `ACCEPTED`.
"""

import argparse
import json
import tempfile
from collections import Counter
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.interop.callers import ALL_COMMANDS, PRODUCERS, Caller, missing_client
from tests.interop.fault_states import OUTCOMES, STATES, go_through
from tests.interop.runs import need
from tests.interop.steady_sends import SteadySender
from tests.interop.twin_cluster import running_twin_cluster

pytestmark = pytest.mark.release


RECORDED = Path(__file__).with_name("kafka_outcomes.json")
#: For every change: states without a choice of brokers that matters, and the clients that repeat the fewest requests.
SAMPLE = {"offsets are late": ("kafkajs", "confluent-kafka"), "the controller is down": ("kafkajs", "kafka-python")}


class Accepted(NamedTuple):
    """A call that may fare worse than with Kafka. docs/protocol.md explains these."""

    outcome: str
    #: In how many runs of `--count` the call had that outcome.
    observed: str
    reason: str


_SENT_AWAY = "the broker closes the connection to send the client away, and kcat then exits"


def _at_an_election(outcome, observed, with_kafka, reason):
    """The stall outlasts the 2 s lease, but not Kafka's 9 s. `with_kafka` counts Kafka's runs with a 2 s lease."""
    return Accepted(outcome, f"{observed}; Kafka with the same lease: {with_kafka}", f"at an election, {reason}")


ACCEPTED = {
    "a broker is cut off": {
        "kcat consume": Accepted("fails", "5 of 6", _SENT_AWAY),
        "kcat transact": Accepted("fails", "5 of 6", _SENT_AWAY),
    },
    "a broker stalls": {
        "platformatic produce": _at_an_election("fails", "6 of 6", "4 of 4", "it retries at the former leader"),
        "platformatic transact": _at_an_election("breaks", "5 of 6", "4 of 4", "it keeps the former coordinator"),
        "platformatic sends": _at_an_election("fails", "6 of 6", "3 of 4", "its retries are out of order"),
        "kafkajs sends": _at_an_election("fails", "6 of 6", "4 of 4", "its retries are out of order"),
        "older-sarama sends": _at_an_election("fails", "5 of 6", "3 of 4", "it gives up a message"),
        "older-kafka-python transact": _at_an_election("breaks", "6 of 6", "4 of 4", "its transaction hangs"),
    },
}
#: Late offsets do not concern a plain producer.
STATES_OF_SENDS = [name for name, state in STATES.items() if not state.offsets_delay_s]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_twin_cluster(tmp_path_factory.mktemp("cluster"), is_kafka=False) as running:
        yield running


def kafkas_outcomes(state):
    return json.loads(RECORDED.read_text())[state]


def worst_allowed(state):
    return kafkas_outcomes(state) | {call: each.outcome for call, each in ACCEPTED.get(state, {}).items()}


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


@pytest.mark.parametrize("state", STATES)
def test_no_call_always_fares_worse_than_with_kafka(cluster, state):
    assert always_worse_than_kafka(cluster, state, ALL_COMMANDS, Caller) == {}


@pytest.mark.parametrize("state", STATES_OF_SENDS)
def test_steady_sends_recover_as_with_kafka(cluster, state):
    """A producer that can stay broken with Kafka is left out, because nothing could be worse."""
    recovering = [each for each in PRODUCERS if worst_allowed(state)[f"{each} sends"] != OUTCOMES[-1]]
    assert always_worse_than_kafka(cluster, state, recovering, SteadySender) == {}


def runs_of(states, clients):
    """Yield each state with its programs, and the clients that have that program."""
    for state in states:
        for program, its_clients in {Caller: ALL_COMMANDS, SteadySender: PRODUCERS}.items():
            if (chosen := [each for each in its_clients if each in clients]) and (
                program is Caller or state in STATES_OF_SENDS
            ):
                yield state, program, chosen


def record(kafka, runs):
    recorded = json.loads(RECORDED.read_text()) if RECORDED.exists() else {}
    for state, program, clients in runs:
        known = recorded.setdefault(state, {})
        for key, outcome in go_through(kafka, STATES[state], clients, program=program).items():
            known[key] = max(outcome.name, known.get(key, OUTCOMES[0]), key=OUTCOMES.index)
            print(f"{state}: {key} {outcome.name}", *outcome.errors, flush=True)
        RECORDED.write_text(json.dumps(recorded, indent=1) + "\n")


def count_worse_outcomes(cluster, runs, count):
    for state, program, clients in runs:
        expected, seen = kafkas_outcomes(state), Counter()
        for _ in range(count):
            for key, outcome in go_through(cluster, STATES[state], clients, program=program).items():
                if OUTCOMES.index(outcome.name) > OUTCOMES.index(expected[key]):
                    seen[key, outcome.name] += 1
                    print(f"{state}: {key} {outcome.name}", *outcome.errors, flush=True)
        for (key, name), times in sorted(seen.items()):
            print(f"{state}: {key} {name} in {times} of {count} runs", flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="STATE|CLIENT")
    parser.add_argument("--count", type=int, metavar="RUNS")
    options = parser.parse_args()
    names = set(options.names)
    if unknown := names.difference(STATES, ALL_COMMANDS):
        parser.error(f"no such state or client: {', '.join(unknown)}")
    runs = runs_of(names & STATES.keys() or STATES, names & ALL_COMMANDS.keys() or ALL_COMMANDS)
    with tempfile.TemporaryDirectory() as path, running_twin_cluster(Path(path), is_kafka=not options.count) as twin:
        count_worse_outcomes(twin, runs, options.count) if options.count else record(twin, runs)
