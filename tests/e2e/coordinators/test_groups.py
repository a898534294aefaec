"""Checks the table of expected classic group responses against a real cluster."""

import os
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import KafkaError
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from tests.e2e.coordinators.group_client import SocketGroupClient
from tests.e2e.harness import Cluster, running_cluster
from tests.unit.broker.coordinator.groups import classic_table

pytestmark = pytest.mark.release


#: An external cluster to check instead, such as Apache Kafka with the settings below.
BOOTSTRAP = os.environ.get("BLUMFELD_INTEROP_BOOTSTRAP", "")

SETTINGS = {"group.initial.rebalance.delay.ms": "0", "group.min.session.timeout.ms": "1000"}


@pytest.fixture(scope="module")
def group_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("groups"), settings=SETTINGS) as cluster:
        yield cluster


def outcomes(bootstrap: str, prefix: str) -> dict[str, tuple[str, ...]]:
    """Run every cell of the table, each in its own group, and return the results."""
    admin = AdminClient({"bootstrap.servers": bootstrap})
    topic = NewTopic(classic_table.TOPIC, 1, 1)
    error = admin.create_topics([topic], operation_timeout=10)[topic.topic].exception(20)
    assert error is None or error.args[0].code() == KafkaError.TOPIC_ALREADY_EXISTS
    host, _, port = bootstrap.split(",")[0].partition(":")

    def outcome(cell: tuple[str, str]) -> str:
        name, scene_name = cell
        client = SocketGroupClient((host, int(port)), f"{prefix} {name} {scene_name}")
        try:
            state = classic_table.GROUP_STATES[scene_name](client, f"{prefix} {name} {scene_name}")
            return classic_table.outcome_of(client, state, classic_table.REQUESTS[name])
        finally:
            client.close()

    cells = [(name, state) for name in classic_table.REQUESTS for state in classic_table.GROUP_STATES]
    with ThreadPoolExecutor(8) as pool:
        found = dict(zip(cells, pool.map(outcome, cells), strict=True))
    return {name: tuple(found[name, state] for state in classic_table.GROUP_STATES) for name in classic_table.REQUESTS}


def test_group_responses_match_the_table(request: pytest.FixtureRequest) -> None:
    """The table records Apache Kafka's response to each request in each group state."""
    bootstrap = BOOTSTRAP or request.getfixturevalue("group_cluster").bootstrap
    assert outcomes(bootstrap, f"table {os.getpid()}") == classic_table.EXPECTED
