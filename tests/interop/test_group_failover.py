"""The group coordinator is killed in each phase of a group. No client skips a record or rereads a committed one."""

import itertools
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.e2e.coordinators.group_client import coordinator_of
from tests.e2e.harness import Cluster, running_cluster, wait_for
from tests.interop.members import KINDS, Group, Kind, all_read, share
from tests.interop.numbers import PARTITIONS, Numbers
from tests.interop.retries import SESSION_EXPIRY
from tests.interop.runs import need

pytestmark = [pytest.mark.release, SESSION_EXPIRY]

SETTINGS = {"min.insync.replicas": "2", "group.initial.rebalance.delay.ms": "100"}
_names = itertools.count()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A dedicated cluster, because these tests kill nodes."""
    with running_cluster(tmp_path_factory.mktemp("failing"), settings=SETTINGS) as found:
        yield found


@pytest.fixture(params=KINDS)
def kind(request: pytest.FixtureRequest) -> Kind:
    found = KINDS[request.param]
    need(found.missing)
    return found


def kill_coordinator(cluster: Cluster, group: Group) -> int:
    """Kill the node that coordinates the group, and return its id."""
    host, _, port = cluster.bootstrap.split(",")[0].partition(":")
    _, coordinator_port = coordinator_of((host, int(port)), group.name)
    ports = [int(address.rpartition(":")[2]) for address in cluster.bootstrap.split(",")]
    node_id = cluster.local.nodes[ports.index(coordinator_port)].node_id
    cluster.kill(node_id)
    return node_id


def recover(cluster: Cluster, node_id: int, numbers: Numbers) -> None:
    cluster.start(node_id)
    cluster.wait_full_isr(numbers.topic)
    cluster.wait_full_isr("__consumer_offsets")


def test_killing_the_coordinator_in_any_phase_loses_and_repeats_no_records(kind: Kind, cluster: Cluster) -> None:
    topic = f"failing-{next(_names)}"
    numbers = Numbers(cluster.bootstrap, topic)
    with Group(kind, cluster.bootstrap, topic, f"group-of-{topic}") as group, numbers.flowing():
        first = group.start()
        first.has(PARTITIONS)

        # While a member joins.
        second = group.start()
        wait_for(lambda: len(first.assignments) > 1 or bool(second.partitions) or None, "a rebalance")
        killed = kill_coordinator(cluster, group)
        share(first, second)
        all_read(group, set(range(numbers.written)))
        recover(cluster, killed, numbers)
        share(first, second)

        # While the group is stable and its members read and commit.
        killed = kill_coordinator(cluster, group)
        written = numbers.written
        wait_for(lambda: numbers.written > written + 200 or None, "more numbers")
        all_read(group, set(range(numbers.written)))
        recover(cluster, killed, numbers)
        share(first, second)

        # While a member leaves.
        with ThreadPoolExecutor(1) as pool:
            closing = pool.submit(second.close)
            killed = kill_coordinator(cluster, group)
            closing.result()
        first.has(PARTITIONS)
        all_read(group, set(range(numbers.written)))
        recover(cluster, killed, numbers)
        assert group.redelivered_behind_a_commit() == []
