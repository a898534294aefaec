"""Network partitions and packet loss, in one direction or both."""

import time
from pathlib import Path

import pytest

from tests.chaos.experiment import TOPIC, experiment
from tests.chaos.lab import CLIENT_PORT, CONTROLLER_PORT, NODE_PORT, NODES, Lab
from tests.chaos.network import CLIENTS, Cut
from tests.e2e.harness import wait_for

pytestmark = pytest.mark.release


#: Several times as long as a broker's lease, and longer than replica.lag.time.max.ms.
LONG_S = 8.0


def others_than(node_id: int) -> list[int]:
    return [other for other in NODES if other != node_id]


def wait_for_another_leader(lab: Lab, leader: int) -> None:
    bystander = others_than(leader)[0]
    wait_for(lambda: lab.partitions_seen_by(bystander, TOPIC)[0][0] not in (-1, leader) or None, "another leader")


def test_a_leader_without_any_network_is_replaced(tmp_path: Path) -> None:
    with Lab(tmp_path) as lab, experiment(lab, "a leader is cut off from all nodes and clients") as trial:
        leader = lab.leader(TOPIC)
        for other in (*others_than(leader), CLIENTS):
            lab.network.cut_pair(leader, other)
        trial.load.wait_for_progress()
        wait_for_another_leader(lab, leader)
        time.sleep(LONG_S / 2)


@pytest.mark.smoke
def test_a_leader_cut_off_from_its_followers_but_not_from_clients_acknowledges_nothing(tmp_path: Path) -> None:
    with Lab(tmp_path) as lab, experiment(lab, "a leader is cut off from the other nodes only") as trial:
        leader = lab.leader(TOPIC)
        for other in others_than(leader):
            lab.network.cut_pair(leader, other)
        trial.load.wait_for_progress()
        wait_for_another_leader(lab, leader)
        time.sleep(LONG_S / 2)


def test_the_lab_does_not_take_the_stale_metadata_of_an_isolated_node_for_recovery(tmp_path: Path) -> None:
    """The isolated node still reports full ISRs. A final read from that node would miss all later records."""
    with Lab(tmp_path) as lab, experiment(lab, "a leader is cut off, and reports stale metadata"):
        leader = lab.leader(TOPIC)
        for other in others_than(leader):
            lab.network.cut_pair(leader, other)
        wait_for_another_leader(lab, leader)

        def first_partition_at(node_id: int) -> tuple[int, list[int]]:
            return wait_for(lambda: lab.partitions_seen_by(node_id, TOPIC)[0], f"metadata from node {node_id}")

        for _ in range(20):
            assert first_partition_at(leader) == (leader, list(NODES))
            assert first_partition_at(others_than(leader)[0])[0] != leader
        with pytest.raises(AssertionError, match="replicas in every ISR"):
            lab.wait_full_isr(TOPIC, timeout_s=2)


def test_a_leader_cut_off_from_clients_only_stalls_only_its_own_partitions(
    tmp_path: Path,
) -> None:
    """The cluster cannot detect this fault, so the leader stays the same and writes resume when the clients
    reconnect.
    """
    with Lab(tmp_path) as lab, experiment(lab, "a leader is cut off from clients only") as trial:
        leader = lab.leader(TOPIC)
        own = {f"{TOPIC}/{number}" for number, (led_by, _) in lab.partitions(TOPIC).items() if led_by == leader}
        lab.network.cut_pair(leader, CLIENTS)
        time.sleep(1.0)
        since_s = time.monotonic()
        time.sleep(LONG_S / 2)
        written = trial.load.history.partitions_written_since(since_s)
        assert written == {f"{TOPIC}/{number}" for number in range(3)} - own
        assert lab.leader(TOPIC) == leader


def test_a_node_cut_off_from_the_controllers_only_is_replaced(tmp_path: Path) -> None:
    """The node still reaches its followers and clients, but must stop acting as the leader."""
    with Lab(tmp_path) as lab, experiment(lab, "a leader's node is cut off from the controllers only") as trial:
        leader = lab.leader(TOPIC)
        for other in others_than(leader):
            lab.network.cut_pair(leader, other, (CONTROLLER_PORT,))
        wait_for_another_leader(lab, leader)
        trial.load.wait_for_progress()
        time.sleep(LONG_S / 2)


def test_a_leader_that_reaches_the_controllers_but_not_its_followers_acknowledges_nothing(
    tmp_path: Path,
) -> None:
    with Lab(tmp_path) as lab, experiment(lab, "only replication is cut, between a leader and its followers") as trial:
        leader = lab.leader(TOPIC)
        own = {f"{TOPIC}/{number}" for number, (led_by, _) in lab.partitions(TOPIC).items() if led_by == leader}
        for other in others_than(leader):
            lab.network.cut_pair(leader, other, (NODE_PORT,))
        time.sleep(2.0)
        since_s = time.monotonic()
        time.sleep(LONG_S)
        written = trial.load.history.partitions_written_since(since_s)
        still_led = {f"{TOPIC}/{number}" for number, (led_by, _) in lab.partitions(TOPIC).items() if led_by == leader}
        assert not written & own & still_led


def test_a_partition_between_two_nodes_does_not_stop_writes(tmp_path: Path) -> None:
    with Lab(tmp_path) as lab, experiment(lab, "two nodes are cut off from each other") as trial:
        leader = lab.leader(TOPIC)
        lab.network.cut_pair(leader, others_than(leader)[0])
        time.sleep(LONG_S)
        trial.load.wait_for_progress()


@pytest.mark.parametrize(
    "drops_inbound",
    [pytest.param(True, marks=pytest.mark.smoke, id="hears-nothing"), pytest.param(False, id="is-not-heard")],
)
def test_a_one_way_partition_of_the_leader_loses_nothing(tmp_path: Path, drops_inbound: bool) -> None:
    """The leader can send to other nodes but not receive from them, or the reverse. Clients are not affected."""
    title = "a leader receives from no other node" if drops_inbound else "a leader can send to no other node"
    with Lab(tmp_path) as lab, experiment(lab, title) as trial:
        leader = lab.leader(TOPIC)
        for other in others_than(leader):
            lab.network.cut(Cut(other, leader) if drops_inbound else Cut(leader, other))
        time.sleep(LONG_S)
        trial.load.wait_for_progress()


def test_a_one_way_partition_between_two_nodes_loses_nothing(tmp_path: Path) -> None:
    with Lab(tmp_path) as lab, experiment(lab, "each node in turn cannot send to one other") as trial:
        for source in NODES:
            cut = Cut(source, source % len(NODES) + 1)
            lab.network.cut(cut)
            time.sleep(LONG_S / 2)
            lab.network.join(cut)
            trial.load.wait_for_progress()


def test_a_flapping_network_causes_no_election_storm(tmp_path: Path) -> None:
    with Lab(tmp_path) as lab, experiment(lab, "a leader's network flaps every second") as trial:
        leader = lab.leader(TOPIC)
        started = [epoch_lines(lab, node_id) for node_id in NODES]
        flaps = 6
        for _ in range(flaps):
            cuts = [cut for other in others_than(leader) for cut in lab.network.cut_pair(leader, other)]
            time.sleep(1.0)
            lab.network.join(*cuts)
            time.sleep(1.0)
        trial.load.wait_for_progress()
        # Allow at most one leader change per flap and partition; each change is logged by at least two replicas.
        ended = [epoch_lines(lab, node_id) for node_id in NODES]
        assert max(end - begin for begin, end in zip(started, ended, strict=True)) <= 4 * 3 * flaps


def epoch_lines(lab: Lab, node_id: int) -> int:
    """Return how many role changes the node's replicas have logged."""
    return sum(f"{TOPIC}-" in line and "epoch" in line for line in lab.log_text(node_id).splitlines())


def test_slow_and_lossy_links_make_progress_and_no_duplicates(tmp_path: Path) -> None:
    with Lab(tmp_path) as lab, experiment(lab, "all links: 3 Mbit/s, 10 % lost", per_second=60) as trial:
        for node_id in NODES:
            lab.network.slow(node_id, rate="3mbit", loss=0.1)
        for _ in range(2):
            time.sleep(LONG_S)
            trial.load.wait_for_progress()


def test_blocking_the_client_port_between_nodes_does_not_change_the_leader(tmp_path: Path) -> None:
    """Nodes do not use the client port to talk to each other."""
    with Lab(tmp_path) as lab, experiment(lab, "client ports are cut between nodes") as trial:
        leader = lab.leader(TOPIC)
        for other in others_than(leader):
            lab.network.cut_pair(leader, other, (CLIENT_PORT,))
        time.sleep(LONG_S / 2)
        trial.load.wait_for_progress()
        assert lab.leader(TOPIC) == leader
