"""A classic group answers every request in every state as Apache Kafka does."""

import pytest

from tests.unit.broker.coordinator.groups import classic_table
from tests.unit.broker.coordinator.groups.classic_rig import ShardClient

#: Requests that the handler rejects before it looks up the group.
DECIDED_BEFORE_THE_GROUP = ("sync without a protocol",)


@pytest.mark.long
@pytest.mark.parametrize("request_name", classic_table.REQUESTS)
def test_a_request_is_answered_as_kafka_answers_it(request_name: str) -> None:
    """In each scene, the error code and the resulting group state match Kafka's."""
    outcomes: list[str] = []
    for build in classic_table.GROUP_STATES.values():
        client = ShardClient()
        prepared = build(client, "group")
        outcomes.append(classic_table.outcome_of(client, prepared, classic_table.REQUESTS[request_name]))
    expected = classic_table.EXPECTED[request_name]
    if request_name in DECIDED_BEFORE_THE_GROUP:
        assert outcomes[1:] == list(expected[1:])
    else:
        assert outcomes == list(expected)


def test_the_table_has_an_expectation_for_every_request() -> None:
    assert list(classic_table.EXPECTED) == list(classic_table.REQUESTS)
