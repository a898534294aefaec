"""The check for lost records, on which the other end-to-end tests rest."""

import pytest

from cluster.errors import ErrorCode
from tests.e2e.harness import Load, read_all
from tests.interop.slow_network import slow_network
from tools.verify import history


@pytest.fixture(scope="module")
def load(cluster):
    cluster.create_topic("orders")
    with Load(cluster.bootstrap, "orders", 1) as load:
        return load


def test_the_final_read_is_whole_if_a_broker_becomes_the_leader_between_two_requests_for_offsets(cluster, load):
    with slow_network(cluster.bootstrap, bytes_per_s=10**9, delay_s=0) as network:
        for _ in range(4):
            network.list_offsets_error = ErrorCode.NOT_LEADER_OR_FOLLOWER
            load.check_stored(read_all(network.bootstrap, "orders", 1))
            assert network.list_offsets_error is None


def test_a_failed_check_keeps_its_history_beside_the_logs(cluster, load):
    with pytest.raises(AssertionError, match="unseen"):
        load.check_stored({0: []})
    directory = cluster.local.directory
    (first, *_) = history.analyse(history.load((directory / "orders-history.jsonl").read_text().splitlines()))
    assert str(first) in (directory / "orders-failure.txt").read_text()
